//! Runs jobs at their times or after other jobs. The scheduler's core decides when.

mod job;
mod stored;

use std::collections::BTreeMap;
use std::time::Duration;

use daemon::flags::{Flag, Flags, Program};
use messages::v1::Offer;
use scheduler_core::Name;
use scheduler_core::request::{Change, Refusal};
use scheduler_core::spec::Trigger;
use scheduler_core::state::State;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::Ended;
use crate::flags::{COMMON, definitions};
use crate::plan::{Plan, program};
use crate::workloads::{Workloads, put};
use crate::{Needs, Run};
use crate::{Task, Tasks};

pub use job::{BadJob, Every, Job, When, check};
use stored::Stored;

/// Jobs and their progress.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Jobs {
    jobs: BTreeMap<String, Job>,
    /// Whether the core has yet to learn the jobs. That needs the time, so it waits for a tick.
    is_unsent: bool,
    core: Workloads,
}

impl Jobs {
    /// Replaces the jobs. Those with a known name keep their progress.
    ///
    /// # Errors
    ///
    /// [`BadJob`] if a job is invalid or would never run.
    pub fn set(&mut self, jobs: BTreeMap<String, Job>) -> Result<(), BadJob> {
        check(&jobs)?;
        self.is_unsent |= self.jobs != jobs;
        self.jobs = jobs;
        Ok(())
    }

    /// Gives the core the jobs, if they have changed.
    fn submit(&mut self) -> Result<(), Refusal> {
        if !std::mem::take(&mut self.is_unsent) {
            return Ok(());
        }
        let before = self.core.scheduler.state().clone();
        let names = before.jobs().map(|it| it.name.clone());
        let removed = names.filter(|name| !self.jobs.contains_key(name.as_str()));
        let jobs = self.jobs.iter();
        let jobs =
            Vec::from_iter(jobs.filter_map(|(name, job)| Some((name.parse::<Name>().ok()?, job))));
        let present = jobs
            .iter()
            .map(|(name, job)| put(name.clone(), job.to_core()));
        self.core
            .deploy(removed.map(Change::Remove).chain(present).collect())?;
        for (name, job) in jobs {
            let parents = job.parents().iter().filter_map(|it| it.parse().ok());
            for parent in parents.filter(|it| has_unused_success(&before, &name, it)) {
                self.core.scheduler.credit_success(&name, parent);
            }
        }
        Ok(())
    }

    fn advance(&mut self, tasks: &Tasks, now: Duration) -> Result<(), Refusal> {
        self.core.adopt_all(tasks, now);
        let submitted = self.submit();
        self.core.advance(tasks, now);
        submitted
    }

    /// Returns the plan as it would be after a tick, which the caller may have left out.
    fn preview(&self, tasks: &Tasks, now: Duration) -> Self {
        let mut plan = self.clone();
        let _ = plan.advance(tasks, now);
        plan
    }
}

/// Returns whether `parent` has a success that no run of `child` has used. In a file, unlike in the
/// daemon, that includes those from before it became a parent.
fn has_unused_success(state: &State, child: &Name, parent: &Name) -> bool {
    if let Some(child) = state.workload(child)
        && let Some(Trigger::Parents(parents)) = child.spec().job().map(|it| &it.trigger)
        && parents.contains(parent)
    {
        return child.runs.finished_parents.contains(parent);
    }
    state
        .workload(parent)
        .is_some_and(|it| it.runs.successes > 0)
}

impl Plan for Jobs {
    const PROGRAM: Program = program("mesos-jobs", &[FLAGS, COMMON]);

    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn std::error::Error>> {
        let jobs = definitions(flags, "jobs")?;
        Ok(self.set(jobs)?)
    }

    fn doubts(flags: &Flags) -> Vec<String> {
        job::ignored_keys(&flags.get("jobs").unwrap_or_default())
    }

    fn tick(&mut self, tasks: &Tasks, now: Duration) {
        if let Err(error) = self.advance(tasks, now) {
            warn!(%error, "ignoring the changed file");
        }
    }

