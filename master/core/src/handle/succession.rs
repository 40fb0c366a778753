//! A new agent at the address of a former one, after a reinstallation or a restore.
//!
//! With `--certificate_roles`, only one machine has the certificate for an address, and each agent's ID contains its
//! address. So a new agent there proves that the former one has ended, even if that never registered with this master.
//!
//! The former agent is removed, and not marked as gone. Frameworks give up the volumes of a gone agent, but these may
//! still be on the machine, or on a disk that an operator can put back.

use std::net::SocketAddr;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use model::agent_name::address_in_id;
use model::ids::AgentId;

use crate::master::Master;
use crate::registry::Operation;
use crate::status::Verdict;
use crate::turn::Turn;
use crate::writes::{Removal, Stage};

impl Master {
    /// Removes the agents that had the address of one that is new to the registry. Returns `false` and changes nothing
    /// while the state of one of them is being written. The new agent then has to try again.
    ///
    /// The caller stores the new agent afterwards, so the registry never has both.
    pub(crate) fn remove_predecessors(&mut self, turn: &mut Turn<'_, '_>, at: SocketAddr) -> bool {
        if !self.config.certifies_agents {
            return true;
        }
        let predecessors = self.agents_at(at);
        let is_changing = |id| self.writes.transition(id).is_some();
        if predecessors.iter().any(is_changing) {
            return false;
        }
        for agent in predecessors {
            tracing::info!(%agent, address = %at, "a new agent replaces a former one");
            let operation = if self.agents.view().unreachable().contains_key(&agent) {
                Operation::Prune {
                    unreachable: vec![agent.clone()],
                    gone: Vec::new(),
                    frameworks: Vec::new(),
                }
            } else {
                let agent = agent.clone();
                Operation::RemoveAgent { agent }
            };
            let removal = Removal::Replaced;
            self.writes
                .start(turn, operation, Stage::Remove { agent, removal });
        }
        true
    }

    /// Returns the registered, recovered and unreachable agents whose IDs have this IP address, unless they are known
    /// to have another port.
    fn agents_at(&self, at: SocketAddr) -> Vec<AgentId> {
        let view = self.agents.view();
        let port = |id: &AgentId| {
            let registered = view.get(id).map(|it| it.pid().address);
            let seen = registered.or_else(|| view.last_seen(id)?.address);
            let recovered = || u16::try_from(view.recovered().get(id)?.port()).ok();
            seen.map(|it| it.port()).or_else(recovered)
        };
        let ids = self.agents.origins.with_address(at.ip());
        ids.filter(|id| view.may_return(id) && port(id).is_none_or(|it| it == at.port()))
            .cloned()
            .collect()
    }

    /// Forgets a replaced agent that was recovered or unreachable, after the registry has removed it.
    pub(crate) fn missing_agent_replaced(&mut self, turn: &mut Turn<'_, '_>, agent: &AgentId) {
        if self.agents.forget_recovered(agent).is_some() {
            self.pings.end(agent);
            self.tell_agent_lost(turn, agent);
            self.resume_offers(turn);
        } else {
            let verdict = Verdict {
                state: TaskState::TaskGone,
                reason: Reason::AgentRemoved,
                message: Removal::Replaced.text(),
            };
            self.end_unreachable_tasks(turn, agent, verdict);
        }
    }

    /// Returns whether another agent is registered at the address in the ID of an unknown one. This needs no record of
    /// the former agent, so it also holds after a failover, and after a restore without the registry.
    pub(crate) fn has_successor(&self, agent: &AgentId) -> bool {
        let address = address_in_id(agent.as_str()).filter(|_| self.config.certifies_agents);
        address.is_some_and(|ip| {
            let mut ids = self.agents.origins.with_address(ip);
            ids.any(|id| self.agents.get(id).is_some())
        })
    }
}

#[cfg(test)]
mod tests;
