//! Shells in the containers of tasks, for the pages. The master translates between plain bytes and
//! the agent's API, so that browsers need to reach only the master.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::http_client::Endpoint as Address;
use client::http_client::fetch;
use daemon::refusal;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};
use http_body_util::{BodyExt, Limited};
use messages::binary;
use messages::v1::agent::{Call, ProcessIo, call, process_io};
use messages::v1::{self, TaskState, container_info, environment, tty_info};
use model::acls::Action;
use runtime::http::{
    Access, Help, Method, Published as Endpoint, Request, Responder, Response, StreamHead,
    StreamWriter,
};
use runtime::metrics::Description;
use runtime::recordio::{self, Decoder};
use runtime::{Context, Node};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use tracing::info;

use super::About;
use super::agent_files::{forwarded, unauthorized, unreachable};
use super::seen::{Seen, SeenTask};
use super::usage::requested_task;
use crate::actor::{Master, SharedSnapshot};

/// Maximum number of shells at the same time, and of requests with input.
const MAX_REQUESTS: usize = 64;
/// Maximum time for an agent to start a shell or to take input.
const AGENT_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum size of the input in one request, and of an agent's refusal.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Maximum size of a record of output.
const MAX_RECORD_BYTES: usize = 1 << 20;
/// Amount of output that may wait for a client before the shell has to wait, too.
const MAX_QUEUED_BYTES: usize = 256 << 10;
/// Time between looks at a client that reads slowly.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time of silence after which a zero byte is sent, so that proxies keep the connection.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
const TERMINAL_SIZE: tty_info::WindowSize = tty_info::WindowSize {
    rows: 24,
    columns: 120,
};
const PROTOBUF: HeaderValue = HeaderValue::from_static("application/x-protobuf");
const RECORDIO: HeaderValue = HeaderValue::from_static("application/recordio");
const METRICS: &[Description] = &[Description::gauge(
    "master/shells",
    "master_shells",
    "Shells that pages have opened in the containers of tasks.",
)];

/// The container of a task, and a request for its agent that lacks the body.
struct Target {
    address: Address,
    container: v1::ContainerId,
    request: http::Request<Bytes>,
}

pub(super) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Master>) {
    let start = Help::new(
        "Starts a shell in the container of a task.",
        "POST `?framework_id=&task_id=`. The response is its output, and names it in the header \
         `Mesos-Shell-Id`. The shell ends when the client leaves.",
    );
    let input = Help::new(
        "Sends input to a shell.",
        "POST the bytes to `?framework_id=&task_id=&shell_id=`.",
    );
    let [shells, inputs] = [(); 2].map(|()| Arc::new(Semaphore::new(MAX_REQUESTS)));
    let free = Arc::clone(&shells);
    let count = move || (MAX_REQUESTS - free.available_permits()) as f64;
    context.metrics().describe(METRICS);
    context.metrics().pull_gauge("master/shells", count);
    for (path, help, requests) in [("shell", start, shells), ("shell/input", input, inputs)] {
        let (published, about, node) = (published.clone(), about.clone(), context.node().clone());
        let endpoint = Endpoint::later(help, move |request, responder| {
            let seen = Seen::new(&published, Arc::default(), &request);
            let target = match target(&seen, &about, &request) {
                Ok(target) => target,
                Err(refusal) => return responder.answer(*refusal),
            };
            let Ok(permit) = Arc::clone(&requests).try_acquire_owned() else {
                let reason = format!("The master serves {MAX_REQUESTS} shells already.\n");
                return responder.answer(Response::text(503, reason));
            };
            let node = node.clone();
            tokio::task::spawn_local(async move {
                match path {
                    "shell" => run(&node, target, &request, responder).await,
                    _ => responder.answer(send_input(&node, target, &request).await),
                }
                drop(permit);
            });
        });
        context.publish(path, endpoint.gives(Access::Write));
    }
}

