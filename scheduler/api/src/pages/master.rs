//! The usage and the output of tasks, and the names of machines, which the master knows.
//!
//! The scheduler asks with its client's credentials and never with its own. So a client gets only what
//! the rules of both daemons allow.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use http::header::AUTHORIZATION;
use model::usage::ClusterUsage;
use runtime::Node;
use runtime::http::{Help, Request, Response};
use runtime_core::percent;
use scheduler_batch::api::State;
use scheduler_core::backend::Backend;
use scheduler_core::state::Workload;
use scheduler_formats::status::VolumeStatus;

use super::batches;
use super::{Usage, workload};
use crate::Route;
use crate::error::Error;
use crate::submission::LeaderMailbox;

/// Maximum time that a page waits for the usage, or for names. It asks again when it renews itself.
const USAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time for a part of the output. The master waits 10 seconds for the agent.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(12);
/// Maximum size of the master's response.
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// Maximum number of hosts whose names a page asks for. It shows further ones as they are.
const MAX_NAMED_HOSTS: usize = 200;
/// Maximum number of tasks whose usage the master lists.
pub(super) const MAX_MEASURED_TASKS: usize = 1000;

/// Returns the usage of the tasks on a workload's page. Other pages have none.
pub(super) async fn usage(
    backend: &dyn Backend,
    node: &Node,
    request: &Request,
) -> Result<Usage, String> {
    let workload = requested_workload(backend, request, "ui/");
    let tasks = workload.iter().flat_map(|it| it.tasks());
    let count = tasks.flat_map(|it| it.task_ids()).count();
    let Some(workload) = workload.filter(|_| count > 0) else {
        return Ok(Usage::new());
    };
    let name = percent::encode(workload.name.as_str());
    let target = format!("usage?name={name}&limit={}", count.min(MAX_MEASURED_TASKS));
    let body = ask(
        backend,
        node,
        request,
        &in_own_framework(backend, target),
        USAGE_TIMEOUT,
    )
    .await;
    let body = body.map_err(|error| error.message)?;
    let usage: ClusterUsage = serde_json::from_slice(&body)
        .map_err(|error| format!("The master's answer can't be read: {error}."))?;
    let tasks = usage.tasks.into_iter();
    Ok(tasks.map(|it| (it.task_id.clone(), it)).collect())
}

/// Returns the names of machines by their hosts, if the page lists ended runs, volumes or commands. Without an answer it
/// has none, and the page shows the hosts.
pub(super) async fn machines(
    backend: &dyn Backend,
    node: &Node,
    request: &Request,
    batches: &batches::Shown,
) -> HashMap<String, String> {
    let state = backend.snapshot();
    let commands = batches.commands.iter();
    let mut hosts: BTreeSet<_> = commands
        .filter_map(|command| command.host.clone())
        .collect();
    let shown = request.path().strip_prefix("ui/");
    if let Some(Ok(name)) = shown.map(|path| workload::split_name(path).0.parse()) {
        let all = state.workloads.values();
        for workload in all.filter(|workload| workload.name.is_within(&name)) {
            hosts.extend(
                workload
                    .runs
                    .history
                    .iter()
                    .filter_map(|run| run.host.clone()),
            );
            hosts.extend(
                VolumeStatus::of(workload, &state)
                    .into_iter()
                    .map(|volume| volume.host),
            );
        }
    }
    if hosts.is_empty() {
        return HashMap::new();
    }
    let hosts: Vec<_> = hosts.into_iter().take(MAX_NAMED_HOSTS).collect();
    let target = format!("ui/names?hosts={}", percent::encode(&hosts.join(",")));
    let body = ask(backend, node, request, &target, USAGE_TIMEOUT).await;
    serde_json::from_slice(&body.unwrap_or_default()).unwrap_or_default()
}

pub(super) fn output_route(backend: Arc<dyn Backend>, leader: LeaderMailbox) -> Route {
    Route {
        path: "output",
        help: Help::new(
            "Reads a part of a task's output, for the pages.",
            "`/output/NAME?task=ID&file=stdout|stderr&offset=`, or `command=NUMBER` of a batch: as the master's `/files/read`. \
             Without a file, and with `lines=` or `cursor=`: as its `/files/output`.",
        ),
        is_open: false,
        serve: Arc::new(move |request, responder| {
            let (backend, leader) = (Arc::clone(&backend), leader.clone());
            tokio::task::spawn_local(async move {
                let response = match output(&*backend, &leader, &request).await {
                    Ok(body) => Response::json_bytes(body),
                    Err(error) => Response::text(error.status, error.message),
                };
                responder.answer(response.with("X-Content-Type-Options", "nosniff"));
            });
        }),
    }
}

async fn output(
    backend: &dyn Backend,
    leader: &LeaderMailbox,
    request: &Request,
) -> Result<Bytes, Error> {
    let sandbox = match request.query("command") {
        Some(_) => sandbox_of_command(backend, leader, request).await,
        None => sandbox_of_task(backend, request),
    };
    let sandbox =
        sandbox.ok_or_else(|| Error::new(404, "The scheduler doesn't know this task."))?;
    let value = |name| request.query(name).map(percent::encode);
    let target = match (request.query("file").unwrap_or_default(), value("cursor")) {
        (file @ ("stdout" | "stderr"), _) => {
            format!(
                "files/read?offset={}&{sandbox}{file}",
                value("offset").as_deref().unwrap_or("0")
            )
        }
        ("", Some(cursor)) => format!("files/output?cursor={cursor}&{sandbox}"),
        ("", None) => format!(
            "files/output?lines={}&{sandbox}",
            value("lines").as_deref().unwrap_or("0")
        ),
        _ => return Err(Error::new(400, "'file' is stdout or stderr.")),
    };
    let result = ask(backend, &leader.node, request, &target, OUTPUT_TIMEOUT).await;
    result.map_err(|error| match error.status {
        404 => Error::new(
            404,
            "There is no output. The task has not started, its agent is away, or it has ended too long ago.",
        ),
        _ => error,
    })
}

