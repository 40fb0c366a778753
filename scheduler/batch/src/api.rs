//! The requests and answers below `/v1/batches`. They are facts, which commands and pages put into words.
//!
//! | request | answer |
//! | --- | --- |
//! | `GET batches` | a [`BatchStatus`] for each batch that the client may see, the oldest first |
//! | `GET batches?name=A&name=B` | those with one of these IDs or names. A name may lack its team |
//! | `GET batches?uncollected_on=A&uncollected_on=B` | those with uncollected results on the agents with these IDs |
//! | `POST batches`, with a [`Submission`] | the [`BatchStatus`]. A repetition changes nothing |
//! | `GET batches/ID` | the [`BatchStatus`] |
//! | `GET batches/ID/commands?from=1&limit=100&state=failed` | a [`CommandStatus`] for each match, by number |
//! | `GET batches/ID/results?after=CURSOR` | [`Results`] |
//! | `POST batches/ID/cancel`, `?waiting=true` or `?command=7` | the [`BatchStatus`]. See [`Cancellation`] |
//! | `POST batches/ID/retry?resources=cpus:1;mem:64` | the [`BatchStatus`]. All commands that are not done run again |
//! | `POST batches/ID/commands/7/retry?resources=…` | the [`BatchStatus`]. That command runs again, even if it is done |
//! | `POST batches/ID/collected`, with a [`Collected`] | the [`BatchStatus`] |
//! | `DELETE batches/ID` | 204. Its commands are killed |

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use extensions::results::BatchId;
use messages::v1::Task;
use model::batch::Progress;
use model::claims::{ClaimState, ClaimStatus};
use scheduler_core::{Name, Timestamp};
use serde::{Deserialize, Serialize};

use crate::Needs;
use crate::batch_log::{LastRun, Record};
use crate::definition::{CommandList, Settings, Variables};

/// Maximum number of a batch's commands.
pub const MAX_COMMANDS: usize = 500_000;

/// Maximum size of a batch's list as it is sent. It fits into one request.
pub const MAX_LIST_BYTES: usize = 48 << 20;

/// Maximum size of a [`Script`](crate::definition::Script).
pub const MAX_SCRIPT_BYTES: usize = 512 << 10;

/// Maximum length of a batch's name without its team. The IDs of its tasks are longer.
pub const MAX_NAME_BYTES: usize = 100;

/// Maximum number of commands in one answer.
pub const MAX_PAGE: usize = 2_000;

/// The time for which a batch and its results are kept after its end, unless its user chooses another.
pub const DEFAULT_KEEP: Duration = Duration::from_secs(7 * 24 * 3600);

/// The longest such time.
pub const MAX_KEEP: Duration = Duration::from_secs(365 * 24 * 3600);

/// A new batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Submission {
    /// A random ID, by which the scheduler knows a repeated request.
    pub id: BatchId,
    /// Its whole name. A team's batch is in the team's group.
    pub name: Name,
    /// The role whose resources it uses.
    pub role: String,
    /// The settings of its commands.
    pub settings: Settings,
    /// The client's own Unix user. The commands run as that one if the settings name none, and the scheduler has no rules.
    #[serde(default)]
    pub local_user: Option<String>,
    /// Their variables.
    #[serde(default)]
    pub env: Variables,
    /// The commands.
    pub commands: CommandList,
    /// Time after which a command on an unreachable agent is replaced.
    pub unreachable_timeout: Duration,
    /// The time for which it is kept after its end.
    pub keep: Duration,
}

/// The commands that a cancellation ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cancellation {
    /// All that have no result. Running ones are killed.
    All,
    /// Those that wait. Running ones go on.
    Waiting,
    /// The waiting one with this number, which then has failed.
    One(usize),
}

/// A client's report of a collection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Collected {
    /// Whether the batch had ended, and the client has all its results. If not, it no longer counts as collected.
    pub is_complete: bool,
    /// The IDs of the tasks whose agents lack all or a part of their results. Their commands are then lost.
    pub missing: BTreeSet<String>,
}

/// The state of a command, or of a whole batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It has yet to start, or to run again. Of a batch, no command runs.
    Waiting,
    /// It has a task.
    Running,
    /// It has succeeded, and its result can be fetched or was collected. Of a batch, all commands are done.
    Done,
    /// It has used up its attempts.
    Failed,
    /// It won't run, since a user or `--max-failures` has stopped its batch.
    Cancelled,
    /// It has succeeded, but its result is missing or its agent is away, and the batch is not collected.
    Lost,
}

