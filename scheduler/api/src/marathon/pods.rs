//! `/v2/pods`.

use std::collections::BTreeSet;

use runtime::http::Response;
use scheduler_core::Version;
use scheduler_core::request::{Change, Expect};
use scheduler_core::state::{Instance, State, Workload};
use scheduler_formats::marathon::{self, pod_instance, pod_status};
use serde_json::Value;

use super::{DEPLOYMENT_HEADER, deployed, deployment_id, tasks};
use crate::call::{Call, Handled, ok};
use crate::error::Error;
use crate::submission::Reply;

pub(crate) fn serve(call: &Call<'_>, segments: &[&str]) -> Handled {
    // A path is `shop/web::versions/VERSION`, or some of these parts.
    let path = segments.join("/");
    let (id, action) = path.split_once("::").unwrap_or((&path, ""));
    let (action, argument) = action.split_once('/').unwrap_or((action, ""));
    let all = || call.state.services().filter(|it| it.spec().is_pod());
    let pod = || find(call.state, id);
    match (call.method(), id, action, argument) {
        ("GET", "", "", "") => ok(&Value::from_iter(all().map(current))),
        ("GET", "", "status", "") => {
            ok(&Value::from_iter(all().map(|it| pod_status(it, call.now))))
        }
        ("POST", "", "", "") => store(call, None),
        ("GET", _, "", "") => ok(&current(pod()?)),
        ("GET", _, "status", "") => ok(&pod_status(pod()?, call.now)),
        ("GET", _, "versions", "") => {
            let versions = pod()?.revisions.keys().rev();
            ok(&Vec::from_iter(versions.map(ToString::to_string)))
        }
        ("GET", _, "versions", version) => show_version(pod()?, version),
        ("PUT", _, "", "") => store(call, Some(id)),
        ("DELETE", _, "", "") => {
            let changes = vec![Change::Remove(pod()?.name.clone())];
            Ok(deployed(202, call.deploy(changes)?))
        }
        ("DELETE", _, "instances", "") => kill_listed(call, pod()?),
        ("DELETE", _, "instances", instance) => {
            let (pod, instance) = (pod()?, find_instance(pod()?, instance)?);
            let body = pod_instance(pod, instance, call.now);
            tasks::kill(call, vec![instance.id.to_string()], body)
        }
        _ => call.unknown(),
    }
}

fn find<'a>(state: &'a State, id: &str) -> Result<&'a Workload, Error> {
    let found = id.parse().ok().and_then(|name| state.workload(&name));
    let found = found.filter(|it| it.spec().is_pod());
    found.ok_or_else(|| Error::new(404, format!("Pod '/{id}' does not exist")))
}

fn find_instance<'a>(pod: &'a Workload, id: &str) -> Result<&'a Instance, Error> {
    let unknown = || Error::new(404, format!("Instance '{id}' does not exist"));
    Ok(pod.instances.get(id).ok_or_else(unknown)?)
}

pub(super) fn current(pod: &Workload) -> Value {
    marathon::pod(pod, &pod.current)
}

fn show_version(pod: &Workload, version: &str) -> Handled {
    let revision = version.parse::<Version>().ok();
    let revision = revision.and_then(|it| pod.revisions.get(&it));
    let message = format!("Pod '/{}' does not exist in version {version}", pod.name);
    let revision = revision.ok_or_else(|| Error::new(404, message))?;
    ok(&marathon::pod(pod, revision))
}

/// Creates a pod, or puts one at the `id` of the path.
fn store(call: &Call<'_>, id: Option<&str>) -> Handled {
    let found = call.settings().read_pod(&call.body()?)?;
    let name = found.workloads.first().map(|it| it.name.clone());
    let name = name.ok_or_else(|| Error::field("/id", "is required"))?;
    let (status, expect) = match id {
        None => (201, Expect::Absent),
        Some(id) if id == name.as_str() => (200, Expect::Anything),
        Some(id) => {
            let message = format!("'/{id}' does not match the definition's ID, '/{name}'");
            return Err(Error::new(400, message));
        }
    };
    let request = call.deploy(found.changes(expect))?;
    if call.flag("dryRun", false)? {
        return Ok(deployed(200, request).about(found));
    }
    let reply = Reply::after(request, move |accepted, state| {
        let pod = state.workloads.get(&name).map(|it| current(it));
        let response = Response {
            status,
            ..Response::json(&pod)
        };
        response
            .with(DEPLOYMENT_HEADER, deployment_id(accepted))
            .with("Location", format!("/v2/pods/{name}"))
    });
    Ok(reply.about(found))
}

fn kill_listed(call: &Call<'_>, pod: &Workload) -> Handled {
    let ids: BTreeSet<String> = serde_json::from_value(call.body()?)
        .map_err(|_| Error::field("", "must be a list of instance IDs"))?;
    let show = |id: &String| Ok(pod_instance(pod, find_instance(pod, id)?, call.now));
    let body = ids.iter().map(show).collect::<Result<Value, Error>>()?;
    tasks::kill(call, ids.into_iter().collect(), body)
}
