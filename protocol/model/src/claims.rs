//! Claims: a framework's requests for room on a cluster that others fill.
//!
//! Mesos' protocol has no call for them. So a framework sends its [`Claims`] as JSON in a `MESSAGE` to [`ADDRESS`], and a
//! second later the master answers from there with a [`ClaimReport`]. The framework then sends its claims again, or they
//! expire. Apache's master drops the first message, and so never gets another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1;
use serde::{Deserialize, Serialize};

use crate::{AgentId, Quantities, Resource, Role};

/// The agent ID and the executor ID of messages about claims.
pub const ADDRESS: &str = "@claims";

/// The label with which a task, by the value `true`, lets the master kill it for an urgent claim.
pub const PREEMPTIBLE_LABEL: &str = "mesos.preemptible";

/// The label of a preempted task's last status. Its value has words for the task that gets the room.
pub const PREEMPTED_FOR_LABEL: &str = "mesos.preempted_for";

/// The label with which a framework, by the value `true`, asks for the first refusal of what its tasks free.
pub const KEEP_PLACES_LABEL: &str = "mesos.keep_places";

/// Maximum number of a framework's claims, and of the tasks for which they hold room at one time.
pub const MAX_CLAIMS: usize = 1000;

/// Maximum size of [`Claims`] as JSON.
pub const MAX_CLAIMS_BYTES: usize = 8 << 20;

/// Time for a task's launch and kill, beside its time limit.
const BACKFILL_MARGIN: Duration = Duration::from_secs(10);

/// Returns whether a task with a time limit may borrow room that is held for a start after `delay`.
pub fn may_backfill(limit: Duration, delay: Duration) -> bool {
    limit.saturating_add(BACKFILL_MARGIN) <= delay
}

/// All claims of a framework. They replace its former ones.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Claims {
    /// The claims, by names that the framework chooses. A claim keeps its age while it keeps its name.
    pub claims: BTreeMap<String, Claim>,
    /// The amounts that are kept for the framework, for some seconds, on an agent that joins.
    pub per_new_agent: Quantities,
}

/// A request for the room of one or more equal tasks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Claim {
    /// The role that should be offered the room.
    pub role: Role,
    /// The needs of one task. The amount of `ports` is their number.
    pub needs: Quantities,
    /// Number of tasks.
    pub count: u32,
    /// Whether it goes before fair shares, and may preempt. That needs the right to reserve resources for the role.
    /// Any other claim only collects the framework's fair share, as the tasks of batches end.
    pub urgent: bool,
    /// Whether the launch is not due yet, so that the room of an urgent claim may stay unused.
    pub deferred: bool,
    /// The agents that suit the tasks.
    pub agents: AgentSet,
    /// Those of them that are better than the others.
    pub preferred: AgentSet,
    /// Whether each task needs another agent.
    pub distinct: bool,
    /// The seconds after which each of the framework's next tasks has ended at the latest. Such tasks may use room that
    /// is held for a later start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_seconds: Option<u32>,
}

/// A choice of agents. The default is all of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AgentSet {
    /// These agents.
    Only(BTreeSet<AgentId>),
    /// All others.
    Except(BTreeSet<AgentId>),
}

/// The master's answer to [`Claims`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ClaimReport {
    /// The status of each claim, by its name.
    pub claims: BTreeMap<String, ClaimStatus>,
    /// The reason why the message, or a part of it, has no effect.
    pub error: Option<String>,
    /// Always `true`. Frameworks of release 1.15 send [`Claim::max_seconds`] only once they have seen it.
    pub backfills: bool,
    /// The fraction of each offer that the framework should use, while others wait for their fair shares too. It
    /// should return the rest without a filter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub turn: Option<f64>,
}

/// The progress of the first task of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClaimStatus {
    /// The progress, for programs.
    pub state: ClaimState,
    /// A clause for people, which says who has the room and what is being done.
    pub message: String,
}

/// The progress of a claim. It holds no room beyond the first three states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ClaimState {
    /// No task is in the way.
    Ready,
    /// The tasks in the way are being killed, or will be in a moment.
    Clearing,
    /// The tasks in the way run until they end by themselves.
    Waiting,
    /// The tasks in the way have as good a right to their room.
    NoRoom,
    /// No suitable agent is large enough.
    NeverFits,
    /// A limit of its role, or the guarantee of another role, leaves too little.
    OverQuota,
    /// It is invalid or not allowed.
    Refused,
    /// A state of a later release.
    #[serde(other)]
    Unknown,
}

impl Claims {
    /// Adds a claim.
    #[must_use]
    pub fn with(mut self, name: &str, claim: Claim) -> Self {
        self.claims.insert(name.to_owned(), claim);
        self
    }
}

impl Claim {
    /// Creates a claim for one task on any agent. It is not urgent.
    pub fn new(role: Role, needs: Quantities) -> Self {
        Self {
            role,
            needs,
            count: 1,
            urgent: false,
            deferred: false,
            agents: AgentSet::default(),
            preferred: AgentSet::default(),
            distinct: false,
            max_seconds: None,
        }
    }
}

impl Default for Claim {
    fn default() -> Self {
        Self::new(Role::any(), Quantities::new())
    }
}

impl AgentSet {
    /// Returns the shorter form of a choice. It gets all agents, each with whether it is chosen.
    pub fn of<'a>(agents: impl IntoIterator<Item = (&'a AgentId, bool)>) -> Self {
        let (chosen, others): (Vec<_>, Vec<_>) = agents.into_iter().partition(|it| it.1);
        let ids = |list: Vec<(&AgentId, bool)>| list.into_iter().map(|it| it.0.clone()).collect();
        if chosen.len() < others.len() {
            Self::Only(ids(chosen))
        } else {
            Self::Except(ids(others))
        }
    }

    /// Returns whether an agent is chosen.
    pub fn contains(&self, agent: &AgentId) -> bool {
        match self {
            Self::Only(ids) => ids.contains(agent),
            Self::Except(ids) => !ids.contains(agent),
        }
    }
}

impl Default for AgentSet {
    fn default() -> Self {
        Self::Except(BTreeSet::new())
    }
}

impl ClaimStatus {
    /// Creates a status.
    pub fn new(state: ClaimState, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { state, message }
    }
}

/// Returns whether a role's claims count a resource. Further disks, volumes and reservations with labels are for
/// particular tasks.
pub fn is_claimable(resource: &Resource, role: &Role) -> bool {
    resource.is_allocatable_to(role)
        && !resource.is_revocable()
        && resource.disk().is_none()
        && resource.reservations().iter().all(|it| it.labels.is_none())
}

/// Words the longest time of a wait. It has whole minutes, so that a status doesn't change every second.
pub fn within(time: Duration) -> String {
    format!("within {} min", time.as_secs().div_ceil(60).max(1))
}

/// Returns whether a label has the value `true`.
pub fn has_label(labels: Option<&v1::Labels>, key: &str) -> bool {
    let mut labels = labels.iter().flat_map(|it| &it.labels);
    labels.any(|it| it.key == key && it.value() == "true")
}

/// Lets the master kill a task for an urgent claim.
pub fn make_preemptible(task: &mut v1::TaskInfo) {
    task.labels.get_or_insert_default().labels.push(v1::Label {
        key: PREEMPTIBLE_LABEL.to_owned(),
        value: Some("true".to_owned()),
    });
}
