//! Tests of the operator API with the sample cluster.

use messages::table::Described;
use messages::v1::TaskState;
use messages::v1::master::{Event, Response, event, response};
use messages::{binary, json as mesos_json};
use serde::Serialize;
use serde_json::{Value, json as value};

use super::{json, sample};
use crate::snapshot::Snapshot;
use crate::testing::{World, launch, task_info};
use crate::views::operator::{self, Form};
use crate::views::whole;

/// Reads a message in both forms, and checks that they are equal.
fn read<M: Described + Serialize>(write: impl Fn(&Snapshot, Form) -> Vec<u8>) -> M {
    read_of(&sample().snapshot, write)
}

/// Like [`read`], for another cluster than the sample.
fn read_of<M: Described>(snapshot: &Snapshot, write: impl Fn(&Snapshot, Form) -> Vec<u8>) -> M {
    let message: M = binary::decode(&write(snapshot, Form::Protobuf)).unwrap();
    let shown: M = mesos_json::from_json(&write(snapshot, Form::Json)).unwrap();
    assert_eq!(print(&message), print(&shown));
    message
}

fn answer(kind: response::Type) -> impl Fn(&Snapshot, Form) -> Vec<u8> {
    move |snapshot, form| whole(async |out| operator::answer(snapshot, kind, form, out).await)
}

fn print<M: Serialize>(message: &M) -> String {
    String::from_utf8(mesos_json::to_json(message).unwrap()).unwrap()
}

