//! The actor that calls a [`Scheduler`].

use std::time::Duration;

use messages::v1::scheduler::event::Failure;
use messages::v1::{FrameworkId, InverseOffer, Offer, OfferId, OperationStatus, TaskStatus};
use model::claims::ClaimReport;
use runtime::{Actor, Context, Declaration};
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::inbox::Inbox;
use super::scheduler::{Driver, Scheduler};
use super::timers::{Timer, Timers};
use crate::scheduler_driver::{Refusal, SchedulerActor, SchedulerDriver};

/// Maximum time for which a scheduler that has finished waits for a master to end its tasks.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time for which a finished framework waits for the response to its first subscription.
const SUBSCRIPTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The actor around a [`Scheduler`].
pub(super) struct Framework<S: Scheduler> {
    driver: SchedulerDriver,
    /// Taken when the framework has ended.
    scheduler: Option<S>,
    /// Taken at the start.
    inbox: Option<Inbox<S>>,
    timers: Timers,
    refusal: Option<Refusal>,
    /// Whether the scheduler is no longer called.
    is_finished: bool,
    is_leaving: bool,
    outcome: Option<oneshot::Sender<Result<S, Refusal>>>,
}

impl<S: Scheduler> Framework<S> {
    /// Creates the actor. `outcome` gets the scheduler back when the framework has ended.
    pub(super) fn new(
        driver: SchedulerDriver,
        scheduler: S,
        inbox: Option<Inbox<S>>,
        outcome: oneshot::Sender<Result<S, Refusal>>,
    ) -> Self {
        Self {
            driver,
            scheduler: Some(scheduler),
            inbox,
            timers: Timers::default(),
            refusal: None,
            is_finished: false,
            is_leaving: false,
            outcome: Some(outcome),
        }
    }

    /// Calls the scheduler, and ends the framework if the scheduler has finished.
    fn call(
        &mut self,
        context: &mut Context<'_, Self>,
        call: impl FnOnce(&mut S, &mut Driver<'_>),
    ) {
        if self.is_finished {
            return;
        }
        if let Some(scheduler) = &mut self.scheduler {
            let driver = &mut Driver {
                driver: &mut self.driver,
                is_finished: &mut self.is_finished,
                timers: &mut self.timers,
                now: context.now(),
            };
            call(scheduler, driver);
        }
        self.timers.apply(context, Self::timer_fired);
        if self.is_finished {
            // After the acknowledgement of the update that is being handled.
            context.after(Duration::ZERO, Self::finish);
        }
    }

    fn timer_fired(&mut self, timer: Timer, context: &mut Context<'_, Self>) {
        self.timers.remove(timer);
        self.call(context, |scheduler, driver| scheduler.timer(timer, driver));
    }

    /// Passes messages on one by one, so that the others wait in their bounded channel.
    fn receive(inbox: Inbox<S>, context: &mut Context<'_, Self>) {
        context.run(inbox.next(), |framework, next, context| {
            let Some((delivery, inbox)) = next else {
                return;
            };
            framework.call(context, delivery);
            if !framework.is_finished {
                Self::receive(inbox, context);
            }
        });
    }

    /// Ends the framework with its tasks. If it has lost its master, it waits for the next one.
    fn finish(&mut self, context: &mut Context<'_, Self>) {
        if self.driver.is_subscribed() {
            self.leave(context);
        } else if self.has_id() {
            info!("waiting for a master to end the framework");
            context.after(FINISH_TIMEOUT, Self::leave);
        } else if self.driver.has_session() {
            // The master may have registered the framework already.
            context.after(SUBSCRIPTION_TIMEOUT, Self::leave);
        } else {
            self.leave(context);
        }
    }

    /// Ends the framework now. Without a master, its tasks stay.
    pub(super) fn leave(&mut self, context: &mut Context<'_, Self>) {
        self.is_finished = true;
        if std::mem::replace(&mut self.is_leaving, true) {
            return;
        }
        if let Err(error) = self.driver.teardown()
            && self.has_id()
        {
            warn!(%error, "the framework's tasks may still run: end them with `mesos teardown`");
        }
        self.driver.leave(context);
    }

    fn has_id(&self) -> bool {
        self.driver.framework_info().id.is_some()
    }
}

impl<S: Scheduler> Actor for Framework<S> {
    const KIND: &'static str = "framework";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
        self.call(context, S::started);
        if let Some(inbox) = self.inbox.take() {
            Self::receive(inbox, context);
        }
    }
}

impl<S: Scheduler> SchedulerActor for Framework<S> {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, id: &FrameworkId, context: &mut Context<'_, Self>) {
        if self.is_finished {
            // After the driver's own calls, which the master would refuse otherwise.
            context.after(Duration::ZERO, Self::leave);
        }
        self.call(context, |scheduler, driver| {
            scheduler.subscribed(id, driver)
        });
    }

    fn disconnected(&mut self, reason: &str, _: &mut Context<'_, Self>) {
        if let Some(scheduler) = &mut self.scheduler {
            scheduler.disconnected(reason);
        }
    }

    fn offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.offers(offers, driver);
            // If this fails, the connection is lost, and the offers are void anyway.
            let _ = driver.decline_held(None);
        });
    }

    fn rescinded(&mut self, offer: OfferId, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.rescinded(offer, driver)
        });
    }

    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.update(&status, driver)
        });
    }

    fn operation_update(&mut self, status: OperationStatus, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.operation_update(&status, driver)
        });
    }

    fn inverse_offers(&mut self, offers: Vec<InverseOffer>, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.inverse_offers(offers, driver)
        });
    }

    fn inverse_rescinded(&mut self, offer: OfferId, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.inverse_rescinded(offer, driver)
        });
    }

    fn claims_reported(&mut self, report: ClaimReport, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.claims_reported(report, driver)
        });
    }

    fn failure(&mut self, failure: Failure, context: &mut Context<'_, Self>) {
        self.call(context, |scheduler, driver| {
            scheduler.failure(failure, driver)
        });
    }

    fn refused(&mut self, refusal: &Refusal, context: &mut Context<'_, Self>) {
        // A scheduler that has finished wants to be removed.
        if !(self.is_finished && refusal.is_removed()) {
            self.refusal = Some(refusal.clone());
        }
        self.left(context);
    }

    fn left(&mut self, context: &mut Context<'_, Self>) {
        if let (Some(outcome), Some(scheduler)) = (self.outcome.take(), self.scheduler.take()) {
            let _ = outcome.send(match self.refusal.take() {
                Some(refusal) => Err(refusal),
                None => Ok(scheduler),
            });
        }
        context.stop();
    }
}
