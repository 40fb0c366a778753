//! Events in a simulated cluster, from the point of view of its participants.

use std::fmt;

use messages::v1::offer::{Operation, operation};
use messages::v1::{OperationState, TaskState, TaskStatus, master, task_status};
use model::Resources;
use model::ids::{AgentId, FrameworkId, OfferId, TaskId};

use crate::operations;
use crate::scheduler::Fact;

/// An event, as its source saw it.
#[derive(Debug, Clone)]
#[allow(dead_code)] // Much of it is only for the trace.
pub enum Event {
    /// A machine has started, with its daemon.
    Started(String),
    /// An agent's process has started again on a machine that was up.
    Restarted(String),
    /// A daemon has stopped on its own.
    Ended(String, String),
    /// The simulator has injected a fault.
    Fault(String),
    /// An operator asked the master to mark an agent as gone. Contains the status of the response.
    Operated(AgentId, Option<u16>),
    /// An operator made another call. Contains the status of the response.
    Called(master::call::Type, Option<u16>),
    /// A framework, or else the operator, asked for an operation.
    Requested(Option<usize>, Request),
    /// A framework received the status of the operation with this ID.
    OperationUpdated(String, OperationState),
    /// A framework received an inverse offer.
    InverseOffered(usize, OfferId),
    /// An agent made the folder of a volume.
    VolumeMade(usize, String),
    /// An agent's disk failed to make the folder of a volume.
    VolumeFailed(usize),
    /// An agent deleted the folder of a volume.
    VolumeDeleted(usize, String),
    /// No more faults will be injected.
    Healed,
    /// A framework has subscribed.
    Subscribed(usize, FrameworkId),
    /// A framework was disconnected from the master.
    Disconnected(usize, String),
    /// A framework was removed by the master. It starts again without its tasks.
    Refused(usize, String),
    /// A framework received an offer.
    Offered(usize, OfferSeen),
    /// An offer was rescinded.
    Rescinded(usize, OfferId),
    /// A framework launched tasks on an offer, and refused the rest for this many seconds.
    Accepted(usize, OfferId, Vec<(TaskId, AgentId)>, f64),
    /// A framework declined an offer for a number of seconds.
    Declined(usize, OfferSeen, f64),
    /// A framework removed its filters.
    Revived(usize),
    /// A framework tears itself down with all its tasks.
    Left(usize),
    /// A second scheduler of a framework subscribes.
    Doubled(usize),
    /// A framework asked to kill a task.
    Killed(usize, TaskId),
    /// A framework received a status update.
    Updated(usize, Update),
    /// A framework acknowledged a status update.
    Acknowledged(usize, Update),
    /// The master refused a call of a framework.
    CallRefused(usize, String),
    /// A framework gave up on a task and will launch another one for the job if necessary.
    GivenUp(usize, TaskId),
    /// An executor received a task.
    Launched {
        agent: usize,
        framework: FrameworkId,
        container: String,
        task: TaskId,
        resources: Resources,
    },
    /// An executor has started. For a custom executor, `resources` is what it uses itself.
    Began {
        agent: usize,
        framework: FrameworkId,
        container: String,
        resources: Resources,
    },
    /// An executor sent a status update with this sequence number.
    Said {
        container: String,
        task: TaskId,
        sequence: u32,
        state: TaskState,
    },
    /// The agent confirmed a status update to its executor.
    Taken {
        container: String,
        task: TaskId,
        sequence: u32,
    },
    /// An executor has exited.
    Exited {
        container: String,
        how: &'static str,
    },
    /// Something that only happens in a cluster with schedulers.
    Fact(Fact),
}

impl Event {
    /// Returns the kind of fault or disruption, if this event is one.
    pub fn hardship(&self) -> Option<String> {
        let kind = match self {
            Self::Fault(text) => {
                let (kind, of) = text.split_once('(').unwrap_or((text, ""));
                if kind.contains(' ') {
                    return None;
                }
                let host = of.trim_matches(|c| !char::is_alphabetic(c));
                return Some(match kind {
                    "Crash" | "PowerLoss" => format!("{kind} of {host}"),
                    _ => kind.to_owned(),
                });
            }
            Self::Fact(fact) => fact.hardship()?,
            Self::Ended(..) => "DaemonEnds",
            Self::Doubled(_) => "SecondScheduler",
            Self::Left(_) => "Teardown",
            Self::Refused(..) => "FrameworkRefused",
            Self::Operated(_, Some(200)) => "AgentGivenUp",
            Self::Called(call, Some(200 | 202)) => call.as_str_name(),
            Self::Requested(Some(_), request) => request.kind.as_str_name(),
            Self::OperationUpdated(_, state) => state.as_str_name(),
            Self::InverseOffered(..) => "InverseOffer",
            Self::VolumeDeleted(..) => "VolumeDeleted",
            Self::CallRefused(..) => "CallRefused",
            Self::Rescinded(..) => "OfferRescinded",
            _ => return None,
        };
        Some(kind.to_owned())
    }
}

/// An operation on reservations or volumes.
#[derive(Debug, Clone)]
pub struct Request {
    pub kind: operation::Type,
    /// The operation's ID, if the framework wants feedback.
    pub id: Option<String>,
    pub agent: AgentId,
    /// The ID of the volume that it creates.
    pub creates: Option<String>,
    /// The ID of the volume that it destroys.
    pub destroys: Option<String>,
}

impl Request {
    pub fn of(agent: &AgentId, operation: &Operation) -> Self {
        Self {
            kind: operation.r#type(),
            id: operation.id.as_ref().map(|id| id.value.clone()),
            agent: agent.clone(),
            creates: operations::created(operation),
            destroys: operations::destroyed(operation),
        }
    }
}

/// An offer as received by a framework.
#[derive(Debug, Clone)]
pub struct OfferSeen {
    pub id: OfferId,
    pub agent: AgentId,
    pub resources: Resources,
}

/// A task status as received by a framework.
#[derive(Clone)]
pub struct Update {
    pub task: TaskId,
    pub state: TaskState,
    /// UUID of the update if it must be acknowledged.
    pub uuid: Option<Vec<u8>>,
    /// Sequence number of the executor's update, or `None` if the update comes from another source.
    pub sequence: Option<u32>,
    pub source: task_status::Source,
    pub reason: Option<task_status::Reason>,
    pub message: String,
}

impl Update {
    pub fn of(status: &TaskStatus) -> Self {
        let data = status.data.as_deref().and_then(|data| data.try_into().ok());
        Self {
            task: TaskId::from(&status.task_id),
            state: status.state(),
            uuid: status.uuid.as_ref().map(|uuid| uuid.to_vec()),
            sequence: data.map(u32::from_be_bytes),
            source: status.source(),
            reason: status.reason.map(|_| status.reason()),
            message: status.message().to_owned(),
        }
    }
}

impl fmt::Debug for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.task, self.state.as_str_name())?;
        if let Some(sequence) = self.sequence {
            write!(f, " #{sequence}")?;
        }
        if let Some(uuid) = &self.uuid {
            let hex = uuid.iter().take(4).map(|byte| format!("{byte:02x}"));
            write!(f, " {}", hex.collect::<String>())?;
        }
        write!(f, " {}", self.source.as_str_name())?;
        if let Some(reason) = self.reason {
            write!(f, " {}", reason.as_str_name())?;
        }
        write!(f, " '{}'", self.message)
    }
}
