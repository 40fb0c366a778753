//! Registration of new agents. An agent is stored in the registry before the master confirms its
//! registration.

use std::sync::Arc;

use messages::internal::{
    MasterSlaveConnection, PingSlaveMessage, RegisterSlaveMessage, SlaveRegisteredMessage,
};
use messages::protocol::MasterToAgent;
use messages::v1::master::event as operator_event;
use model::ids::AgentId;
use runtime_core::Pid;

use super::reregister::shut_down;
use super::room::sender;
use crate::agents::{Agent, Arrival, Held};
use crate::allocator::messages::AddAgent;
use crate::effect::Effect;
use crate::frameworks::Share;
use crate::input::Timer;
use crate::limits::FREE_REPORT_BYTES;
use crate::master::Master;
use crate::operators;
use crate::registry::Operation;
use crate::report::{arrival_bytes, read_arrival};
use crate::turn::Turn;
use crate::visibility::without_roles;
use crate::writes::{Removal, Stage};

impl Master {
    pub(crate) fn register_agent(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: RegisterSlaveMessage,
    ) {
        self.metrics_mut().messages_register_slave += 1;
        if self.writes.is_registering(from) {
            return;
        }
        let (checkpointed, version) = (&message.checkpointed_resources, message.version.as_deref());
        let bytes = arrival_bytes(&message.slave, checkpointed, version);
        let read = read_arrival(
            message.slave,
            &message.checkpointed_resources,
            message.version.as_deref(),
            &message.agent_capabilities,
            message.resource_version_uuid.as_ref(),
        );
        let mut arrival = match read {
            Ok(arrival) => arrival,
            Err(error) => {
                tracing::warn!(%from, %error, "ignoring an agent's registration");
                return;
            }
        };
        if let Err(reason) = self.check_domain(&arrival.info) {
            tracing::warn!(%from, "ignoring an agent {reason}");
            return;
        }
        if self.refuse_if_down(turn, &arrival.info.hostname, from) {
            return;
        }
        let former = self.agents.by_pid(from);
        let former = former.map(|it| (it.id().clone(), it.is_connected()));
        if let Some((id, true)) = &former {
            return self.welcome(turn, from, id);
        }
        if !self.remove_predecessors(turn, from.address) {
            return;
        }
        if let Some((id, _)) = &former {
            self.remove_agent(turn, id, Removal::Replaced);
        } else if let Err(error) = self.check_room_for_agent(turn, from) {
            return shut_down(turn, from, &error.to_string());
        }
        let added = Share::of_bytes(bytes.saturating_sub(FREE_REPORT_BYTES));
        if !self.admit_growth(sender(turn, from), added) {
            return;
        }
        let id = self.next_agent_id(from.address.ip());
        self.count_agent(turn, from, &id);
        self.agents.origins.hold(&id, Held::Description, bytes);
        arrival.info.id = Some(id.to_proto());
        let operation = Operation::AdmitAgent {
            info: Box::new(arrival.full_info()),
        };
        let stage = Stage::Admit {
            from: from.clone(),
            agent: id,
            arrival: Box::new(arrival),
        };
        self.writes.start(turn, operation, stage);
    }

    /// Adds an agent after the registry has admitted it.
    pub(crate) fn admitted(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: Pid,
        id: AgentId,
        arrival: Arrival,
    ) {
        tracing::info!(agent = %id, %from, "registered an agent");
        self.metrics_mut().slave_registrations += 1;
        let agent = arrival.into_agent(id.clone(), from.clone(), turn.env.time);
        self.agents.insert(agent);
        self.begin_with_agent(turn, &id);
        self.welcome(turn, &from, &id);
        self.continue_maintenance(turn, &id);
    }

    /// Starts to monitor an agent that was just added with its tasks: links to it, pings it, and
    /// passes its resources to the allocator.
    pub(crate) fn begin_with_agent(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        self.look_up_unavailability(id);
        self.keep_room_on_new_agent(turn, id);
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        turn.push(Effect::Link {
            to: agent.pid().clone(),
            reconnect: true,
        });
        self.give_to_allocator(turn, id);
        self.tell_operators_of_agent(turn, agent);
        let ping = PingSlaveMessage { connected: true };
        turn.tell_agent(agent.pid(), MasterToAgent::Ping(ping));
        self.start_pings(turn, id);
    }

    /// Schedules an agent's next ping, and forgets the earlier ones.
    pub(crate) fn start_pings(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let timeout = self.config.agent_ping_timeout;
        if self
            .pings
            .begin(id.clone(), turn.env.now.saturating_add(timeout))
        {
            turn.set_timer(Timer::Pings, timeout);
        }
    }

    /// Sends AGENT_ADDED to each operator, without the resources of the roles that the ACLs hide.
    fn tell_operators_of_agent(&self, turn: &mut Turn<'_, '_>, agent: &Agent) {
        for principal in self.operators.principals() {
            let (reserved, used) = (agent.total().reserved(), agent.total_used().allocations());
            let roles = reserved.into_keys().chain(used.into_keys());
            let hidden = roles.filter(|role| !self.viewer(principal).sees_role(role));
            let mut visible = agent.clone();
            let hidden = hidden.collect();
            visible.map_resources(|it| without_roles(it, &hidden));
            self.operators
                .tell_those(turn, |it| it == principal, || agent_added(&visible));
        }
    }

    /// Adds the agent's resources to the allocator.
    pub(crate) fn give_to_allocator(&self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        turn.allocator(AddAgent {
            agent_id: id.clone(),
            facts: agent.facts(),
            total: Arc::clone(agent.total_shared()),
            used: agent
                .used()
                .iter()
                .map(|(id, used)| (id.clone(), (**used).clone()))
                .collect(),
        });
        if agent.unavailability().is_some() || agent.deactivation().is_some() {
            self.tell_allocator_of_maintenance(turn, id);
        }
    }

    /// Returns the connection settings for agents: the time without pings after which they
    /// reregister.
    pub(crate) fn agent_connection(&self) -> MasterSlaveConnection {
        MasterSlaveConnection {
            total_ping_timeout_seconds: Some(self.config.total_ping_timeout().as_secs_f64()),
        }
    }

    /// Checks whether the agent's domain is acceptable. An agent with a domain requires a master
    /// with a domain, because otherwise it is unclear whether the agent is remote.
    ///
    /// As in Apache Mesos, a refused agent is not shut down, so that it keeps its tasks until the
    /// flags are corrected.
    pub(crate) fn check_domain(&self, info: &messages::v1::AgentInfo) -> Result<(), &'static str> {
        match (&info.domain, &self.info.domain) {
            (Some(_), None) => {
                Err("with a domain: the master has none. Start the masters with --domain")
            }
            (None, _) if self.config.require_agent_domain => Err(
                "without a domain, because of --require_agent_domain. Start the agent with --domain",
            ),
            _ => Ok(()),
        }
    }

    fn welcome(&self, turn: &mut Turn<'_, '_>, to: &Pid, id: &AgentId) {
        let message = SlaveRegisteredMessage {
            slave_id: id.to_proto(),
            connection: Some(self.agent_connection()),
        };
        turn.tell_agent(to, MasterToAgent::Registered(message));
    }
}

fn agent_added(agent: &Agent) -> messages::v1::master::Event {
    messages::v1::master::Event {
        agent_added: Some(operator_event::AgentAdded {
            agent: agent.to_proto(),
        }),
        ..operators::event(operator_event::Type::AgentAdded)
    }
}

#[cfg(test)]
mod tests;
