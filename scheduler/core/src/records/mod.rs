//! The state as records by key. A change writes only the records that it touches.
//!
//! | key | value |
//! | --- | --- |
//! | `scheduler` | the format, the framework's ID, the uptime, the revision, and the times of the latest version and launch |
//! | `workload/NAME` | which version is current, the backoff, a job's runs |
//! | `workload/NAME@version/VERSION` | a definition |
//! | `workload/NAME@outcome/VERSION` | the end of that version's rollout |
//! | `workload/NAME@instance/ID` | an instance |
//! | `workload/NAME@finished/ID` | an instance that has finished |
//! | `workload/NAME@files/ID` | the place of a container's files that outlive its task |
//! | `copies/OWNER@INSTANCE/NAME` | a volume with its copies. That of a group has no instance |
//! | `deployment/ID`, `group/NAME`, `volume/ID` | a deployment, a group, a discarded copy |
//! | `given-up/TASK` | the time when a task was given up |
//! | `network/GROUP` | the list of a private network |
//! | `restored` | the tasks and volumes that a restored state doesn't know |
//! | `secret/NAME` | the time of the change in 8 bytes, then the value |
//! | `batch…` | the detached batches, which `scheduler-batch` reads and writes |
//!
//! All values but those of secrets are JSON.

mod former;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use extensions::images::FilesId;
use extensions::launches::Lineage;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use model::FrameworkId;
use model::release::{NewerFormat, check_format};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::state::{
    Acknowledgement, Delay, Deployment, DeploymentId, Failure, FormerPort, Gates, Instance, Owner,
    Restored, Revision, Runs, Secret, Stage, State, Uptime, Volume, VolumeName, Workload,
};
use crate::{InstanceId, Name, Timestamp, Version};

/// Version of the records. Increase it with each change that an older scheduler would misread.
/// Format 2 has added pods, logins for registries and the choice of either containerizer. Format 3
/// has added a rollout's stage, spare and abandoned instances, and volumes that outlive their service.
/// Format 4 has added canaries, jobs before a rollout, the variables of a run, authors, files,
/// `uses`, published ports and the proxy. Format 5 has added the outcomes of versions, former ports, the time
/// of the latest launch, and the absent agents of a restore. Format 6 has added references to addresses, and the authors of deployments.
/// Format 7 has added uploaded files, jobs that resume or have volumes, moves of volumes, the uptime, the agents of finished runs,
/// private networks, the settings, defaults and declarations of images, files at absolute paths, and checks without a shell.
/// It also has jobs that run on deployment, finished instances, waits for a start, volumes of groups or without a size,
/// and checks that only gate. Format 8 has added the records of volumes and of the tasks that were given up.
/// Format 9 has added resolved images and their gate, the files of containers, stopped services, `restart: never`,
/// and detached batches. Format 10 has added further private networks, and ports with `mode: host`.
/// Format 11 has added the revision, the open takeover, the causes of runs, the doubt after a restore, the result `Unknown`, the details
/// of failures, and checks at the proxy's address. Format 12 has replaced the revision and the takeover by the lineage. It has
/// added the segments of networks, internal services,
/// external volumes, dropped capabilities, limits on processes, stop signals, further hosts, `start_first`, the undoing of
/// uploads, cancelled runs, and the time of a shutdown that has left a container's files.
const FORMAT: u32 = 12;

/// Earlier formats had another layout in ZooKeeper, which a scheduler replaces before it can read their records.
const FIRST_FORMAT_IN_LOG: u32 = 3;

/// The key of the record with the format.
pub const HEADER_KEY: &str = "scheduler";

const RESTORED_KEY: &str = "restored";

/// The beginning of the keys of secrets.
pub const SECRET_PREFIX: &str = "secret/";

/// The beginning of all keys of detached batches.
pub const BATCH_PREFIX: &str = "batch";

/// The beginning of the keys of their variables.
pub const BATCH_ENV_PREFIX: &str = "batch-env/";

/// The beginning of the keys of their uploads.
pub const BATCH_UPLOAD_PREFIX: &str = "batch-upload/";

