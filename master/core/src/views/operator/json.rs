//! Large responses of the operator API in Mesos' JSON format.

use messages::json::fields;
use messages::v1;
use messages::v1::master::response::Type;

use super::items;
use crate::snapshot::Snapshot;
use crate::task::Task;
use crate::views::output::{Items, Json, Output, SharedParts, write_text};

pub(super) async fn answer<W: Output>(snapshot: &Snapshot, kind: Type, out: &mut W) {
    let mut json = Json::new(out);
    json.begin_object();
    json.members(&super::empty(kind));
    match kind {
        Type::GetState => write_state(snapshot, &mut json).await,
        Type::GetTasks => write_tasks(snapshot, &mut json).await,
        Type::GetExecutors => write_executors(snapshot, &mut json).await,
        Type::GetFrameworks => write_frameworks(snapshot, &mut json).await,
        Type::GetAgents => write_agents(snapshot, &mut json).await,
        _ => {}
    }
    json.end_object();
}

pub(super) async fn subscribed<W: Output>(snapshot: &Snapshot, out: &mut W) {
    let mut json = Json::new(out);
    json.begin_object();
    json.members(&super::subscribed_event(None));
    json.begin_member("subscribed");
    json.members(&super::heartbeat());
    write_state(snapshot, &mut json).await;
    json.end_object();
    json.end_object();
}

async fn write_state<W: Output>(snapshot: &Snapshot, json: &mut Json<'_, W>) {
    json.begin_member("get_state");
    write_tasks(snapshot, json).await;
    write_executors(snapshot, json).await;
    write_frameworks(snapshot, json).await;
    write_agents(snapshot, json).await;
    json.end_object();
}

async fn write_tasks<W: Output>(snapshot: &Snapshot, json: &mut Json<'_, W>) {
    json.begin_member("get_tasks");
    task_list("tasks", items::tasks(snapshot), json).await;
    task_list(
        "unreachable_tasks",
        items::unreachable_tasks(snapshot),
        json,
    )
    .await;
    task_list("completed_tasks", items::completed_tasks(snapshot), json).await;
    json.end_object();
}

async fn task_list<W: Output>(name: &str, tasks: Items<'_, &Task>, json: &mut Json<'_, W>) {
    let (mut binary, mut text) = (Vec::new(), Vec::new());
    let mut shared = SharedParts::default();
    json.begin_list(name);
    for task in tasks {
        let mut write = |encode: fn(&Task, &mut Vec<u8>), text: &mut Vec<u8>| {
            binary.clear();
            encode(task, &mut binary);
            write_text(&fields::<v1::Task>(&binary), text);
        };
        json.begin_object();
        write(Task::encode_head, &mut text);
        json.members_in(&text);
        json.members_in(shared.resources(task, |text| write(Task::encode_resources, text)));
        write(Task::encode_statuses, &mut text);
        json.members_in(&text);
        json.members_in(shared.details(task, |text| write(Task::encode_details, text)));
        json.end_object();
        json.pause().await;
    }
    json.end_list();
}

async fn write_executors<W: Output>(snapshot: &Snapshot, json: &mut Json<'_, W>) {
    json.begin_member("get_executors");
    json.list("executors", items::executors(snapshot)).await;
    json.end_object();
}

async fn write_frameworks<W: Output>(snapshot: &Snapshot, json: &mut Json<'_, W>) {
    json.begin_member("get_frameworks");
    json.list("frameworks", items::frameworks(snapshot)).await;
    json.list(
        "completed_frameworks",
        items::completed_frameworks(snapshot),
    )
    .await;
    json.end_object();
}

async fn write_agents<W: Output>(snapshot: &Snapshot, json: &mut Json<'_, W>) {
    json.begin_member("get_agents");
    json.list("agents", items::agents(snapshot)).await;
    json.list("recovered_agents", items::recovered_agents(snapshot))
        .await;
    json.end_object();
}
