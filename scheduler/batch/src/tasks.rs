//! The launched tasks of a framework that have not ended.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::{self, TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;
use serde::{Deserialize, Serialize};

use crate::ended::Ended;

thread_local! {
    static VISITS: Cell<usize> = const { Cell::new(0) };
}

fn count_visit() {
    VISITS.set(VISITS.get().wrapping_add(1));
}

/// A task that has not ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Task {
    /// Name of the command, service or job that it belongs to.
    pub name: String,
    /// Sequence number, in the order of launches.
    pub number: u64,
    /// Agent ID.
    pub agent: String,
    /// Host name of the agent.
    pub host: String,
    /// Time of the launch, since 1970.
    pub launched: Duration,
    /// Last known state.
    pub state: Option<String>,
    /// Time since 1970 when the agent became unreachable, if it is.
    pub away: Option<Duration>,
    /// Time since 1970 when it was first known to run.
    #[serde(default)]
    pub started: Option<Duration>,
}

impl Task {
    /// Creates a task of which no status is known.
    pub(crate) const fn new(
        name: String,
        number: u64,
        agent: String,
        host: String,
        launched: Duration,
    ) -> Self {
        Self {
            name,
            number,
            agent,
            host,
            launched,
            state: None,
            away: None,
            started: None,
        }
    }

    /// Returns whether the task runs, as far as is known.
    pub fn is_running(&self) -> bool {
        self.state.as_deref() == Some(TaskState::TaskRunning.name())
    }
}

/// All tasks that have not ended, by ID.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredTasks")]
pub struct Tasks {
    by_id: BTreeMap<String, Task>,
    /// Number of tasks launched so far.
    launched: u64,
    /// The name and ID of each task.
    #[serde(skip)]
    by_name: BTreeSet<(String, String)>,
    /// The IDs of the tasks on unreachable agents.
    #[serde(skip)]
    away: BTreeSet<String>,
}

#[derive(Deserialize)]
struct StoredTasks {
    by_id: BTreeMap<String, Task>,
    launched: u64,
}

impl From<StoredTasks> for Tasks {
    fn from(StoredTasks { by_id, launched }: StoredTasks) -> Self {
        let by_name = by_id
            .iter()
            .map(|(id, task)| (task.name.clone(), id.clone()))
            .collect();
        let away = by_id.iter().filter(|(_, task)| task.away.is_some());
        Self {
            away: away.map(|(id, _)| id.clone()).collect(),
            by_id,
            launched,
            by_name,
        }
    }
}

impl Tasks {
    /// Returns the number of times that this thread has looked a task up or visited one. Tests measure work by it.
    #[doc(hidden)]
    pub fn visits() -> usize {
        VISITS.get()
    }

