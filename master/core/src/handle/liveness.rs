//! Pings to agents, and broken connections.
//!
//! A dead host is silent, but the host of an agent that restarts refuses connections. So the master tries the port of an
//! agent that is not connected. This needs nothing from the agent, and also holds after a crash or a master failover.

use messages::internal::PingSlaveMessage;
use messages::protocol::MasterToAgent;
use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use model::ids::AgentId;
use runtime_core::Pid;
use runtime_core::units::DurationText;

use super::lifecycle::{End, History};
use crate::allocator::messages::DeactivateAgent;
use crate::effect::Effect;
use crate::input::{HostAnswer, Timer};
use crate::master::Master;
use crate::pings::PINGS_AT_ONCE;
use crate::removals::Failure;
use crate::status::Verdict;
use crate::turn::Turn;

/// Number of rounds before its removal in which a recovered agent's port is tried. Most agents have returned by then.
const PROBED_ROUNDS: u32 = 2;

impl Master {
    /// Pings the agents whose next ping is due, and counts pings that were not answered.
    pub(crate) fn send_pings(&mut self, turn: &mut Turn<'_, '_>) {
        for _ in 0..PINGS_AT_ONCE {
            let Some((id, missed)) = self.pings.due(turn.env.now) else {
                break;
            };
            self.ping(turn, &id, missed);
        }
        if let Some(at) = self.pings.next() {
            turn.set_timer(Timer::Pings, at.saturating_sub(turn.env.now));
        }
    }

    /// Pings an agent. Schedules its removal if it missed too many pings, but still pings it,
    /// because an answer cancels the removal.
    fn ping(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId, missed: u32) {
        let Some(agent) = self.agents.get(id) else {
            return self.ping_recovered(turn, id, missed);
        };
        let ping = PingSlaveMessage {
            connected: agent.is_connected(),
        };
        // Another agent that has this address now would take the ping as its own, and register again.
        if (self.agents.by_pid(agent.pid())).is_none_or(|it| it.id() == id) {
            turn.tell_agent(agent.pid(), MasterToAgent::Ping(ping));
        }
        let timeout = self.config.agent_ping_timeout;
        if !agent.is_connected() && self.config.agent_restart_timeout.is_some() {
            let address = agent.pid().address;
            turn.push(Effect::ProbeHost {
                agent: id.clone(),
                host: address.ip().to_string(),
                port: address.port(),
                limit: timeout,
            });
        }
        self.pings.again(id.clone(), turn.env.now, timeout);
        if missed >= self.config.max_agent_ping_timeouts {
            self.schedule_removal(turn, id, Failure::Pings, "health check timed out");
        }
    }

    /// Does the same as [`Self::ping`] for an agent that has not returned since the failover. The registry has no pid
    /// to ping, so only the agent's port is tried.
    fn ping_recovered(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId, missed: u32) {
        let Some(info) = self.agents.view().recovered().get(id) else {
            return self.pings.end(id);
        };
        let timeout = self.config.agent_ping_timeout;
        let rounds_left = self.config.max_agent_ping_timeouts.saturating_sub(missed);
        if rounds_left <= PROBED_ROUNDS {
            turn.push(Effect::ProbeHost {
                agent: id.clone(),
                host: info.hostname.clone(),
                port: u16::try_from(info.port()).unwrap_or_default(),
                limit: timeout,
            });
        }
        self.pings.again(id.clone(), turn.env.now, timeout);
        // With a single round, no probe has been made yet.
        if rounds_left == 0 && missed > 1 && !self.exceeds_recovery_limit() {
            let why = "health check timed out after master failover";
            self.schedule_removal(turn, id, Failure::Pings, why);
        }
    }

    /// Handles a sign of life from the host of an agent that is not connected.
    pub(crate) fn host_answered(&mut self, turn: &Turn<'_, '_>, id: &AgentId, answer: HostAnswer) {
        // This agent runs, and may still look for the leader. It has `--agent_reregister_timeout` for that.
        if answer == HostAnswer::Accepts && self.agents.view().recovered().contains_key(id) {
            return self.forgive_missed_pings(id);
        }
        let limit = self.config.agent_restart_timeout.unwrap_or_default();
        if self.pings.host_answered(id, turn.env.now, limit) {
            self.cancel_removal(id);
        }
    }

    /// Handles an agent's answer to a ping.
    pub(crate) fn pong(&mut self, from: &Pid) {
        let agent = self.agents.by_pid(from).map(|agent| agent.id().clone());
        if let Some(id) = agent {
            self.forgive_missed_pings(&id);
        }
    }

    /// Keeps an agent that has answered or returned.
    pub(crate) fn forgive_missed_pings(&mut self, id: &AgentId) {
        self.pings.answered(id);
        self.cancel_removal(id);
    }

    fn cancel_removal(&mut self, id: &AgentId) {
        if self.removals.answered(id) {
            self.metrics_mut().slave_unreachable_canceled += 1;
        }
    }

    /// Handles a broken connection to a framework or an agent.
    pub(crate) fn exited(&mut self, turn: &mut Turn<'_, '_>, pid: &Pid) {
        self.logins.remove_client(pid);
        if let Some(framework) = self.frameworks.by_pid(pid) {
            let id = framework.id().clone();
            self.driver_exited(turn, &id);
        } else if let Some(agent) = self.agents.by_pid(pid)
            && agent.is_connected()
        {
            let id = agent.id().clone();
            self.agent_disconnected(turn, &id);
        }
    }

    /// Stops offering the agent's resources and starts the timeout for its return. Tasks and
    /// executors of frameworks without checkpointing are lost, others may survive.
    fn agent_disconnected(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        tracing::info!(agent = %id, "an agent disconnected");
        self.agents.disconnect(id);
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        let epoch = agent.epoch();
        let message = format!("Agent {} disconnected", agent.hostname());
        let lost = |framework: &model::FrameworkId| {
            self.frameworks
                .get(framework)
                .is_some_and(|it| !it.info().checkpoint())
        };
        let tasks: Vec<_> = agent
            .tasks()
            .iter()
            .filter(|(framework, _)| lost(framework))
            .cloned()
            .collect();
        let executors: Vec<_> = agent
            .executors()
            .iter()
            .filter(|(framework, _)| lost(framework))
            .cloned()
            .collect();
        turn.allocator(DeactivateAgent {
            agent_id: id.clone(),
        });
        self.rescind_all_offers(turn, id);
        let verdict = Verdict {
            state: TaskState::TaskLost,
            reason: Reason::AgentDisconnected,
            message: &message,
        };
        let end = End {
            verdict,
            unreachable_since: None,
            history: History::Completed,
            tell: true,
        };
        for (framework, task) in &tasks {
            self.end_task(turn, framework, task, end);
        }
        for (framework, executor) in &executors {
            self.remove_executor(turn, framework, id, executor);
        }
        let timer = Timer::AgentReturn {
            agent: id.clone(),
            epoch,
        };
        turn.set_timer(timer, self.config.agent_reregister_timeout);
    }

    /// Removes a disconnected agent that did not return in time. It may still answer pings, for
    /// example if its recovery hangs.
    pub(crate) fn agent_stayed_away(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId, epoch: u64) {
        let away = self
            .agents
            .get(id)
            .is_some_and(|it| !it.is_connected() && it.epoch() == epoch);
        if away {
            let why = format!(
                "agent did not reregister within {} after disconnecting",
                DurationText(self.config.agent_reregister_timeout)
            );
            self.schedule_removal(turn, id, Failure::Return, &why);
        }
    }
}

#[cfg(test)]
mod tests;
