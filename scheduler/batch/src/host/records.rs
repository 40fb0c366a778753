//! The batches as records of the scheduler's store. A change rewrites only the ranges of commands that it touches.
//!
//! | key | value |
//! | --- | --- |
//! | `batch/ID` | the format, and the facts of the batch as a whole |
//! | `batch/ID/definition` | its settings and its list |
//! | `batch/ID/range/N` | the tasks, attempts and results of 32 commands, once one of them has any |
//! | `batch-env/ID` | its variables, which are stored as secrets are |
//! | `batch-upload/ID` | the upload with its files, for backups |
//! | `batch-framework/KIND/ROLE` | the ID of a pool's framework. The kind is `confined` or `open` |
//! | `batch-removed/ID` | the leader time at which a batch was removed |
//! | `batch-leader-time` | the time that counts for expiry |

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use model::release::check_format;
use model::{FrameworkId, Role};
use scheduler_core::records::{BATCH_ENV_PREFIX, BATCH_UPLOAD_PREFIX, Records, Write};
use scheduler_core::{Name, Timestamp};
use serde::{Deserialize, Serialize};
use tracing::error;

use super::PoolKey;
use super::batch::{Batch, Definition, Header};
use crate::Task;
use crate::api::BatchId;
use crate::batch_log::LastRun;
use crate::commands::{Job, StoredResult};

/// Version of a batch's records. Format 2 has added the leader time, and a tombstone for each removal.
const FORMAT: u32 = 2;

/// Number of commands in one record.
pub(super) const RANGE_COMMANDS: usize = 32;

const FRAMEWORK_PREFIX: &str = "batch-framework/";
const TOMBSTONE_PREFIX: &str = "batch-removed/";
const LEADER_TIME_KEY: &str = "batch-leader-time";

/// All that the records have.
#[derive(Default)]
pub(super) struct Stored {
    pub(super) batches: Vec<Batch>,
    pub(super) unreadable: BTreeSet<BatchId>,
    pub(super) tombstones: BTreeMap<BatchId, Duration>,
    pub(super) leader_time: Option<Duration>,
    pub(super) frameworks: BTreeMap<PoolKey, FrameworkId>,
}

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    format: u32,
    batch: T,
}

/// Neighbouring commands mostly have the same agents and messages, so a range has each text once.
#[derive(Default, Serialize, Deserialize)]
struct Range {
    texts: Vec<String>,
    commands: Vec<Command>,
}

/// An index in [`Range::texts`].
type Text = usize;

