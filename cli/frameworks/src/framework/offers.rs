//! Asks for offers, and launches the plan's tasks on them.

use std::collections::BTreeMap;
use std::time::Duration;

use messages::v1::{Filters, Offer, OfferId, TaskInfo};
use runtime::Context;
use tracing::{info, warn};

use super::Framework;
use crate::plan::{Plan, Run};

/// Filter duration for the resources of an agent without enough room.
const REFUSE_TIMEOUT: Duration = Duration::from_secs(5);

impl<P: Plan> Framework<P> {
    /// Requests offers only while there is something to launch, so that other frameworks get them.
    pub(super) fn ask_for_offers(&mut self, now: Duration) {
        let mut waiting = BTreeMap::<_, usize>::new();
        let runs = self.state.plan.each_wanted(&self.state.tasks, now);
        for run in runs.take(if P::IS_BATCH { 1 } else { usize::MAX }) {
            *waiting.entry(run.name).or_default() += 1;
        }
        let wanted = !waiting.is_empty();
        // Agents whose offers were declined for another task may be the best for a new one.
        let has_grown = !P::IS_BATCH
            && waiting
                .iter()
                .any(|(name, count)| self.waiting.get(name) < Some(count));
        self.reported_waiting
            .retain(|name| P::IS_BATCH || waiting.contains_key(name));
        self.waiting = waiting;
        if (wanted != self.is_suppressed && !has_grown) || !self.driver.is_subscribed() {
            return;
        }
        let asked = match wanted {
            true => self.driver.revive(Vec::new()),
            false => self.driver.suppress(Vec::new()),
        };
        match asked {
            Ok(_) => self.is_suppressed = !wanted,
            Err(error) => warn!(%error, "can't suppress or revive offers"),
        }
    }

    pub(super) fn use_offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>) {
        let assigned = self.state.assign(offers, &self.role, context.wall_time());
        // Store the tasks before launching them. After a crash in between, reconciliation finds
        // that they don't exist. In the opposite order, they would run twice.
        if self.record(assigned.entries, context).is_none() {
            return;
        }
        self.report_waiting(&assigned.waiting);
        for (offer, infos) in assigned.launches {
            self.launch(offer, infos, context);
        }
        if let Err(error) = self.driver.decline_held(filters()) {
            warn!(%error, "cannot decline offers");
        }
        self.proceed(context);
    }

    /// Tells the user, once for each name, that all offers are too small for a task. Commands that
    /// wait for others to end are no news.
    fn report_waiting(&mut self, waiting: &[Run]) {
        if !P::RUNS_FOREVER && !self.state.tasks.is_empty() {
            return;
        }
        for run in waiting {
            if self.reported_waiting.insert(run.name.clone()) {
                let (task, needs) = (&run.name, run.needs.text());
                let framework = &self.driver.framework_info().name;
                warn!("'{task}' waits for an offer of {needs}. See `mesos why {framework}`");
            }
        }
    }

    /// Launches tasks that are already stored. Removes them again if the call fails.
    fn launch(&mut self, offer: OfferId, tasks: Vec<TaskInfo>, context: &mut Context<'_, Self>) {
        let ids: Vec<_> = tasks
            .iter()
            .map(|task| task.task_id.value.clone())
            .collect();
        info!(?ids, "launching tasks");
        let launched = self.driver.launch(vec![offer], tasks, filters());
        if let Err(error) = launched {
            warn!(%error, "cannot launch");
            self.change(context, |state, _| {
                for id in &ids {
                    state.tasks.remove(id);
                }
            });
        }
    }
}

fn filters() -> Option<Filters> {
    Some(Filters {
        refuse_seconds: Some(REFUSE_TIMEOUT.as_secs_f64()),
    })
}