/// Returns whether the value of a record must be kept from others.
pub fn is_secret(key: &str) -> bool {
    key.starts_with(SECRET_PREFIX) || key.starts_with(BATCH_ENV_PREFIX)
}

/// All records, by key.
pub type Records = BTreeMap<String, Vec<u8>>;

/// The change of a record.
#[derive(Clone, PartialEq, Eq)]
pub struct Write {
    /// The record's key.
    pub key: String,
    /// Its new value, or `None` to delete it.
    pub value: Option<Vec<u8>>,
}

/// The writes that bring records of an earlier format to the present one. They say nothing about the state, so all are equal.
#[derive(Debug, Clone, Default)]
pub struct Migration(Arc<[Write]>);

impl PartialEq for Migration {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The reason why records can't be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RecordError {
    /// The format is unknown.
    #[error("can't use the scheduler's state: {0}")]
    Newer(#[from] NewerFormat),
    /// A record is invalid.
    #[error("the record '{key}' of the scheduler's state is damaged: {reason}")]
    Damaged {
        /// Its key.
        key: String,
        /// A description of the fault.
        reason: String,
    },
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Header {
    format: u32,
    framework_id: Option<FrameworkId>,
    #[serde(default)]
    version: Version,
    #[serde(default)]
    launched: Timestamp,
    #[serde(default)]
    lineage: Lineage,
    #[serde(default)]
    uptime: Uptime,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct WorkloadRecord {
    current: Version,
    is_removed: bool,
    deployment: Option<DeploymentId>,
    /// `None` before format 3.
    #[serde(default)]
    stage: Option<Stage>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_started: bool,
    #[serde(default, skip_serializing_if = "Gates::is_empty")]
    gates: Gates,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    spares: Vec<InstanceId>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    used_ports: BTreeMap<String, u16>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    former_ports: BTreeMap<u16, FormerPort>,
    stable: Option<Version>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    uploaded: Option<Version>,
    rollout_failures: u32,
    delay: Option<Delay>,
    last_failure: Option<Failure>,
    #[serde(default, skip_serializing_if = "is_zero")]
    restarts: u64,
    runs: Runs,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Write {
    fn json(key: String, value: Option<&impl Serialize>) -> Self {
        // Only maps with keys that are not texts fail, and the model has none.
        let value = value.map(|value| serde_json::to_vec(value).unwrap_or_default());
        Self { key, value }
    }

    /// Applies the change to records.
    pub fn apply_to(self, records: &mut Records) {
        match self.value {
            Some(value) => records.insert(self.key, value),
            None => records.remove(&self.key),
        };
    }
}

impl fmt::Debug for Write {
    /// Leaves out the value, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Write({}, {:?} bytes)",
            self.key,
            self.value.as_ref().map(Vec::len)
        )
    }
}

impl Header {
    fn of(state: &State) -> Self {
        Self {
            format: FORMAT,
            framework_id: state.framework_id.clone(),
            version: state.version,
            launched: state.launched,
            lineage: state.lineage.clone(),
            uptime: state.uptime.clone(),
        }
    }
}

impl WorkloadRecord {
    fn of(workload: &Workload) -> Self {
        Self {
            current: workload.current.version,
            is_removed: workload.is_removed,
            deployment: workload.deployment.clone(),
            stage: Some(workload.stage),
            has_started: workload.has_started,
            gates: workload.gates.clone(),
            spares: workload.spares.clone(),
            used_ports: workload.used_ports.clone(),
            former_ports: workload.former_ports.clone(),
            stable: workload.stable,
            uploaded: workload.uploaded,
            rollout_failures: workload.rollout_failures,
            delay: workload.delay,
            last_failure: workload.last_failure.clone(),
            restarts: workload.restarts,
            runs: workload.runs.clone(),
        }
    }
}

/// Returns all records of a state.
pub fn dump(state: &State) -> Records {
    let all = state.workloads.keys().cloned().collect();
    let writes = changes(&State::default(), state, &all, true).into_iter();
    writes.filter_map(|it| Some((it.key, it.value?))).collect()
}

/// Returns the record that makes an exported state a restored one. It suits all formats.
pub fn restore_mark() -> (String, Vec<u8>) {
    let write = Write::json(RESTORED_KEY.to_owned(), Some(&Restored::default()));
    (write.key, write.value.unwrap_or_default())
}

/// Returns the writes that lead from `old` to `new`, in which only the `touched` workloads differ.
/// A scheduler's first writes include the migration, and the header, so that earlier releases refuse its records.
pub(crate) fn changes(
    old: &State,
    new: &State,
    touched: &BTreeSet<Name>,
    is_first: bool,
) -> Vec<Write> {
    let mut writes = Vec::new();
    for name in touched {
        let (old, new) = (old.workloads.get(name), new.workloads.get(name));
        workload_changes(
            name,
            old.map(Arc::as_ref),
            new.map(Arc::as_ref),
            &mut writes,
        );
    }
    deployment_changes(old, new, &mut writes);
    for (name, _, group) in differences(&old.groups, &new.groups) {
        writes.push(Write::json(format!("group/{name}"), group));
    }
    for (name, _, network) in differences(&old.networks, &new.networks) {
        writes.push(Write::json(format!("network/{name}"), network));
    }
    for (name, _, volume) in differences(&old.volumes, &new.volumes) {
        writes.push(Write::json(key_of(name), volume));
    }
    for (id, _, volume) in differences(&old.discarded_volumes, &new.discarded_volumes) {
        writes.push(Write::json(format!("volume/{id}"), volume));
    }
    for (task, _, time) in differences(&old.given_up, &new.given_up) {
        writes.push(Write::json(format!("given-up/{task}"), time));
    }
    for (name, _, secret) in differences(&old.secrets, &new.secrets) {
        let value = secret.map(|it| [&it.changed.0.to_be_bytes()[..], &it.value.0].concat());
        writes.push(Write {
            key: format!("{SECRET_PREFIX}{name}"),
            value,
        });
    }
    if old.restored != new.restored {
        writes.push(Write::json(RESTORED_KEY.to_owned(), new.restored.as_ref()));
    }
    if (is_first && !writes.is_empty()) || Header::of(old) != Header::of(new) {
        writes.push(Write::json(HEADER_KEY.to_owned(), Some(&Header::of(new))));
        if is_first {
            writes.splice(..0, old.migration.0.iter().cloned());
        }
    }
    writes
}

fn key_of(volume: &VolumeName) -> String {
    match &volume.owner {
        Owner::Group(group) => format!("copies/{group}@/{}", volume.name),
        Owner::Instance(workload, id) => format!("copies/{workload}@{id}/{}", volume.name),
    }
}

fn workload_changes(
    name: &Name,
    old: Option<&Workload>,
    new: Option<&Workload>,
    writes: &mut Vec<Write>,
) {
    let record = new.map(WorkloadRecord::of);
    if old.map(WorkloadRecord::of) != record {
        writes.push(Write::json(format!("workload/{name}"), record.as_ref()));
    }
    let [before, after] =
        [old, new].map(|it| it.map(|it| it.revisions.clone()).unwrap_or_default());
    for (version, _, revision) in differences(&before, &after) {
        writes.push(Write::json(
            format!("workload/{name}@version/{}", version.0),
            revision,
        ));
    }
    let [before, after] = [old, new].map(|it| it.map(|it| it.outcomes.clone()).unwrap_or_default());
    for (version, _, outcome) in differences(&before, &after) {
        writes.push(Write::json(
            format!("workload/{name}@outcome/{}", version.0),
            outcome,
        ));
    }
    let [before, after] = [old, new].map(|it| it.map(|it| it.finished.clone()).unwrap_or_default());
    for (id, _, finished) in differences(&before, &after) {
        writes.push(Write::json(
            format!("workload/{name}@finished/{id}"),
            finished,
        ));
    }
    let [before, after] =
        [old, new].map(|it| it.map(|it| it.container_files.clone()).unwrap_or_default());
    for (id, _, files) in differences(&before, &after) {
        writes.push(Write::json(
            format!("workload/{name}@files/{}", id.as_str()),
            files,
        ));
    }
    let [before, after] =
        [old, new].map(|it| it.map(|it| it.instances.clone()).unwrap_or_default());
    for (id, old, new) in differences(&before, &after) {
        if old.map(|it| durable(it)) != new.map(|it| durable(it)) {
            writes.push(Write::json(format!("workload/{name}@instance/{id}"), new));
        }
    }
}

/// Returns an instance without the details that are not worth a write, such as those that each health check changes.
fn durable(instance: &Instance) -> Instance {
    let mut instance = instance.clone();
    instance.acknowledgement = Acknowledgement::Untracked;
    for health in &mut instance.health {
        health.failures = 0;
        health.last_success = None;
        health.last_failure = None;
        health.last_failure_cause = None;
    }
    instance
}

fn deployment_changes(old: &State, new: &State, writes: &mut Vec<Write>) {
    let mut changed: BTreeMap<_, _> = differences(&old.deployments, &new.deployments)
        // Only the step of a deployment changes. Writing all actions for each step would take quadratic time.
        .filter(|(_, old, new)| old.is_none() || new.is_none())
        .map(|(id, _, it)| (id, it))
        .collect();
    // Ended deployments are added at the back and dropped at the front.
    let (old, new) = (&old.past_deployments, &new.past_deployments);
    let is_other = |one: &Arc<Deployment>, other: Option<&Arc<Deployment>>| {
        other.is_none_or(|it| it.id != one.id)
    };
    changed.extend(
        old.iter()
            .take_while(|it| is_other(it, new.front()))
            .map(|it| (&it.id, None)),
    );
    changed.extend(
        new.iter()
            .rev()
            .take_while(|it| is_other(it, old.back()))
            .map(|it| (&it.id, Some(it))),
    );
    writes.extend(
        changed
            .into_iter()
            .map(|(id, it)| Write::json(format!("deployment/{id}"), it)),
    );
}

/// Iterates over the keys whose values differ, with both values. Skips what the maps share.
fn differences<'a, K: Ord, V: PartialEq>(
    old: &'a OrdMap<K, V>,
    new: &'a OrdMap<K, V>,
) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, value) => (key, None, Some(value)),
        DiffItem::Update { old, new } => (new.0, Some(old.1), Some(new.1)),
        DiffItem::Remove(key, value) => (key, Some(value), None),
    })
}

