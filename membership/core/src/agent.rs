//! The decision core on a machine that is no server. It asks the servers for its grant, and applies that.

use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::time::Duration;

use runtime_core::Env;

use crate::authority::needs_renewal;
use crate::machine::Machine;
use crate::protocol::{Call, Grant, Receipt};
use crate::update::{LocalState, RETRY_DELAY, Update, Updater};
use crate::wall_time;

/// Limits of the time between two calls, in seconds. The servers choose it.
pub(crate) const REFRESH_SECONDS: RangeInclusive<u64> = 2..=30;

/// An event for an [`Agent`].
#[derive(Debug)]
pub enum Input {
    /// A second has passed. It is also the first input.
    Tick(LocalState),
    /// The call has ended.
    Responded(Result<Box<Grant>, String>),
    /// The update has ended.
    Applied(Result<(), String>),
}

/// An action that an [`Agent`] asks for.
#[derive(Debug)]
pub enum Effect {
    /// Make a call at this server, and report [`Input::Responded`].
    Call(Ipv4Addr, Box<Call>),
    /// Write the machine's files, and report [`Input::Applied`].
    Apply(Box<Update>),
}

/// The state of `mesos-membership` on an agent's machine.
#[derive(Debug)]
pub struct Agent {
    updater: Updater,
    local: LocalState,
    receipt: Receipt,
    /// Selects the server to ask. It stays the same while that one answers.
    server_index: usize,
    /// The errors of the servers that have failed in a row.
    failures: Vec<String>,
    /// The time of the next call. `None` while a call or an update runs.
    next_call: Option<Duration>,
    /// The time of the latest call.
    last_call: Duration,
    interval: Duration,
}

impl Agent {
    /// Creates the core, with the receipt of the latest grant that the machine has begun to apply.
    pub fn new(machine: Machine, receipt: Receipt) -> Self {
        Self {
            // Spreads the agents over the servers.
            server_index: machine.address.to_bits() as usize,
            updater: Updater::new(machine),
            local: LocalState::default(),
            receipt,
            failures: Vec::new(),
            next_call: Some(Duration::ZERO),
            last_call: Duration::ZERO,
            interval: RETRY_DELAY,
        }
    }

    /// Handles an input.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        match input {
            Input::Tick(local) => {
                self.local = local;
                let is_urgent = self.local.needs_renewal(wall_time(env))
                    && env.now >= self.last_call + RETRY_DELAY;
                if self.next_call.is_some_and(|it| is_urgent || env.now >= it) {
                    self.call(env, effects);
                }
            }
            Input::Responded(Ok(grant)) => self.apply(*grant, env, effects),
            Input::Responded(Err(reason)) => {
                self.failures.push(reason);
                self.server_index = self.server_index.wrapping_add(1);
                if self.failures.len() < self.updater.machine().servers.len() {
                    return self.call(env, effects);
                }
                // Equal errors then make an equal text, whichever server was first, and are logged once.
                self.failures.sort();
                self.failures.dedup();
                self.updater
                    .end(Err(std::mem::take(&mut self.failures).join("\n")));
                self.next_call = Some(env.now + RETRY_DELAY);
            }
            Input::Applied(result) => {
                let (former, has_failed) = (self.updater.applied(), result.is_err());
                self.updater.end(result);
                let delay = if has_failed {
                    RETRY_DELAY
                } else if former == self.updater.applied() {
                    self.interval
                } else {
                    // A command may be waiting for this report.
                    Duration::ZERO
                };
                self.next_call = Some(env.now + delay);
            }
        }
    }

    fn call(&mut self, env: &Env<'_>, effects: &mut Vec<Effect>) {
        let machine = self.updater.machine();
        let index = self.server_index.checked_rem(machine.servers.len());
        let Some(server) = index.and_then(|it| machine.servers.get(it)) else {
            return self.updater.end(Err(
                "this machine knows no server: run `mesos join`".to_owned()
            ));
        };
        let call = Call::Refresh {
            machine: machine.proof(),
            renews: self.local.needs_renewal(wall_time(env)),
            report: Some(self.updater.report(&self.local)),
            receipt: self.receipt.clone(),
        };
        effects.push(Effect::Call(*server, call.into()));
        (self.next_call, self.last_call) = (None, env.now);
    }

    fn apply(&mut self, grant: Grant, env: &Env<'_>, effects: &mut Vec<Effect>) {
        self.failures.clear();
        // A certificate that is due at once may come from a server with a wrong clock.
        let is_due = grant
            .certificate
            .as_ref()
            .is_some_and(|it| needs_renewal(it, wall_time(env)));
        if grant.is_from_minority || is_due {
            self.server_index = self.server_index.wrapping_add(1);
        }
        let seconds = grant.refresh_seconds.unwrap_or(u64::MAX);
        self.interval =
            Duration::from_secs(seconds.clamp(*REFRESH_SECONDS.start(), *REFRESH_SECONDS.end()));
        self.receipt = grant.receipt.clone();
        let machine = self.updater.machine().clone();
        let update = Update {
            machine,
            grant,
            cluster: None,
            names: None,
        };
        self.updater.begin(&update);
        effects.push(Effect::Apply(update.into()));
    }
}