/// Decides whether the client may have a shell beside a task. The agent then decides, too.
///
/// Agents may trust whoever reaches them. So unless the master has rules for sessions, it
/// gives the client a shell only if it could run a task as the same user.
pub(super) fn authorize(
    seen: &Seen,
    about: &About,
    task: &SeenTask<'_>,
) -> Result<(), Box<Response>> {
    if seen.lacks_login(about) {
        let reason = "A shell needs a login, since frameworks need one. Start the master with \
                      --authenticate_http_readwrite, or use `mesos exec`.\n";
        return Err(Response::text(403, reason).into());
    }
    let sessions = Action::LaunchNestedContainerSessionsUnderParentWithUser;
    let mut actions = vec![
        sessions,
        Action::LaunchNestedContainerSessionsAsUser,
        Action::AttachContainersInput,
    ];
    if !seen.snapshot.acls.restricts(sessions) {
        actions.push(Action::RunTasks);
    }
    let authorized = actions.into_iter().try_for_each(|it| task.authorize(it));
    authorized.map_err(|error| refusal(&error).into())
}

fn target(seen: &Seen, about: &About, request: &Request) -> Result<Target, Box<Response>> {
    if *request.method() != Method::Post {
        return Err(Response::method_not_allowed(&["POST"], request.method().name()).into());
    }
    let task = requested_task(seen, request, &[])?;
    authorize(seen, about, &task)?;
    let statuses = task.task.statuses();
    let container = statuses
        .filter_map(|it| it.container_status?.container_id)
        .last();
    let runs = task.task.state() == TaskState::TaskRunning;
    let found = task.connected_agent().zip(container).filter(|_| runs);
    let absent = || {
        Response::text(
            409,
            "The task doesn't run, or its agent is not connected.\n",
        )
    };
    let (agent, container) = found.ok_or_else(absent)?;
    let address = agent.pid().address;
    let address = Address::new(address.ip().to_string(), address.port(), "/slave(1)/api/v1");
    let mut forwarded = forwarded(&seen.snapshot, about, &address, request);
    *forwarded.method_mut() = http::Method::POST;
    Ok(Target {
        address,
        container,
        request: forwarded,
    })
}

/// Starts a shell, and passes its output on until it ends or the client leaves.
async fn run(node: &Node, target: Target, request: &Request, responder: Responder) {
    let id = node.uuid().to_string();
    let (principal, task) = (request.principal(), request.query("task_id"));
    info!(principal, task, shell = id, "audit: a client opens a shell");
    let mut call = target.request;
    *call.body_mut() = binary::encode(&launch(nested(target.container, &id)));
    let headers = call.headers_mut();
    headers.insert(CONTENT_TYPE, PROTOBUF);
    headers.insert(ACCEPT, RECORDIO);
    headers.insert("message-accept", PROTOBUF);
    let (status, body) = match fetch::open(node, &target.address, call, AGENT_TIMEOUT).await {
        Ok(response) => (response.status(), response.into_body()),
        Err(error) => return responder.answer(unreachable(&error)),
    };
    if status != StatusCode::OK {
        let text = timeout(AGENT_TIMEOUT, Limited::new(body, MAX_BODY_BYTES).collect()).await;
        let text = text.ok().and_then(Result::ok).unwrap_or_default();
        return responder.answer(relay(status, &text.to_bytes()));
    }
    let headers = vec![
        ("Content-Type", "application/octet-stream".to_owned()),
        ("X-Content-Type-Options", "nosniff".to_owned()),
        ("Mesos-Shell-Id", id),
    ];
    let (closed, left) = oneshot::channel();
    let head = StreamHead {
        status: 200,
        headers,
    };
    let writer = responder.stream(head, Box::new(|| closed.send(()).unwrap_or_default()));
    // The agent ends the shell when its response is dropped.
    tokio::select! {
        _ = copy_output(body, &writer) => {}
        _ = left => {}
    }
}