/// Returns whether the records have an earlier format that older schedulers still read. A leader's first write ends that.
pub fn need_migration(records: &Records) -> bool {
    let header = records.get(HEADER_KEY);
    let header = header.and_then(|it| parse::<Header>(HEADER_KEY, it).ok());
    header.is_some_and(|it| (FIRST_FORMAT_IN_LOG..FORMAT).contains(&it.format))
}

/// Reads the state.
///
/// # Errors
///
/// If the format is newer, or a record is damaged.
pub fn load(records: &Records) -> Result<State, RecordError> {
    let (mut state, mut format) = (State::default(), FORMAT);
    if let Some(value) = records.get(HEADER_KEY) {
        let header: Header = parse(HEADER_KEY, value)?;
        check_format(header.format, FORMAT)?;
        (state.framework_id, state.version) = (header.framework_id, header.version);
        (state.launched, format) = (header.launched, header.format);
        (state.uptime, state.lineage) = (header.uptime, header.lineage);
    }
    let mut past = Vec::new();
    for (key, value) in records {
        let name = |text: &str| text.parse::<Name>().map_err(|error| damaged(key, error));
        match key.split_once('/').unwrap_or((key, "")) {
            (HEADER_KEY, "") => {}
            (RESTORED_KEY, "") => state.restored = Some(parse(key, value)?),
            ("workload", rest) if rest.contains('@') => {}
            ("workload", rest) => {
                let workload = load_workload(name(rest)?, key, parse(key, value)?, records)?;
                state
                    .workloads
                    .insert(workload.name.clone(), Arc::new(workload));
            }
            ("deployment", id) => {
                let deployment: Arc<Deployment> = parse(key, value)?;
                match deployment.end {
                    Some(_) => past.push(deployment),
                    None => drop(state.deployments.insert(id.into(), deployment)),
                }
            }
            ("group", rest) => drop(state.groups.insert(name(rest)?, parse(key, value)?)),
            ("network", rest) => drop(state.networks.insert(name(rest)?, parse(key, value)?)),
            ("given-up", task) => drop(state.given_up.insert(task.into(), parse(key, value)?)),
            ("copies", _) => {
                let volume: Arc<Volume> = parse(key, value)?;
                state.volumes.insert(volume.name.clone(), volume);
            }
            ("volume", id) => drop(
                state
                    .discarded_volumes
                    .insert(id.into(), parse(key, value)?),
            ),
            ("secret", rest) => {
                let (time, bytes) = value
                    .split_first_chunk()
                    .ok_or_else(|| damaged(key, "it is too short"))?;
                let secret = Secret {
                    value: bytes.to_vec().into(),
                    changed: Timestamp(u64::from_be_bytes(*time)),
                };
                state.secrets.insert(name(rest)?, secret);
            }
            _ if key.starts_with(BATCH_UPLOAD_PREFIX) => {
                drop(state.batch_uploads.insert(parse(key, value)?))
            }
            _ if key.starts_with(BATCH_PREFIX) => {}
            _ => return Err(damaged(key, "its kind is unknown")),
        }
    }
    past.sort_by_key(|it| (it.end.as_ref().map(|(time, _)| *time), it.version));
    state.past_deployments = past.into_iter().collect();
    former::convert(&mut state, format, records)?;
    Ok(state)
}

