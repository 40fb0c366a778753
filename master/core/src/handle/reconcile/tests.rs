use messages::v1;
use messages::v1::TaskState;
use messages::v1::framework_info::capability::Type as Capability;
use messages::v1::scheduler::call::{Reconcile, Type, reconcile};
use messages::v1::task_status::{Reason, Source};
use model::ids::{AgentId, FrameworkId};

use crate::config::Config;
use crate::effect::Effect;
use crate::input::Input;
use crate::limits::MAX_RECONCILED_AT_ONCE;
use crate::registry::{Operation, Registry};
use crate::testing::*;

const RESOURCES: &str = "cpus:4;mem:1024";

fn ask(
    world: &mut World,
    framework: &FrameworkId,
    tasks: &[(&str, Option<&AgentId>)],
) -> Vec<(String, TaskState)> {
    let tasks = tasks
        .iter()
        .map(|(task, agent)| reconcile::Task {
            task_id: v1::TaskId {
                value: (*task).to_owned(),
            },
            agent_id: agent.map(AgentId::to_proto),
        })
        .collect();
    let call = v1::scheduler::Call {
        reconcile: Some(Reconcile { tasks }),
        ..call(Type::Reconcile)
    };
    let effects = world.call(framework, call);
    statuses(&effects)
        .iter()
        .map(|status| {
            assert_eq!(status.reason(), Reason::Reconciliation);
            assert_eq!(status.source(), Source::Master);
            assert_eq!(status.uuid, None);
            let away = status
                .agent_id
                .as_ref()
                .is_some_and(|it| it.value == "away");
            assert_eq!(status.unreachable_time.is_some(), away);
            (status.task_id.value.clone(), status.state())
        })
        .collect()
}

/// Returns a registry with a recovered, an unreachable and a gone agent.
fn registry() -> Registry {
    let mut registry = Registry::default();
    for id in ["recovered", "away", "gone"] {
        let info = v1::AgentInfo {
            id: Some(AgentId::from(id).to_proto()),
            ..agent_info(9, "")
        };
        registry
            .apply(&Operation::AdmitAgent {
                info: Box::new(info),
            })
            .unwrap();
    }
    let since = runtime_core::Time::from_seconds(1.0);
    registry
        .apply(&Operation::MarkUnreachable {
            agent: "away".into(),
            since,
        })
        .unwrap();
    registry
        .apply(&Operation::MarkGone {
            agent: "gone".into(),
            since,
        })
        .unwrap();
    registry
}

#[test]
fn all_tasks_are_sent_in_the_state_that_the_framework_knows() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let (framework, _) = world.framework();
    world.task(&framework, &agent, "staging");
    let task = world.task(&framework, &agent, "running");
    world.update(1, &agent, &framework, &task, TaskState::TaskRunning, 1);
    assert_eq!(
        ask(&mut world, &framework, &[]),
        [
            ("running".to_owned(), TaskState::TaskRunning),
            ("staging".to_owned(), TaskState::TaskStaging),
        ]
    );
}

#[test]
fn the_state_of_an_unknown_task_depends_on_its_agent() {
    let mut world = World::with(Config::default(), registry());
    let here = world.agent(1, RESOURCES);
    let info = with_capability(framework_info(), Capability::PartitionAware);
    let (aware, _) = world.framework_with(info);
    let (plain, _) = world.framework();
    let agents: Vec<AgentId> = ["recovered", "away", "gone", "nobody"]
        .map(AgentId::from)
        .to_vec();
    let mut asked = vec![("t", Some(&here)), ("t", None)];
    asked.extend(agents.iter().map(|agent| ("t", Some(agent))));
    let states = |answers: Vec<(String, TaskState)>| {
        answers
            .into_iter()
            .map(|(_, state)| state)
            .collect::<Vec<_>>()
    };
    // There is no answer for the recovered agent, nor for the task without an agent, because the
    // recovered agent may still return with it.
    assert_eq!(
        states(ask(&mut world, &aware, &asked)),
        [
            TaskState::TaskGone,
            TaskState::TaskUnreachable,
            TaskState::TaskGoneByOperator,
            TaskState::TaskUnknown,
        ]
    );
    assert_eq!(
        states(ask(&mut world, &plain, &asked)),
        [TaskState::TaskLost; 4]
    );
}

