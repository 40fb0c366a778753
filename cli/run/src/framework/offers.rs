//! Asks for offers, and launches the plan's tasks on them.

use std::time::Duration;

use actors::framework::Room;
use messages::v1::{Filters, Offer, OfferId, TaskInfo, TaskState};
use runtime::{Context, Timer};
use tracing::{info, warn};

use super::Framework;
use crate::Ended;
use crate::Run;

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

impl Framework {
    /// Requests offers only while there is something to launch, so that other frameworks get them.
    pub(super) fn ask_for_offers(&mut self, context: &mut Context<'_, Self>) {
        let wanted = self.state.next_run().is_some();
        let needs_revival = self.state.plan.take_need_of_offers() && wanted;
        if self.awaits_freed_resources(wanted, context) {
            return;
        }
        if (wanted != self.is_suppressed && !needs_revival) || !self.driver.is_subscribed() {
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
        let tally = self.state.tally();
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
        if self.refuse_repeat(context) {
            return;
        }
        let too_small = self.too_small(&offers);
        let assigned =
            self.state
                .assign(offers, &self.role, self.driver.turn(), context.wall_time());
        // Store the tasks before launching them. After a crash in between, reconciliation finds
        // that they don't exist. In the opposite order, they would run twice.
        if self.record(assigned.entries, context).is_none() {
            return;
        }
        self.throttle.has_launched = !assigned.launches.is_empty();
        self.report_waiting(assigned.waiting);
        for (offer, mut infos) in assigned.launches {
            self.announce_repeat();
            if let Some(replacement) = &self.script_replacement {
                for command in infos.iter_mut().filter_map(|task| task.command.as_mut()) {
                    command.value = Some(replacement(command.value()));
                    command.shell = Some(true);
                    command.arguments.clear();
                }
            }
            let timeout = if assigned.shared.contains(&offer) {
                Duration::ZERO
            } else {
                REFUSE_TIMEOUT
            };
            self.launch(offer, infos, timeout, context);
        }
        // A claim for a command that runs already would preempt for nothing.
        if self.has_claim {
            self.update_claim();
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
    fn too_small(&self, offers: &[Offer]) -> Vec<OfferId> {
        let Some(run) = self.state.next_run() else {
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
    fn report_waiting(&mut self, waiting: Option<Run>) {
        if let Some(run) = waiting
            && self.state.tasks.is_empty()
            && self.reported_waiting.insert(run.name.clone())
        {
            let task = &run.name;
            let needs = run.needs.text();
            let why = self.why_command();
            warn!("'{task}' waits for an offer of {needs}. See `{why}`");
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
                    if let Some(task) = state.tasks.remove(id) {
                        state.end_without_status(&task, &lost, now);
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