/// A command to which something has happened. The fields are those of [`Job`].
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Command {
    index: usize,
    #[serde(skip_serializing_if = "is_default")]
    launch: u64,
    /// Its failures, repeats and crashes.
    #[serde(skip_serializing_if = "is_default")]
    costs: (u32, u32, u32),
    /// Its preemptions, and their milliseconds.
    #[serde(skip_serializing_if = "is_default")]
    preempted: (u64, u64),
    #[serde(skip_serializing_if = "is_default")]
    host: Option<Text>,
    /// The framework, agent, shared executor, start and milliseconds of its last task.
    #[serde(skip_serializing_if = "is_default")]
    run: Option<(Text, Text, Option<Text>, u64, u64)>,
    /// Whether it has finished, and the message.
    #[serde(skip_serializing_if = "is_default")]
    result: Option<(bool, Text)>,
    #[serde(skip_serializing_if = "is_default")]
    failure_code: Option<u8>,
    /// The number, agent, host and start of its running task.
    #[serde(skip_serializing_if = "is_default")]
    task: Option<(u64, Text, Text, Timestamp)>,
    #[serde(skip_serializing_if = "is_default")]
    is_cancelled: bool,
    #[serde(skip_serializing_if = "is_default")]
    is_removed: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

// === writing ===

fn write(key: String, value: Option<&impl Serialize>) -> Write {
    // Only maps with keys that are not texts fail, and these records have none.
    let value = value.map(|it| serde_json::to_vec(it).unwrap_or_default());
    Write { key, value }
}

/// Adds the records that never change.
pub(super) fn add_definition(batch: &Batch, definition: &Definition, writes: &mut Vec<Write>) {
    let (id, settings) = (batch.id, batch.commands.settings());
    writes.push(write(format!("batch/{id}/definition"), Some(definition)));
    if batch.header.has_env {
        writes.push(write(
            format!("{BATCH_ENV_PREFIX}{id}"),
            Some(&settings.env),
        ));
    }
    if let Some(upload) = &settings.upload {
        writes.push(write(format!("{BATCH_UPLOAD_PREFIX}{id}"), Some(upload)));
    }
}

/// Adds the records that have changed since the last call.
pub(super) fn add_changes(batch: &mut Batch, writes: &mut Vec<Write>) {
    let id = batch.id;
    if batch.stored_header.as_ref() != Some(&batch.header) {
        let header = Versioned {
            format: FORMAT,
            batch: &batch.header,
        };
        writes.push(write(format!("batch/{id}"), Some(&header)));
        batch.stored_header = Some(batch.header.clone());
    }
    for number in std::mem::take(&mut batch.unstored_ranges) {
        writes.push(write(
            format!("batch/{id}/range/{number}"),
            Some(&Range::of(batch, number)),
        ));
    }
}

pub(super) fn add_removal(batch: &Batch, writes: &mut Vec<Write>) {
    let id = batch.id;
    let ranges = 0..batch.commands.count().div_ceil(RANGE_COMMANDS);
    let keys = ranges.map(|it| format!("batch/{id}/range/{it}")).chain([
        format!("batch/{id}"),
        format!("batch/{id}/definition"),
        format!("{BATCH_ENV_PREFIX}{id}"),
        format!("{BATCH_UPLOAD_PREFIX}{id}"),
    ]);
    writes.extend(keys.map(|key| Write { key, value: None }));
}

pub(super) fn tombstone(id: BatchId, time: Option<Duration>) -> Write {
    write(
        format!("{TOMBSTONE_PREFIX}{id}"),
        time.map(Timestamp::from).as_ref(),
    )
}

pub(super) fn leader_time(time: Option<Duration>) -> Write {
    let time = time.map(Timestamp::from);
    write(LEADER_TIME_KEY.to_owned(), time.as_ref())
}

pub(super) fn framework(pool: &PoolKey, id: Option<&FrameworkId>) -> Write {
    let kind = if pool.is_confined { "confined" } else { "open" };
    write(format!("{FRAMEWORK_PREFIX}{kind}/{}", pool.role), id)
}

impl Range {
    fn of(batch: &Batch, number: usize) -> Self {
        let mut range = Self::default();
        let jobs = batch.commands.jobs().iter().enumerate();
        for (index, job) in jobs.skip(number * RANGE_COMMANDS).take(RANGE_COMMANDS) {
            let task = job.result.is_none().then(|| batch.task_of(index)).flatten();
            let command = Command {
                index,
                launch: job.last_launch,
                costs: (job.failures, job.repeats, job.crashes),
                preempted: (job.preemptions, job.preempted_millis),
                host: job.host.as_ref().map(|it| range.add(it)),
                run: job.run.as_ref().map(|run| {
                    let executor = run.executor.as_ref().map(|it| range.add(it));
                    (
                        range.add(&run.framework),
                        range.add(&run.agent),
                        executor,
                        run.start_millis,
                        run.millis,
                    )
                }),
                result: (job.result.as_ref()).map(|it| (it.finished, range.add(&it.message))),
                failure_code: job.result.as_ref().and_then(|result| result.failure_code),
                task: task.map(|(_, it)| {
                    (
                        it.number,
                        range.add(&it.agent),
                        range.add(&it.host),
                        it.launched.into(),
                    )
                }),
                is_cancelled: batch.cancelled.contains(&index),
                is_removed: batch.results.removed.contains(&index),
            };
            if command
                != (Command {
                    index,
                    ..Command::default()
                })
            {
                range.commands.push(command);
            }
        }
        range
    }

    fn add(&mut self, text: &str) -> Text {
        self.texts
            .iter()
            .position(|it| it == text)
            .unwrap_or_else(|| {
                self.texts.push(text.to_owned());
                self.texts.len() - 1
            })
    }
}

// === reading ===

fn below<'a>(records: &'a Records, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a [u8])> {
    let from = records.range(prefix.to_owned()..);
    from.map_while(move |(key, value)| Some((key.strip_prefix(prefix)?, &value[..])))
}

