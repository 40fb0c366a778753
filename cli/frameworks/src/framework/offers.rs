//! Asks for offers, and launches the plan's tasks on them.

use std::collections::BTreeMap;
use std::time::Duration;

use actors::framework::Room;
use messages::v1::{Filters, Offer, OfferId, TaskInfo, TaskState};
use runtime::{Context, Timer};
use tracing::{info, warn};

use super::Framework;
use crate::Ended;
use crate::Run;
use crate::plan::Plan;

/// Filter duration for the resources of an agent without enough room.
const REFUSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Filter duration for offers that are too small for a batch. An offer counts towards the share of its team, so one
/// that keeps returning would give other teams the next free room.
const TOO_SMALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Time that a batch with a free place waits for the resources of its ended task, before it asks.
const REOFFER_TIMEOUT: Duration = Duration::from_millis(20);

/// The state of a batch that `--at-most` holds back. The master offers what an ended task frees without
/// being asked, so the batch need not suppress and revive offers around each launch.
#[derive(Default)]
pub(super) struct Throttle {
    /// Whether the last offers were used.
    has_launched: bool,
    /// Whether the batch is full, but has not suppressed offers.
    is_full: bool,
    /// Revives offers unless the batch gets full again.
    revival: Option<Timer>,
}

impl<P: Plan> Framework<P> {
    /// Requests offers only while there is something to launch, so that other frameworks get them.
    pub(super) fn ask_for_offers(&mut self, now: Duration, context: &mut Context<'_, Self>) {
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
        let has_grown = (self.state.plan.take_revival() && wanted) || has_grown;
        self.reported_waiting
            .retain(|name| P::IS_BATCH || waiting.contains_key(name));
        self.waiting = waiting;
        if P::IS_BATCH && self.awaits_freed_resources(wanted, context) {
            return;
        }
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

    /// Updates the [`Throttle`]. Returns whether offers stay on although nothing can be launched now.
    fn awaits_freed_resources(&mut self, wanted: bool, context: &mut Context<'_, Self>) -> bool {
        let tally = self.state.plan.tally(&self.state.tasks);
        let has_more = tally.is_some_and(|it| it.done + it.running < it.total);
        let throttle = &mut self.throttle;
        let is_full = !wanted && has_more && throttle.has_launched;
        let was_full = std::mem::replace(&mut throttle.is_full, is_full);
        if let Some(timer) = throttle.revival.take_if(|_| !wanted) {
            context.cancel(timer);
        }
        if was_full && wanted && !self.is_suppressed {
            throttle.revival = Some(context.after(REOFFER_TIMEOUT, |framework, _| {
                framework.throttle.revival = None;
                // Without a connection, the next subscription brings offers.
                let _ = framework.driver.revive(Vec::new());
            }));
        }
        is_full
    }

    pub(super) fn use_offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>) {
        let too_small = self.too_small(&offers, context.wall_time());
        let assigned =
            self.state
                .assign(offers, &self.role, self.driver.turn(), context.wall_time());
        // Store the tasks before launching them. After a crash in between, reconciliation finds
        // that they don't exist. In the opposite order, they would run twice.
        if self.record(assigned.entries, context).is_none() {
            return;
        }
        self.throttle.has_launched = !assigned.launches.is_empty();
        self.report_waiting(&assigned.waiting);
        for (offer, infos) in assigned.launches {
            let timeout = if assigned.shared.contains(&offer) {
                Duration::ZERO
            } else {
                REFUSE_TIMEOUT
            };
            self.launch(offer, infos, timeout, context);
        }
        // A claim for a command that runs already would preempt for nothing.
        if self.has_claim {
            self.update_claim(context);
        }
        if !too_small.is_empty() {
            // If this fails, they are still held.
            let _ = self.driver.decline(too_small, filters(TOO_SMALL_TIMEOUT));
        }
        if let Err(error) = self.driver.decline_held(filters(REFUSE_TIMEOUT)) {
            warn!(%error, "cannot decline offers");
        }
        // The ends were stored with the launches. Their acknowledgements come last, since no task waits for them.
        self.store_ends(context);
        self.proceed(context);
    }

    /// Returns the offers in which no command of a batch fits.
    fn too_small(&self, offers: &[Offer], now: Duration) -> Vec<OfferId> {
        let mut runs = self.state.plan.each_wanted(&self.state.tasks, now);
        let Some(run) = runs.next().filter(|_| P::IS_BATCH) else {
            return Vec::new();
        };
        let fits = |it: &Offer| {
            Room::of(it, &self.role)
                .without_labelled_reservations()
                .take(run.needs.resources())
                .is_some()
        };
        let small = offers.iter().filter(|it| !fits(it));
        small.map(|it| it.id.clone()).collect()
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
                let why = self.why_command();
                warn!("'{task}' waits for an offer of {needs}. See `{why}`");
            }
        }
    }

    /// Launches tasks that are already stored. Removes them again if the call fails.
    fn launch(
        &mut self,
        offer: OfferId,
        tasks: Vec<TaskInfo>,
        timeout: Duration,
        context: &mut Context<'_, Self>,
    ) {
        let ids: Vec<_> = tasks
            .iter()
            .map(|task| task.task_id.value.clone())
            .collect();
        info!(?ids, "launching tasks");
        let launched = self.driver.launch(vec![offer], tasks, filters(timeout));
        if let Err(error) = launched {
            warn!(%error, "cannot launch");
            let lost = Ended::Lost {
                state: TaskState::TaskDropped,
                message: error.to_string(),
            };
            self.change(context, |state, now| {
                for id in &ids {
                    // Other plans see that the task is missing.
                    if let Some(task) = state.tasks.remove(id).filter(|_| P::IS_BATCH) {
                        state.plan.ended(&task, &lost, now);
                    }
                }
            });
        }
    }
}

fn filters(timeout: Duration) -> Option<Filters> {
    Some(Filters {
        refuse_seconds: Some(timeout.as_secs_f64()),
    })
}
