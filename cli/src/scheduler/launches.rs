//! Sorts the tasks of services and jobs into present and earlier ones.

use std::collections::{BTreeMap, BTreeSet};

use extensions::task_names::TaskName;
use messages::v1::{Task, TaskState};

use crate::find::{is_active, last_time};

/// The tasks that were launched together: one, or the containers of a pod.
#[derive(Debug, Clone)]
pub(crate) struct Launch {
    /// The name of its instance or run.
    pub(crate) name: TaskName,
    pub(crate) framework_id: String,
    pub(crate) tasks: Vec<Task>,
}

impl Launch {
    /// Returns the launches of the tasks whose names are wanted, the oldest first.
    pub(super) fn all<'a>(
        tasks: impl Iterator<Item = &'a Task>,
        is_wanted: impl Fn(&TaskName, &Task) -> bool,
    ) -> Vec<Self> {
        let mut launches = BTreeMap::new();
        for task in tasks {
            let Some(mut name) = TaskName::of(task).filter(|it| is_wanted(it, task)) else {
                continue;
            };
            let pod = name.container.take().and(task.executor_id.as_ref());
            let id = pod.map_or(&task.task_id.value, |it| &it.value);
            let framework_id = &task.framework_id.value;
            let launch = launches.entry((framework_id, id)).or_insert_with(|| Self {
                name,
                framework_id: framework_id.clone(),
                tasks: Vec::new(),
            });
            // Both the master and an agent may have listed it.
            if launch.tasks.iter().all(|it| it.task_id != task.task_id) {
                launch.tasks.push(task.clone());
            }
        }
        let mut launches = Vec::from_iter(launches.into_values());
        launches.sort_by(|a, b| a.time().total_cmp(&b.time()));
        launches
    }

    /// Returns whether it is known to run, or to start.
    pub(crate) fn is_active(&self) -> bool {
        let is_reachable = |task: &Task| task.state() != TaskState::TaskUnreachable;
        (self.tasks.iter()).any(|it| is_active(it) && is_reachable(it))
    }

    fn time(&self) -> f64 {
        self.tasks.iter().map(last_time).fold(0.0, f64::max)
    }
}

/// Returns the active launches of each workload, or else its latest one.
pub(super) fn present(launches: &[Launch]) -> Vec<&Launch> {
    let (mut chosen, ended): (Vec<_>, Vec<_>) = launches.iter().partition(|it| it.is_active());
    let mut covered = BTreeSet::from_iter(chosen.iter().map(|&it| &it.name.workload));
    let latest = ended.into_iter().rev();
    chosen.extend(latest.filter(|&it| covered.insert(&it.name.workload)));
    chosen.sort_by_key(|&it| &it.name);
    chosen
}

/// Returns the launch of each service that has ended last, and that of each job before its present one.
pub(super) fn previous(launches: &[Launch]) -> Vec<&Launch> {
    let present = present(launches);
    let is_present = |launch: &Launch| present.iter().any(|it| std::ptr::eq(*it, launch));
    let mut covered = BTreeSet::new();
    let ended = launches.iter().rev().filter(|it| !it.is_active());
    let earlier = ended.filter(|it| !it.name.is_job || !is_present(it));
    earlier
        .filter(|&it| covered.insert(&it.name.workload))
        .collect()
}

#[cfg(test)]
mod tests {
    use messages::v1::{ExecutorId, TaskId, TaskStatus};

    use super::*;

    fn task(id: String, name: &str, state: TaskState, time: f64) -> Task {
        Task {
            task_id: TaskId { value: id },
            name: name.into(),
            state: state.into(),
            statuses: vec![TaskStatus {
                timestamp: Some(time),
                ..TaskStatus::default()
            }],
            ..Task::default()
        }
    }

    fn instance(name: &str, digit: &str, container: &str, state: TaskState, time: f64) -> Task {
        let id = format!("{name}.instance-{}", digit.repeat(36));
        Task {
            executor_id: (container != "_app").then(|| ExecutorId { value: id.clone() }),
            ..task(format!("{id}.{container}.1"), name, state, time)
        }
    }

    #[test]
    fn each_workload_has_present_and_previous_launches() {
        use TaskState::{TaskFailed, TaskFinished, TaskRunning, TaskUnreachable};
        let tasks = [
            instance("web", "1", "_app", TaskRunning, 1.0),
            instance("web", "2", "_app", TaskFailed, 9.0),
            instance("web", "3", "_app", TaskUnreachable, 5.0),
            instance("bad", "4", "_app", TaskFailed, 2.0),
            instance("bad", "5", "_app", TaskFailed, 1.0),
            instance("pod", "6", "build", TaskFinished, 1.0),
            instance("pod", "6", "serve", TaskRunning, 1.0),
            task("ct:1:0:job:1".into(), "job", TaskFailed, 1.5),
            task("ct:1:0:job:2".into(), "job", TaskFinished, 3.0),
            task("other".into(), "web", TaskRunning, 1.0),
        ];
        let launches = Launch::all(tasks.iter(), |_, _| true);
        let names = |launches: Vec<&Launch>| {
            let tasks = launches.into_iter().flat_map(|it| &it.tasks);
            Vec::from_iter(tasks.map(extensions::task_names::shown)).join(" ")
        };
        assert_eq!(
            names(present(&launches)),
            "bad@44444444 job@2 pod@66666666/build pod@66666666/serve web@11111111"
        );
        assert_eq!(
            names(previous(&launches)),
            "web@22222222 bad@44444444 job@1"
        );
    }
}
