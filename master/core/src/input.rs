//! Events that the master handles.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use messages::protocol::{AgentToMaster, ClientToAuthenticator};
use messages::v1;
use messages::v1::scheduler::call::{reconcile, reconcile_operations};
use model::acls::Acls;
use model::ids::{AgentId, FrameworkId, OfferId, TaskId};
use runtime_core::Pid;
use serde::Serialize;

use crate::allocator::messages::Offers;
use crate::connection::{StreamId, Token};
use crate::logins::Login;
use crate::registry::{Registry, Ticket};
use crate::report::Reregistration;

/// An event for the master, already decoded. Inputs are handled one by one with
/// [`Master::handle`](crate::Master::handle).
#[derive(Debug)]
pub enum Input {
    /// The registry of earlier masters, read by the registrar. Before this input, all others are
    /// dropped or answered with 503.
    Recovered(Box<Registry>),
    /// The result of an [`Effect::Write`](crate::Effect::Write).
    Written {
        /// The write.
        ticket: Ticket,
        /// Whether the registry accepted the operation (see
        /// [`Registry::apply`](crate::registry::Registry::apply)). An error means that the registry
        /// can't be stored. The master must stop then.
        result: Result<bool, String>,
    },
    /// A call to `/api/v1/scheduler`, already decoded and validated.
    SchedulerCall {
        /// The request.
        token: Token,
        /// The `Mesos-Stream-Id` header, not validated.
        stream: Option<String>,
        /// The authenticated principal.
        principal: Option<String>,
        /// The call.
        call: Box<v1::scheduler::Call>,
    },
    /// A scheduler's event stream that was closed by the client or because of an error.
    StreamClosed(StreamId),
    /// A `mesos.scheduler.Call` from a libprocess driver.
    DriverCall {
        /// The driver.
        from: Pid,
        /// For SUBSCRIBE: whether to replace another connected driver.
        force: bool,
        /// The call.
        call: Box<v1::scheduler::Call>,
    },
    /// A `DeactivateFrameworkMessage` from a libprocess driver that was aborted.
    DriverDeactivate {
        /// The driver.
        from: Pid,
        /// The driver's framework.
        framework: FrameworkId,
    },
    /// A step of a login by libprocess messages.
    Login {
        /// The actor that logs in for an agent or a driver.
        from: Pid,
        /// The address that the message came from.
        peer: Option<IpAddr>,
        /// The message.
        message: ClientToAuthenticator,
    },
    /// The result of an [`Effect::CheckSecret`](crate::Effect::CheckSecret).
    SecretChecked {
        /// The login.
        login: Box<Login>,
        /// The address that the response came from.
        peer: Option<IpAddr>,
        /// The principal that the client has proven, or else the one that it claimed.
        principal: Result<String, String>,
    },
    /// A message from an agent.
    Agent {
        /// The sender.
        from: Pid,
        /// The message.
        message: Box<AgentToMaster>,
    },
    /// An agent's reregistration, as it comes from the network.
    Reregistration {
        /// The agent.
        from: Pid,
        /// The message.
        message: Box<Reregistration>,
    },
    /// A linked peer that is gone or whose connection broke.
    Exited(Pid),
    /// The result of an [`Effect::ProbeHost`](crate::Effect::ProbeHost).
    HostAnswered {
        /// The agent whose port was tried.
        agent: AgentId,
        /// The reaction of its host.
        answer: HostAnswer,
    },
    /// The result of an allocation run.
    Offers(Offers),
    /// A timer of [`Effect::SetTimer`](crate::Effect::SetTimer) that is due.
    Timer(Timer),
    /// The rest of a RECONCILE, from [`Effect::Reconcile`](crate::Effect::Reconcile).
    Reconcile {
        /// The framework.
        framework: FrameworkId,
        /// The remaining tasks or operations.
        rest: Unanswered,
    },
    /// A framework's stream in which many events wait. Its reconciliation pauses.
    StreamBusy(StreamId),
    /// A busy stream that was read or closed.
    StreamReady(StreamId),
    /// A framework's driver for which many messages wait. Its reconciliation pauses.
    DriverBusy(Pid),
    /// A busy driver that has read its messages, or lost its connection.
    DriverReady(Pid),
    /// A request of an operator that changes the cluster, or subscribes to its events.
    OperatorCall {
        /// The request.
        token: Token,
        /// The authenticated principal.
        principal: Option<String>,
        /// The call.
        call: OperatorCall,
    },
    /// An operator's event stream that was closed by the client.
    OperatorClosed(StreamId),
    /// Other rules for who may do what.
    AclsChanged(Arc<Acls>),
}

/// The reaction of an agent's host to a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostAnswer {
    /// A process listens on the agent's port.
    Accepts,
    /// The host is up, but the agent's process is not.
    Refuses,
}

/// A request of an operator.
#[derive(Debug, Clone)]
pub enum OperatorCall {
    /// `/teardown` or TEARDOWN: removes a framework.
    Teardown(FrameworkId),
    /// MARK_AGENT_GONE: marks an agent as gone for good.
    MarkAgentGone(AgentId),
    /// KILL_TASK: kills a task.
    KillTask(Box<v1::master::call::KillTask>),
    /// SUBSCRIBE: opens an event stream.
    Subscribe,
    /// A call that reserves resources or changes volumes, such as RESERVE_RESOURCES or `/reserve`.
    Operate {
        /// The agent.
        agent: AgentId,
        /// The operation that a framework would use for the same purpose.
        operation: Box<v1::offer::Operation>,
    },
    /// A call whose result the registry stores.
    Configure(Change),
}

