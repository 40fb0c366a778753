//! The trait for actors that are frameworks.

use bytes::Bytes;
use messages::v1::scheduler::event;
use messages::v1::{
    AgentId, ExecutorId, FrameworkId, InverseOffer, Offer, OfferId, OperationStatus, TaskId,
    TaskStatus,
};
use model::claims::ClaimReport;
use runtime::{Actor, Context};
use tracing::{error, warn};

use super::call_result::CallId;
use super::driver::SchedulerDriver;
use super::refusal::Refusal;

/// An actor that is a framework. It owns a [`SchedulerDriver`], starts it in `initialize`, and is
/// called for the master's events.
pub trait SchedulerActor: Actor {
    /// Returns the actor's driver.
    fn driver(&mut self) -> &mut SchedulerDriver;

    /// Called when a master has accepted the framework, for the first time or again. Store the id:
    /// after a restart, the framework needs it to take over its tasks.
    fn subscribed(&mut self, _framework_id: &FrameworkId, _context: &mut Context<'_, Self>) {}

    /// Returns tasks that were launched before a restart of the framework and may still run, with
    /// their agents. After each subscription the driver reconciles them, and those that it launched
    /// itself.
    fn tasks(&self) -> Vec<(TaskId, Option<AgentId>)> {
        Vec::new()
    }

    /// Called when the framework is no longer subscribed, because the connection to the master is lost
    /// or another master leads. The driver subscribes again. All offers are void.
    fn disconnected(&mut self, _reason: &str, _context: &mut Context<'_, Self>) {}

    /// Called when the driver could not subscribe. It tries again.
    fn subscription_failed(&mut self, reason: &str, _context: &mut Context<'_, Self>) {
        warn!(reason, "not connected to a master; trying again");
    }

    /// Called with resource offers. The framework holds an offer until it accepts or declines it,
    /// or the master rescinds it.
    fn offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>);

    /// Called when agents are scheduled for maintenance and resources are requested back. Answer with
    /// [`SchedulerDriver::accept_inverse_offers`] or [`SchedulerDriver::decline_inverse_offers`]. Only
    /// with the HTTP transport.
    fn inverse_offers(&mut self, _offers: Vec<InverseOffer>, _context: &mut Context<'_, Self>) {}

    /// Called when an offer is no longer valid.
    fn rescinded(&mut self, _offer: OfferId, _context: &mut Context<'_, Self>) {}

    /// Called when an inverse offer is no longer valid.
    fn inverse_rescinded(&mut self, _offer: OfferId, _context: &mut Context<'_, Self>) {}

    /// Called with a task's status update. The driver acknowledges it when this method returns,
    /// unless acknowledgements are [explicit](super::Acknowledgements::Explicit).
    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>);

    /// Called with the status of an operation that has an id. It is acknowledged like an
    /// [update](Self::update). Only with the HTTP transport.
    fn operation_update(&mut self, _status: OperationStatus, _context: &mut Context<'_, Self>) {}

    /// Called with data from an executor. Use [`Payload`](crate::payload::Payload) to decode it if
    /// it was sent as a message.
    fn message(
        &mut self,
        _agent: AgentId,
        _executor: ExecutorId,
        _data: Bytes,
        _context: &mut Context<'_, Self>,
    ) {
    }

    /// Called when the status of the framework's [claims](SchedulerDriver::set_claims) has changed.
    fn claims_reported(&mut self, _report: ClaimReport, _context: &mut Context<'_, Self>) {}

    /// Called when an agent, or one executor on it, is gone.
    fn failure(&mut self, _failure: event::Failure, _context: &mut Context<'_, Self>) {}

    /// Called with the response to one of the framework's calls. The status is 202 or 200 if the call
    /// was accepted; otherwise `text` contains the reason. With libprocess, 202 only means that the
    /// call was sent.
    fn answered(
        &mut self,
        _call: CallId,
        status: u16,
        text: &str,
        _context: &mut Context<'_, Self>,
    ) {
        if !(200..300).contains(&status) {
            warn!(status, text, "the master refuses a call");
        }
    }

    /// Called when the master refuses or removes the framework. The driver has given up, but can
    /// [start anew](SchedulerDriver::start_anew).
    fn refused(&mut self, refusal: &Refusal, context: &mut Context<'_, Self>) {
        error!(%refusal, "the framework was refused");
        context.stop();
    }

    /// Called when the driver has [left](SchedulerDriver::leave) the master.
    fn left(&mut self, context: &mut Context<'_, Self>) {
        context.stop();
    }
}