/// Copies the data in an agent's records to a client. Returns when either has stopped.
async fn copy_output(
    mut body: impl BodyExt<Data = Bytes> + Unpin,
    writer: &StreamWriter,
) -> Option<()> {
    let mut decoder = Decoder::new(MAX_RECORD_BYTES);
    loop {
        match timeout(HEARTBEAT_INTERVAL, body.frame()).await {
            Ok(frame) => decoder.feed(frame?.ok()?.data_ref()?),
            Err(_) => writer.send("\0").ok()?,
        }
        while let Some(record) = decoder.next_record().ok()? {
            let message: ProcessIo = binary::decode_bytes(record).ok()?;
            while writer.queued() > MAX_QUEUED_BYTES {
                sleep(POLL_INTERVAL).await;
            }
            let data = message.data.and_then(|it| it.data);
            if let Some(data) = data.filter(|data| !data.is_empty()) {
                writer.send(data).ok()?;
            }
        }
    }
}

async fn send_input(node: &Node, target: Target, request: &Request) -> Response {
    let Some(id) = request.query("shell_id") else {
        return Response::text(400, "Expecting 'shell_id=value' in query.\n");
    };
    if request.body().len() > MAX_BODY_BYTES {
        return Response::text(
            413,
            format!("Send at most {MAX_BODY_BYTES} bytes at once.\n"),
        );
    }
    let mut call = target.request;
    *call.body_mut() = input(nested(target.container, id), request.body().clone());
    let headers = call.headers_mut();
    headers.insert(CONTENT_TYPE, RECORDIO);
    headers.insert("message-content-type", PROTOBUF);
    headers.insert(ACCEPT, PROTOBUF);
    match fetch::fetch(node, &target.address, call, AGENT_TIMEOUT, MAX_BODY_BYTES).await {
        Ok(response) => relay(response.status(), response.body()),
        Err(error) => unreachable(&error),
    }
}

/// Passes an agent's response on as plain text.
fn relay(status: StatusCode, text: &[u8]) -> Response {
    match status {
        StatusCode::UNAUTHORIZED => unauthorized(),
        _ => Response::text(status.as_u16(), String::from_utf8_lossy(text))
            .with("X-Content-Type-Options", "nosniff"),
    }
}

fn nested(parent: v1::ContainerId, id: &str) -> v1::ContainerId {
    v1::ContainerId {
        value: id.to_owned(),
        parent: Some(Box::new(parent)),
    }
}

fn launch(container_id: v1::ContainerId) -> Call {
    // The page shows lines and colours, but has no cursor that programs could move.
    let terminal = environment::Variable {
        name: "TERM".to_owned(),
        value: Some("dumb".to_owned()),
        ..Default::default()
    };
    let command = v1::CommandInfo {
        shell: Some(false),
        value: Some("/bin/sh".to_owned()),
        arguments: vec!["/bin/sh".to_owned()],
        environment: Some(v1::Environment {
            variables: vec![terminal],
        }),
        ..Default::default()
    };
    let container = v1::ContainerInfo {
        r#type: container_info::Type::Mesos.into(),
        tty_info: Some(v1::TtyInfo {
            window_size: Some(TERMINAL_SIZE),
        }),
        ..Default::default()
    };
    Call {
        r#type: Some(call::Type::LaunchNestedContainerSession.into()),
        launch_nested_container_session: Some(call::LaunchNestedContainerSession {
            container_id,
            command: Some(command),
            container: Some(container),
        }),
        ..Call::default()
    }
}

/// Returns the records that send data to a container.
fn input(container_id: v1::ContainerId, data: Bytes) -> Bytes {
    let first = call::AttachContainerInput {
        r#type: Some(call::attach_container_input::Type::ContainerId.into()),
        container_id: Some(container_id),
        ..Default::default()
    };
    let second = call::AttachContainerInput {
        r#type: Some(call::attach_container_input::Type::ProcessIo.into()),
        process_io: Some(ProcessIo {
            r#type: Some(process_io::Type::Data.into()),
            data: Some(process_io::Data {
                r#type: Some(process_io::data::Type::Stdin.into()),
                data: Some(data),
            }),
            ..ProcessIo::default()
        }),
        ..Default::default()
    };
    let record = |input| {
        recordio::encode(&binary::encode(&Call {
            r#type: Some(call::Type::AttachContainerInput.into()),
            attach_container_input: Some(input),
            ..Call::default()
        }))
    };
    [record(first), record(second)].concat().into()
}