/// The number of a batch's commands in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// See [`State::Done`].
    pub done: usize,
    /// See [`State::Running`].
    pub running: usize,
    /// See [`State::Waiting`].
    pub waiting: usize,
    /// See [`State::Failed`].
    pub failed: usize,
    /// See [`State::Cancelled`].
    pub cancelled: usize,
    /// See [`State::Lost`].
    pub lost: usize,
}

/// The reason why a batch's waiting commands don't start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wait {
    /// The scheduler has no connection to a master.
    NoMaster,
    /// The master refuses the team's framework, for this reason.
    Refused(String),
    /// The master doesn't confine the team's framework. It lacks `--team_frameworks`.
    Unconfined,
    /// A new leader asks the agents for what has run.
    Recovering,
    /// The values of `--env` were lost with the key of the secrets.
    VariablesLost,
    /// As many run as `--at-most` allows.
    AtMost(usize),
    /// Maintenance begins on the free agents before `--timeout` ends.
    Maintenance,
    /// Agents fail to start its commands, or have full disks. They are tried again.
    AgentsFail,
    /// There is no room.
    Room {
        /// Whether another batch of its team with the same needs comes first.
        is_queued: bool,
        /// The master's explanation, once it has given one.
        claim: Option<ClaimStatus>,
    },
}

/// The reason why a batch has ended with commands that have no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    /// A user has cancelled it.
    Cancelled,
    /// `--max-failures` was reached.
    MaxFailures,
    /// No agent could start a command.
    StartsNowhere,
}

/// The runs of a batch that the master has killed for more urgent tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preemptions {
    /// Their number.
    pub runs: u64,
    /// The time for which they have run together.
    pub lost_millis: u64,
    /// The master's words for the task that the latest one made way for. A failover of the scheduler clears it.
    pub latest_for: Option<String>,
}

/// A batch as a whole.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BatchStatus {
    /// Its ID.
    pub id: BatchId,
    /// Its whole name.
    pub name: Name,
    /// The principal that has submitted it.
    pub owner: Option<String>,
    /// Its template, its only or first command, or its script with the arguments. A long one is cut.
    pub command: String,
    /// The resources of each command.
    pub resources: Needs,
    /// Its state. One that has ended is failed before lost, and lost before cancelled.
    pub state: State,
    /// The states of its commands.
    pub counts: Counts,
    /// The exit status of a single command that has one.
    pub exit_code: Option<u8>,
    /// Set while commands wait.
    pub wait: Option<Wait>,
    /// Set once no further commands start, although some have no result.
    pub stop: Option<Stop>,
    /// Set once a run was preempted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preemptions: Option<Preemptions>,
    /// The time of its submission.
    pub created: Timestamp,
    /// The time at which its last command ended. A retry clears it.
    pub ended: Option<Timestamp>,
    /// The time at which it is removed. Set once it has ended.
    pub expires: Option<Timestamp>,
    /// The patterns of `--collect`.
    pub collect: Vec<String>,
    /// The folder of `--workdir`, which then has the results.
    pub workdir: Option<String>,
    /// Whether a client has collected all its results.
    pub is_collected: bool,
    /// The ID of the framework that runs it, together with the other batches of its team.
    pub framework: Option<String>,
}

/// A command of a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CommandStatus {
    /// Its number, from 1.
    pub number: usize,
    /// The name of its tasks and files, such as `build-7`.
    pub name: String,
    /// Its line of `--each-line`, or its number of `--array`.
    pub input: Option<String>,
    /// The command as a user would type it.
    pub command: String,
    /// Its state.
    pub state: State,
    /// The exit status of its last attempt, if it has a result with one. A signal gives 128 and its number.
    pub exit_code: Option<u8>,
    /// The reason of its failure, as its agent has worded it.
    pub reason: Option<String>,
    /// The host of its running or last task.
    pub host: Option<String>,
    /// Number of attempts that have ended.
    pub attempts: u32,
    /// Number of runs that cost no attempt.
    pub repeats: u32,
    /// Its running or last task. `None` if there was none, or it was lost.
    pub run: Option<LastRun>,
}

/// The commands that have got a result, in the order in which they did.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Results {
    /// Up to [`MAX_PAGE`] of them. After a retry or a failover, the list begins again.
    pub commands: Vec<CommandStatus>,
    /// The value of `after` for the next request.
    pub cursor: Cursor,
    /// Whether that request has further ones at once.
    pub has_more: bool,
    /// The batch at the time of this answer.
    pub batch: BatchStatus,
}

/// A position in [`Results`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Tells one order of the results from the next.
    pub(crate) order: u64,
    pub(crate) position: usize,
}

impl State {
    /// Returns its name in JSON and for people.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Lost => "lost",
        }
    }
}

impl FromStr for State {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_value(text.into())
    }
}

