//! It is not alone: an instance keeps its place through a crash and a rollout, and a launch waits no longer than the
//! tasks that run already, or some seconds if those are preemptible. That also holds if they share its quota.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::rivals::Manner;
use crate::scheduler::truth::{LAG, Truth};
use crate::scheduler::workloads::{Flaw, Layout};

/// Time within which a launch gets room that no task has, or only a preemptible one. It includes a backoff.
const SOON: Duration = LAG.saturating_add(Duration::from_secs(10));

/// Time after which the scheduler calls off a move whose client is silent.
const MOVE_LEASE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Room {
    spells: BTreeMap<usize, Spell>,
    /// Time until which a move keeps its instances stopped, unless the operator ends it earlier.
    stopped_until: Duration,
}

/// A time in which a workload gets no request and no launch, and either lacks a task or doesn't.
struct Spell {
    since: Duration,
    /// Numbers of the requests and launches so far.
    progress: (usize, usize),
    is_short: bool,
    /// Whether the missing task had a place.
    had_place: bool,
}

/// Returns whether a workload lacks a task for which nothing but room is needed.
fn is_short(workload: usize, truth: &Truth) -> Option<bool> {
    truth.defined[workload].filter(|it| it.flaw == Flaw::None)?;
    let (count, live) = (
        truth.count(workload)?,
        truth
            .tasks_of(workload)
            .filter(|it| it.ended.is_none())
            .count(),
    );
    let Some(service) = truth.service(workload) else {
        let trigger = truth.wishes[workload]
            .last()
            .filter(|it| it.change == Change::Trigger && it.run.is_some())?;
        return Some(live == 0 && truth.tasks_of(workload).all(|it| it.sent < trigger.asked));
    };
    let has_gates = service.after.is_some() || service.job.is_some() || service.canary > 0;
    Some(live < count && !has_gates && service.layout != Layout::Filler)
}

/// Returns the time of the longest task that can't be preempted.
fn longest_obstacle(truth: &Truth) -> Duration {
    let stays = |manner| match manner {
        Manner::Hoarder => false,
        Manner::Greedy {
            is_preemptible: false,
        } => true,
        _ => !truth.plan.cluster.master.preemption,
    };
    let rivals = truth.plan.rivals.iter().filter(|it| stays(it.manner));
    rivals.map(|it| it.task_time).max().unwrap_or_default()
}

impl Spell {
    fn judge(&self, workload: usize, truth: &Truth) -> Option<String> {
        let limits = [
            (!truth.is_calm_since(self.since), Limit::Outage),
            (truth.has_had_filler(), Limit::NoRoom),
            (
                truth.agents.iter().any(|it| {
                    it.drained.is_some_and(|end| self.since < end + LAG)
                        || !it.broken_until.is_zero()
                }),
                Limit::NoRoom,
            ),
        ];
        let limit = SOON
            + if self.had_place {
                Duration::ZERO
            } else {
                longest_obstacle(truth)
            };
        let waited = truth.now - self.since;
        truth.violates("room", waited > limit, &limits).then(|| {
            format!(
                "a launch has waited for {waited:?}: {}",
                truth.describe(workload)
            )
        })
    }
}

impl Rule for Room {
    fn name(&self) -> &'static str {
        "room"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::StopAsked(_)) => self.stopped_until = truth.now + MOVE_LEASE,
            Event::Fact(Fact::Answered {
                action: "FinishMove" | "CancelMove",
                ..
            }) => self.stopped_until = truth.now,
            _ => {}
        }
        None
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        truth.plan.rivals.first()?;
        (0..truth.wishes.len()).find_map(|workload| {
            let progress = (
                truth.wishes[workload].len(),
                truth.tasks_of(workload).count(),
            );
            let is_short =
                is_short(workload, truth) == Some(true) && truth.now >= self.stopped_until;
            let last = self.spells.get(&workload);
            if last.is_some_and(|it| (it.progress, it.is_short) == (progress, is_short)) {
                return None;
            }
            let live = truth.tasks_of(workload).filter(|it| {
                it.ended
                    .is_none_or(|it| truth.now - it < Duration::from_secs(1))
            });
            let had_place =
                truth.service(workload).is_some() && Some(live.count()) >= truth.count(workload);
            let spell = Spell {
                since: truth.now,
                progress,
                is_short,
                had_place,
            };
            // `waits` finds a wait that never ends.
            self.spells
                .insert(workload, spell)
                .filter(|it| it.is_short)?
                .judge(workload, truth)
        })
    }
}