/// Returns the query for the sandbox of a workload's task. A file's name completes it.
fn sandbox_of_task(backend: &dyn Backend, request: &Request) -> Option<String> {
    let id = request.query("task")?;
    let has_task = |it: &Arc<Workload>| workload::known_tasks(it).any(|it| it.as_str() == id);
    let workload = requested_workload(backend, request, "output/").filter(has_task)?;
    let by_id = || in_own_framework(backend, format!("task_id={}", percent::encode(id))) + "&path=";
    Some(sandbox_of_run(backend, &workload, id).unwrap_or_else(by_id))
}

/// The same for the running or last task of a batch's command.
async fn sandbox_of_command(
    backend: &dyn Backend,
    leader: &LeaderMailbox,
    request: &Request,
) -> Option<String> {
    let command = batches::read(backend, leader, "output", request)
        .await
        .chosen?;
    let task = command.task()?;
    if command.state == State::Running {
        let ids = [&task.framework_id.value, &task.task_id.value].map(|it| percent::encode(it));
        return Some(format!("framework_id={}&task_id={}&path=", ids[0], ids[1]));
    }
    let (agent, path) = (
        percent::encode(&task.agent_id.value),
        model::sandbox::path(&task),
    );
    Some(format!("agent_id={agent}&path={}/", percent::encode(&path)))
}

/// Limits a query to the scheduler's framework.
fn in_own_framework(backend: &dyn Backend, query: String) -> String {
    let framework = backend.snapshot().framework_id.clone();
    let framework = framework.as_ref().map_or("", |it| it.as_str());
    format!("{query}&framework_id={}", percent::encode(framework))
}

/// Returns the query for the sandbox of a job's ended task, which the master may have forgotten. A file's name completes it.
fn sandbox_of_run(backend: &dyn Backend, workload: &Workload, id: &str) -> Option<String> {
    let runs = &workload.runs;
    let last = runs
        .history
        .iter()
        .filter_map(|it| it.task_id.as_ref().zip(it.agent_id.as_ref()));
    let failure = workload.last_failure.iter().filter(|_| runs.total > 0);
    let mut ended = last.chain(failure.map(|it| (&it.task_id, &it.agent_id)));
    let (task, agent) = ended.find(|it| it.0.as_str() == id)?;
    let framework = backend.snapshot().framework_id.clone()?;
    let path = format!("/frameworks/{framework}/executors/{task}/runs/latest");
    let (agent, path) = (percent::encode(agent.as_str()), percent::encode(&path));
    Some(format!("agent_id={agent}&path={path}/"))
}

/// Returns the workload that the path names after `prefix`, if the client may see it.
fn requested_workload(
    backend: &dyn Backend,
    request: &Request,
    prefix: &str,
) -> Option<Arc<Workload>> {
    let (name, _) = workload::split_name(request.path().strip_prefix(prefix)?);
    let name = name.parse().ok()?;
    let workload = backend.snapshot().workloads.get(&name).cloned();
    workload.filter(|_| backend.rights(request.principal()).may_view(&name))
}

/// Reads a path below `/master/`, with the client's login.
async fn ask(
    backend: &dyn Backend,
    node: &Node,
    request: &Request,
    target: &str,
    timeout: Duration,
) -> Result<Bytes, Error> {
    let absent = || Error::new(503, "The scheduler is not connected to a master.");
    let url = backend.info().master_url.ok_or_else(absent)?;
    let failed = |error: &dyn std::fmt::Display| {
        Error::new(502, format!("Can't read from the master: {error}."))
    };
    let endpoint = Endpoint::at(
        url.trim_start_matches("http://").trim_end_matches('/'),
        format!("/master/{target}"),
    );
    let endpoint = endpoint.map_err(|error| failed(&error))?;
    let mut question = http::Request::new(Bytes::new());
    if let Some(Ok(credentials)) = request.header("authorization").map(str::parse) {
        question.headers_mut().insert(AUTHORIZATION, credentials);
    }
    let client = Client::new(node.clone(), None)
        .with_timeout(timeout)
        .with_max_response_bytes(MAX_RESPONSE_BYTES);
    let response = client.send(&endpoint, question).await;
    let response = response.map_err(|error| failed(&error))?;
    match response.status().as_u16() {
        200 => Ok(response.into_body()),
        // After a 401 the browser would ask for another login at the scheduler.
        401 => Err(Error::new(
            403,
            "The master needs a login. Use the same one for both daemons, or open the instance's own page.",
        )),
        410 => Err(Error::new(
            410,
            String::from_utf8_lossy(response.body()).trim(),
        )),
        status => {
            let text = String::from_utf8_lossy(response.body());
            let status = if matches!(status, 400..500) {
                status
            } else {
                502
            };
            Err(Error::new(
                status,
                format!("The master refuses: {}", text.trim()),
            ))
        }
    }
}