/// Reads all batches. One that is damaged is left as it is, so that it doesn't keep the scheduler from leading.
pub(super) fn load(records: &Records, now: Duration) -> Stored {
    let mut stored = Stored::default();
    for (id, header) in below(records, "batch/") {
        let Ok(id) = id.parse() else { continue };
        match load_batch(id, header, records, now) {
            Ok(batch) => stored.batches.push(batch),
            Err(error) => {
                error!(%id, %error, "can't read the records of a batch, which won't run");
                stored.unreadable.insert(id);
            }
        }
    }
    let time = |json: &[u8]| serde_json::from_slice(json).ok().map(Duration::from_millis);
    stored.leader_time = records.get(LEADER_TIME_KEY).and_then(|json| time(json));
    let tombstone = |(id, json): (&str, &[u8])| Some((id.parse().ok()?, time(json)?));
    stored.tombstones = below(records, TOMBSTONE_PREFIX)
        .filter_map(tombstone)
        .collect();
    let framework = |(key, id): (&str, &[u8])| {
        let (kind, role) = key.split_once('/')?;
        let (role, is_confined) = (Role::parse(role).ok()?, kind == "confined");
        Some((
            PoolKey { role, is_confined },
            serde_json::from_slice(id).ok()?,
        ))
    };
    stored.frameworks = below(records, FRAMEWORK_PREFIX)
        .filter_map(framework)
        .collect();
    stored
}

/// Returns the names of the batches that would start commands, if a scheduler took these records over.
pub fn unfinished_batches(records: &Records) -> Vec<Name> {
    let headers = below(records, "batch/").filter(|(id, _)| id.parse::<BatchId>().is_ok());
    headers
        .filter_map(|(_, json)| serde_json::from_slice::<Versioned<Header>>(json).ok())
        .filter(|header| header.batch.ended.is_none() && header.batch.stop.is_none())
        .map(|header| header.batch.name)
        .collect()
}

fn load_batch(
    id: BatchId,
    header: &[u8],
    records: &Records,
    now: Duration,
) -> Result<Batch, Box<dyn Error>> {
    let Versioned::<serde::de::IgnoredAny> { format, .. } = serde_json::from_slice(header)?;
    check_format(format, FORMAT)?;
    let Versioned::<Header> { batch: header, .. } = serde_json::from_slice(header)?;
    let definition = records.get(&format!("batch/{id}/definition"));
    let definition = serde_json::from_slice(definition.ok_or("its definition is missing")?)?;
    let env = records.get(&format!("{BATCH_ENV_PREFIX}{id}"));
    let env = env.map(|it| serde_json::from_slice(it)).transpose()?;
    let mut batch = Batch::new(id, header.clone(), &definition, env.unwrap_or_default())?;
    batch.stored_header = Some(header);
    let mut loaded = Vec::new();
    for (_, range) in below(records, &format!("batch/{id}/range/")) {
        let Range { texts, commands } = serde_json::from_slice(range)?;
        for command in commands {
            let job = command
                .load(&texts, &mut batch)
                .ok_or("a range is damaged")?;
            loaded.push((command.index, job));
        }
    }
    batch.commands.edit_jobs(|jobs| {
        for (index, stored) in loaded {
            if let Some(job) = jobs.get_mut(index) {
                let Job { command, input, .. } = std::mem::take(job);
                *job = Job {
                    command,
                    input,
                    ..stored
                };
            }
        }
    });
    batch.list_results(now);
    Ok(batch)
}

impl Command {
    /// Adds its task to the batch, and returns the rest. Returns `None` if it is damaged.
    fn load(&self, texts: &[String], batch: &mut Batch) -> Option<Job> {
        batch.commands.jobs().get(self.index)?;
        let (name, text) = (batch.commands.name(self.index), |at: Text| {
            texts.get(at).cloned()
        });
        let mut job = Job::default();
        (job.failures, job.repeats, job.crashes) = self.costs;
        (job.preemptions, job.preempted_millis) = self.preempted;
        (job.last_launch, job.host) = (self.launch, self.host.and_then(text));
        if let Some((framework, agent, executor, start_millis, millis)) = self.run {
            job.run = Some(Box::new(LastRun {
                task: format!("{name}.{}", self.launch),
                framework: text(framework)?,
                agent: text(agent)?,
                executor: executor.and_then(text),
                start_millis,
                millis,
            }));
        }
        if let Some((finished, message)) = self.result {
            job.result = Some(
                StoredResult {
                    finished,
                    message: text(message)?,
                    failure_code: self.failure_code,
                }
                .into(),
            );
        }
        batch.tasks.skip_to(self.launch);
        if let Some((number, agent, host, launched)) = self.task {
            let launched = Duration::from_millis(launched.0);
            batch
                .tasks
                .insert(Task::new(name, number, text(agent)?, text(host)?, launched));
        }
        if self.is_cancelled && batch.kill(self.index) {
            batch.cancelled.insert(self.index);
        }
        batch
            .results
            .removed
            .extend(self.is_removed.then_some(self.index));
        Some(job)
    }
}
