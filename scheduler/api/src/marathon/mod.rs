//! `/v2`: Marathon's API. Apps and pods are services.

pub(crate) mod apps;
pub(crate) mod deployments;
pub(crate) mod events;
mod group_members;
mod group_versions;
pub(crate) mod groups;
pub(crate) mod info;
pub(crate) mod pods;
mod selector;
pub(crate) mod tasks;

use runtime::http::Response;
use scheduler_core::request::{Accepted, Request};
use scheduler_core::state::{State, Workload};
use scheduler_core::{Name, Timestamp};
use scheduler_formats::marathon::{self, Embed};
use serde_json::{Value, json};

use crate::call::{Call, parameters};
use crate::error::Error;
use crate::submission::Reply;

/// The header that names a change's deployment.
const DEPLOYMENT_HEADER: &str = "Marathon-Deployment-Id";

fn service<'a>(state: &'a State, name: &Name) -> Option<&'a Workload> {
    state.workload(name).filter(|it| is_app(it))
}

fn is_app(workload: &Workload) -> bool {
    workload.spec().service().is_some() && !workload.spec().is_pod()
}

fn all_apps(state: &State) -> impl Iterator<Item = &Workload> {
    state.services().filter(|it| is_app(it))
}

fn find_app<'a>(state: &'a State, path: &[&str]) -> Result<&'a Workload, Error> {
    let id = path.join("/");
    let found = id.parse().ok().and_then(|name| service(state, &name));
    found.ok_or_else(|| Error::new(404, format!("App '/{id}' does not exist")))
}

/// The optional parts of the apps in a response.
#[derive(Clone, Copy)]
struct AppView {
    embed: Embed,
    /// The time for the ages in `taskStats`, if those are wanted.
    stats: Option<Timestamp>,
}

impl AppView {
    /// Reads the `embed` parameters, whose prefixes are interchangeable.
    fn of(call: &Call<'_>) -> Self {
        let all = parameters(call.request, "embed");
        let has = |part| all.iter().any(|it| it.rsplit('.').next() == Some(part));
        Self {
            embed: Embed {
                tasks: has("tasks") || has("failures"),
                readiness: has("readiness"),
            },
            stats: has("taskStats").then_some(call.now),
        }
    }

    fn show(self, workload: &Workload) -> Value {
        let mut app = marathon::app_with_state(workload, self.embed);
        if let Some(now) = self.stats {
            set(&mut app, "taskStats", marathon::task_stats(workload, now));
        }
        app
    }
}

fn deployment_id(accepted: &Accepted) -> &str {
    accepted.deployment.as_ref().map_or("", |it| it.id.as_str())
}

/// Submits a request, and answers with its deployment. A dry run is answered with the steps.
fn deployed(status: u16, request: Request) -> Reply {
    let is_dry_run = matches!(request, Request::Deploy { dry_run: true, .. });
    Reply::after(request, move |accepted, state| {
        if is_dry_run {
            let steps = accepted.deployment.as_deref();
            let steps = steps.map(|it| marathon::steps_in(it, state));
            return Response::json(&json!({"steps": steps.unwrap_or_default()}));
        }
        let id = deployment_id(accepted);
        let body = json!({"version": accepted.version.to_string(), "deploymentId": id});
        Response {
            status,
            ..Response::json(&body)
        }
        .with(DEPLOYMENT_HEADER, id)
    })
}

/// Returns whether a body sets nothing but `key`, apart from its ID.
fn has_only(body: &Value, key: &str) -> bool {
    let entries = body.as_object().into_iter().flatten();
    let set = entries.filter(|(name, value)| *name != "id" && !value.is_null());
    set.map(|(name, _)| name).eq([key])
}

fn set(object: &mut Value, key: &str, value: impl Into<Value>) {
    if let Some(object) = object.as_object_mut() {
        object.insert(key.to_owned(), value.into());
    }
}
