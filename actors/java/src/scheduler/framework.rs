//! The actor behind a scheduler driver.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use actors::model::capabilities::framework_has;
use actors::scheduler_driver::{
    CallError, CallId, Refusal, SchedulerActor, SchedulerConfig, SchedulerDriver,
};
use bytes::Bytes;
use messages::v1::framework_info::capability::Type as Capability;
use messages::v1::scheduler::{call, event};
use messages::v1::task_status::{Reason, Source};
use messages::v1::{
    AgentId, ExecutorId, Filters, FrameworkId, MasterInfo, Offer, OfferId, TaskState, TaskStatus,
    offer,
};
use runtime::{Actor, Context, Declaration};
use tracing::{error, warn};

use super::{Driver, methods};
use crate::callbacks::Callbacks;
use crate::convert::{Argument, JavaMessage};

/// Maximum time after which a master accepts a framework that was stopped before.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum time until the last messages have left.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A framework whose decisions are made in Java.
#[derive(Debug)]
pub(super) struct Framework {
    kit: SchedulerDriver,
    driver: Arc<Driver>,
    callbacks: Callbacks,
    has_registered: bool,
    is_connected: bool,
    /// Whether the framework was stopped before it had registered. Then it ends as soon as it has.
    withdraws: bool,
    /// The latest `updateFramework` without a connection. It follows the next registration.
    postponed: Option<call::UpdateFramework>,
    /// Signals that the master has been left.
    left: Option<mpsc::Sender<()>>,
}

impl Framework {
    pub(super) fn new(config: SchedulerConfig, driver: Arc<Driver>, callbacks: Callbacks) -> Self {
        Self {
            kit: SchedulerDriver::new(config),
            driver,
            callbacks,
            has_registered: false,
            is_connected: false,
            withdraws: false,
            postponed: None,
            left: None,
        }
    }

    /// Makes a call. Errors are only logged, as the methods of Java's driver don't return them.
    pub(super) fn call(
        &mut self,
        name: &str,
        call: impl FnOnce(&mut SchedulerDriver) -> Result<CallId, CallError>,
    ) {
        if let Err(error) = call(&mut self.kit) {
            warn!("{name} has no effect: {error}");
        }
    }

    /// Changes the framework's description, as soon as it is registered.
    pub(super) fn update_framework(&mut self, update: call::UpdateFramework) {
        match self.kit.is_subscribed() {
            true => self.call("updateFramework", |kit| kit.update_framework(update)),
            false => self.postponed = Some(update),
        }
    }

    /// Requests offers for these roles, or for all if there are none.
    pub(super) fn revive(&mut self, roles: Vec<String>) {
        if let Some(update) = &mut self.postponed {
            let stays = |role: &String| !roles.is_empty() && !roles.contains(role);
            update.suppressed_roles.retain(stays);
        }
        self.call("reviveOffers", |kit| kit.revive(roles));
    }

    /// Uses offers. If they are void, the tasks are lost.
    pub(super) fn accept(
        &mut self,
        offers: Vec<OfferId>,
        mut operations: Vec<offer::Operation>,
        filters: Option<Filters>,
        context: &mut Context<'_, Self>,
    ) {
        let framework = self.kit.framework_info();
        let id = framework.id.clone();
        let lost = match framework_has(framework, Capability::PartitionAware) {
            true => TaskState::TaskDropped,
            false => TaskState::TaskLost,
        };
        let launches = operations.iter_mut().filter_map(|it| it.launch.as_mut());
        let mut launched = Vec::new();
        for task in launches.flat_map(|launch| &mut launch.task_infos) {
            if let Some(executor) = &mut task.executor {
                executor.framework_id = executor.framework_id.take().or_else(|| id.clone());
            }
            launched.push((task.task_id.clone(), task.agent_id.clone()));
        }
        let Err(error) = self.kit.accept(offers.clone(), operations, filters) else {
            return;
        };
        // The master gets back those that are still valid.
        for offer in offers {
            let _ = self.kit.decline(vec![offer], None);
        }
        warn!("accepting offers has no effect: {error}");
        let reason = match error {
            CallError::NoOffer(_) => Reason::InvalidOffers,
            _ => Reason::MasterDisconnected,
        };
        for (task_id, agent_id) in launched {
            let status = TaskStatus {
                task_id,
                agent_id: Some(agent_id),
                state: lost.into(),
                source: Some(Source::Master.into()),
                reason: Some(reason.into()),
                message: Some(error.to_string()),
                timestamp: Some(context.wall_time().as_secs_f64()),
                ..TaskStatus::default()
            };
            self.update(status, context);
        }
    }

    /// Aborts the driver, and tells the user why.
    pub(super) fn fail(&mut self, reason: String) {
        self.callbacks.fail(methods::ERROR, Argument::Text(reason));
        self.deactivate();
    }

    /// Stops offers. The connection remains, so that the framework can still be torn down.
    pub(super) fn deactivate(&mut self) {
        self.kit.deactivate();
    }

    /// Leaves the master, and signals `left` afterwards.
    pub(super) fn leave(
        &mut self,
        failover: bool,
        left: mpsc::Sender<()>,
        context: &mut Context<'_, Self>,
    ) {
        if !failover && !self.kit.is_subscribed() {
            // The master may be about to accept the framework. Nobody waits for that.
            self.withdraws = true;
            context.after(WITHDRAWAL_TIMEOUT, Self::end);
            return;
        }
        self.left = Some(left);
        if !failover {
            self.call("stopping the framework", SchedulerDriver::teardown);
        }
        self.kit.leave(context);
    }

