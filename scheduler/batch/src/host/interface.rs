//! The inputs and effects of the [`Host`](super::Host).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use extensions::results::{Found, Holdings, Review, Survey};
use extensions::team_usage::UsageTable;
use messages::v1::master::response::get_agents;
use messages::v1::quota::QuotaConfig;
use messages::v1::{Offer, OfferId, TaskInfo, TaskStatus};
use model::claims::{ClaimReport, Claims};
use model::{AgentId, FrameworkId, Role, TaskId};
use scheduler_core::access::Rights;
use serde::Serialize;
use thiserror::Error;

use crate::Needs;
use crate::api::{
    BatchId, BatchStatus, Cancellation, Collected, CommandStatus, Cursor, Results, State,
    Submission,
};

/// The scheduler's settings that concern batches.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// The scheduler's name, by which agents know its results.
    pub name: String,
    /// The reason why no secrets can be stored, if there is one.
    pub refuse_secrets: Option<String>,
}

/// The name of a pool.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolKey {
    /// The role of its framework.
    pub role: Role,
    /// Whether the master must confine that framework like a member's own.
    pub is_confined: bool,
}

/// The amounts on which limits are set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of batches, also of those that have ended.
    pub batches: usize,
    /// Number of their commands.
    pub commands: usize,
    /// Size of their commands, scripts and variables.
    pub bytes: usize,
}

/// The master's agents and quotas.
#[derive(Debug, Default)]
pub struct AgentList {
    /// Those that have not returned to a new master yet are inactive, and have no address.
    pub agents: Vec<get_agents::Agent>,
    /// `None` if the master has not told. It enforces its quotas all the same.
    pub quotas: Option<Vec<QuotaConfig>>,
}

/// Something that has happened.
#[derive(Debug)]
pub enum Input {
    /// A client's request, with a number that its answer repeats.
    Request(u64, Request, Box<Rights>),
    /// An event of a pool's framework.
    Framework(PoolKey, FrameworkEvent),
    /// The answer to [`Effect::ListAgents`]. `None` if the master has given none.
    Agents(Option<Arc<AgentList>>),
    /// The answer to [`Effect::Review`].
    Holdings(SocketAddr, Holdings),
    /// The answer to [`Effect::Survey`].
    Found(SocketAddr, Found),
    /// The scheduler's recovery has a new state.
    Recovery(scheduler_core::RecoveryState),
    /// The limits of the teams, and their use.
    Teams(Arc<UsageTable>),
    /// Time has passed. One must follow each group of other inputs.
    Tick,
}

/// An event of a pool's framework.
#[derive(Debug)]
pub enum FrameworkEvent {
    /// A master has accepted it, for the first time or again.
    Subscribed(FrameworkId),
    /// It has lost its master, and subscribes again.
    Disconnected,
    /// The master refuses it, for this reason. It has given up.
    Refused(String),
    /// The master has removed it with its tasks. It has given up.
    Removed,
    /// It has got offers.
    Offers(Vec<Offer>),
    /// It has got the status of a task.
    Update(Box<TaskStatus>),
    /// The status of its claims has changed.
    Claims(ClaimReport),
}

/// An action that the host asks for.
#[derive(Debug)]
pub enum Effect {
    /// Answers the request with this number.
    Answer(u64, Answer),
    /// Makes a call of a pool's framework.
    Call(PoolKey, Call),
    /// Asks the master for its agents and quotas.
    ListAgents {
        /// Maximum age of a list that the process has already.
        max_age: Duration,
    },
    /// Tells an agent which results to keep.
    Review(SocketAddr, Review),
    /// Asks an agent for what has run.
    Survey(SocketAddr, Survey),
    /// Tells the scheduler that an agent has run this task, whose launch the state lacks.
    LostLaunch(TaskId),
}

