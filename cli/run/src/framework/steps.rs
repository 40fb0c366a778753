//! The changes of a framework's state. Their cost does not depend on the batch's size.

use std::time::Duration;

use actors::scheduler_driver::Room;
use messages::v1::{Offer, OfferId, Resource, TaskInfo, TaskStatus};
use model::Role;
use tracing::warn;

use crate::Run;
use crate::journal::{Entry, State};
use crate::{Circumstances, Ended};
use crate::{Tally, Task};

/// The tasks that were placed on a round of offers.
#[derive(Default)]
pub(crate) struct Assignment {
    /// The records to store before the launches.
    pub(crate) entries: Vec<Entry>,
    pub(crate) launches: Vec<(OfferId, Vec<TaskInfo>)>,
    /// The offers whose rest is left to others who wait.
    pub(super) shared: Vec<OfferId>,
    /// The first task for which no offer has room.
    pub(super) waiting: Option<Run>,
}

impl State {
    /// Returns whether the batch has only one command.
    pub(crate) const fn is_single(&self) -> bool {
        self.plan.count() == 1
    }

    /// Returns the progress of a batch with several commands.
    pub(crate) fn tally(&self) -> Option<Tally> {
        (self.plan.count() > 1).then(|| self.plan.counts(&self.tasks))
    }

    /// Returns the command to launch next.
    pub(super) fn next_run(&self) -> Option<Run> {
        self.plan.each_wanted(&self.tasks).next()
    }

    /// Records an end that no status has reported. The task must have been removed already.
    pub(crate) fn end_without_status(&mut self, task: &Task, end: &Ended, now: Duration) {
        self.plan
            .task_ended(task, end, &Circumstances::unknown(end), now);
    }

    /// Gives up the tasks on lost agents, and lets the plan follow the time. Returns whether it has given up any.
    pub(crate) fn advance(&mut self, unreachable_timeout: Duration, now: Duration) -> bool {
        let lost = self.tasks.give_up(unreachable_timeout, now);
        for task in &lost {
            warn!(
                task.name,
                task.host, "giving up a task on an unreachable agent"
            );
            self.end_without_status(task, &Ended::given_up(&task.host), now);
        }
        self.plan.advance(&self.tasks, now);
        !lost.is_empty()
    }

    /// Places the wanted tasks on offers, and adds them to the state.
    pub(crate) fn assign(
        &mut self,
        offers: Vec<Offer>,
        role: &Role,
        turn: Option<f64>,
        now: Duration,
    ) -> Assignment {
        let placement = |offer| Placement {
            room: Room::of(offer, role)
                .without_labelled_reservations()
                .with_turn(turn),
            offer,
            runs: Vec::new(),
        };
        let mut placements: Vec<_> = offers.iter().map(placement).collect();
        let Self { tasks, plan, .. } = self;
        let take = |run: &Run, index: usize| {
            let placement = placements.get_mut(index);
            placement.is_some_and(|it| it.take(run))
        };
        let waiting = plan.place_some(tasks, &offers, usize::MAX, now, take);
        let mut assigned = Assignment {
            waiting,
            ..Assignment::default()
        };
        placements.retain(|it| !it.runs.is_empty());
        for Placement { offer, runs, room } in placements {
            assigned
                .shared
                .extend(room.is_turn_over().then(|| offer.id.clone()));
            let mut infos = Vec::new();
            for (run, resources) in runs {
                let id = tasks.add(&run.name, offer, now);
                let entry = tasks.get(&id).cloned().map(Entry::Launched);
                assigned.entries.extend(entry);
                let mut info = run.into_task(id, offer, resources);
                plan.complete(&mut info);
                infos.push(info);
            }
            assigned.launches.push((offer.id.clone(), infos));
        }
        assigned
    }

    /// Applies a status update. If its task has ended, returns the record of that.
    pub(crate) fn apply_update(&mut self, status: &TaskStatus, time: Duration) -> Option<Entry> {
        let (task, end) = self.tasks.update(status, time)?;
        let framework = self.id.clone().unwrap_or_default();
        let circumstances = Circumstances::of(&end, status, &framework);
        self.plan.task_ended(&task, &end, &circumstances, time);
        let id = status.task_id.value.clone();
        Some(Entry::Ended {
            id,
            end,
            time,
            circumstances: Some(circumstances),
        })
    }
}

/// An offer, and the tasks that were placed on it.
struct Placement<'a> {
    offer: &'a Offer,
    room: Room,
    runs: Vec<(Run, Vec<Resource>)>,
}

impl Placement<'_> {
    /// Places a task on the offer. Returns whether it fits.
    fn take(&mut self, run: &Run) -> bool {
        if self.room.is_turn_over() {
            return false;
        }
        let Some(resources) = self.room.take(run.needs.resources()) else {
            return false;
        };
        self.runs.push((run.clone(), resources));
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use daemon::store::FileStore;
    use messages::v1::TaskState;
    use model::Resources;

    use super::*;
    use crate::journal::Journal;
    use crate::{Needs, Tasks};

    /// Runs a batch on a cluster with room for half of it, which offers each slot as it becomes free.
    /// Returns the number of tasks that were looked at, and of the bytes that were stored.
    fn work(commands: usize) -> (usize, usize) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let mut state = State::default();
        let now = Duration::ZERO;
        let texts = vec!["true".to_owned(); commands];
        state.plan.set(texts, Needs::default(), 1).unwrap();
        let mut journal = Journal::Append(FileStore::open(&path).unwrap(), path.clone());
        journal.save(&state).unwrap();
        let visits = Tasks::visits();

        let (mut running, mut slots) = (VecDeque::new(), commands / 2);
        while !state.plan.is_over(&state.tasks) {
            let free = format!("cpus:{};mem:{}", slots as f64 / 10.0, slots * 32);
            let offer = Offer {
                resources: Resources::parse(&free, &Role::any()).unwrap().to_proto(),
                ..Offer::default()
            };
            let mut assigned = state.assign(vec![offer], &Role::any(), None, now);
            running.extend(assigned.launches.into_iter().flat_map(|it| it.1));
            let status = TaskStatus {
                task_id: running.pop_front().unwrap().task_id,
                state: TaskState::TaskFinished.into(),
                ..TaskStatus::default()
            };
            assigned.entries.extend(state.apply_update(&status, now));
            journal.record(&state, &assigned.entries).unwrap();
            // The rest of `Framework::proceed`.
            assert!(!state.advance(Duration::from_secs(1), now));
            assert_eq!(state.tasks.next_loss(now), None);
            state.plan.each_wanted(&state.tasks).next();
            slots = 1;
        }
        assert!(state.plan.succeeded());
        (Tasks::visits() - visits, std::fs::read(path).unwrap().len())
    }

    #[test]
    fn ten_times_the_commands_cause_ten_times_the_work() {
        let (small, large) = (work(40), work(400));
        assert!(large.0 <= small.0 * 11, "{small:?} {large:?}");
        assert!(large.1 <= small.1 * 11, "{small:?} {large:?}");
    }
}
