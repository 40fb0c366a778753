//! Tests groups of tasks, with the simulator's default executor and with one that doesn't support them.

use std::collections::BTreeMap;

use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use actors::framework::{Driver, Room, Scheduler};
use messages::v1::executor_info::Type;
use messages::v1::offer::{Operation, operation};
use messages::v1::{KillPolicy, Offer, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus};
use model::Role;
use model::task_state::TaskStateExt as _;
use runtime::{Actor, Context, Declaration};
use simulator::{Cluster, Outcome, simulate};

use super::recorder::{SECOND, command, info};

/// Launches the tasks `a` and `b` as a group, and records their ends.
struct Pair {
    /// The type of the executor, until the launch.
    unlaunched: Option<Type>,
    ends: BTreeMap<String, TaskState>,
}

impl Scheduler for Pair {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        let Some(kind) = self.unlaunched.take() else {
            return;
        };
        let mut room = Room::of(&offers[0], &Role::any());
        let spec = command().executor("pod", "cpus:0.1;mem:32;disk:32".parse().unwrap());
        let mut executor = spec.place("unused", &mut room).unwrap().executor.unwrap();
        executor.set_type(kind);
        executor.command.take_if(|_| kind == Type::Default);
        let tasks = Vec::from(["a", "b"].map(|id| command().place(id, &mut room).unwrap()));
        let launch = Operation {
            r#type: Some(operation::Type::LaunchGroup.into()),
            launch_group: Some(operation::LaunchGroup {
                executor,
                task_group: TaskGroupInfo { tasks },
            }),
            ..Operation::default()
        };
        driver
            .accept(vec![offers[0].id.clone()], vec![launch], None)
            .unwrap();
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        if status.state().is_terminal() {
            assert!(status.executor_id.is_some(), "{status:?}");
            self.ends
                .insert(status.task_id.value.clone(), status.state());
        }
        if self.ends.len() == 2 {
            driver.finish();
        }
    }
}

/// An executor with only the required methods.
struct Minimal(ExecutorDriver);

impl Actor for Minimal {
    const KIND: &'static str = "minimal";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.0.start(context);
    }
}

impl ExecutorActor for Minimal {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.0
    }

    fn launch(&mut self, _: TaskInfo, _: &mut Context<'_, Self>) {}

    fn kill(&mut self, _: TaskId, _: Option<KillPolicy>, _: &mut Context<'_, Self>) {}

    fn shutdown(&mut self, _: ShutdownReason, context: &mut Context<'_, Self>) {
        context.stop();
    }
}

fn ends(cluster: &mut Cluster, executor: Type) -> Vec<TaskState> {
    cluster.add_agents(1, "cpus:1;mem:256;disk:100");
    cluster.set_time_limit(30 * SECOND);
    let pair = Pair {
        unlaunched: Some(executor),
        ends: BTreeMap::new(),
    };
    let pair = cluster.start(info(), pair);
    cluster.wait(pair).unwrap().ends.into_values().collect()
}

#[test]
fn a_task_that_fails_ends_its_group() {
    simulate(0..1, |cluster| {
        cluster.commands(|task| match task.name.as_str() {
            "a" => Outcome::Fails(SECOND),
            _ => Outcome::KeepsRunning,
        });
        assert_eq!(
            ends(cluster, Type::Default),
            [TaskState::TaskFailed, TaskState::TaskKilled]
        );
    });
}

#[test]
fn an_executor_fails_groups_by_default() {
    simulate(0..1, |cluster| {
        cluster.executor("pod", Minimal);
        assert_eq!(ends(cluster, Type::Custom), [TaskState::TaskFailed; 2]);
    });
}
