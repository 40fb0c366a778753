//! Attempts to register with a master. The agent repeats them until the master responds.

use std::sync::Arc;

use messages::protocol::AgentToMaster;
use runtime_core::Pid;
use uuid::Uuid;

use crate::agent::Agent;
use crate::config::LoginTimeout;
use crate::effect::Effect;
use crate::handle::recovery::Recovery;
use crate::input::Master;
use crate::limits::{
    MAX_REGISTRATION_INTERVAL, MIN_RECONNECTION_INTERVAL, RESPONSE_MARGIN, UNANSWERED_BACKOFF,
    UNREACHABLE_LOG_INTERVAL,
};
use crate::state::Phase;
use crate::timer::Timer;
use crate::turn::Turn;

/// Number of attempts to register after which the agent warns that it gets no answer.
const SILENT_ATTEMPTS: u32 = 4;

/// The attempts to reregister that a response may belong to. It doesn't say which one the master has read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unanswered {
    None,
    /// All have reported the same reservations and volumes, and no executor has ended between them.
    Alike,
    Different,
}

impl Agent {
    pub(crate) fn master_detected(&mut self, turn: &mut Turn<'_, '_>, master: Master) {
        tracing::info!(master = %master.pid, "New master detected");
        self.disconnect(turn);
        self.state.master = Some(Arc::new(master));
        self.schedule_registration(turn);
    }

    /// Schedules the first registration attempt, unless the agent recovers or ends.
    pub(crate) fn schedule_registration(&mut self, turn: &mut Turn<'_, '_>) {
        if self.state.phase == Phase::Terminating || self.recovery != Recovery::Done {
            return;
        }
        let factor = self.config.registration_backoff_factor;
        self.backoff = factor * 2;
        self.attempts = 0;
        let after = turn.env.up_to(factor);
        turn.set_timer(Timer::Registration, after);
    }

    pub(crate) fn master_lost(&mut self, turn: &mut Turn<'_, '_>) {
        tracing::info!("Lost leading master");
        self.disconnect(turn);
        self.state.master = None;
    }

    fn disconnect(&mut self, turn: &mut Turn<'_, '_>) {
        if self.state.phase != Phase::Terminating {
            self.state.phase = Phase::Disconnected;
        }
        self.streams.pause();
        self.operation_streams.pause();
        turn.cancel_timer(Timer::Registration);
        turn.cancel_timer(Timer::Ping);
        self.stop_awaiting_response(turn);
    }

    /// Waits for the response to the last reregistration, after a request from before it.
    ///
    /// The agent took the response to an earlier attempt. The master settles its requests when it
    /// reads the last one, so only if that was lost must the agent register again.
    pub(crate) fn await_response(&mut self, turn: &mut Turn<'_, '_>) {
        if !std::mem::replace(&mut self.awaits_response, true) {
            // Responses are as far apart as their attempts.
            turn.set_timer(Timer::LastResponse, self.backoff / 2 + RESPONSE_MARGIN);
        }
    }

    pub(crate) fn stop_awaiting_response(&mut self, turn: &mut Turn<'_, '_>) {
        if std::mem::take(&mut self.awaits_response) {
            turn.cancel_timer(Timer::LastResponse);
        }
    }

    pub(crate) fn response_timeout(&mut self, turn: &mut Turn<'_, '_>) {
        if self.awaits_response {
            tracing::info!("The master has missed the last registration; registering again");
            self.detect_again(turn);
        }
    }

    /// Sends a registration or re-registration, and schedules the next attempt.
    pub(crate) fn register(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(master) = self.state.master.clone() else {
            return;
        };
        if self.state.phase != Phase::Disconnected {
            return;
        }
        turn.push(Effect::Relink(master.pid.clone()));
        let is_alike =
            self.registered_total == self.state.total && self.exited_executors.is_empty();
        self.registered_total = self.state.total.clone();
        self.has_skipped_operation = false;
        let message = match &self.state.id {
            None => AgentToMaster::Register(self.register_message()),
            Some(_) => {
                // Requests contain the version that the master knows. A master may take this message for
                // the whole truth, even if it has answered an earlier attempt, so requests from before it
                // must be refused. By counting, the master can also tell which message is the latest.
                let next = self.state.resource_version.as_u128().wrapping_add(1);
                self.state.resource_version = Uuid::from_u128(next);
                self.unanswered = match self.unanswered {
                    Unanswered::None => Unanswered::Alike,
                    Unanswered::Alike if is_alike => Unanswered::Alike,
                    _ => Unanswered::Different,
                };
                // The message does not list these executors, so the master learns that they have
                // ended. If it were told again later, it could confuse them with new executors of
                // the same ids.
                self.exited_executors.clear();
                AgentToMaster::Reregister(self.reregister_message())
            }
        };
        turn.tell_master(&master.pid, message);

        if self.backoff >= UNANSWERED_BACKOFF {
            let (master, agent) = (&master.pid, &self.config.pid);
            tracing::warn!(%master, %agent, "The master does not answer. Does it lead, can it connect to this agent, and does its log refuse this agent?");
        }
        let limit = self.backoff.min(MAX_REGISTRATION_INTERVAL);
        self.backoff = limit * 2;
        self.attempts = self.attempts.saturating_add(1);
        if self.attempts == SILENT_ATTEMPTS {
            tracing::warn!(
                "The master does not answer. It must be able to connect back to this agent: check --ip, --advertise_ip \
                 and the firewall for the agent's port. The master's log has any other reason"
            );
        }
        let after = match self.config.login_timeout {
            // Another attempt would abandon the login.
            Some(LoginTimeout {
                min,
                max,
                backoff_factor,
            }) => {
                let range = backoff_factor.saturating_mul(2_u32.saturating_pow(self.attempts));
                min + turn.env.up_to(range.min(max.saturating_sub(min)))
            }
            // A registration lists all tasks, so it is not repeated before the master can have answered.
            None => (turn.env.up_to(limit)).max(self.config.registration_backoff_factor.min(limit)),
        };
        turn.set_timer(Timer::Registration, after);
    }

