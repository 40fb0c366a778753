//! The clock of a simulation, and the events that a failure shows.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Number of events to keep.
const MAX_EVENTS: usize = 50;

/// Number of tasks that a failure shows, and of the events of each.
const MAX_TASKS: usize = 20;
const MAX_TASK_EVENTS: usize = 6;

/// The time and the last events. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    now: Duration,
    events: VecDeque<String>,
    tasks: BTreeMap<String, Task>,
}

#[derive(Debug, Default)]
struct Task {
    launches: usize,
    is_finished: bool,
    /// The last events, with their times.
    events: VecDeque<(Duration, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TaskEvent {
    Launch,
    Finished,
    /// Any other update.
    Update,
}

impl Journal {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn now(&self) -> Duration {
        self.entries().now
    }

    pub(crate) fn set_now(&self, now: Duration) {
        self.entries().now = now;
    }

    pub(crate) fn note(&self, event: impl Display) {
        let mut entries = self.entries();
        let line = format!("{:8.2}s  {event}\n", entries.now.as_secs_f64());
        tracing::info!("{}", line.trim());
        if entries.events.len() == MAX_EVENTS {
            entries.events.pop_front();
        }
        entries.events.push_back(line);
    }

    /// Notes a launch or an update of a task. An update that repeats the last one is left out.
    pub(crate) fn note_task(&self, id: &str, event: TaskEvent, text: String) {
        let mut entries = self.entries();
        let now = entries.now;
        let task = entries.tasks.entry(id.to_owned()).or_default();
        if event != TaskEvent::Launch && task.events.back().is_some_and(|it| it.1 == text) {
            return;
        }
        task.launches += usize::from(event == TaskEvent::Launch);
        task.is_finished = event == TaskEvent::Finished;
        if task.events.len() == MAX_TASK_EVENTS {
            task.events.pop_front();
        }
        task.events.push_back((now, text.clone()));
        drop(entries);
        self.note(format_args!("task {id} {text}"));
    }

    /// Returns the events of the tasks that have not finished or were launched again, the latest tasks first.
    pub(crate) fn unusual_tasks(&self) -> String {
        let entries = self.entries();
        let tasks = entries.tasks.iter();
        let mut tasks = Vec::from_iter(tasks.filter(|(_, it)| !it.is_finished || it.launches > 1));
        tasks.sort_by_key(|(_, it)| std::cmp::Reverse(it.events.back().map(|it| it.0)));
        let mut text = format!(
            "{} of {} tasks have not finished, or were launched again:\n",
            tasks.len(),
            entries.tasks.len()
        );
        for (id, task) in tasks.into_iter().take(MAX_TASKS) {
            for (time, event) in &task.events {
                text += &format!("{:8.2}s  task {id} {event}\n", time.as_secs_f64());
            }
        }
        text
    }

    /// Returns the last events, one on each line.
    pub(crate) fn text(&self) -> String {
        self.entries().events.iter().map(String::as_str).collect()
    }
}
