//! The choice of an agent for each launch of a workload.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use messages::v1::Offer;
use model::AgentId;

use super::Constraints;
use crate::plan::StopReason;
use crate::spec::Count;
use crate::state::{Agent, Goal, Phase, Revision, Shortage, Workload};

/// Number of failures in a row after which a task tries another agent, although its container's files stay behind.
const MAX_FAILURES_AT_FILES: u32 = 10;

/// The agents of a batch of offers, in the order of the offers.
pub(crate) struct Candidates {
    agents: Vec<Arc<Agent>>,
    /// The offer to try next. It moves on, so that workloads don't all begin on the same agent.
    cursor: usize,
}

/// The placement of one workload's launches.
pub(crate) struct Placing<'a> {
    pub(crate) constraints: Constraints<'a>,
    is_per_agent: bool,
    /// The only agents to use, if the launch only moves an instance for a better spread.
    targets: Option<Arc<BTreeSet<AgentId>>>,
    /// The agents to leave out while a claim makes room on others.
    pub(crate) broken: BTreeSet<AgentId>,
    /// The agents on which the workload's group is. Empty if it prefers none.
    pub(crate) home: BTreeSet<AgentId>,
    /// The number of containers on each agent whose files wait for a task.
    vacancies: BTreeMap<AgentId, u32>,
    /// The workload's instances on each agent.
    loads: BTreeMap<AgentId, Load>,
    reputation: &'a dyn Fn(&AgentId) -> Reputation,
    /// Number of times that an offer was of use.
    pub(crate) used: u64,
    /// The reason why each offer that was tried has no place for one more.
    pub(crate) shortages: BTreeMap<usize, Shortage>,
    /// Whether a launch was kept for a better agent than the offered ones.
    pub(crate) is_deferred: bool,
}

/// The recent failures of tasks on an agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reputation {
    /// Number of this workload's tasks that have failed there in a row. The agent with the most is
    /// tried last.
    pub(crate) failures: u32,
    /// Whether another workload's task could not start there. That may be the task's own fault, so
    /// it only decides among equal agents.
    pub(crate) is_suspect: bool,
}

/// Numbers of a workload's instances on an agent.
#[derive(Clone, Copy, Default)]
struct Load {
    /// Those that stay. Only these count for constraints, or a service with one instance on each
    /// host could never be updated.
    staying: u32,
    /// Those that are outdated or ending. They may hold a port that their successor needs.
    leaving: u32,
}

/// The properties of an agent that are worth waiting for. The least is the best.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// Whether a container's files wait on another agent.
    lacks_files: bool,
    failures: u32,
    /// Whether the workload's group is on other agents.
    is_apart: bool,
    staying: u32,
}

/// A [`Rank`], and what decides among equals. The agent with the least gets the next instance.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    rank: Rank,
    is_suspect: bool,
    leaving: u32,
}

// === impl Candidates ===

impl Candidates {
    pub(crate) fn new(agents: Vec<Arc<Agent>>) -> Self {
        Self { agents, cursor: 0 }
    }

    pub(crate) fn add(&mut self, agent: Arc<Agent>) {
        self.agents.push(agent);
    }
}

impl Agent {
    /// Returns the agent that makes an offer.
    pub(crate) fn of(offer: &Offer) -> Arc<Self> {
        let (id, domain) = (&offer.agent_id, offer.domain.as_ref());
        let port = offer.url.as_ref().map(|url| url.address.port);
        Arc::new(Self {
            port: port.and_then(|port| u16::try_from(port).ok()),
            ip: offer.url.as_ref().and_then(|url| url.address.ip.clone()),
            ..Self::new(id.into(), &offer.hostname, &offer.attributes, domain)
        })
    }
}

// === impl Placing ===

impl<'a> Placing<'a> {
    pub(crate) fn new(
        workload: &Workload,
        revision: &'a Revision,
        is_draining: impl Fn(&AgentId) -> bool,
        reputation: &'a dyn Fn(&AgentId) -> Reputation,
    ) -> Self {
        let service = revision.spec.service();
        let is_per_agent = service.is_some_and(|it| it.count == Count::PerAgent);
        let mut constraints = Constraints::of(&revision.spec.task);
        let overlaps = workload.overlaps_on_volumes(revision);
        let mut loads = BTreeMap::<_, Load>::new();
        for instance in workload.instances.values() {
            let stays = if instance.volumes.is_empty() {
                let must_leave_agent = !is_per_agent && is_draining(&instance.agent.id);
                instance.goal == Goal::Run
                    && instance.phase != Phase::Unreachable
                    && StopReason::for_replacing(workload, instance, revision, must_leave_agent)
                        .is_none()
            } else {
                instance.keeps_volumes()
                    && revision.spec.task.has_persistent_volumes()
                    && !(overlaps && instance.config != revision.config)
            };
            let load = loads.entry(instance.agent.id.clone()).or_default();
            if stays {
                constraints.add(&instance.agent);
                load.staying += 1;
            } else {
                load.leaving += 1;
            }
        }
        let mut vacancies = BTreeMap::new();
        let written = workload.vacant_files(revision).filter(|it| !it.1.is_blank);
        let vacant = written.map(|it| &it.1.agent);
        for agent in vacant.filter(|it| reputation(it).failures < MAX_FAILURES_AT_FILES) {
            *vacancies.entry(agent.clone()).or_default() += 1;
        }
        let is_short = || loads.values().map(|it| it.staying).sum::<u32>() + 1 < workload.count();
        Self {
            targets: workload
                .current_move()
                .filter(|_| !is_short())
                .map(|it| Arc::clone(&it.targets)),
            constraints,
            is_per_agent,
            broken: BTreeSet::new(),
            home: BTreeSet::new(),
            vacancies,
            loads,
            reputation,
            used: 0,
            shortages: BTreeMap::new(),
            is_deferred: false,
        }
    }