    /// Tries again soon when no connection to the master can be made. There is no master to
    /// spare, so the waits don't double. Their random part still spreads the agents over
    /// `--registration_backoff_factor` when the master starts.
    pub(crate) fn master_unreachable(&mut self, turn: &mut Turn<'_, '_>, master: &Pid) {
        let now = turn.env.now;
        let logged = self.unreachable_logged;
        if logged.is_none_or(|logged| now >= logged + UNREACHABLE_LOG_INTERVAL) {
            self.unreachable_logged = Some(now);
            tracing::warn!(%master, "Cannot connect to the master; trying again every few seconds");
        }
        let factor = self.config.registration_backoff_factor;
        self.backoff = factor * 2;
        self.attempts = 0;
        let after = MIN_RECONNECTION_INTERVAL + turn.env.up_to(factor);
        turn.set_timer(Timer::Registration, after);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::ids::AgentId;

    use super::*;
    use crate::config::Config;
    use crate::input::Input;
    use crate::testing::{self, World, config};

    #[test]
    fn an_agent_without_an_id_registers_and_backs_off() {
        let mut world = World::new(config());
        world.input(Input::MasterDetected(testing::master()));
        let first = world.timer_set(&Timer::Registration).unwrap();
        assert!(first <= Duration::from_secs(1));
        world.take();

        let mut longest = Duration::ZERO;
        for _ in 0..12 {
            world.timer(Timer::Registration);
            longest = longest.max(world.timer_set(&Timer::Registration).unwrap());
            assert!(matches!(&world.effects[0], Effect::Relink(_)));
            let sent = world.sent();
            let [AgentToMaster::Register(message)] = &sent[..] else {
                panic!("{sent:?}")
            };
            assert_eq!(message.slave.hostname, "localhost");
            assert_eq!(message.slave.port, Some(5051));
            assert!(message.slave.checkpoint());
            assert_eq!(message.version(), "1.12.0");
            assert!(message.resource_version_uuid.is_some());
        }
        assert!(longest > Duration::from_secs(4) && longest <= MAX_REGISTRATION_INTERVAL);
    }

    #[test]
    fn the_master_gets_time_to_answer_before_a_registration_is_repeated() {
        let mut world = World::registered();
        for _ in 0..20 {
            world.input(Input::MasterDetected(testing::master()));
            world.take();
            world.timer(Timer::Registration);
            let wait = world.timer_set(&Timer::Registration).unwrap();
            assert!(wait >= config().registration_backoff_factor, "{wait:?}");
        }
    }

    #[test]
    fn a_login_gets_a_time_between_its_limits() {
        let [backoff_factor, min, max] = [1, 5, 20].map(Duration::from_secs);
        let mut world = World::new(Config {
            login_timeout: Some(LoginTimeout {
                min,
                max,
                backoff_factor,
            }),
            ..config()
        });
        world.input(Input::MasterDetected(testing::master()));
        let times = Vec::from_iter((0..40).map(|_| {
            world.timer(Timer::Registration);
            world.timer_set(&Timer::Registration).unwrap()
        }));
        assert!(times[0] <= min + backoff_factor * 2);
        assert!(times.iter().all(|time| (min..=max).contains(time)));
        assert!(times.iter().any(|time| *time > min * 2));
    }

    #[test]
    fn an_unreachable_master_is_tried_every_few_seconds() {
        let mut world = World::new(config());
        world.input(Input::MasterDetected(testing::master()));
        for _ in 0..12 {
            world.timer(Timer::Registration);
            world.take();
            world.input(Input::PeerExited(testing::master().pid));
            let next = world.timer_set(&Timer::Registration).unwrap();
            assert!(next >= MIN_RECONNECTION_INTERVAL && next <= Duration::from_secs(2));
        }
    }

    #[test]
    fn a_registered_agent_does_not_register_again() {
        let mut world = World::registered();
        assert_eq!(world.agent.snapshot().state.id, Some(AgentId::from("m-S0")));
        world.timer(Timer::Registration);
        assert!(world.take().is_empty());
    }
}