/// A call of a pool's framework.
#[derive(Debug)]
pub enum Call {
    /// Starts the framework, with its ID if it has one. It reconciles these tasks after each subscription.
    Subscribe(Option<FrameworkId>, Vec<(TaskId, AgentId)>),
    /// Launches tasks. If that is no longer possible, their updates say so.
    Launch(OfferId, Vec<TaskInfo>, Rest),
    /// Declines offers.
    Decline(Vec<OfferId>),
    /// Asks for offers.
    Revive,
    /// Asks for none.
    Suppress,
    /// Replaces the claims.
    Claim(Claims),
    /// Kills a task.
    Kill(TaskId, AgentId),
    /// Reconciles a task that another leader has launched, now and after each subscription.
    Adopt(TaskId, AgentId),
    /// Acknowledges an update.
    Acknowledge(Box<TaskStatus>),
    /// Removes the framework.
    Teardown,
}

/// A client's request. [`crate::api`] describes each.
#[derive(Debug)]
pub enum Request {
    /// Lists the batches with these names or IDs, or all if there are none.
    List(Vec<String>),
    /// Lists the batches that have uncollected results on the agents with these IDs.
    Uncollected(Vec<String>),
    /// Adds a batch.
    Submit(Box<Submission>),
    /// Concerns one batch.
    Batch(BatchId, BatchRequest),
}

/// A request about one batch.
#[derive(Debug)]
pub enum BatchRequest {
    /// Reads its status.
    Status,
    /// Lists its commands.
    Commands {
        /// The number of the first one to look at.
        from: usize,
        /// Maximum number of commands.
        limit: usize,
        /// The only state that is wanted.
        state: Option<State>,
    },
    /// Lists its results after a position.
    Results(Cursor),
    /// Cancels commands.
    Cancel(Cancellation),
    /// Runs commands again.
    Retry {
        /// The resources of all commands from now on.
        needs: Option<Needs>,
        /// The number of one command. `None` for all that are not done.
        command: Option<usize>,
    },
    /// Notes a collection.
    Collected(Collected),
    /// Removes it.
    Remove,
}

/// The result of a request.
pub type Answer = Result<Reply, Refusal>;

/// The answer to an accepted request, in the form of its JSON.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum Reply {
    /// For [`Request::List`] and [`Request::Uncollected`].
    Batches(Vec<BatchStatus>),
    /// For [`BatchRequest::Commands`].
    Commands(Vec<CommandStatus>),
    /// For [`BatchRequest::Results`].
    Results(Box<Results>),
    /// For [`BatchRequest::Remove`].
    Removed,
    /// For all others.
    Batch(Box<BatchStatus>),
}

/// The reason why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    /// The client may see no such batch.
    #[error("There is no such batch. It may have been removed, or have expired")]
    Unknown,
    /// The rules forbid it.
    #[error("{0}")]
    Forbidden(String),
    /// It is wrong in itself.
    #[error("{0}")]
    Invalid(String),
    /// It doesn't suit the present state.
    #[error("{0}")]
    Conflict(String),
    /// It would exceed a limit.
    #[error("{0}")]
    Limit(String),
    /// A new leader has no table of teams yet.
    #[error("The scheduler has not read the limits of teams from the master yet: try again")]
    LimitsUnknown,
}

impl BatchRequest {
    /// Returns whether it needs the right to change the batch.
    pub const fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::Status | Self::Commands { .. } | Self::Results(_)
        )
    }
}

impl Usage {
    pub(super) fn plus(self, other: Self) -> Self {
        self.combine(other, usize::saturating_add)
    }

    pub(super) fn minus(self, other: Self) -> Self {
        self.combine(other, usize::saturating_sub)
    }

    pub(super) fn max(self, other: Self) -> Self {
        self.combine(other, usize::max)
    }

    fn combine(self, other: Self, operation: fn(usize, usize) -> usize) -> Self {
        Self {
            batches: operation(self.batches, other.batches),
            commands: operation(self.commands, other.commands),
            bytes: operation(self.bytes, other.bytes),
        }
    }
}

/// The reason why a launch leaves the rest of its offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rest {
    /// No command needs it, so it should stay away for a while.
    Refused,
    /// The pool's turn is over. It wants the rest back, unless others have less.
    Shared,
}
