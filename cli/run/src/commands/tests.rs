//! Batches on a cluster that the test plays.

use std::time::Duration;

use daemon::flags::Loaded;
use daemon::store::{MemoryStore, Store as _};
use messages::v1::task_status::{Reason, Source};
use messages::v1::{self, AgentId, Offer, TaskInfo, TaskState, TaskStatus};
use model::{Resources, Role};
use scheduler_batch::commands::{MAX_CRASHES, MAX_REPEATS, MAX_TRIALS};

use scheduler_batch::definition::Settings;

use super::*;
use crate::journal::State;

/// The last status of a task.
type End = (TaskState, Source, Option<Reason>);

const FINISHED: End = (TaskState::TaskFinished, Source::Executor, None);
const FAILED: End = (TaskState::TaskFailed, Source::Executor, None);
const NOT_LAUNCHED: End = by_agent(TaskState::TaskFailed, Reason::ContainerLaunchFailed);
const CRASHED: End = by_agent(TaskState::TaskFailed, Reason::ExecutorTerminated);
const DRAINED: End = by_agent(TaskState::TaskKilled, Reason::AgentDraining);

const fn by_agent(state: TaskState, reason: Reason) -> End {
    (state, Source::Agent, Some(reason))
}

struct Batch {
    state: State,
    now: Duration,
}

impl Batch {
    fn start(arguments: &[&str]) -> Self {
        let state = State {
            id: Some("framework".to_owned()),
            ..State::default()
        };
        Self::resume(&state, arguments).unwrap()
    }

    /// Continues a state as a new process does.
    fn resume(state: &State, arguments: &[&str]) -> Result<Self, String> {
        let mut store = MemoryStore::default();
        state.save(&mut store).unwrap();
        let mut state = State::load(&store).unwrap();
        let arguments = arguments.iter().map(|&it| it.to_owned());
        let Ok(Loaded::Run(flags)) = PROGRAM.load(arguments, []) else {
            panic!("invalid flags")
        };
        state.plan.inherit(&state.tasks);
        state.plan.configure(Settings::default());
        apply(&mut state.plan, &flags).map_err(|error| error.to_string())?;
        let now = Duration::from_secs(1000);
        Ok(Self { state, now })
    }

    /// Offers room for a number of commands on an agent. Returns the launched tasks.
    fn offer(&mut self, agent: &str, slots: u32) -> Vec<TaskInfo> {
        self.offer_with(agent, slots, None)
    }

    fn offer_with(
        &mut self,
        agent: &str,
        slots: u32,
        unavailability: Option<v1::Unavailability>,
    ) -> Vec<TaskInfo> {
        let free = Resources::parse(&format!("cpus:100;mem:{}", slots * 32), &Role::any());
        let offer = Offer {
            agent_id: AgentId {
                value: agent.to_owned(),
            },
            unavailability,
            hostname: agent.to_owned(),
            resources: free.unwrap().to_proto(),
            ..Offer::default()
        };
        let assigned = self.state.assign(vec![offer], &Role::any(), None, self.now);
        assigned.launches.into_iter().flat_map(|it| it.1).collect()
    }

    fn update(&mut self, tasks: &[TaskInfo], end: End) {
        self.update_with(tasks, end, "Command exited with status 1");
    }

    fn update_with(&mut self, tasks: &[TaskInfo], (state, source, reason): End, message: &str) {
        for task in tasks {
            let status = TaskStatus {
                task_id: task.task_id.clone(),
                state: state.into(),
                source: Some(source.into()),
                reason: reason.map(Into::into),
                message: Some(message.to_owned()),
                ..TaskStatus::default()
            };
            self.state.apply_update(&status, self.now);
        }
        self.wait(0);
    }

    /// Plays the master's list of suitable agents.
    fn list(&mut self, agents: &[&str]) {
        let ids = agents.iter().map(|&it| it.to_owned());
        self.state.plan.set_suitable_agents(ids.collect());
    }

    /// Fails each launch on these agents, until the time has passed or the batch is over.
    fn refuse(&mut self, agents: &[&str], seconds: u64) {
        for _ in 0..seconds {
            for agent in agents {
                let tasks = self.offer(agent, 1);
                self.update(&tasks, NOT_LAUNCHED);
            }
            self.wait(1);
        }
    }

    fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.state.advance(Duration::from_secs(120), self.now);
    }

    /// Ends each task in the same way until the batch is over. Returns their number.
    fn run_all(&mut self, end: End) -> usize {
        let mut runs = 0;
        while !self.is_over() {
            self.wait(30);
            let tasks = self.offer("agent", 1);
            assert_eq!(tasks.len(), 1, "{}", self.report());
            self.update(&tasks, end);
            runs += 1;
        }
        runs
    }

    fn is_over(&self) -> bool {
        self.state.plan.is_over(&self.state.tasks)
    }

    fn report(&self) -> String {
        self.state.plan.table()
    }
}

