//! Follows a service through restarts and rollouts, and a job's run through its attempts.

use std::collections::HashSet;
use std::error::Error;
use std::time::Duration;

use client::cluster::Cluster;
use extensions::task_names::shown;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use messages::v1::{Task, TaskState};
use tokio::time::{Instant, sleep, timeout_at};

use super::output::Closed;
use super::{Logs, MAX_MERGED, MISSING_OUTPUT};
use crate::outage::Outage;
use crate::output::note;
use crate::scheduler::by_name::Selected;
use crate::scheduler::launches::Launch;

/// Minimum time between two requests for the master's tasks.
const LIST_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum of that time. A request is also slow if it has waited for a new leader, and new tasks follow just then.
const MAX_LIST_INTERVAL: Duration = Duration::from_secs(15);

/// Ratio of that time to the duration of the request, which is long in a large cluster.
const LIST_INTERVAL_FACTOR: u32 = 10;

/// Number of remembered tasks from which those that the master has forgotten are forgotten here, too.
const MAX_SEEN: usize = 100_000;

/// Prints the present tasks, and all that come later, until no more can come.
pub(super) async fn follow(
    logs: &Logs,
    cluster: &Cluster,
    mut selected: Selected,
) -> Result<(), Box<dyn Error>> {
    let mut runs = runs_of(&selected, Launch::is_active);
    let present = match selected.present() {
        Ok(tasks) => HashSet::from_iter(tasks.into_iter().map(id)),
        Err(none) if selected.expects_tasks(cluster, None).await => {
            note(&format!("{none} Waiting for one."));
            HashSet::new()
        }
        Err(none) => return Err(none.into()),
    };
    let is_merged =
        selected.is_group || present.len() > 1 || (present.is_empty() && !selected.is_job);
    let all = selected.launches.iter().flat_map(|it| &it.tasks).map(id);
    let mut seen: HashSet<_> = all.filter(|it| !present.contains(it)).collect();
    let (mut readers, mut outage) = (FuturesUnordered::new(), Outage::default());
    let (mut is_expected, mut is_complete, mut interval) = (true, true, LIST_INTERVAL);
    loop {
        if runs.is_none() {
            // A job that had no task is followed through its first runs, which may have ended already.
            runs = runs_of(&selected, |_| true);
        }
        let mut is_any_starting = false;
        for launch in &selected.launches {
            let is_wanted = |run: &u64| run.to_string() == launch.name.instance;
            let is_followed = runs.as_ref().is_none_or(|it| it.iter().any(is_wanted));
            for task in &launch.tasks {
                let is_new = !present.contains(&id(task));
                if seen.contains(&id(task)) || (is_new && !is_followed) {
                    continue;
                }
                // Its sandbox may not exist yet.
                if matches!(
                    task.state(),
                    TaskState::TaskStaging | TaskState::TaskStarting
                ) {
                    is_any_starting = true;
                } else if readers.len() < MAX_MERGED {
                    seen.insert(id(task));
                    readers.push(read(logs, cluster, task.clone(), is_merged, is_new));
                }
            }
        }
        if readers.is_empty() && !is_any_starting && !is_expected {
            return is_complete.then_some(()).ok_or(MISSING_OUTPUT.into());
        }
        let deadline = Instant::now() + interval;
        while let Ok(Some(result)) = timeout_at(deadline, readers.next()).await {
            is_complete &= result?;
        }
        // This comes before the list, which then has every task that was launched before the answer.
        is_expected = !readers.is_empty() || selected.expects_tasks(cluster, runs.as_deref()).await;
        if is_expected || is_any_starting {
            sleep(deadline.saturating_duration_since(Instant::now())).await;
        }
        let asked = Instant::now();
        match cluster.tasks().await {
            Ok(tasks) => {
                selected.update(&tasks);
                outage = Outage::default();
                interval = (asked.elapsed() * LIST_INTERVAL_FACTOR)
                    .clamp(LIST_INTERVAL, MAX_LIST_INTERVAL);
            }
            Err(error) => outage.tolerate(error.into())?,
        }
        if seen.len() > MAX_SEEN {
            let listed = selected.launches.iter().flat_map(|it| &it.tasks).map(id);
            seen = listed.filter(|it| seen.contains(it)).collect();
        }
    }
}

/// Returns the runs of a job's wanted launches. Returns `None` unless a job with a task is selected.
fn runs_of(selected: &Selected, is_wanted: fn(&Launch) -> bool) -> Option<Vec<u64>> {
    let is_job = !selected.is_group && selected.launches.iter().any(|it| it.name.is_job);
    let wanted = selected.launches.iter().filter(|it| is_wanted(it));
    is_job.then(|| {
        wanted
            .filter_map(|it| it.name.instance.parse().ok())
            .collect()
    })
}

fn id(task: &Task) -> String {
    task.task_id.value.clone()
}

/// Prints a task's output until its end. Returns whether all of it could be read.
async fn read(
    logs: &Logs,
    cluster: &Cluster,
    task: Task,
    is_merged: bool,
    is_new: bool,
) -> Result<bool, Closed> {
    if is_new {
        note(&format!("{} has started.", shown(&task)));
    }
    let lines = logs.lines.filter(|_| !is_new);
    logs.print_or_note(cluster, &task, is_merged, lines).await
}