    fn wanted(&self, tasks: &Tasks, now: Duration) -> Vec<Run> {
        self.preview(tasks, now).core.wanted()
    }

    fn place(
        &mut self,
        tasks: &Tasks,
        offers: &[Offer],
        now: Duration,
        take: impl FnMut(&Run, usize) -> bool,
    ) -> Option<Vec<Run>> {
        self.tick(tasks, now);
        Some(self.core.place(offers, take))
    }

    fn take_questions(&mut self) -> Vec<String> {
        self.core.take_questions()
    }

    fn unwanted(&self, tasks: &Tasks) -> Vec<String> {
        self.preview(tasks, self.core.now).core.unwanted(tasks)
    }

    fn needs(&self) -> Vec<&Needs> {
        self.jobs.values().map(|job| &job.resources).collect()
    }

    fn ended(&mut self, task: &Task, end: &Ended, now: Duration) {
        if self.is_unsent && self.core.get(&task.name).is_none() {
            self.core.now = now;
            self.is_unsent = self.submit().is_err();
        }
        self.core.ended(task, end, now);
    }

    fn next(&self, tasks: &Tasks, now: Duration) -> Option<Duration> {
        self.preview(tasks, now).core.next()
    }
}

const FLAGS: &[Flag] = &[Flag::json(
    "jobs",
    "The jobs, as JSON or the path of a file that holds it:\n\
         {\"fetch\": {\"command\": \"…\", \"every\": \"10mins\", \"retries\": 2},\n\
         \x20\"count\": {\"command\": \"…\", \"after\": [\"fetch\"],\n\
         \x20           \"resources\": \"cpus:0.5;mem:64\"}}\n\
         This program is frozen. For new jobs, use `mesos deploy`.",
)
.required()];

#[cfg(test)]
mod tests {
    use messages::v1::TaskState;
    use serde_json::{Value, json};

    use super::*;

    const START: Duration = Duration::from_secs(1_000_000);

    fn seconds(seconds: u64) -> Duration {
        START + Duration::from_secs(seconds)
    }

    fn timetable(text: &str) -> Jobs {
        let mut timetable = Jobs::default();
        timetable.set(serde_json::from_str(text).unwrap()).unwrap();
        timetable
    }