fn names(tasks: &[TaskInfo]) -> Vec<&str> {
    tasks.iter().map(|task| task.name.as_str()).collect()
}

#[test]
fn only_a_single_attached_command_is_not_preemptible_by_default() {
    for (arguments, is_forbidden) in [
        (&["true"][..], true),
        (&["--preemptible", "true"], false),
        (&["--detach", "true"], false),
        (&["--array=1", "echo {}"], false),
    ] {
        let plan = Batch::start(arguments).state.plan;
        assert_eq!(
            plan.settings().forbids_preemption,
            is_forbidden,
            "{arguments:?}"
        );
    }
}

#[test]
fn only_its_own_failure_costs_a_command_an_attempt() {
    use TaskState::{TaskDropped, TaskError, TaskFailed, TaskGone, TaskKilled};
    let (repeats, crashes) = (MAX_REPEATS as usize, MAX_CRASHES as usize);
    for (end, free) in [
        (FAILED, 0),
        ((TaskKilled, Source::Executor, None), 0),
        (by_agent(TaskKilled, Reason::ExecutorTerminated), 0),
        (by_agent(TaskFailed, Reason::ContainerLimitationMemory), 0),
        (by_agent(TaskFailed, Reason::MaxCompletionTimeReached), 0),
        (by_agent(TaskError, Reason::TaskInvalid), 0),
        (CRASHED, crashes),
        (NOT_LAUNCHED, repeats),
        (DRAINED, repeats),
        (
            by_agent(TaskFailed, Reason::ExecutorReregistrationTimeout),
            repeats,
        ),
        (by_agent(TaskDropped, Reason::InvalidOffers), repeats),
        ((TaskGone, Source::Master, None), repeats),
    ] {
        let mut batch = Batch::start(&["--array=1-2", "--attempts=2", "job {}"]);
        let first = batch.offer("agent", 1);
        batch.update(&first, FINISHED);
        assert_eq!(batch.run_all(end), free + 2, "{end:?}");
        assert!(batch.report().contains("command-2  failed"));
    }
}

#[test]
fn a_failing_agent_fails_no_command_however_slow_the_sound_one_is() {
    for end in [NOT_LAUNCHED, CRASHED] {
        let mut batch = Batch::start(&["--array=1-12", "job {}"]);
        let mut wasted = 0;
        while !batch.is_over() {
            let running = batch.offer("sound", 2);
            for _ in 0..600 {
                let tasks = batch.offer("full", 4);
                assert!(wasted == 0 || tasks.len() <= 1);
                wasted += tasks.len();
                batch.update(&tasks, end);
                batch.wait(1);
            }
            batch.update(&running, FINISHED);
        }
        assert!(batch.state.plan.succeeded(), "{}", batch.report());
        assert!(wasted <= 12 * MAX_TRIALS as usize, "{wasted}");
    }
}

#[test]
fn an_agent_is_used_again_once_a_command_has_run_there() {
    for proof in [FINISHED, (TaskState::TaskRunning, Source::Executor, None)] {
        let mut batch = Batch::start(&["--array=1-9", "job {}"]);
        let tasks = batch.offer("agent", 4);
        batch.update(&tasks[..3], NOT_LAUNCHED);
        // It has started before the fault.
        batch.update(&tasks[3..], FINISHED);
        assert_eq!(batch.offer("agent", 4), []);
        assert!(batch.state.plan.deadline(&batch.state.tasks) > Some(batch.now));
        assert_eq!(batch.state.plan.unusable_agents(), ["agent".into()].into());
        batch.wait(1);
        assert!(batch.state.plan.unusable_agents().is_empty());
        assert!(batch.state.plan.take_need_of_offers());
        let trial = batch.offer("agent", 4);
        assert_eq!(names(&trial), ["command-5"]);
        assert_eq!(batch.offer("agent", 4), []);
        batch.update(&trial, proof);
        batch.wait(3);
        assert!(batch.state.plan.take_need_of_offers());
        assert_eq!(batch.offer("agent", 4).len(), 4);
    }
}

#[test]
fn a_batch_that_starts_nowhere_stops_early() {
    let mut batch = Batch::start(&["--array=1-100", "--image=missing", "job {}"]);
    batch.list(&["agent"]);
    assert_eq!(batch.run_all(NOT_LAUNCHED), 4);
    let report = batch.report();
    assert!(
        report.contains("96 not done: no agent could start a command"),
        "{report}"
    );
    assert_eq!(batch.state.plan.take_records().len(), 4);
}