#[test]
fn an_invalid_task_keeps_its_final_state() {
    let mut world = World::new();
    let agent = world.agent(1, RESOURCES);
    let mut info = framework_info();
    info.checkpoint = Some(false);
    let (framework, _) = world.framework_with(info);
    let offer = world.offer(&framework, &agent, "cpus:0.1");
    let too_large = launch(vec![task_info("t", &agent)]);
    let effects = world.accept(&framework, &[&offer], vec![too_large]);
    assert_eq!(statuses(&effects)[0].state(), TaskState::TaskError);
    assert_eq!(
        ask(&mut world, &framework, &[("t", Some(&agent))]),
        [("t".to_owned(), TaskState::TaskError)]
    );

    // A valid task may reuse the ID, and be lost.
    world.task(&framework, &agent, "t");
    world.handle(Input::Exited(agent_pid(1)));
    assert_eq!(
        ask(&mut world, &framework, &[("t", Some(&agent))]),
        [("t".to_owned(), TaskState::TaskLost)]
    );
}

// Seeds 60004109 and 71001619.
#[test]
fn a_task_that_its_agent_has_not_reported_keeps_its_final_state() {
    for end in [TaskState::TaskKilled, TaskState::TaskFinished] {
        let mut world = World::new();
        let agent = world.agent(1, RESOURCES);
        let (framework, _) = world.framework();
        let effects = world.update(1, &agent, &framework, &"t".into(), end, 1);
        assert_eq!(statuses(&effects)[0].state(), end);
        assert_eq!(
            ask(&mut world, &framework, &[("t", Some(&agent))]),
            [("t".to_owned(), end)]
        );
    }
}

#[test]
fn an_unknown_task_without_agent_is_lost_after_recovery() {
    let mut world = World::new();
    let (framework, _) = world.framework();
    assert_eq!(
        ask(&mut world, &framework, &[("t", None)]),
        [("t".to_owned(), TaskState::TaskLost)]
    );
}

#[test]
fn many_answers_are_sent_in_parts() {
    const COUNT: usize = 2 * MAX_RECONCILED_AT_ONCE + 1;
    let mut world = World::new();
    let resources = format!("cpus:{COUNT};mem:{}", 32 * COUNT);
    let agent = world.agent(1, &resources);
    let (framework, _) = world.framework();
    let ids: Vec<String> = (0..COUNT).map(|number| format!("t{number:04}")).collect();
    let tasks = ids.iter().map(|id| task_info(id, &agent)).collect();
    let offer = world.offer(&framework, &agent, &resources);
    world.accept(&framework, &[&offer], vec![launch(tasks)]);

    let named = ids.iter().map(|id| reconcile::Task {
        task_id: v1::TaskId { value: id.clone() },
        agent_id: None,
    });
    for tasks in [named.collect(), Vec::new()] {
        let call = v1::scheduler::Call {
            reconcile: Some(Reconcile { tasks }),
            ..call(Type::Reconcile)
        };
        let mut effects = world.call(&framework, call);
        let mut told = Vec::new();
        loop {
            let part = statuses(&effects);
            assert!(part.len() <= MAX_RECONCILED_AT_ONCE);
            told.extend(part.iter().map(|status| status.task_id.value.clone()));
            let Some(Effect::Reconcile {
                framework, rest, ..
            }) = effects.pop()
            else {
                break;
            };
            effects = world.handle(Input::Reconcile { framework, rest });
        }
        assert_eq!(told, ids);
    }
}

#[test]
fn a_busy_stream_gets_its_answers_later() {
    let mut world = World::new();
    let (framework, stream) = world.framework();
    let (other, _) = world.framework();
    world.handle(Input::StreamBusy(stream));
    assert_eq!(ask(&mut world, &other, &[("t", None)]).len(), 1);
    let task = reconcile::Task {
        task_id: v1::TaskId { value: "t".into() },
        agent_id: None,
    };
    let call = v1::scheduler::Call {
        reconcile: Some(Reconcile { tasks: vec![task] }),
        ..call(Type::Reconcile)
    };
    let mut effects = world.call(&framework, call);
    assert!(statuses(&effects).is_empty());
    let Some(Effect::Reconcile {
        framework, rest, ..
    }) = effects.pop()
    else {
        panic!("the question is lost");
    };
    world.handle(Input::StreamReady(stream));
    let effects = world.handle(Input::Reconcile { framework, rest });
    assert_eq!(statuses(&effects).len(), 1);
}
