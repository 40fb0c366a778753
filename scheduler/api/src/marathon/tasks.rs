//! `/v2/tasks`, and the tasks of an app.

use std::collections::BTreeSet;

use runtime::http::Response;
use scheduler_core::request::{AfterKill, Request};
use scheduler_core::state::{Instance, Phase, Workload};
use scheduler_formats::marathon;
use serde_json::{Value, json};

use super::{all_apps, deployed};
use crate::call::{Call, Handled, ok, parameters};
use crate::error::Error;
use crate::submission::Reply;

pub(crate) fn serve(call: &Call<'_>, path: &[&str]) -> Handled {
    match (call.method(), path) {
        ("GET", []) => list(call, all_apps(call.state)),
        ("POST", ["delete"]) => kill_listed(call),
        _ => call.unknown(),
    }
}

pub(super) fn list<'a>(call: &Call<'_>, apps: impl IntoIterator<Item = &'a Workload>) -> Handled {
    let wanted = parameters(call.request, "status");
    let is_wanted = |task: &&Instance| {
        let status = match task.phase {
            Phase::Running => "running",
            Phase::Staging | Phase::Starting => "staging",
            _ => "other",
        };
        wanted.is_empty() || wanted.iter().any(|it| it.eq_ignore_ascii_case(status))
    };
    let of_app = |app: &'a Workload| {
        let instances = app.instances.values().map(|it| &**it);
        instances
            .filter(is_wanted)
            .map(|it| marathon::task(app, it))
    };
    ok(&Value::from_iter([(
        "tasks",
        Value::from_iter(apps.into_iter().flat_map(of_app)),
    )]))
}

fn kill_listed(call: &Call<'_>) -> Handled {
    let ids = call.body()?.get("ids").cloned().unwrap_or_default();
    let ids: BTreeSet<String> = serde_json::from_value(ids)
        .map_err(|_| Error::field("/ids", "must be a list of task IDs"))?;
    let all = call
        .state
        .services()
        .flat_map(|app| app.instances.values().map(move |it| (app, it)));
    let listed =
        all.filter(|(_, it)| ids.contains(it.task_id.as_str()) || ids.contains(it.id.as_str()));
    let tasks: Value = listed.map(|(app, it)| marathon::task(app, it)).collect();
    kill(call, ids.into_iter().collect(), json!({"tasks": tasks}))
}

/// Kills one task of an app, or all, or those on the host in the query.
pub(super) fn kill_of_app(call: &Call<'_>, app: &Workload, id: Option<&str>) -> Handled {
    let host = call
        .request
        .query("host")
        .filter(|it| !matches!(*it, "" | "*"));
    let is_wanted = |it: &&Instance| {
        host.is_none_or(|host| it.agent.host == host)
            && id.is_none_or(|id| it.task_id.as_str() == id || it.id.as_str() == id)
    };
    let instances: Vec<_> = app
        .instances
        .values()
        .map(|it| &**it)
        .filter(is_wanted)
        .collect();
    let mut tasks = instances.iter().map(|it| marathon::task(app, it));
    let body = match id {
        None => json!({"tasks": Value::from_iter(tasks)}),
        Some(id) => {
            let unknown = || Error::new(404, format!("Task '{id}' does not exist"));
            json!({"task": tasks.next().ok_or_else(unknown)?})
        }
    };
    kill(
        call,
        instances.iter().map(|it| it.id.to_string()).collect(),
        body,
    )
}

/// Kills tasks. Answers with `body`, unless that starts a deployment.
pub(super) fn kill(call: &Call<'_>, ids: Vec<String>, body: Value) -> Handled {
    let then = match (call.flag("scale", false)?, call.flag("wipe", false)?) {
        (true, true) => return Err(Error::new(400, "'scale' and 'wipe' can't be combined")),
        (true, false) => AfterKill::Scale,
        (false, true) => AfterKill::Wipe,
        (false, false) => AfterKill::Replace,
    };
    let request = Request::Kill {
        ids,
        then,
        force: call.flag("force", false)?,
    };
    Ok(match then {
        AfterKill::Scale => deployed(200, request),
        _ => Reply::after(request, move |_, _| Response::json(&body)),
    })
}
