//! The trait that a framework implements, and the driver that its methods receive.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use messages::v1::scheduler::event::Failure;
use messages::v1::{FrameworkId, InverseOffer, Offer, OfferId, OperationStatus, TaskStatus};
use model::claims::ClaimReport;
use runtime::Instant;

use super::timers::{Timer, Timers};
use crate::scheduler_driver::SchedulerDriver;

/// Decides what a framework runs. The methods are called one at a time.
pub trait Scheduler: Send + 'static {
    /// Called with resource offers. Offers that it does not use are declined.
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>);

    /// Called with a task's new state. Afterwards the update is acknowledged.
    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>);

    /// Called once, before all other methods. There is no master yet.
    fn started(&mut self, _driver: &mut Driver<'_>) {}

    /// Called when a timer of [`Driver::after`] is due, also while there is no master.
    fn timer(&mut self, timer: Timer, _driver: &mut Driver<'_>) {
        tracing::warn!(
            ?timer,
            "a timer is due, but Scheduler::timer is not implemented"
        );
    }

    /// Called when a master has accepted the framework, for the first time or again.
    fn subscribed(&mut self, _framework_id: &FrameworkId, _driver: &mut Driver<'_>) {}

    /// Called when the connection to the master is lost. All offers are void. The driver reconnects.
    fn disconnected(&mut self, reason: &str) {
        tracing::warn!(reason, "not connected to a master; trying again");
    }

    /// Called when the master has withdrawn an offer.
    fn rescinded(&mut self, _offer: OfferId, _driver: &mut Driver<'_>) {}

    /// Called with the status of an operation that has an ID. Afterwards the status is acknowledged.
    fn operation_update(&mut self, _status: &OperationStatus, _driver: &mut Driver<'_>) {}

    /// Called when agents are scheduled for maintenance. Answer with
    /// [`SchedulerDriver::accept_inverse_offers`] or [`SchedulerDriver::decline_inverse_offers`].
    fn inverse_offers(&mut self, _offers: Vec<InverseOffer>, _driver: &mut Driver<'_>) {}

    /// Called when the master has withdrawn an inverse offer.
    fn inverse_rescinded(&mut self, _offer: OfferId, _driver: &mut Driver<'_>) {}

    /// Called when the status of the framework's [claims](SchedulerDriver::set_claims) has changed.
    fn claims_reported(&mut self, report: ClaimReport, _driver: &mut Driver<'_>) {
        for (claim, status) in report.claims {
            tracing::info!(claim, "{}", status.message);
        }
    }

    /// Called when an agent, or one executor on it, is gone.
    fn failure(&mut self, _failure: Failure, _driver: &mut Driver<'_>) {}
}

/// The connection to the master, and the clock. Has all methods of [`SchedulerDriver`].
#[derive(Debug)]
pub struct Driver<'a> {
    pub(super) driver: &'a mut SchedulerDriver,
    pub(super) is_finished: &'a mut bool,
    pub(super) timers: &'a mut Timers,
    pub(super) now: Instant,
}

impl Driver<'_> {
    /// Sets a timer. After `delay`, [`Scheduler::timer`] is called with it, once.
    pub fn after(&mut self, delay: Duration) -> Timer {
        self.timers.set(delay)
    }

    /// Cancels a timer. Does nothing if it has fired.
    pub fn cancel(&mut self, timer: Timer) {
        self.timers.remove(timer);
    }

    /// Returns the time of the present event on the monotonic clock, which a simulation replaces.
    pub fn now(&self) -> Instant {
        self.now
    }

    /// Ends the framework with all its tasks. [`run`](super::run) returns. If the master is lost, it first
    /// waits up to a minute for the next one. After that, it logs a warning, and the tasks stay.
    pub fn finish(&mut self) {
        *self.is_finished = true;
    }
}

impl Deref for Driver<'_> {
    type Target = SchedulerDriver;

    fn deref(&self) -> &SchedulerDriver {
        self.driver
    }
}

impl DerefMut for Driver<'_> {
    fn deref_mut(&mut self) -> &mut SchedulerDriver {
        self.driver
    }
}
