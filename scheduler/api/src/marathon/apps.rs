//! `/v2/apps`.

use runtime::http::Response;
use scheduler_core::request::{Change, Expect, Request};
use scheduler_core::spec::Command;
use scheduler_core::state::Workload;
use scheduler_core::{Name, Version};
use scheduler_formats::Definitions;
use scheduler_formats::marathon::{self, Embed, app_with_state};
use serde_json::{Value, json};

use super::selector::Selector;
use super::{
    AppView, DEPLOYMENT_HEADER, all_apps, deployed, deployment_id, find_app, has_only, service,
    set, tasks,
};
use crate::call::{Call, Handled, name, ok};
use crate::error::Error;
use crate::submission::Reply;

pub(crate) fn serve(call: &Call<'_>, path: &[&str]) -> Handled {
    let find = |id| find_app(call.state, id);
    match (call.method(), path) {
        ("GET", []) => ok(&json!({"apps": list(call, None)?})),
        ("POST", []) => create(call),
        ("PUT" | "PATCH", []) => put_all(call),
        ("GET", [group @ .., "*"]) => {
            let group = (!group.is_empty()).then(|| name(group)).transpose()?;
            let apps = list(call, group.as_ref())?;
            ok(&json!({"*": apps}))
        }
        ("GET", [id @ .., "versions"]) if !id.is_empty() => {
            let versions = find(id)?.revisions.keys().rev().map(ToString::to_string);
            ok(&json!({"versions": Vec::from_iter(versions)}))
        }
        ("GET", [id @ .., "versions", version]) if !id.is_empty() => {
            show_version(find(id)?, version)
        }
        ("GET", [id @ .., "tasks"]) if !id.is_empty() => tasks::list(call, [find(id)?]),
        ("DELETE", [id @ .., "tasks"]) if !id.is_empty() => {
            tasks::kill_of_app(call, find(id)?, None)
        }
        ("DELETE", [id @ .., "tasks", task]) if !id.is_empty() => {
            tasks::kill_of_app(call, find(id)?, Some(task))
        }
        ("POST", [id @ .., "restart"]) => Ok(deployed(
            200,
            call.deploy(vec![Change::Restart(find(id)?.name.clone())])?,
        )),
        ("GET", id) => {
            let mut view = AppView::of(call);
            view.embed.tasks = true;
            ok(&json!({"app": view.show(find(id)?)}))
        }
        ("PUT" | "PATCH", id) => {
            let name = name(id)?;
            let status = if service(call.state, &name).is_some() {
                200
            } else {
                201
            };
            let (changes, found) = put(call, &name, call.body()?)?;
            Ok(deployed(status, call.deploy(changes)?).about(found))
        }
        ("DELETE", id) => {
            let changes = vec![Change::Remove(find(id)?.name.clone())];
            let (force, dry_run) = (call.flag("force", true)?, call.flag("dryRun", false)?);
            Ok(deployed(
                200,
                Request::Deploy {
                    changes,
                    force,
                    dry_run,
                },
            ))
        }
        _ => call.unknown(),
    }
}

fn list(call: &Call<'_>, group: Option<&Name>) -> Result<Value, Error> {
    let filter = |key| call.request.query(key).unwrap_or_default().to_lowercase();
    let (id, cmd, view) = (filter("id"), filter("cmd"), AppView::of(call));
    let selector = Selector::parse(call.request.query("label").unwrap_or_default())?;
    let is_wanted = |app: &&Workload| {
        let task = &app.spec().task;
        let command = match &task.command {
            Command::Shell(text) => text.as_str(),
            _ => "",
        };
        group.is_none_or(|group| app.name.is_within(group))
            && marathon::id(&app.name).to_lowercase().contains(&id)
            && command.to_lowercase().contains(&cmd)
            && selector.matches(&task.labels)
    };
    let apps = all_apps(call.state)
        .filter(is_wanted)
        .map(|it| view.show(it));
    Ok(Value::from_iter(apps))
}

fn show_version(app: &Workload, version: &str) -> Handled {
    let revision = version
        .parse::<Version>()
        .ok()
        .and_then(|it| app.revisions.get(&it));
    let unknown = || {
        Error::new(
            404,
            format!("App '/{}' does not exist in version {version}", app.name),
        )
    };
    ok(&marathon::app(app, revision.ok_or_else(unknown)?))
}

fn create(call: &Call<'_>) -> Handled {
    let found = call.settings().read_app(&call.body()?)?;
    let name = found.workloads.first().map(|it| it.name.clone());
    let name = name.ok_or_else(|| Error::field("/id", "is required"))?;
    let request = call.deploy(found.changes(Expect::Absent))?;
    if call.flag("dryRun", false)? {
        return Ok(deployed(200, request).about(found));
    }
    let reply = Reply::after(request, move |accepted, state| {
        let (id, embed) = (
            deployment_id(accepted),
            Embed {
                tasks: true,
                readiness: false,
            },
        );
        let mut app = state
            .workloads
            .get(&name)
            .map_or(json!({}), |it| app_with_state(it, embed));
        // Clients wait for this deployment, even if it has already ended.
        set(&mut app, "deployments", json!([{"id": id}]));
        let response = Response {
            status: 201,
            ..Response::json(&app)
        };
        response
            .with(DEPLOYMENT_HEADER, id)
            .with("Location", format!("/v2/apps/{name}"))
    });
    Ok(reply.about(found))
}

/// Reads the body of a `PUT` or `PATCH` for one app.
fn put(call: &Call<'_>, name: &Name, mut body: Value) -> Result<(Vec<Change>, Definitions), Error> {
    let (old, is_patch) = (service(call.state, name), call.method() == "PATCH");
    if is_patch {
        find_app(call.state, &[name.as_str()])?;
    }
    if has_only(&body, "version") {
        let version = body.get("version").and_then(|it| it.as_str()?.parse().ok());
        let wrong = || Error::field("/version", "must be one of the app's versions");
        let change = Change::Rollback(name.clone(), Some(version.ok_or_else(wrong)?));
        return Ok((vec![change], Definitions::default()));
    }
    // As in Marathon, the path names the app, whatever the body says.
    set(&mut body, "id", marathon::id(name));
    let (found, expect) = match old {
        Some(old) if is_patch || call.flag("partialUpdate", true)? => (
            call.settings().read_update(old, &body)?,
            Expect::Version(old.current.version),
        ),
        _ => (call.settings().read_app(&body)?, Expect::Anything),
    };
    Ok((found.changes(expect), found))
}

fn put_all(call: &Call<'_>) -> Handled {
    let Value::Array(apps) = call.body()? else {
        return Err(Error::field("", "must be a list of apps"));
    };
    let (mut changes, mut all) = (Vec::new(), Definitions::default());
    for (index, app) in apps.into_iter().enumerate() {
        let name = app.get("id").and_then(|it| it.as_str()?.parse().ok());
        let name =
            name.ok_or_else(|| Error::field(&format!("({index})/id"), "must be an app's ID"))?;
        let (more, found) = put(call, &name, app).map_err(|error| error.in_item(index))?;
        changes.extend(more);
        all.workloads.extend(found.workloads);
        all.warnings.extend(found.warnings);
    }
    Ok(deployed(200, call.deploy(changes)?).about(all))
}
