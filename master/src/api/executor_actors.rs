//! `/executor-actors`: the actors of a task's executor, read through its agent.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::http_client::Endpoint as Address;
use client::http_client::fetch;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use model::acls::Action;
use model::task_state::TaskStateExt as _;
use runtime::Context;
use runtime::http::{Help, Published as Endpoint, Request, Response};
use runtime_core::percent;
use tokio::sync::Semaphore;

use super::About;
use super::agent_files::{forwarded, unauthorized, unreachable};
use super::seen::Seen;
use super::usage::requested_task;
use crate::actor::{Master, SharedSnapshot};

/// Maximum number of requests to agents at the same time.
const MAX_REQUESTS: usize = 64;
/// Maximum time for an agent's response. An agent waits 5 seconds for its executor.
const AGENT_TIMEOUT: Duration = Duration::from_secs(8);
/// Maximum size of an agent's response.
const MAX_RESPONSE_BYTES: usize = 2 << 20;

pub(super) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Master>) {
    let (published, about, node) = (published.clone(), about.clone(), context.node().clone());
    let requests = Arc::new(Semaphore::new(MAX_REQUESTS));
    let help = Help::new(
        "The actors of a task's executor.",
        "`?framework_id=&task_id=`: as the agent's `/executor-actors`.",
    );
    let endpoint = Endpoint::later(help, move |request, responder| {
        let seen = Seen::new(&published, Arc::default(), &request);
        let address = match address(&seen, &request) {
            Ok(address) => address,
            Err(refusal) => return responder.answer(*refusal),
        };
        let Ok(permit) = Arc::clone(&requests).try_acquire_owned() else {
            let text = format!("{MAX_REQUESTS} executors are being asked already. Try again.\n");
            return responder.answer(Response::text(503, text));
        };
        let (node, request) = (
            node.clone(),
            forwarded(&seen.snapshot, &about, &address, &request),
        );
        tokio::task::spawn_local(async move {
            let response =
                fetch::fetch(&node, &address, request, AGENT_TIMEOUT, MAX_RESPONSE_BYTES).await;
            responder.answer(response.map_or_else(|error| unreachable(&error), relay));
            drop(permit);
        });
    });
    context.publish("executor-actors", endpoint);
}

/// Returns the agent's endpoint for the requested task, if the client may see its container.
fn address(seen: &Seen, request: &Request) -> Result<Address, Box<Response>> {
    let task = requested_task(seen, request, &[Action::ViewContainers])?;
    if task.task.state().is_terminal() {
        return Err(
            Response::text(409, "The task has ended, so it has no executor to show.\n").into(),
        );
    }
    let absent = || Response::text(409, "The task's agent is not connected.\n");
    let agent = task.connected_agent().ok_or_else(absent)?.pid().address;
    let path = format!(
        "/slave(1)/executor-actors?framework_id={}&task_id={}",
        percent::encode(task.task.framework().as_str()),
        percent::encode(task.task.id().as_str()),
    );
    Ok(Address::new(agent.ip().to_string(), agent.port(), path))
}

/// Passes an agent's response on, but never as HTML, which would run with the rights of the master's pages.
fn relay(response: http::Response<Bytes>) -> Response {
    let is_json = response
        .headers()
        .get(CONTENT_TYPE)
        .is_some_and(|it| it == "application/json");
    let (status, body) = (response.status(), response.into_body());
    let response = match status {
        StatusCode::OK if is_json => Response::json_bytes(body),
        StatusCode::UNAUTHORIZED => unauthorized(),
        // An agent may serve its page for an unknown path.
        StatusCode::OK | StatusCode::NOT_FOUND => Response::text(
            501,
            "This executor can't be shown: its agent is of Apache Mesos, or of an earlier release.\n",
        ),
        _ => Response::text(status.as_u16(), String::from_utf8_lossy(&body)),
    };
    response.with("X-Content-Type-Options", "nosniff")
}
