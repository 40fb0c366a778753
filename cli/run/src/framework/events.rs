//! The framework's reactions to the events of its master.

use actors::scheduler_driver::{Refusal, SchedulerActor, SchedulerDriver};
use messages::v1::{AgentId, FrameworkId, Offer, TaskId, TaskState, TaskStatus};
use model::claims::ClaimReport;
use model::task_state::TaskStateExt as _;
use runtime::Context;
use scheduler_batch::{DETAILS_TIMEOUT, is_end_without_details};
use tracing::{info, warn};

use super::Framework;
use crate::journal::Journal;

impl SchedulerActor for Framework {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, id: &FrameworkId, context: &mut Context<'_, Self>) {
        self.is_connected = true;
        self.has_reported_no_master = false;
        if self.teardown {
            self.tear_down(context);
            return;
        }
        if self.state.id.as_ref() != Some(&id.value) {
            self.change(context, |state, _| state.id = Some(id.value.clone()));
        }
        self.proceed(context);
    }

    fn tasks(&self) -> Vec<(TaskId, Option<AgentId>)> {
        self.state.tasks.to_reconcile()
    }

    fn disconnected(&mut self, reason: &str, context: &mut Context<'_, Self>) {
        self.is_connected = false;
        self.disconnected = context.wall_time();
        warn!(reason, "not connected to a master; trying again");
    }

    fn subscription_failed(&mut self, reason: &str, _: &mut Context<'_, Self>) {
        if !std::mem::replace(&mut self.has_reported_no_master, true) {
            warn!(
                reason,
                "not connected to a master; trying again. --master or MESOS_MASTER sets its address, usually with the port 5050"
            );
        }
    }

    fn offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>) {
        if self.teardown {
            return;
        }
        self.use_offers(offers, context);
    }

    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        if self.teardown {
            return;
        }
        self.acknowledge(&status, context);
        let id = &status.task_id.value;
        let state = status.state();
        let message = status.message.as_deref().filter(|text| !text.is_empty());
        info!(task = id, state = state.name(), message, "update");
        if self.state.tasks.get(id).is_none() {
            // The framework has given up on the task, or lost its state.
            let is_alive = !state.is_terminal() && state != TaskState::TaskUnknown;
            if is_alive && state != TaskState::TaskKilling {
                self.kill(id.clone(), status.agent_id.map(|agent| agent.value));
            }
            return;
        }
        if is_end_without_details(&status) {
            context.after(DETAILS_TIMEOUT, move |framework, context| {
                framework.apply(&status, context);
            });
            return;
        }
        self.apply(&status, context);
    }

    fn claims_reported(&mut self, report: ClaimReport, _: &mut Context<'_, Self>) {
        self.report_claim(&report);
    }

    fn refused(&mut self, refusal: &Refusal, context: &mut Context<'_, Self>) {
        if !refusal.is_removed() {
            self.fail(refusal.to_string(), context);
            return;
        }
        let failover = self.driver.framework_info().failover_timeout();
        let away = context.wall_time().saturating_sub(self.disconnected);
        self.forget(context);
        if self.teardown {
            self.driver.leave(context);
        } else if away.as_secs_f64() < failover {
            self.fail(
                "an operator has removed the framework with all its tasks".to_owned(),
                context,
            );
        } else {
            warn!("the master has removed the framework; subscribing as a new one");
            self.driver.start_anew(context);
        }
    }

    fn left(&mut self, context: &mut Context<'_, Self>) {
        if let Some(over) = self.over.take() {
            let outcome = std::mem::replace(&mut self.outcome, Ok(()));
            self.records = None;
            // A large state is not copied, and the empty one that stays behind must not be stored.
            self.journal = Journal::Discard;
            let state = std::mem::take(&mut self.state);
            let _ = over.send(outcome.map(|()| state));
        }
        context.stop();
    }
}

impl Framework {
    fn apply(&mut self, status: &TaskStatus, context: &mut Context<'_, Self>) {
        if self.state.plan.task_updated(status) && self.change(context, |_, _| ()).is_none() {
            return;
        }
        self.note_run(status);
        // Only ends are stored: the next process learns the other states by reconciliation.
        if let Some(end) = self.state.apply_update(status, context.wall_time()) {
            self.unstored.push(end);
            self.store_soon(context);
        }
        self.has_news = true;
    }
}