impl Counts {
    /// Returns the number of all commands.
    pub const fn total(&self) -> usize {
        self.done + self.running + self.waiting + self.failed + self.cancelled + self.lost
    }

    /// Returns the four numbers that attached batches have, too. The others count as waiting, since a retry runs them.
    pub const fn progress(&self) -> Progress {
        Progress {
            done: self.done,
            running: self.running,
            waiting: self.waiting + self.cancelled + self.lost,
            failed: self.failed,
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let waiting = self.waiting;
        write!(
            f,
            "{}",
            Progress {
                waiting,
                ..self.progress()
            }
        )?;
        for (count, state) in [(self.cancelled, State::Cancelled), (self.lost, State::Lost)] {
            if count > 0 {
                write!(f, ", {count} {}", state.word())?;
            }
        }
        Ok(())
    }
}

impl Wait {
    /// Returns the wait for a limit of the batch's team.
    pub(crate) fn for_limit(reason: String) -> Self {
        Self::Room {
            is_queued: false,
            claim: Some(ClaimStatus::new(ClaimState::OverQuota, reason)),
        }
    }
}

impl fmt::Display for Wait {
    /// Words it as a clause.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoMaster => f.write_str("the scheduler has no master"),
            Self::Refused(reason) => write!(f, "the master refuses the team's batches: {reason}"),
            Self::Unconfined => f.write_str("the masters need --team_frameworks"),
            Self::Recovering => f.write_str("a new scheduler asks the agents for what has run"),
            Self::VariablesLost => {
                f.write_str("the values of --env were lost: remove it, and submit it again")
            }
            Self::AtMost(most) => write!(f, "further commands wait because of --at-most={most}"),
            Self::Maintenance => f.write_str(
                "no command starts on a machine whose maintenance begins before --timeout ends",
            ),
            Self::AgentsFail => f.write_str("agents can't start its commands, and are tried again"),
            Self::Room { is_queued, claim } => {
                f.write_str(if *is_queued {
                    "queued behind the team's other batches"
                } else {
                    "waiting for room"
                })?;
                claim
                    .iter()
                    .try_for_each(|it| write!(f, ": {}", it.message))
            }
        }
    }
}

impl fmt::Display for Preemptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (runs, seconds) = (self.runs, self.lost_millis / 1000);
        write!(f, "{runs}, with {seconds} s of work lost")?;
        let mut latest = self.latest_for.iter();
        latest.try_for_each(|it| write!(f, ". The latest made way for {it}"))
    }
}

impl fmt::Display for Stop {
    /// Words it as a clause.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cancelled => "it was cancelled",
            Self::MaxFailures => "--max_failures was reached",
            Self::StartsNowhere => "no agent could start a command",
        })
    }
}

impl BatchStatus {
    /// Returns whether no command will run unless a user asks for that.
    pub const fn is_over(&self) -> bool {
        self.ended.is_some()
    }

    /// Returns whether it has results on agents that nobody has collected.
    pub const fn has_uncollected_results(&self) -> bool {
        self.counts.done > 0 && !self.is_collected && self.workdir.is_none()
    }

    /// Describes its progress, and what holds it up.
    pub fn summary(&self) -> String {
        // It is no news that a running batch has more commands than room.
        let is_usual = |it: &&Wait| match it {
            Wait::Room {
                claim: Some(claim), ..
            } if claim.state == ClaimState::OverQuota => false,
            Wait::Room { .. } | Wait::AtMost(_) => self.counts.running > 0,
            _ => false,
        };
        let wait = self.wait.as_ref().filter(|it| !is_usual(it));
        let hindrance = wait
            .map(ToString::to_string)
            .or(self.stop.map(|it| it.to_string()));
        match hindrance {
            Some(hindrance) => format!("{}; {hindrance}", self.counts),
            None => self.counts.to_string(),
        }
    }
}

impl CommandStatus {
    /// Returns its line of a log. It counts as failed unless it has succeeded.
    pub fn record(&self) -> Record {
        Record {
            name: self.name.clone(),
            finished: matches!(self.state, State::Done | State::Lost),
            host: self.host.clone().unwrap_or_default(),
            attempts: self.attempts,
            repeats: self.repeats,
            command: self.command.clone(),
            message: self.reason.clone().unwrap_or_default(),
            exit_code: self.exit_code,
            run: self.run.clone(),
        }
    }

    /// Returns its last task, as far as needed to find its files and explain its end. The master knows a running one.
    pub fn task(&self) -> Option<Task> {
        self.record().task()
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.order, self.position)
    }
}

impl FromStr for Cursor {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (order, position) = text.split_once('-').unwrap_or_default();
        Ok(Self {
            order: order.parse()?,
            position: position.parse()?,
        })
    }
}