    /// Iterates over the tasks and their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Task)> {
        self.by_id.iter().inspect(|_| count_visit())
    }

    /// Iterates over the tasks of a command, service or job.
    pub fn of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a String, &'a Task)> {
        count_visit();
        let from = self.by_name.range((name.to_owned(), String::new())..);
        let ids = from.take_while(move |(other, _)| other == name);
        ids.filter_map(|(_, id)| self.by_id.get_key_value(id))
    }

    /// Returns the task with this ID.
    pub fn get(&self, id: &str) -> Option<&Task> {
        self.by_id.get(id)
    }

    /// Returns the number of tasks.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the number of tasks launched so far, which is also the number of the latest.
    pub fn launched(&self) -> u64 {
        self.launched
    }

    /// Returns whether there are no tasks.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Adds a task that is about to be launched, and returns its ID.
    pub fn add(&mut self, name: &str, offer: &v1::Offer, now: Duration) -> String {
        let (agent, host) = (offer.agent_id.value.clone(), offer.hostname.clone());
        self.insert(Task::new(
            name.to_owned(),
            self.launched + 1,
            agent,
            host,
            now,
        ))
    }

    /// Makes sure that later launches have higher numbers than this one.
    pub(crate) fn skip_to(&mut self, number: u64) {
        self.launched = self.launched.max(number);
    }

    /// Adds a task, and returns its ID.
    pub fn insert(&mut self, task: Task) -> String {
        let id = format!("{}.{}", task.name, task.number);
        self.skip_to(task.number);
        self.by_name.insert((task.name.clone(), id.clone()));
        self.by_id.insert(id.clone(), task);
        id
    }

    /// Removes a task that was not launched or has ended.
    pub fn remove(&mut self, id: &str) -> Option<Task> {
        let task = self.by_id.remove(id)?;
        self.away.remove(id);
        self.by_name.remove(&(task.name.clone(), id.to_owned()));
        Some(task)
    }

    /// Removes and returns all tasks.
    pub fn clear(&mut self) -> Vec<Task> {
        self.by_name.clear();
        self.away.clear();
        std::mem::take(&mut self.by_id).into_values().collect()
    }

    /// Returns the task and agent IDs that the driver uses for reconciliation.
    pub fn to_reconcile(&self) -> Vec<(v1::TaskId, Option<v1::AgentId>)> {
        let pair = |(id, task): (&String, &Task)| {
            let agent = v1::AgentId {
                value: task.agent.clone(),
            };
            (v1::TaskId { value: id.clone() }, Some(agent))
        };
        self.iter().map(pair).collect()
    }

    /// Updates the state of a task. If the task has ended, removes it and returns it with its
    /// result.
    pub fn update(&mut self, status: &TaskStatus, now: Duration) -> Option<(Task, Ended)> {
        self.update_as(&status.task_id.value, status, now)
    }

    /// Like [`Self::update`], for a task that the master knows by a longer ID.
    pub(crate) fn update_as(
        &mut self,
        id: &str,
        status: &TaskStatus,
        now: Duration,
    ) -> Option<(Task, Ended)> {
        let state = status.state();
        let task = self.by_id.get_mut(id)?;
        task.state = Some(state.name().to_owned());
        if state == TaskState::TaskRunning {
            task.started.get_or_insert(now);
        }
        task.away = match state {
            TaskState::TaskUnreachable => task.away.or(Some(now)),
            _ => None,
        };
        match task.away {
            Some(_) => self.away.insert(id.to_owned()),
            None => self.away.remove(id),
        };
        let message = || status.message.clone().unwrap_or_default();
        let ended = match state {
            TaskState::TaskFinished => Ended::Finished,
            TaskState::TaskFailed | TaskState::TaskKilled | TaskState::TaskError => Ended::Failed {
                state,
                message: message(),
            },
            // The task was stored, but the launch was lost.
            TaskState::TaskUnknown => Ended::Lost {
                state,
                message: message(),
            },
            _ if state.is_terminal() => Ended::Lost {
                state,
                message: message(),
            },
            _ => return None,
        };
        self.remove(id).map(|task| (task, ended))
    }

    /// Removes and returns tasks whose agents have been unreachable for `unreachable_timeout`.
    pub fn give_up(&mut self, unreachable_timeout: Duration, now: Duration) -> Vec<Task> {
        let is_lost = |task: &Task| {
            let away = task.away;
            away.is_some_and(|since| now.saturating_sub(since) >= unreachable_timeout)
        };
        let lost: Vec<_> = self
            .away
            .iter()
            .filter(|id| self.get(id).is_some_and(is_lost))
            .cloned()
            .collect();
        lost.iter().filter_map(|id| self.remove(id)).collect()
    }

    /// Returns the time when the next task should be given up.
    pub fn next_loss(&self, unreachable_timeout: Duration) -> Option<Duration> {
        let away = self.away.iter().filter_map(|id| self.get(id)?.away);
        away.map(|since| since + unreachable_timeout).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1000);

    fn status(id: &str, state: TaskState) -> TaskStatus {
        TaskStatus {
            task_id: v1::TaskId { value: id.into() },
            state: state.into(),
            ..TaskStatus::default()
        }
    }

    #[test]
    fn a_task_is_kept_until_it_ends() {
        let mut tasks = Tasks::default();
        let id = tasks.add("web", &v1::Offer::default(), NOW);
        assert_eq!(id, "web.1");
        assert_eq!(
            tasks.update(&status(&id, TaskState::TaskRunning), NOW),
            None
        );
        let (task, end) = tasks
            .update(&status(&id, TaskState::TaskFinished), NOW)
            .unwrap();
        assert_eq!((task.name.as_str(), end), ("web", Ended::Finished));
        assert!(tasks.is_empty());
        assert_eq!(tasks.add("web", &v1::Offer::default(), NOW), "web.2");
    }

    #[test]
    fn a_lost_launch_is_not_a_failure() {
        for state in [
            TaskState::TaskUnknown,
            TaskState::TaskGone,
            TaskState::TaskDropped,
        ] {
            let mut tasks = Tasks::default();
            let id = tasks.add("web", &v1::Offer::default(), NOW);
            let (_, end) = tasks.update(&status(&id, state), NOW).unwrap();
            assert!(matches!(end, Ended::Lost { .. }), "{state:?}");
        }
    }

    #[test]
    fn tasks_on_unreachable_agents_are_given_up_in_time() {
        let unreachable_timeout = Duration::from_secs(60);
        let mut tasks = Tasks::default();
        let id = tasks.add("web", &v1::Offer::default(), NOW);
        tasks.update(&status(&id, TaskState::TaskUnreachable), NOW);
        assert_eq!(
            tasks.next_loss(unreachable_timeout),
            Some(NOW + unreachable_timeout)
        );
        // Repeated updates must not restart the timeout.
        tasks.update(
            &status(&id, TaskState::TaskUnreachable),
            NOW + unreachable_timeout / 2,
        );
        assert!(
            tasks
                .give_up(unreachable_timeout, NOW + unreachable_timeout / 2)
                .is_empty()
        );
        assert_eq!(
            tasks
                .give_up(unreachable_timeout, NOW + unreachable_timeout)
                .len(),
            1
        );
        assert!(tasks.is_empty());
    }

    #[test]
    fn tasks_that_come_back_are_kept() {
        let mut tasks = Tasks::default();
        let id = tasks.add("web", &v1::Offer::default(), NOW);
        tasks.update(&status(&id, TaskState::TaskUnreachable), NOW);
        tasks.update(&status(&id, TaskState::TaskRunning), NOW);
        assert_eq!(tasks.next_loss(Duration::ZERO), None);
    }
}
