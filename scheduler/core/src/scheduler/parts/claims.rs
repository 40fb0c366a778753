//! The claims of the workloads that wait for room. The master makes room for them among other frameworks' tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use model::Quantities;
use model::claims::{AgentSet, Claim, Claims, MAX_CLAIMS};

use crate::Name;

/// The ending of the name of a claim for instances on their volumes.
pub(crate) const ON_VOLUMES: &str = "@volumes";

/// The ending of the name of a claim for the destination of a move.
const MOVE: &str = "@move";

/// The name of the claim for discarded volumes. No workload can have it.
const DISCARDED: &str = "@discarded";

/// Number of agent IDs that fit into a message to the master. Further claims wait until others are met.
const MAX_NAMED_AGENTS: usize = 100_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct OpenClaims {
    claims: Claims,
    /// The needs of each per-agent service.
    per_agent: BTreeMap<Name, Quantities>,
    /// The names of the claims of moves.
    moves: BTreeSet<String>,
    is_unsent: bool,
}

/// The claims of one workload.
#[derive(Default)]
pub(crate) struct WorkloadClaims {
    pub(crate) anywhere: Option<Claim>,
    pub(crate) on_volumes: Option<Claim>,
}

impl OpenClaims {
    /// Returns whether a workload may make claims. Beyond the master's limit, it waits for another's to be met.
    pub(crate) fn admit(&self, name: &Name) -> bool {
        self.claims.claims.len() < MAX_CLAIMS || self.contains(name)
    }

    pub(crate) fn contains(&self, name: &Name) -> bool {
        keys(name)
            .iter()
            .any(|it| self.claims.claims.contains_key(it))
    }

    pub(crate) fn set(&mut self, name: &Name, new: WorkloadClaims) {
        for (key, claim) in keys(name).into_iter().zip([new.anywhere, new.on_volumes]) {
            self.replace(key, claim);
        }
    }

    /// Sets the claim on the agents that have discarded volumes.
    pub(crate) fn set_discarded(&mut self, claim: Option<Claim>) {
        self.replace(DISCARDED.to_owned(), claim);
    }

    /// Replaces the claims of all moves.
    pub(crate) fn set_moves(&mut self, claims: Vec<(String, Claim)>) {
        let mut ended = mem::take(&mut self.moves);
        for (id, claim) in claims {
            let key = format!("{id}{MOVE}");
            ended.remove(&key);
            self.moves.insert(key.clone());
            self.replace(key, Some(claim));
        }
        ended.into_iter().for_each(|key| self.replace(key, None));
    }

    fn replace(&mut self, key: String, claim: Option<Claim>) {
        let claims = &mut self.claims.claims;
        let old = claims.remove(&key);
        let claim = claim.filter(|_| claims.len() < MAX_CLAIMS);
        self.is_unsent |= old != claim;
        claims.extend(claim.map(|it| (key, it)));
    }

    /// Sets what a workload needs on each agent that joins.
    pub(crate) fn set_per_agent(&mut self, name: &Name, needs: Option<Quantities>) {
        self.is_unsent |= self.per_agent.remove(name) != needs;
        self.per_agent.extend(needs.map(|it| (name.clone(), it)));
    }

    /// Returns all claims, if they have changed.
    pub(crate) fn take_unsent(&mut self) -> Option<Claims> {
        mem::take(&mut self.is_unsent).then(|| {
            self.claims.per_new_agent = self
                .per_agent
                .values()
                .fold(Quantities::new(), |sum, it| sum + it);
            let (mut sent, mut named) = (self.claims.clone(), 0);
            sent.claims.retain(|_, claim| {
                for AgentSet::Only(ids) | AgentSet::Except(ids) in [&claim.agents, &claim.preferred]
                {
                    named += ids.len();
                }
                named <= MAX_NAMED_AGENTS
            });
            sent
        })
    }
}

fn keys(name: &Name) -> [String; 2] {
    [name.to_string(), format!("{name}{ON_VOLUMES}")]
}
