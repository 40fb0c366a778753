//! `/v1/batches`: parses the requests that `scheduler_batch::api` lists, and passes them to the actor of the batches.

use std::sync::Arc;

use client::scheduler::RefusalCode;
use runtime::http::{Help, Request, Response};
use runtime::local_message;
use scheduler_batch::Needs;
use scheduler_batch::api::{Cancellation, MAX_PAGE, Submission};
use scheduler_batch::definition::CommandList;
use scheduler_batch::host::{self, Answer, BatchRequest, Refusal, Reply};
use scheduler_core::access::Rights;
use scheduler_core::backend::Backend;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

use crate::audit::Entry;
use crate::call::{Call, parameters};
use crate::error::{Dialect, Error};
use crate::submission::LeaderMailbox;
use crate::{Route, with_call};

/// The name of the actor that takes a [`BatchCall`].
pub const BATCHES: &str = "batch-host";

const PATH: &str = "v1/batches";

/// Maximum size of a submission besides its list. Those parts take more memory once they are parsed.
const MAX_SETTINGS_BYTES: usize = 2 << 20;

/// A client's request about detached batches.
#[derive(Debug)]
pub struct BatchCall {
    /// The request.
    pub request: host::Request,
    /// The client's rights.
    pub rights: Box<Rights>,
    /// Receives the answer once all that it tells is stored. Dropped if the scheduler fails before.
    pub reply: oneshot::Sender<Answer>,
}

local_message!(BatchCall = "scheduler.BatchCall");

pub(crate) fn route(backend: &Arc<dyn Backend>, leader: &LeaderMailbox) -> Route {
    let (backend, leader) = (Arc::clone(backend), leader.clone());
    Route {
        path: PATH,
        help: Help::new(
            "Lists and changes detached batches.",
            "See docs/run/batches.md.",
        ),
        is_open: false,
        serve: Arc::new(move |request, responder| {
            let (backend, leader) = (Arc::clone(&backend), leader.clone());
            tokio::task::spawn_local(async move {
                let entry = Entry::new(&request);
                match serve(&*backend, &leader, &request).await {
                    Ok(Reply::Removed) => {
                        entry.batch_changed(None);
                        responder.answer(Response::empty(204));
                    }
                    Ok(Reply::Batch(status)) => {
                        entry.batch_changed(Some(&status.name));
                        responder.answer(Response::json(&status));
                    }
                    Ok(list) => leader
                        .node
                        .compute_response(responder, move || Response::json(&list)),
                    Err(error) => {
                        entry.refused(&error);
                        responder.answer(error.response(Dialect::Native));
                    }
                }
            });
        }),
    }
}

async fn serve(
    backend: &dyn Backend,
    leader: &LeaderMailbox,
    request: &Request,
) -> Result<Reply, Error> {
    let parsed = with_call(backend, leader, PATH, request, parse)?;
    ask(leader, backend.rights(request.principal()), parsed).await
}

/// Returns the actor's answer to a request.
pub(crate) async fn ask(
    leader: &LeaderMailbox,
    rights: Rights,
    request: host::Request,
) -> Result<Reply, Error> {
    let ((reply, answer), rights) = (oneshot::channel(), Box::new(rights));
    let call = BatchCall {
        request,
        rights,
        reply,
    };
    (leader.node).send_local(&leader.from, &leader.node.pid(BATCHES), call);
    // All of these requests may be repeated.
    let answer = answer
        .await
        .map_err(|_| Error::new(503, "The scheduler has failed: try again"))?;
    answer.map_err(|refusal| {
        let error = |status| Error::new(status, refusal.to_string());
        match refusal {
            Refusal::Unknown => error(404),
            Refusal::Forbidden(_) => error(403),
            Refusal::Limit(_) => error(403).with_code(RefusalCode::Limit),
            Refusal::Invalid(_) => error(422),
            Refusal::Conflict(_) => error(409),
            Refusal::LimitsUnknown => error(503),
        }
    })
}

fn parse(call: &Call<'_>, path: &[&str]) -> Result<host::Request, Error> {
    if call.flag("dryRun", false)? {
        return Err(Error::new(
            400,
            "'dryRun' works only for changes of definitions",
        ));
    }
    let Some((id, rest)) = path.split_first() else {
        let agents = parameters(call.request, "uncollected_on");
        return match call.method() {
            "GET" if !agents.is_empty() => Ok(host::Request::Uncollected(agents)),
            "GET" => Ok(host::Request::List(parameters(call.request, "name"))),
            "POST" => Ok(host::Request::Submit(Box::new(submission(call)?))),
            _ => Err(call.unsupported()),
        };
    };
    let request = match (call.method(), rest) {
        ("GET", []) => BatchRequest::Status,
        ("DELETE", []) => BatchRequest::Remove,
        ("GET", ["commands"]) => BatchRequest::Commands {
            from: call.parameter("from")?.unwrap_or(1),
            limit: call.parameter("limit")?.unwrap_or(MAX_PAGE),
            state: call.parameter("state")?,
        },
        ("GET", ["results"]) => BatchRequest::Results(call.parameter("after")?.unwrap_or_default()),
        ("POST", ["cancel"]) => BatchRequest::Cancel(match call.parameter("command")? {
            Some(number) => Cancellation::One(number),
            None if call.flag("waiting", false)? => Cancellation::Waiting,
            None => Cancellation::All,
        }),
        ("POST", ["retry"]) => retry(call, None)?,
        ("POST", ["commands", number, "retry"]) => {
            let invalid = |_| Error::new(400, "A command has a number, from 1");
            retry(call, Some(number.parse().map_err(invalid)?))?
        }
        ("POST", ["collected"]) => BatchRequest::Collected(json(call)?),
        _ => return Err(call.unsupported()),
    };
    let id = id.parse().map_err(|reason: &str| Error::new(400, reason))?;
    Ok(host::Request::Batch(id, request))
}

fn retry(call: &Call<'_>, command: Option<usize>) -> Result<BatchRequest, Error> {
    let needs = call.parameter::<String>("resources")?.map(Needs::try_from);
    let needs = needs
        .transpose()
        .map_err(|reason| Error::new(400, reason))?;
    Ok(BatchRequest::Retry { needs, command })
}

fn submission(call: &Call<'_>) -> Result<Submission, Error> {
    #[derive(Deserialize)]
    struct List {
        commands: CommandList,
    }
    let bytes = call.request.body().len();
    if bytes > MAX_SETTINGS_BYTES {
        let list = serde_json::to_vec(&json::<List>(call)?.commands);
        if bytes > list.map_or(0, |it| it.len()) + MAX_SETTINGS_BYTES {
            return Err(Error::new(
                413,
                "The variables and the script are too large: send them by --file",
            ));
        }
    }
    let submission: Submission = json(call)?;
    let name = &submission.name;
    let first = call
        .state
        .workloads
        .range(name.clone()..)
        .take_while(|it| it.0.as_str().starts_with(name.as_str()));
    match first
        .map(|it| it.1)
        .find(|it| it.name.is_within(name) && !it.is_removed)
    {
        None => Ok(submission),
        Some(_) => Err(Error::new(
            409,
            format!("'{name}' is a service or job, or a group of them. Give another --name"),
        )),
    }
}

fn json<T: DeserializeOwned>(call: &Call<'_>) -> Result<T, Error> {
    serde_json::from_slice(call.request.body())
        .map_err(|error| Error::new(400, format!("Invalid body, {error:.300}")))
}