    const CHAIN: &str = r#"{
        "fetch": {"command": "f", "every": "10secs", "retries": 1},
        "count": {"command": "c", "after": ["fetch"]},
        "send": {"command": "s", "after": ["fetch", "count"]}
    }"#;

    /// Returns the names of the jobs to run now.
    fn names(timetable: &mut Jobs, now: Duration) -> Vec<String> {
        let tasks = Tasks::default();
        timetable.tick(&tasks, now);
        let wanted = timetable.wanted(&tasks, now);
        wanted.into_iter().map(|run| run.name).collect()
    }

    fn end(timetable: &mut Jobs, name: &str, end: &Ended, now: Duration) {
        let mut tasks = Tasks::default();
        tasks.add(name, &Offer::default(), now);
        assert!(
            !timetable
                .wanted(&tasks, now)
                .iter()
                .any(|run| run.name == name)
        );
        timetable.ended(&tasks.clear()[0], end, now);
    }

    fn failed() -> Ended {
        Ended::Failed {
            state: TaskState::TaskFailed,
            message: "no".to_owned(),
        }
    }

    #[test]
    fn jobs_run_at_their_times_and_after_others() {
        let mut table = timetable(CHAIN);
        assert_eq!(names(&mut table, START), ["fetch"]);
        end(&mut table, "fetch", &Ended::Finished, START);
        assert_eq!(names(&mut table, START), ["count"]);
        end(&mut table, "count", &Ended::Finished, START);
        assert_eq!(names(&mut table, START), ["send"]);
        end(&mut table, "send", &Ended::Finished, START);
        assert_eq!(names(&mut table, seconds(9)), [""; 0]);
        assert_eq!(table.next(&Tasks::default(), seconds(9)), Some(seconds(10)));
        assert_eq!(names(&mut table, seconds(10)), ["fetch"]);
    }

    #[test]
    fn missed_runs_are_skipped() {
        let mut table = timetable(CHAIN);
        assert_eq!(names(&mut table, START), ["fetch"]);
        end(&mut table, "fetch", &Ended::Finished, seconds(35));
        assert_eq!(names(&mut table, seconds(35)), ["count", "fetch"]);
        end(&mut table, "fetch", &Ended::Finished, seconds(35));
        assert_eq!(names(&mut table, seconds(39)), ["count"]);
        assert_eq!(names(&mut table, seconds(40)), ["count", "fetch"]);
    }

    #[test]
    fn a_failed_job_blocks_those_after_it() {
        let mut table = timetable(CHAIN);
        assert_eq!(names(&mut table, START), ["fetch"]);
        end(&mut table, "fetch", &failed(), START);
        assert_eq!(names(&mut table, START), [""; 0]);
        assert_eq!(table.next(&Tasks::default(), START), Some(seconds(1)));
        assert_eq!(names(&mut table, seconds(1)), ["fetch"]);
        end(&mut table, "fetch", &failed(), seconds(1));
        assert_eq!(names(&mut table, seconds(5)), [""; 0]);
        assert_eq!(names(&mut table, seconds(10)), ["fetch"]);
    }

    #[test]
    fn a_lost_run_is_repeated() {
        let mut table = timetable(CHAIN);
        assert_eq!(names(&mut table, START), ["fetch"]);
        let lost = Ended::Lost {
            state: TaskState::TaskGone,
            message: String::new(),
        };
        end(&mut table, "fetch", &lost, START);
        assert_eq!(names(&mut table, START), ["fetch"]);
    }

    #[test]
    fn a_job_that_is_added_later_uses_the_success_of_its_parent() {
        let mut table = timetable(r#"{"fetch": {"command": "", "every": "10secs"}}"#);
        assert_eq!(names(&mut table, START), ["fetch"]);
        end(&mut table, "fetch", &Ended::Finished, START);
        table.set(serde_json::from_str(CHAIN).unwrap()).unwrap();
        assert_eq!(names(&mut table, seconds(1)), ["count"]);
    }

    #[test]
    fn a_state_from_before_the_core_keeps_its_progress_and_its_task() {
        let progress = |time: Option<u64>, used, due: bool, successes: u64, last: Option<&str>| {
            json!({"met": START, "time": time, "used": used, "due": due, "failures": u8::from(due),
                "not_before": START, "successes": successes, "losses": 1, "last": last})
        };
        let progress = json!({
            "fetch": progress(Some(3), json!({}), true, 2, Some("TASK_FAILED: no")),
            "count": progress(None, json!({"fetch": 2}), false, 2, Some("finished")),
            "send": progress(None, json!({"fetch": 1, "count": 2}), false, 0, None),
        });
        let jobs: Value = serde_json::from_str(CHAIN).unwrap();
        let old = json!({"jobs": jobs, "progress": progress});
        let mut table: Jobs = serde_json::from_value(old).unwrap();
        let mut tasks = Tasks::default();
        tasks.add("fetch", &Offer::default(), seconds(31));
        table.tick(&tasks, seconds(32));
        assert_eq!(json!(table)["progress"], progress);
        assert_eq!(table.wanted(&tasks, seconds(32)), []);
        assert_eq!(table.unwanted(&tasks), [""; 0]);

        // That was its last attempt.
        table.ended(&tasks.clear()[0], &failed(), seconds(33));
        assert_eq!(names(&mut table, seconds(39)), [""; 0]);
        assert_eq!(names(&mut table, seconds(40)), ["fetch"]);
    }

    #[test]
    fn a_restored_timetable_continues() {
        let mut table = timetable(CHAIN);
        names(&mut table, START);
        end(&mut table, "fetch", &Ended::Finished, START);
        let text = serde_json::to_string(&table).unwrap();
        let mut next: Jobs = serde_json::from_str(&text).unwrap();
        next.set(serde_json::from_str(CHAIN).unwrap()).unwrap();
        assert_eq!(next, table);
        assert_eq!(names(&mut next, seconds(3)), ["count"]);
    }
}