    /// Ends the actor. The tasks go on.
    pub(super) fn end(&mut self, context: &mut Context<'_, Self>) {
        self.kit.stop();
        context.stop();
    }
}

impl Actor for Framework {
    const KIND: &'static str = "framework";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let _ = self.driver.framework.set(context.handle());
        self.kit.start(context);
    }
}

impl SchedulerActor for Framework {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.kit
    }

    fn subscribed(&mut self, id: &FrameworkId, context: &mut Context<'_, Self>) {
        if self.withdraws {
            self.call("stopping the framework", SchedulerDriver::teardown);
            return self.kit.leave(context);
        }
        if !self.driver.life.is_running() {
            return self.deactivate();
        }
        if let Some(update) = self.postponed.take() {
            self.update_framework(update);
        }
        // If the master stops responding, the kit subscribes again without a disconnection.
        if std::mem::replace(&mut self.is_connected, true) {
            return;
        }
        let default = MasterInfo::default();
        let master = self.kit.master().unwrap_or(&default);
        let master = Argument::message("org.apache.mesos.Protos$MasterInfo", master);
        if std::mem::replace(&mut self.has_registered, true) {
            self.callbacks.call(methods::REREGISTERED, vec![master]);
        } else {
            let id = Argument::message("org.apache.mesos.Protos$FrameworkID", id);
            self.callbacks.call(methods::REGISTERED, vec![id, master]);
        }
    }

    fn disconnected(&mut self, reason: &str, _: &mut Context<'_, Self>) {
        warn!(reason, "disconnected from the master");
        self.is_connected = false;
        self.callbacks.call(methods::DISCONNECTED, Vec::new());
    }

    fn offers(&mut self, offers: Vec<Offer>, _: &mut Context<'_, Self>) {
        if !self.driver.life.is_running() {
            let _ = self.kit.decline_held(None);
            return;
        }
        let offers = offers.iter();
        let offers = offers.map(|it| JavaMessage::new("org.apache.mesos.Protos$Offer", it));
        let offers = Argument::Messages(offers.collect());
        self.callbacks.call(methods::RESOURCE_OFFERS, vec![offers]);
    }

    fn rescinded(&mut self, offer: OfferId, _: &mut Context<'_, Self>) {
        let offer = Argument::message("org.apache.mesos.Protos$OfferID", &offer);
        self.callbacks.call(methods::OFFER_RESCINDED, vec![offer]);
    }

    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        let arguments = vec![Argument::message(
            "org.apache.mesos.Protos$TaskStatus",
            &status,
        )];
        if !self.driver.fields.implicit_acknowledgements || status.uuid.is_none() {
            return self.callbacks.call(methods::STATUS_UPDATE, arguments);
        }
        let framework = context.handle();
        let acknowledge = move || {
            framework.call(move |framework, _| {
                framework.call("acknowledging an update", |kit| kit.acknowledge(&status));
            });
        };
        self.callbacks
            .call_then(methods::STATUS_UPDATE, arguments, acknowledge);
    }

    fn message(
        &mut self,
        agent: AgentId,
        executor: ExecutorId,
        data: Bytes,
        _: &mut Context<'_, Self>,
    ) {
        let executor = Argument::message("org.apache.mesos.Protos$ExecutorID", &executor);
        let agent = Argument::message("org.apache.mesos.Protos$SlaveID", &agent);
        let arguments = vec![executor, agent, Argument::Bytes(data)];
        self.callbacks.call(methods::FRAMEWORK_MESSAGE, arguments);
    }

    fn failure(&mut self, failure: event::Failure, _: &mut Context<'_, Self>) {
        let Some(agent) = failure.agent_id else {
            return;
        };
        let agent = Argument::message("org.apache.mesos.Protos$SlaveID", &agent);
        let Some(executor) = failure.executor_id else {
            return self.callbacks.call(methods::SLAVE_LOST, vec![agent]);
        };
        let executor = Argument::message("org.apache.mesos.Protos$ExecutorID", &executor);
        let status = Argument::Integer(failure.status.unwrap_or_default());
        self.callbacks
            .call(methods::EXECUTOR_LOST, vec![executor, agent, status]);
    }

    fn refused(&mut self, refusal: &Refusal, _: &mut Context<'_, Self>) {
        error!("the driver is aborted: {refusal}");
        self.callbacks
            .fail(methods::ERROR, Argument::Text(refusal.to_string()));
    }

    fn left(&mut self, context: &mut Context<'_, Self>) {
        let node = context.node().clone();
        let flush = async move { node.flush(FLUSH_TIMEOUT).await };
        context.run(flush, |framework: &mut Self, (), context| {
            framework.left = None;
            context.stop();
        });
    }
}

impl Drop for Framework {
    /// Tells the user of a panic. Other ends change the driver's status first.
    fn drop(&mut self) {
        let reason = "the driver has failed; standard error has the reason";
        self.callbacks
            .fail(methods::ERROR, Argument::Text(reason.to_owned()));
    }
}