    /// Tells the constraints which agents there are, and whether each has room. Agents with failures are left out.
    pub(crate) fn limit_groups<'b>(
        &mut self,
        agents: impl Iterator<Item = (&'b Agent, bool)>,
        may_wait: bool,
    ) {
        let sound = agents.filter(|(agent, _)| (self.reputation)(&agent.id).failures == 0);
        self.constraints.limit_groups(sound, may_wait);
    }

    /// Places up to `count` launches, each on the best allowed agent.
    ///
    /// `best_elsewhere` returns the rank of the best agent that may still be offered. No launch goes
    /// to a worse one. `launch` gets the index of an offer, and launches a task there or returns why it
    /// can't.
    pub(crate) fn spread(
        &mut self,
        count: usize,
        candidates: &mut Candidates,
        best_elsewhere: impl Fn(&Self) -> Option<Rank>,
        mut launch: impl FnMut(usize) -> Result<(), Shortage>,
    ) {
        let Candidates { agents, cursor } = candidates;
        let goal = self.used + count as u64;
        // Agents without an instance come first, so small services need not look at every offer.
        let mut loaded = BinaryHeap::new();
        for _ in 0..agents.len() {
            let index = *cursor;
            let Some(agent) = agents.get(index).filter(|_| self.used < goal) else {
                break;
            };
            if self.preference(agent) != Preference::default()
                || self.try_agent(index, agent, &mut launch)
            {
                loaded.push(Reverse((self.preference(agent), index)));
            }
            *cursor = (index + 1) % agents.len();
        }
        // `GROUP_BY` may allow an agent after others got an instance.
        let (mut used_before, mut limit) = (0, None);
        while self.used < goal {
            let Some(Reverse((preference, index))) = loaded.pop() else {
                if std::mem::replace(&mut used_before, self.used) == self.used {
                    break;
                }
                let all = self.shortages.iter();
                let refused = all.filter(|(_, it)| **it == Shortage::Constraint);
                let refused = refused.filter_map(|(index, _)| Some((agents.get(*index)?, *index)));
                loaded.extend(refused.map(|(it, index)| Reverse((self.preference(it), index))));
                continue;
            };
            if preference.rank > Rank::default()
                && !self.is_per_agent
                && (limit.get_or_insert_with(|| best_elsewhere(self)))
                    .is_some_and(|best| best < preference.rank)
            {
                self.is_deferred = true;
                continue;
            }
            if let Some(agent) = agents.get(index)
                && self.try_agent(index, agent, &mut launch)
            {
                loaded.push(Reverse((self.preference(agent), index)));
            }
        }
    }

    /// Places one launch on the offer with this index. Returns whether it fits.
    fn try_agent(
        &mut self,
        index: usize,
        agent: &Agent,
        launch: &mut impl FnMut(usize) -> Result<(), Shortage>,
    ) -> bool {
        let launched = self.refusal(agent).map_or_else(|| launch(index), Err);
        if let Err(shortage) = launched {
            self.shortages.insert(index, shortage);
            return false;
        }
        self.shortages.remove(&index);
        self.constraints.add(agent);
        self.loads.entry(agent.id.clone()).or_default().staying += 1;
        if let Some(left) = self.vacancies.remove(&agent.id).filter(|it| *it > 1) {
            self.vacancies.insert(agent.id.clone(), left - 1);
        }
        self.used += 1;
        true
    }

    /// Returns why an agent may not get the next instance, whatever it has free.
    pub(crate) fn refusal(&self, agent: &Agent) -> Option<Shortage> {
        let is_served = self.is_per_agent && self.load(agent).staying > 0;
        let is_no_target = self
            .targets
            .as_ref()
            .is_some_and(|it| !it.contains(&agent.id));
        self.constraints
            .refusal(agent)
            .or((is_served || is_no_target).then_some(Shortage::Constraint))
            .or(self
                .broken
                .contains(&agent.id)
                .then_some(Shortage::BrokenAgent))
    }

    /// Returns whether the workload's latest task on an agent has not failed.
    pub(crate) fn is_sound(&self, agent: &AgentId) -> bool {
        (self.reputation)(agent).failures == 0
    }

    pub(crate) fn rank(&self, agent: &Agent) -> Rank {
        self.preference(agent).rank
    }

    fn preference(&self, agent: &Agent) -> Preference {
        let (load, reputation) = (self.load(agent), (self.reputation)(&agent.id));
        Preference {
            rank: Rank {
                lacks_files: !self.vacancies.is_empty() && !self.vacancies.contains_key(&agent.id),
                failures: reputation.failures,
                is_apart: !self.home.is_empty() && !self.home.contains(&agent.id),
                staying: load.staying,
            },
            is_suspect: reputation.is_suspect,
            leaving: load.leaving,
        }
    }

    fn load(&self, agent: &Agent) -> Load {
        self.loads.get(&agent.id).copied().unwrap_or_default()
    }
}