#[test]
fn the_state_is_the_same_in_both_forms() {
    let response: Response = read(answer(response::Type::GetState));
    assert_eq!(response.r#type(), response::Type::GetState);
    let state = response.get_state.unwrap();
    let tasks = state.get_tasks.unwrap();
    assert_eq!(tasks.tasks.len(), 1);
    assert_eq!(tasks.completed_tasks.len(), 2);
    assert_eq!(state.get_executors.unwrap().executors.len(), 1);
    let frameworks = state.get_frameworks.unwrap();
    assert_eq!(frameworks.frameworks.len(), 1);
    assert_eq!(frameworks.completed_frameworks.len(), 1);
    assert_eq!(frameworks.frameworks[0].offers.len(), 1);
    assert_eq!(frameworks.frameworks[0].offers[0].hostname, "host1");
    let agents = state.get_agents.unwrap().agents;
    let sample = sample();
    let agent = sample.snapshot.agents.get(&sample.agent).unwrap();
    let mut expected = agent.to_proto();
    let offer = sample.snapshot.offers.all().values().next().unwrap();
    expected.offered_resources = offer.resources().to_proto_endpoint();
    assert_eq!(agents, [expected]);
    assert!(!agents[0].allocated_resources.is_empty());
}

#[test]
fn each_part_of_the_state_can_be_read_alone() {
    let get = |kind| read::<Response>(answer(kind));
    let parts = response::GetState {
        get_tasks: get(response::Type::GetTasks).get_tasks,
        get_executors: get(response::Type::GetExecutors).get_executors,
        get_frameworks: get(response::Type::GetFrameworks).get_frameworks,
        get_agents: get(response::Type::GetAgents).get_agents,
    };
    assert_eq!(get(response::Type::GetState).get_state, Some(parts));
}

#[test]
fn unreachable_tasks_and_recovered_agents_have_their_own_lists() {
    let state = |world: &World| {
        let write = answer(response::Type::GetState);
        let response: Response = read_of(&world.master.snapshot(), write);
        response.get_state.unwrap()
    };
    let mut world = World::new();
    let lost = world.agent(1, "cpus:4;mem:256");
    world.agent(2, "cpus:4;mem:256");
    let (framework, _) = world.framework();
    world.task(&framework, &lost, "task");
    world.lose(1, &lost);
    assert_eq!(state(&world).get_tasks.unwrap().unreachable_tasks.len(), 1);
    world.fail_over();
    assert_eq!(state(&world).get_agents.unwrap().recovered_agents.len(), 1);
}

#[test]
fn tasks_share_only_equal_details() {
    let mut world = World::new();
    let agent = world.agent(1, "cpus:8;mem:1024");
    let (framework, _) = world.framework();
    let users = [Some("ann"), Some("ann"), Some("bob"), None];
    let tasks = users.iter().zip(["a", "b", "c", "d"]).map(|(user, id)| {
        let mut task = task_info(id, &agent);
        task.command.as_mut().unwrap().user = user.map(str::to_owned);
        task
    });
    let offer = world.offer(&framework, &agent, "cpus:8;mem:1024");
    world.accept(&framework, &[&offer], vec![launch(tasks.collect())]);
    let snapshot = world.master.snapshot();

    let records = snapshot.frameworks.get(&framework).unwrap().tasks();
    let details: Vec<_> = records.values().map(|it| it.details()).collect();
    assert!(std::ptr::eq(details[0], details[1]));
    let response: Response = read_of(&snapshot, answer(response::Type::GetTasks));
    let shown: Vec<_> = response.get_tasks.unwrap().tasks;
    assert!(shown.iter().map(|it| it.user.as_deref()).eq(users));
}

#[test]
fn a_task_is_shown_as_its_protobuf_message() {
    let sample = sample();
    let response: Response = read(answer(response::Type::GetTasks));
    let shown = response.get_tasks.unwrap().tasks.remove(0);
    let framework = sample.snapshot.frameworks.get(&sample.framework).unwrap();
    let task = framework.task(&"runs".into()).unwrap();
    assert_eq!(shown, task.to_proto());
    let text = answer(response::Type::GetTasks)(&sample.snapshot, Form::Json);
    let text = String::from_utf8(text).unwrap();
    assert!(text.contains(&print(&shown)), "{text}");
    assert_eq!(shown.statuses.len(), 2);
    assert_eq!(shown.statuses[1].state(), TaskState::TaskRunning);
    assert_eq!(shown.statuses[1].executor_id.as_ref().unwrap().value, "e1");
    assert!(shown.discovery.is_some() && shown.container.is_some());
}

#[test]
fn statuses_of_command_tasks_have_an_executor_id() {
    let response: Response = read(answer(response::Type::GetTasks));
    let tasks = response.get_tasks.unwrap().completed_tasks;
    let executors = |name: &str| {
        let task = tasks.iter().find(|task| task.name == name).unwrap();
        let ids = task
            .statuses
            .iter()
            .map(|status| status.executor_id.clone());
        ids.map(|id| id.map(|id| id.value)).collect::<Vec<_>>()
    };
    assert_eq!(executors("ended"), [Some("ended".to_owned())]);
    // The master created the last status.
    assert_eq!(executors("other"), [Some("other".to_owned()), None]);
}

#[test]
fn empty_lists_are_shown() {
    let world = World::new();
    let snapshot = world.master.snapshot();
    assert_eq!(
        json(&answer(response::Type::GetState)(&snapshot, Form::Json)),
        value!({
            "type": "GET_STATE",
            "get_state": {
                "get_tasks": {"tasks": [], "unreachable_tasks": [], "completed_tasks": []},
                "get_executors": {"executors": []},
                "get_frameworks": {"frameworks": [], "completed_frameworks": []},
                "get_agents": {"agents": [], "recovered_agents": []},
            },
        })
    );
}

#[test]
fn a_stream_begins_with_the_state() {
    let event: Event =
        read(|snapshot, form| whole(async |out| operator::subscribed(snapshot, form, out).await));
    assert_eq!(event.r#type(), event::Type::Subscribed);
    let subscribed = event.subscribed.unwrap();
    assert_eq!(subscribed.heartbeat_interval_seconds, Some(15.0));
    assert!(subscribed.get_state.unwrap().get_tasks.is_some());
}

#[test]
fn small_answers_are_whole_messages() {
    let snapshot = sample().snapshot;
    let shown = |response: &Response| -> Value { json(print(response).as_bytes()) };
    assert_eq!(
        shown(&operator::get_weights(&snapshot)),
        value!({
            "type": "GET_WEIGHTS",
            "get_weights": {"weight_infos": [{"weight": 2.5, "role": "heavy/sub"}]},
        })
    );
    assert_eq!(
        shown(&operator::quota_response(&snapshot, None)),
        value!({"type": "GET_QUOTA", "get_quota": {"status": {}}})
    );
    assert_eq!(
        shown(&operator::maintenance_schedule_response(&snapshot, None))["get_maintenance_schedule"],
        value!({"schedule": {}})
    );
    let master = shown(&operator::get_master(&snapshot));
    assert_eq!(master["get_master"]["elected_time"], value!(2000.0));
    let roles = shown(&operator::get_roles(&snapshot));
    let any = &roles["get_roles"]["roles"][0];
    assert_eq!(any["name"], value!("*"));
    assert_eq!(any["resources"][0]["name"], value!("cpus"));
}