/// An operator's change of quotas, weights or maintenance. Each variant is the call of its name.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Change {
    /// Replaces the quotas of some roles.
    UpdateQuota(v1::master::call::UpdateQuota),
    /// Gives a role without quota a guarantee, which is also its limit.
    SetQuota(v1::quota::QuotaRequest),
    /// Removes the quota of a role.
    RemoveQuota(String),
    /// Replaces the weights of some roles.
    UpdateWeights(Vec<v1::WeightInfo>),
    /// UPDATE_MAINTENANCE_SCHEDULE: replaces the schedule.
    #[serde(rename = "UPDATE_MAINTENANCE_SCHEDULE")]
    UpdateSchedule(v1::maintenance::Schedule),
    /// Brings scheduled machines down.
    StartMaintenance(Vec<v1::MachineId>),
    /// Brings machines up, and removes them from the schedule.
    StopMaintenance(Vec<v1::MachineId>),
    /// Deactivates an agent and kills its tasks.
    DrainAgent(v1::master::call::DrainAgent),
    /// Stops offering an agent.
    DeactivateAgent(AgentId),
    /// Offers a deactivated or drained agent again.
    ReactivateAgent(AgentId),
}

/// The purpose of a timer. Timers are never cancelled. An outdated timer has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Timer {
    /// Time to count missed pings, and to send the next ones.
    Pings,
    /// Time after which a disconnected agent is marked unreachable.
    AgentReturn {
        /// The agent.
        agent: AgentId,
        /// The agent's epoch when the timer was set.
        epoch: u64,
    },
    /// Time at which the removal rate limit allows marking an agent unreachable.
    AgentRemoval {
        /// The agent.
        agent: AgentId,
    },
    /// Time after which agents that are only known from the registry are marked unreachable.
    RecoveredAgents,
    /// Time to remove old agents from the registry.
    RegistryGc,
    /// Time after which a disconnected framework is removed: its `failover_timeout`.
    FrameworkFailover {
        /// The framework.
        framework: FrameworkId,
        /// The framework's epoch when the timer was set.
        epoch: u64,
    },
    /// Time by which a new framework's driver has usually made a call.
    FirstCall {
        /// The framework.
        framework: FrameworkId,
    },
    /// Time of the next HEARTBEAT on a scheduler's stream.
    Heartbeat {
        /// The framework.
        framework: FrameworkId,
        /// The stream.
        stream: StreamId,
    },
    /// Time of the next HEARTBEAT on an operator's stream.
    OperatorHeartbeat {
        /// The stream.
        stream: StreamId,
    },
    /// Time after which an offer is rescinded: `--offer_timeout`.
    Offer {
        /// The offer.
        offer: OfferId,
    },
    /// Time to look for offers that have reached `--idle_offer_timeout`.
    IdleOffers,
    /// Time to free the places that were kept for long enough.
    KeptPlaces,
    /// Time to answer a framework's claims.
    ClaimReport {
        /// The framework.
        framework: FrameworkId,
    },
    /// Time at which a framework's claims end.
    ClaimExpiry {
        /// The framework.
        framework: FrameworkId,
        /// Time of its latest claims when the timer was set.
        renewed: std::time::Duration,
    },
    /// Time after which an inverse offer is rescinded: `--offer_timeout`.
    InverseOffer {
        /// The inverse offer.
        offer: OfferId,
    },
    /// Time at which a framework may get another inverse offer for an agent.
    InverseOfferFilter {
        /// The agent.
        agent: AgentId,
    },
}

impl Timer {
    /// Returns the name that introspection shows.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Pings => "pings",
            Self::AgentReturn { .. } => "return of an agent",
            Self::AgentRemoval { .. } => "removal of an agent",
            Self::RecoveredAgents => "return of all agents",
            Self::RegistryGc => "registry cleanup",
            Self::FrameworkFailover { .. } => "framework failover",
            Self::FirstCall { .. } => "first call of a driver",
            Self::Heartbeat { .. } => "scheduler heartbeat",
            Self::OperatorHeartbeat { .. } => "operator heartbeat",
            Self::Offer { .. } => "offer timeout",
            Self::IdleOffers => "idle offers",
            Self::KeptPlaces => "kept places",
            Self::ClaimReport { .. } => "answer to claims",
            Self::ClaimExpiry { .. } => "expiry of claims",
            Self::InverseOffer { .. } => "inverse offer timeout",
            Self::InverseOfferFilter { .. } => "inverse offer filter",
        }
    }
}

/// The part of a RECONCILE or RECONCILE_OPERATIONS call that has no response yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unanswered {
    /// All tasks of the framework after this one, or all if it is `None`.
    AllTasks(Option<TaskId>),
    /// These tasks.
    Tasks(VecDeque<reconcile::Task>),
    /// These operations.
    Operations(VecDeque<reconcile_operations::Operation>),
}

impl Unanswered {
    /// Returns its approximate memory in bytes.
    pub fn bytes(&self) -> usize {
        let text = |id: &String| id.len() + size_of::<String>();
        let agent =
            |id: &Option<messages::v1::AgentId>| id.as_ref().map_or(0, |it| text(&it.value));
        size_of::<Self>()
            + match self {
                Self::AllTasks(_) => 0,
                Self::Tasks(tasks) => {
                    let ids = tasks
                        .iter()
                        .map(|it| text(&it.task_id.value) + agent(&it.agent_id));
                    tasks.capacity() * size_of::<reconcile::Task>() + ids.sum::<usize>()
                }
                Self::Operations(operations) => {
                    let ids = operations.iter().map(|it| {
                        let provider = it.resource_provider_id.as_ref();
                        text(&it.operation_id.value)
                            + agent(&it.agent_id)
                            + provider.map_or(0, |id| text(&id.value))
                    });
                    operations.capacity() * size_of::<reconcile_operations::Operation>()
                        + ids.sum::<usize>()
                }
            }
    }
}