#[test]
fn a_batch_waits_for_a_busy_agent_while_another_fails() {
    for array in ["--array=1", "--array=1-50"] {
        let mut batch = Batch::start(&[array, "job {}"]);
        assert!(!batch.state.plan.needs_agents(&batch.state.tasks));
        batch.refuse(&["full"], 1);
        assert!(batch.state.plan.needs_agents(&batch.state.tasks));
        batch.list(&["full", "busy"]);
        batch.refuse(&["full"], 3600);
        let tasks = batch.offer("busy", 50);
        assert!(!batch.state.plan.needs_agents(&batch.state.tasks));
        batch.update(&tasks, FINISHED);
        assert!(batch.state.plan.succeeded(), "{}", batch.report());
    }
}

#[test]
fn the_wait_ends_when_the_busy_agent_fails_too_or_leaves() {
    for leaves in [false, true] {
        let mut batch = Batch::start(&["--image=missing", "job"]);
        batch.list(&["idle", "busy"]);
        batch.refuse(&["idle"], 60);
        assert!(!batch.is_over());
        if leaves {
            batch.list(&["idle"]);
        } else {
            batch.refuse(&["busy"], 1);
        }
        batch.wait(0);
        assert!(batch.is_over() && !batch.state.plan.succeeded());
    }
}

#[test]
fn three_failing_agents_speak_for_the_busy_ones() {
    for array in ["--array=1", "--array=1-50"] {
        let mut batch = Batch::start(&[array, "--image=missing", "job {}"]);
        batch.list(&["a", "b", "c", "busy"]);
        batch.refuse(&["a", "b", "c"], 15);
        assert!(batch.is_over(), "{array}: {}", batch.report());
    }
}

#[test]
fn a_missing_working_directory_is_the_fault_of_the_agent() {
    let mut batch = Batch::start(&["--workdir=/shared/a b", "job"]);
    let tasks = batch.offer("unmounted", 1);
    let script = tasks[0].command.as_ref().unwrap().value();
    assert_eq!(script, "cd '/shared/a b' || exit 200; job");
    batch.update_with(&tasks, FAILED, "Command exited with status 200");
    assert_eq!(batch.offer("unmounted", 1), []);
    assert_eq!(batch.run_all(FINISHED), 1);
    assert!(batch.state.plan.succeeded());
}

#[test]
fn a_command_runs_unshared_after_its_executor_has_ended() {
    let mut batch = Batch::start(&["--array=1-2", "--share-executors", "job {}"]);
    let tasks = batch.offer("one", 2);
    batch.update(&tasks[..1], CRASHED);
    batch.update(&tasks[1..], DRAINED);
    let again = batch.offer("other", 2);
    let shares = Vec::from_iter(tasks.iter().chain(&again).map(|it| {
        model::claims::has_label(it.labels.as_ref(), model::sandbox::SHARE_EXECUTOR_LABEL)
    }));
    assert_eq!(shares, [true, true, false, true]);
}

#[test]
fn enough_failures_stop_new_launches_and_end_the_report() {
    let arguments = ["--array=1-5", "--max-failures=2", "job {}"];
    let mut batch = Batch::start(&arguments);
    let tasks = batch.offer("host", 3);
    batch.update(&tasks[..2], FAILED);
    assert!(batch.offer("host", 3).is_empty() && !batch.is_over());
    batch.update(&tasks[2..], FINISHED);
    assert!(batch.is_over() && Batch::resume(&batch.state, &arguments).unwrap().is_over());
    let expected = "command-3  finished  host  job 3\n\
                    command-4  not done  -  job 4\n\
                    command-5  not done  -  job 5\n\
                    command-1  failed  host  job 1\n  Command exited with status 1\n\
                    command-2  failed  host  job 2\n  Command exited with status 1\n\
                    1 of 5 commands finished\n\
                    Stopped with 2 not done: --max_failures was reached.\n\
                    `mesos why command-2` shows why a command failed.\n";
    assert_eq!(batch.report(), expected);
}

#[test]
fn only_commands_that_neither_run_nor_have_finished_may_be_corrected() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let commands = format!("--commands={}", file.path().display());
    std::fs::write(&file, "good\nbad\nslow\nlater").unwrap();
    let mut batch = Batch::start(&[&commands]);
    let tasks = batch.offer("agent", 3);
    batch.update(&tasks[..1], FINISHED);
    batch.update(&tasks[1..2], FAILED);
    let resume = |lines: &str, flag| {
        std::fs::write(&file, lines.replace(' ', "\n")).unwrap();
        Batch::resume(&batch.state, &[&commands, "--state=state", flag])
    };
    for (lines, flag, error) in [
        (
            "good fixed slow later",
            "--quiet",
            "2 has changed, but --retry-failed",
        ),
        (
            "other bad slow later",
            "--retry-failed",
            "1 has changed, but has finished",
        ),
        (
            "good bad other later",
            "--retry-failed",
            "3 has changed, but may still run",
        ),
        (
            "good slow later",
            "--retry-failed",
            "keep the number of commands",
        ),
        (
            "good bad slow later",
            "--name=other",
            "give their --name=command",
        ),
    ] {
        let text = resume(lines, flag).err().unwrap();
        assert!(text.contains(error), "{text}");
    }
    let mut same = resume("good bad slow later", "--quiet").unwrap();
    assert_eq!(names(&same.offer("agent", 9)), ["command-4"]);
    assert_eq!(same.state.plan.take_records().len(), 2);
    let mut fixed = resume("good fixed slow sooner", "--retry-failed").unwrap();
    let scripts = fixed.offer("agent", 9).into_iter();
    let scripts = Vec::from_iter(scripts.flat_map(|task| task.command?.value));
    assert_eq!(scripts, ["fixed", "sooner"]);
    assert_eq!(fixed.state.plan.take_records().len(), 1);
}

