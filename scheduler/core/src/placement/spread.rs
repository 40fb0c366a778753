//! The choice of an agent for each launch of a workload.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use messages::v1::Offer;

use super::Constraints;
use crate::spec::Count;
use crate::state::{Agent, Goal, Phase, Revision, Shortage, Workload};

/// The agents of a batch of offers, in the order of the offers.
pub(crate) struct Candidates {
    agents: Vec<Arc<Agent>>,
    /// The offer to try next. It moves on, so that workloads don't all begin on the same agent.
    cursor: usize,
}

/// The placement of one workload's launches.
pub(crate) struct Placing<'a> {
    constraints: Constraints<'a>,
    is_per_agent: bool,
    /// The workload's instances on each agent.
    loads: BTreeMap<String, Load>,
    /// Number of times that an offer was of use.
    pub(crate) used: u64,
    /// The reason why each offer that was tried has no place for one more.
    pub(crate) shortages: BTreeMap<usize, Shortage>,
}

/// Numbers of instances on an agent. The agent with the least load gets the next one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    /// Those that stay. Only these count for constraints, or a service with one instance on each
    /// host could never be updated.
    staying: u32,
    /// Those that are outdated or ending. They may hold a port that their successor needs.
    leaving: u32,
}

// === impl Candidates ===

impl Candidates {
    pub(crate) fn new(agents: Vec<Arc<Agent>>) -> Self {
        Self { agents, cursor: 0 }
    }
}

impl Agent {
    /// Returns the agent that makes an offer.
    pub(crate) fn of(offer: &Offer) -> Arc<Self> {
        let (id, domain) = (&offer.agent_id.value, offer.domain.as_ref());
        Arc::new(Self::new(id, &offer.hostname, &offer.attributes, domain))
    }
}

// === impl Placing ===

impl<'a> Placing<'a> {
    pub(crate) fn new(workload: &Workload, revision: &'a Revision) -> Self {
        let mut constraints = Constraints::new(&revision.spec.task.constraints);
        let mut loads = BTreeMap::<_, Load>::new();
        for instance in workload.instances.values() {
            let stays = match instance.volumes.is_empty() {
                true => {
                    instance.config == revision.config
                        && instance.goal == Goal::Run
                        && instance.phase != Phase::Unreachable
                }
                false => instance.goal != Goal::Wipe,
            };
            let load = loads.entry(instance.agent.id.clone()).or_default();
            if stays {
                constraints.add(&instance.agent);
                load.staying += 1;
            } else {
                load.leaving += 1;
            }
        }
        let service = revision.spec.service();
        Self {
            constraints,
            is_per_agent: service.is_some_and(|it| it.count == Count::PerAgent),
            loads,
            used: 0,
            shortages: BTreeMap::new(),
        }
    }

    /// Places up to `count` launches, each on an allowed agent with the least load. `launch` gets
    /// the index of an offer, and launches a task there or returns why it can't.
    pub(crate) fn spread(
        &mut self,
        count: usize,
        candidates: &mut Candidates,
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
            if self.load(agent) != Load::default() || self.try_agent(index, agent, &mut launch) {
                loaded.push(Reverse((self.load(agent), index)));
            }
            *cursor = (index + 1) % agents.len();
        }
        // `GROUP_BY` may allow an agent after others got an instance.
        let mut used_before = 0;
        while self.used < goal {
            let Some(Reverse((_, index))) = loaded.pop() else {
                if std::mem::replace(&mut used_before, self.used) == self.used {
                    break;
                }
                let all = self.shortages.iter();
                let refused = all.filter(|(_, it)| **it == Shortage::Constraint);
                loaded.extend(refused.map(|(index, _)| Reverse((Load::default(), *index))));
                continue;
            };
            if let Some(agent) = agents.get(index)
                && self.try_agent(index, agent, &mut launch)
            {
                loaded.push(Reverse((self.load(agent), index)));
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
        let is_served = self.is_per_agent && self.load(agent).staying > 0;
        let launched = match self.constraints.allow(agent) && !is_served {
            true => launch(index),
            false => Err(Shortage::Constraint),
        };
        if let Err(shortage) = launched {
            self.shortages.insert(index, shortage);
            return false;
        }
        self.shortages.remove(&index);
        self.constraints.add(agent);
        self.loads.entry(agent.id.clone()).or_default().staying += 1;
        self.used += 1;
        true
    }

    fn load(&self, agent: &Agent) -> Load {
        self.loads.get(&agent.id).copied().unwrap_or_default()
    }
}
