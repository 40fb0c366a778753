//! Tests that a simulation which fails says why, and can be repeated.

use std::panic::{AssertUnwindSafe, catch_unwind};

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use messages::v1::{KillPolicy, TaskId, TaskInfo, TaskState, TaskStatus};
use runtime::{Actor, Context, Declaration};
use simulator::{Cluster, Outcome, simulate};

use super::recorder::{AGENT, Recorder, SECOND, command, info};

/// Returns the message with which a test fails for seed 7.
fn failure(test: impl FnMut(&mut Cluster)) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| simulate(7..9, test)));
    *panic.unwrap_err().downcast().unwrap()
}

#[test]
fn a_wait_that_never_ends_fails_the_same_way_each_time() {
    let test = |cluster: &mut Cluster| {
        cluster.add_agents(2, AGENT);
        cluster.commands(|_| Outcome::KeepsRunning);
        cluster.start(info(), Recorder::new(command()));
        cluster.wait_until("the task", |cluster| !cluster.tasks().is_empty());
        cluster.inject_faults(30 * SECOND);
        cluster.set_time_limit(40 * SECOND);
        cluster.wait_until("a miracle", |_| false);
    };
    let message = failure(test);
    for expected in [
        "seed 7 failed",
        "still waiting for a miracle after 40s",
        "1 of 1 tasks have not finished",
        "task only is launched on agent-",
        "task only is TASK_RUNNING on agent-",
        " begins\n",
        "SIM_SEED=7 cargo test",
    ] {
        assert!(message.contains(expected), "{message}");
    }
    assert_eq!(failure(test), message);
}

#[test]
fn a_panic_of_the_framework_fails_the_test() {
    let message = failure(|cluster| {
        // The recorder panics, since its task doesn't fit.
        cluster.add_agents(1, "cpus:0.05;mem:256");
        cluster.start(info(), Recorder::new(command()));
        cluster.advance(10 * SECOND);
    });
    assert!(
        message.contains("an actor panicked at") && message.contains("recorder.rs"),
        "{message}"
    );
}

#[test]
fn an_unknown_executor_fails_the_test() {
    let message = failure(|cluster| {
        let task = command().executor("mine", "cpus:0.1;mem:32".parse().unwrap());
        cluster.add_agents(1, AGENT);
        cluster.start(info(), Recorder::new(task));
        cluster.advance(10 * SECOND);
    });
    assert!(
        message.contains("'mine': add it with Cluster::executor"),
        "{message}"
    );
}

/// Reports that its task has failed, and stops at once.
struct Quitter(ExecutorDriver);

impl Actor for Quitter {
    const KIND: &'static str = "quitter";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.0.start(context);
    }
}

impl ExecutorActor for Quitter {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.0
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        let status = TaskStatus {
            task_id: task.task_id,
            state: TaskState::TaskFailed.into(),
            message: Some("my own words".to_owned()),
            ..TaskStatus::default()
        };
        context.stop();
        self.0.update(status, context).unwrap();
    }

    fn kill(&mut self, _: TaskId, _: Option<KillPolicy>, _: &mut Context<'_, Self>) {}

    fn shutdown(&mut self, _: ShutdownReason, context: &mut Context<'_, Self>) {
        context.stop();
    }
}

#[test]
fn the_last_update_of_an_own_executor_arrives_and_is_named() {
    let message = failure(|cluster| {
        let task = command().executor("mine", "cpus:0.1;mem:32".parse().unwrap());
        cluster.add_agents(1, AGENT);
        cluster.executor("mine", Quitter);
        cluster.start(info(), Recorder::new(task));
        cluster.advance(20 * SECOND);
        panic!("the end");
    });
    let expected = "task only is TASK_FAILED on agent-0: my own words";
    assert!(message.contains(expected), "{message}");
}
