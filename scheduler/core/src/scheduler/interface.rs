//! The inputs and effects of the decision core.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use extensions::descriptions::{Describe, Described};
use extensions::images::{Release, Released, Resolve, Resolved};
use extensions::launches::{Recall, Recalled};
use extensions::team_usage::UsageTable;
use messages::v1::master::response::get_agents;
use messages::v1::offer::Operation;
use messages::v1::quota::QuotaConfig;
use messages::v1::{InverseOffer, Offer, OfferId, Task, TaskStatus};
use model::claims::{ClaimReport, Claims};
use model::uploads::Upload;
use model::{AgentId, FrameworkId, TaskId};

use super::{CheckId, Groups, ProbeRequest, ProbeResult};
use crate::Timestamp;
use crate::access::Client;
use crate::event::Event;
use crate::proxy::{Report, Routing};
use crate::request::{Answer, Request};
use crate::state::Instance;

/// Something that the scheduler learns.
#[derive(Debug)]
pub enum Input {
    /// A user's request, with a number for its answer.
    Request(u64, Request),
    /// The same from a client, which needs the rights for it and becomes the author of its versions.
    ClientRequest(u64, Request, Box<Client>),
    /// A master has accepted the framework under this ID.
    Subscribed(FrameworkId),
    /// The connection to the master is lost.
    Disconnected,
    /// The master has removed the framework, and ended all its tasks.
    FrameworkRemoved,
    /// Resource offers. Each is accepted or declined at once.
    Offers(Vec<Offer>),
    /// Requests to leave agents before their maintenance.
    InverseOffers(Vec<InverseOffer>),
    /// The status of a task.
    Update(Box<TaskStatus>),
    /// The master has answered the [`Effect::Acknowledge`] of this task's `TASK_RUNNING`, or that session has ended.
    Acknowledged(TaskId),
    /// The result of [`Effect::ListAgents`]. `None` if the master has not answered. Agents that have not
    /// returned to a new master yet are listed as inactive.
    Agents(Option<Vec<get_agents::Agent>>),
    /// The result of [`Effect::ListAgents`] if the master refuses that call.
    AgentsRefused,
    /// The quotas that the master had at that time. They come before the agents.
    Quotas(Vec<QuotaConfig>),
    /// The master's answer to [`Effect::Claim`].
    ClaimsReported(ClaimReport),
    /// The result of [`Effect::Probe`].
    Probed(CheckId, ProbeResult),
    /// The result of [`Effect::Probe`] if neither the task nor its agent could be reached, with the
    /// reason. That proves nothing about the task.
    NotReached(CheckId, String),
    /// The answer of the proxy with this task to [`Effect::Route`]. `None` if it has stopped answering.
    ProxyReported(TaskId, Option<Report>),
    /// The answer of the agent at this address to [`Effect::UpdateNetworks`]. `None` if it has no actor for that.
    NetworksReported(SocketAddr, Option<extensions::networks::Report>),
    /// The answer of the agent at this address to [`Effect::Describe`]. `None` if it has no actor for that.
    Described(SocketAddr, Option<Described>),
    /// An answer of the agent at this address to [`Effect::ResolveImage`].
    ImageResolved(SocketAddr, Resolved),
    /// The answer of the agent at this address to [`Effect::ReleaseFiles`].
    FilesReleased(SocketAddr, Released),
    /// The answer of the agent at this address to [`Effect::Recall`].
    Recalled(SocketAddr, Recalled),
    /// The result of [`Effect::ListMissingAgents`]. Empty if the master can't name them.
    MissingAgents(MissingAgents),
    /// An agent has run this task of a batch, and the state lacks its launch.
    LostLaunch(TaskId),
    /// The result of [`Effect::ListTasks`]. Empty if the master did not tell.
    Tasks(Vec<Task>),
    /// Changed settings of the groups. The framework must then have the new [roles](super::Scheduler::roles).
    Groups(Groups),
    /// The limits of the teams, and their use beside their definitions.
    Teams(Arc<UsageTable>),
    /// The uploads of old versions that this server no longer has.
    EvictedUploads(Arc<BTreeSet<Upload>>),
    /// The end of a batch, or the time of [the next timer](super::Scheduler::next_tick).
    Tick,
}

/// Something to do once the writes of its batch are stored.
#[derive(Debug)]
pub enum Effect {
    /// Answers the request with this number.
    Answer(u64, Answer),
    /// Tells listeners of an event.
    Publish(Event),
    /// Uses an offer. If the call can't be sent, its tasks must be reported as dropped.
    Accept(OfferId, Vec<Operation>),
    /// Returns offers.
    Decline(Vec<OfferId>),
    /// Answers an inverse offer: whether the scheduler will leave the agent.
    AnswerInverse(OfferId, bool),
    /// Asks for offers, also for those that were declined. [Idle roles](super::Scheduler::idle_roles) need none.
    Revive,
    /// Asks for no more offers.
    Suppress,
    /// Asks this and all later masters to make room. Replaces the former claims.
    Claim(Claims),
    /// Kills a task.
    Kill(TaskRef),
    /// Asks for the status of tasks, or of all if the list is empty.
    Reconcile(Vec<TaskRef>),
    /// Acknowledges a status update.
    Acknowledge(Box<TaskStatus>),
    /// Asks the master for its agents.
    ListAgents,
    /// Asks the master for the agents that it has stopped waiting for. Without an answer, the next list repeats this.
    ListMissingAgents,
    /// Asks the agent at this address for the launches that it remembers.
    Recall(SocketAddr, Recall),
    /// Tells the batches whether the state is the latest one.
    Recovery(super::RecoveryState),
    /// Asks the master for the tasks that have not ended.
    ListTasks,
    /// Sends descriptions of copies, or only a question, to the agent at this address.
    Describe(SocketAddr, Describe),
    /// Asks the agent at this address to find or pull an image.
    ResolveImage(SocketAddr, Resolve),
    /// Lets the agent at this address remove the files of containers.
    ReleaseFiles(SocketAddr, Release),
    /// Runs a health or readiness check.
    Probe(CheckId, ProbeRequest),
    /// Sends the address lists to the proxies, now and whenever one connects anew.
    Route(Routing),
    /// Sends lists of private networks, or only a question, to the agent at this address.
    UpdateNetworks(SocketAddr, extensions::networks::Update),
}

/// The agents that the master no longer lists.
#[derive(Debug, Clone, Default)]
pub struct MissingAgents {
    /// The hosts of those that may return.
    pub unreachable: BTreeMap<AgentId, String>,
    /// Those that an operator has declared gone, each with the time of that.
    pub gone: BTreeMap<AgentId, Timestamp>,
}

/// A task on its agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskRef {
    /// The task's ID.
    pub task_id: TaskId,
    /// The agent's ID, if it is known.
    pub agent_id: Option<AgentId>,
}

impl TaskRef {
    pub(crate) fn new(task_id: &TaskId, agent_id: &AgentId) -> Self {
        let (task_id, agent_id) = (task_id.clone(), Some(agent_id.clone()));
        Self { task_id, agent_id }
    }

    /// Iterates over the tasks of an instance that have not ended.
    pub(crate) fn of(instance: &Instance) -> impl Iterator<Item = Self> {
        let single = instance.containers.is_empty().then_some(&instance.task_id);
        let containers = instance.containers.iter().filter(|it| it.end.is_none());
        let ids = single.into_iter().chain(containers.map(|it| &it.task_id));
        ids.map(|id| Self::new(id, &instance.agent.id))
    }
}
