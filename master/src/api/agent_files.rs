//! Files of agents, read through the master, so that browsers and tools need to reach only the master.

mod access;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::http_client::fetch::{self, FetchError};
use client::http_client::{Authorization, Endpoint as Address};
use daemon::refusal;
use http::HeaderValue;
use http::header::{AUTHORIZATION, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use http_body_util::BodyExt as _;
use master_core::Snapshot;
use model::acls::Action;
use model::sandbox;
use runtime::http::{Help, Published as Endpoint, Request, Responder, Response};
use runtime::{Context, Node};
use runtime_core::percent;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::access::Access;
use super::seen::Seen;
use super::usage::requested_task;
use super::{About, agent_name};
use crate::actor::{Master, SharedSnapshot};

/// Maximum number of requests to agents at the same time, for each endpoint. So downloads that nobody
/// reads can't block the others.
const MAX_REQUESTS: usize = 64;
/// Maximum time for an agent's response.
const AGENT_TIMEOUT: Duration = Duration::from_secs(10);
const JSON: &str = "application/json";
/// Maximum size of a directory listing or a part of a file, in bytes.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

pub(crate) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Master>) {
    let endpoints = [
        (
            "files/browse",
            "Lists a directory on an agent.",
            "`?agent_id=&path=`: as the agent's `/files/browse`.",
        ),
        (
            "files/read",
            "Reads a part of a file on an agent.",
            "`?agent_id=&path=&offset=&length=`: as the agent's `/files/read`. With \
             `framework_id=&task_id=` for `agent_id=`, the path starts in that task's sandbox.",
        ),
        (
            "files/output",
            "Reads a task's output in order, with its times.",
            "`?agent_id=&path=`, or `?framework_id=&task_id=&path=`: as the agent's `/files/output`.",
        ),
        (
            "files/download",
            "Downloads a file from an agent.",
            "`?agent_id=&path=`: as the agent's `/files/download`.",
        ),
    ];
    for (path, summary, description) in endpoints {
        let (published, about, node) = (published.clone(), about.clone(), context.node().clone());
        let requests = Arc::new(Semaphore::new(MAX_REQUESTS));
        let endpoint = Endpoint::later(
            Help::new(summary, description),
            move |request, responder| {
                let (address, access) = match address(&published, path, &request) {
                    Ok(found) => found,
                    Err(response) => return responder.answer(*response),
                };
                let Ok(permit) = Arc::clone(&requests).try_acquire_owned() else {
                    let reason = "Too many files are being read from agents. Try again";
                    return responder.answer(Response::text(503, reason));
                };
                let request = forwarded(&published.load(), &about, &address, &request);
                let node = node.clone();
                tokio::task::spawn_local(async move {
                    if path == "files/download" {
                        download(&node, &address, request, access, responder, permit).await;
                    } else {
                        responder.answer(read(&node, &address, request, access).await);
                    }
                });
            },
        );
        context.publish(path, endpoint);
    }
}

/// Returns an empty request for an agent, with the client's credentials if agents may see them.
/// They may not if everybody can register an agent. Agents with certificates get a secret that is valid only there.
pub(super) fn forwarded(
    snapshot: &Snapshot,
    about: &About,
    agent: &Address,
    request: &Request,
) -> http::Request<Bytes> {
    let credentials = request.header("authorization").and_then(|header| {
        if about.certifies_agents {
            let (principal, secret) = daemon::basic_credentials(header)?;
            let scoped = Authorization::scoped(&principal, &secret, Vec::new());
            return scoped.ok()?.header_for(agent.host());
        }
        let trusts_agents = about.trusts_agents && snapshot.acls.restricts(Action::RegisterAgents);
        HeaderValue::from_str(header).ok().filter(|_| trusts_agents)
    });
    let mut request = http::Request::new(Bytes::new());
    request
        .headers_mut()
        .extend(credentials.map(|credentials| (AUTHORIZATION, credentials)));
    request
}

