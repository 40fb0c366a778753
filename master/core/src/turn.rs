//! Context for handling one input.

use std::net::IpAddr;
use std::time::Duration;

use messages::protocol::MasterToAgent;
use messages::v1::scheduler::Event;
use model::ids::FrameworkId;
use runtime_core::{Env, Pid};

use crate::allocator::messages::Input as AllocatorInput;
use crate::connection::{Connection, Outcome, Token};
use crate::effect::{DriverDetail, Effect, ToFramework};
use crate::input::Timer;

/// The environment, and the effects so far.
pub(crate) struct Turn<'a, 'e> {
    pub(crate) env: &'a mut Env<'e>,
    pub(crate) effects: &'a mut Vec<Effect>,
    /// The address from which the input came, if it is known.
    pub(crate) client: Option<IpAddr>,
}

impl Turn<'_, '_> {
    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(crate) fn answer(&mut self, token: Token, outcome: Outcome) {
        self.push(Effect::Answer { token, outcome });
    }

    pub(crate) fn allocator(&mut self, input: impl Into<AllocatorInput>) {
        self.push(Effect::Allocator(input.into()));
    }

    /// Inlined, so that a small message is not copied with the size of the largest, which is 3 kB.
    #[inline(always)]
    pub(crate) fn tell_agent(&mut self, to: &Pid, message: MasterToAgent) {
        self.push(Effect::Agent {
            to: to.clone(),
            message: Box::new(message),
        });
    }

    pub(crate) fn set_timer(&mut self, timer: Timer, after: Duration) {
        self.push(Effect::SetTimer { timer, after });
    }

    pub(crate) fn event(
        &mut self,
        framework: Option<&FrameworkId>,
        to: &Connection,
        event: Event,
        driver: DriverDetail,
    ) {
        self.push(Effect::Framework(Box::new(ToFramework {
            framework: framework.cloned(),
            to: to.clone(),
            event,
            driver,
        })));
    }
}