fn load_workload(
    name: Name,
    key: &str,
    record: WorkloadRecord,
    records: &Records,
) -> Result<Workload, RecordError> {
    let below = |kind: &str| {
        let prefix = format!("{key}@{kind}/");
        records
            .range(prefix.clone()..)
            .take_while(move |(key, _)| key.starts_with(&prefix))
    };
    let (mut revisions, mut instances) = (OrdMap::new(), OrdMap::new());
    for (key, value) in below("version") {
        let revision: Arc<Revision> = parse(key, value)?;
        revisions.insert(revision.version, revision);
    }
    for (key, value) in below("instance") {
        let instance: Arc<Instance> = parse(key, value)?;
        instances.insert(instance.id.clone(), instance);
    }
    let mut finished = OrdMap::new();
    for (key, value) in below("finished") {
        let id = key.split_once("@finished/").unwrap_or_default().1;
        finished.insert(id.into(), parse(key, value)?);
    }
    let mut container_files = OrdMap::new();
    for (key, value) in below("files") {
        let id = FilesId::try_from(key.rsplit('/').next().unwrap_or_default().to_owned());
        container_files.insert(id.map_err(|error| damaged(key, error))?, parse(key, value)?);
    }
    let mut outcomes = OrdMap::new();
    for (key, value) in below("outcome") {
        let version = key.rsplit('/').next().unwrap_or_default();
        outcomes.insert(
            Timestamp(parse(key, version.as_bytes())?),
            parse(key, value)?,
        );
    }
    let current = revisions.get(&record.current).cloned();
    let mut workload = Workload {
        name,
        current: current.ok_or_else(|| damaged(key, "its current version is missing"))?,
        revisions,
        instances,
        spares: record.spares,
        finished,
        container_files,
        used_ports: record.used_ports,
        former_ports: record.former_ports,
        is_removed: record.is_removed,
        deployment: record.deployment,
        stage: record.stage.unwrap_or(Stage::Done),
        has_started: record.has_started,
        gates: record.gates,
        outcomes,
        stable: record.stable,
        uploaded: record.uploaded,
        rollout_failures: record.rollout_failures,
        restarts: record.restarts,
        delay: record.delay,
        last_failure: record.last_failure,
        runs: record.runs,
        wanted: 0,
        waiting: None,
        obstacle: None,
        port_fault: None,
        imbalance: None,
        rebalance: None,
    };
    if record.stage.is_none() {
        former::add_stage(&mut workload, records)?;
    }
    if let Some(failure) = &mut workload.last_failure {
        former::add_details(failure, key, records)?;
    }
    Ok(workload)
}

fn parse<T: DeserializeOwned>(key: &str, value: &[u8]) -> Result<T, RecordError> {
    serde_json::from_slice(value).map_err(|error| damaged(key, error))
}

fn damaged(key: &str, reason: impl ToString) -> RecordError {
    RecordError::Damaged {
        key: key.to_owned(),
        reason: reason.to_string(),
    }
}