/// Returns the address of the requested file and the client's access to it, or the error response.
fn address(
    published: &SharedSnapshot,
    path: &str,
    request: &Request,
) -> Result<(Address, Access), Box<Response>> {
    let missing = |name: &str| Response::text(400, format!("Expecting '{name}=value' in query.\n"));
    let file = request.query("path").ok_or_else(|| missing("path"));
    let (agent, file) = match (request.query("agent_id"), request.query("task_id")) {
        (Some(agent), _) => (agent.to_owned(), file?.to_owned()),
        (None, Some(_)) => {
            let seen = Seen::new(published, Arc::default(), request);
            let task = requested_task(&seen, request, &[])?.task.to_proto();
            let file = format!("{}/{}", sandbox::path(&task), file?);
            (task.agent_id.value, file)
        }
        (None, None) => return Err(missing("agent_id").into()),
    };
    let (agent, file) = (agent.as_str(), file.as_str());
    let snapshot = published.load();
    let access =
        Access::to(&snapshot, request.principal(), file).map_err(|error| refusal(&error))?;
    let address = access::locate(&snapshot, &agent_name::resolve(&snapshot, agent)?, file)?;
    let mut target = format!("/{path}?path={}", percent::encode(file));
    for name in ["offset", "length", "file", "lines", "since", "cursor"] {
        if let Some(value) = request.query(name) {
            target.push_str(&format!("&{name}={}", percent::encode(value)));
        }
    }
    let address = Address::new(address.ip().to_string(), address.port(), target);
    Ok((address, access))
}

async fn read(
    node: &Node,
    address: &Address,
    request: http::Request<Bytes>,
    access: Access,
) -> Response {
    let response = fetch::fetch(node, address, request, AGENT_TIMEOUT, MAX_RESPONSE_BYTES).await;
    match response.map(|it| access.check(it)) {
        Ok(Err(refusal)) => *refusal,
        Ok(Ok(response)) => {
            // Not all that the agent says: HTML would run with the rights of the master's pages.
            let is_json = header(&response, CONTENT_TYPE).is_some_and(|it| it.starts_with(JSON));
            let media = if is_json { JSON } else { "text/plain" };
            Response::of(response.status().as_u16(), media, response.body().clone())
                .with("X-Content-Type-Options", "nosniff")
        }
        Err(error) => unreachable(&error),
    }
}

/// Passes a file on while the agent sends it.
async fn download(
    node: &Node,
    address: &Address,
    request: http::Request<Bytes>,
    access: Access,
    responder: Responder,
    permit: OwnedSemaphorePermit,
) {
    let response = fetch::open(node, address, request, AGENT_TIMEOUT).await;
    let response = match response.map(|it| access.check(it)) {
        Ok(Err(refusal)) => return responder.answer(*refusal),
        Ok(Ok(response)) => response,
        Err(error) => return responder.answer(unreachable(&error)),
    };
    let status = response.status().as_u16();
    let disposition = header(&response, CONTENT_DISPOSITION).map(str::to_owned);
    let length = header(&response, CONTENT_LENGTH).and_then(|length| length.parse().ok());
    let mut body = response.into_body();
    let mut answer = Response::chunked("application/octet-stream", |mut writer| async move {
        let _permit = permit;
        while let Some(Ok(frame)) = body.frame().await {
            if let Ok(data) = frame.into_data() {
                // Never fails, since the writer only keeps the bytes.
                let _ = std::io::Write::write_all(&mut writer, &data);
                writer.pause().await;
            }
        }
        writer
    });
    answer.status = status;
    if let Some(length) = length {
        answer = answer.with_length(length);
    }
    if let Some(disposition) = disposition {
        answer = answer.with("Content-Disposition", disposition);
    }
    responder.answer(answer);
}

fn header<B>(response: &http::Response<B>, name: http::HeaderName) -> Option<&str> {
    response.headers().get(name)?.to_str().ok()
}

/// Returns the response if the agent does not accept the client. Another login at the master would not help.
pub(super) fn unauthorized() -> Response {
    let text = "The agent asks for credentials. The master passes on those of its clients only with \
                --authenticate_agents and a rule for register_agents, and the agent has to know them.\n";
    Response::text(403, text)
}

pub(super) fn unreachable(error: &FetchError) -> Response {
    Response::text(502, format!("Can't read from the agent: {error}\n"))
}