#[test]
fn a_corrected_template_runs_only_for_the_failed_inputs() {
    let mut batch = Batch::start(&["--array=1-2", "old {}"]);
    let tasks = batch.offer("agent", 2);
    batch.update(&tasks[..1], FINISHED);
    batch.update(&tasks[1..], FAILED);
    let retry = |array| {
        Batch::resume(
            &batch.state,
            &["--state=s", "--retry-failed", array, "new {}"],
        )
    };
    assert!(retry("--array=2-3").is_err());
    assert_eq!(
        names(&retry("--array=1-2").unwrap().offer("agent", 2)),
        ["command-2"]
    );
}

#[test]
fn a_task_has_its_variables_and_its_time_limit() {
    let env = [
        "--env=A=1",
        "--env",
        r#"{"A": "2", "B": "3"}"#,
        "--env=HOME=/h",
    ];
    let rest = ["--array=7", "--timeout=2secs", "job {}"];
    let mut batch = Batch::start(&[&env[..], &rest].concat());
    let tasks = batch.offer("agent", 1);
    let variables = tasks[0]
        .command
        .clone()
        .unwrap()
        .environment
        .unwrap()
        .variables;
    let variables = Vec::from_iter(
        variables
            .iter()
            .map(|it| format!("{}={}", it.name, it.value())),
    );
    let expected = "A=2 B=3 HOME=/h MESOS_COMMAND_NUMBER=1 MESOS_COMMAND_INPUT=7";
    assert_eq!(variables.join(" "), expected);
    assert_eq!(
        tasks[0].max_completion_time.unwrap().nanoseconds,
        2_000_000_000
    );
    let end = by_agent(TaskState::TaskFailed, Reason::MaxCompletionTimeReached);
    batch.update(&tasks, end);
    assert!(batch.report().contains("\n  Reached --timeout: Command"));
}

#[test]
fn the_first_format_is_read_and_a_later_one_is_refused() {
    let text = r#"{"id": "f", "tasks": {"by_id": {}, "launched": 0}, "plan": {
        "needs": "cpus:1", "attempts": 1, "at_most": null, "waiting": [0, 1], "done": 0, "jobs": [
            {"command": "a", "failures": 0, "host": null, "result": null},
            {"command": "b", "failures": 0, "host": null, "result": null}]}}
{"Format":1}
{"Launched":{"name":"command-1","number":1,"agent":"s","host":"h","launched":{"secs":1,"nanos":0}}}
{"Ended":{"id":"command-1.1","end":"Finished","time":{"secs":2,"nanos":0}}}
"#;
    let mut store = MemoryStore::default();
    store.save(text.as_bytes()).unwrap();
    let report = State::load(&store).unwrap().plan.table();
    assert!(
        report.starts_with("command-1  finished  h  a\ncommand-2  not done"),
        "{report}"
    );

    let later = text.replace(r#""needs""#, r#""format": 3, "needs""#);
    store.save(later.as_bytes()).unwrap();
    let error = State::load(&store).unwrap_err().to_string();
    assert!(error.contains("its format is 3"), "{error}");
}

#[test]
fn a_command_starts_only_where_its_timeout_misses_the_maintenance() {
    let mut batch = Batch::start(&["--array=1-9", "--timeout=100s", "echo {}"]);
    // It is the second 1000.
    for (start, length, starts) in [
        (1099, Some(1), false),
        (1100, None, true),
        (900, Some(101), false),
        (900, Some(100), true),
        (0, None, false),
    ] {
        const SECOND: i64 = 1_000_000_000;
        let window = v1::Unavailability {
            start: v1::TimeInfo {
                nanoseconds: start * SECOND,
            },
            duration: length.map(|it| v1::DurationInfo {
                nanoseconds: it * SECOND,
            }),
        };
        assert_eq!(
            batch.offer_with("a", 1, Some(window)).len(),
            usize::from(starts),
            "{start} {length:?}"
        );
        assert_eq!(batch.state.plan.unusable_agents().is_empty(), starts);
    }
}
