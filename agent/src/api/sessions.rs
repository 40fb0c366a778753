//! Calls that connect people to containers: a command or shell beside a task, and the output of a task.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent_core::Input;
use agent_core::limits::MAX_SESSIONS;
use agent_core::nested::NestedKind;
use containerizer::{Session, SessionInput, SessionOutput, WindowSize};
use daemon::v1_api::Media;
use messages::v1::agent::{Call, ProcessIo, call, process_io};
use messages::v1::{ContainerId as ContainerIdProto, ContainerInfo, TtyInfo};
use messages::{binary, json};
use model::ids::ContainerId;
use runtime::http::{Request, Responder, Response, StreamHead, StreamWriter, Upload};
use runtime::recordio::Decoder;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::nested::{Nested, not_found};
use super::tail::Tail;

const RECORDIO: &str = "application/recordio";
/// Maximum number of requests with input at the same time.
const MAX_UPLOADS: usize = 4 * MAX_SESSIONS;
/// Maximum size of a record of input.
const MAX_RECORD_BYTES: usize = 256 << 10;
/// Time for a client to name the container that its input is for.
const FIRST_RECORD_TIMEOUT: Duration = Duration::from_secs(10);
/// Amount of output that may wait for a client before the command has to wait, too.
const MAX_QUEUED_BYTES: usize = 256 << 10;
/// Time between looks at a client that reads slowly, and at logs that grow.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Size of a terminal whose size the client doesn't tell.
const DEFAULT_SIZE: WindowSize = WindowSize {
    rows: 24,
    columns: 80,
};

/// The sessions of one endpoint.
#[derive(Clone)]
pub(super) struct Sessions {
    nested: Nested,
    /// Senders of input, by container.
    inputs: Arc<Mutex<BTreeMap<ContainerId, mpsc::Sender<SessionInput>>>>,
    kind: NestedKind,
    /// Permits for requests with input.
    uploads: Arc<Semaphore>,
}

impl Sessions {
    pub(super) fn new(nested: &Nested, kind: NestedKind) -> Self {
        Self {
            kind,
            nested: nested.clone(),
            inputs: Arc::default(),
            uploads: Arc::new(Semaphore::new(MAX_UPLOADS)),
        }
    }

    fn inputs(&self) -> MutexGuard<'_, BTreeMap<ContainerId, mpsc::Sender<SessionInput>>> {
        self.inputs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a command beside a task. The response is its output. The command is killed if the client leaves.
    pub(super) fn launch(&self, call: Call, request: &Request, responder: Responder) {
        let Some(call) = call.launch_nested_container_session else {
            return responder.answer(Response::empty(400));
        };
        let terminal = call.container.as_ref().and_then(terminal);
        let (head, media) = head(request);
        let (sessions, id) = (self.clone(), ContainerId::from(&call.container_id));
        tokio::spawn(async move {
            let nested = &sessions.nested;
            let opening = async {
                let admitting =
                    nested.admit(id.clone(), sessions.kind, call.command, call.container);
                let config = admitting.await?;
                let opened = nested.containerizer.open_session(config, terminal).await;
                nested.launched(&id, opened)
            };
            let Session { input, mut output } = match opening.await {
                Ok(session) => session,
                Err(refusal) => return responder.answer(refusal),
            };
            sessions.inputs().insert(id.clone(), input);
            let (closed, left) = oneshot::channel();
            let writer = responder.stream(head, Box::new(|| closed.send(()).unwrap_or_default()));
            let copying = async {
                while let Some(piece) = output.recv().await {
                    send(&writer, media, piece).await;
                }
            };
            tokio::select! {
                () = copying => {}
                _ = left => nested.report(Input::SessionClosed(id.clone())),
            }
            // A command in Docker has ended only when its output is no longer waited for.
            drop(output);
            sessions.inputs().remove(&id);
            // The client waits for the exit status next, so the stream must not end before the container.
            nested.watch(id).await;
        });
    }

    /// Passes the records of a request on to a session, if `admit` lets the client use its container.
    pub(super) fn attach_input(
        &self,
        request: &Request,
        responder: Responder,
        admit: impl FnOnce(&ContainerIdProto) -> Result<(), Response> + Send + 'static,
    ) {
        let media = request.header("message-content-type").and_then(Media::of);
        let (Some(upload), Some(media)) = (request.upload().cloned(), media) else {
            let text = "Expecting 'Message-Content-Type' to be set for streaming requests";
            return responder.answer(Response::text(400, text));
        };
        let Ok(permit) = Arc::clone(&self.uploads).try_acquire_owned() else {
            let text = format!("{MAX_UPLOADS} requests send input already. Try again later.");
            return responder.answer(Response::text(503, text));
        };
        let sessions = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let mut records = Records {
                upload,
                media,
                decoder: Decoder::new(MAX_RECORD_BYTES),
            };
            responder.answer(match sessions.forward(&mut records, admit).await {
                Ok(()) => Response::empty(200),
                Err(refusal) => refusal,
            });
        });
    }

    async fn forward(
        &self,
        records: &mut Records,
        admit: impl FnOnce(&ContainerIdProto) -> Result<(), Response>,
    ) -> Result<(), Response> {
        let first = timeout(FIRST_RECORD_TIMEOUT, records.next()).await;
        let first = first.map_err(|_| Response::text(408, "There was no record in time"))??;
        let id = first.and_then(|first| first.container_id);
        let id = id.ok_or_else(|| {
            Response::text(400, "Expecting the first record to have a 'container_id'")
        })?;
        admit(&id)?;
        let id = ContainerId::from(&id);
        let input = self.inputs().get(&id).cloned();
        let input = input.ok_or_else(|| match self.nested.containerizer.runs(&id) {
            true => Response::text(400, format!("Container {id} takes no input")),
            false => not_found(&id),
        })?;
        while let Some(record) = records.next().await? {
            let Some(piece) = record.process_io.and_then(piece) else {
                continue;
            };
            if input.send(piece).await.is_err() {
                return Ok(());
            }
        }
        // Some clients first send a request without input, to see whether the container takes any.
        Ok(())
    }

    /// Responds with the output that a task writes from now on.
    pub(super) fn attach_output(&self, call: Call, request: &Request, responder: Responder) {
        let Some(call) = call.attach_container_output else {
            return responder.answer(Response::empty(400));
        };
        let id = ContainerId::from(&call.container_id);
        let containerizer = &self.nested.containerizer;
        let (opening, mut ended) = (containerizer.logs(&id), containerizer.wait(&id));
        let (head, media) = head(request);
        tokio::spawn(async move {
            let Some(logs) = opening.await else {
                return responder.answer(not_found(&id));
            };
            let (closed, left) = oneshot::channel();
            let writer = responder.stream(head, Box::new(|| closed.send(()).unwrap_or_default()));
            let mut logs = logs.map(Tail::new);
            let copying = async {
                let mut is_over = false;
                while !is_over {
                    is_over = tokio::select! {
                        _ = &mut ended => true,
                        () = sleep(POLL_INTERVAL) => false,
                    };
                    for (log, is_error) in logs.iter_mut().zip([false, true]) {
                        while let Some(data) = log.read() {
                            send(&writer, media, SessionOutput { is_error, data }).await;
                        }
                    }
                }
            };
            tokio::select! {
                () = copying => {}
                _ = left => {}
            }
        });
    }
}

/// Sends output when the client has room for it. Does not return if the client has left.
async fn send(writer: &StreamWriter, media: Media, piece: SessionOutput) {
    while writer.queued() > MAX_QUEUED_BYTES {
        sleep(POLL_INTERVAL).await;
    }
    let kind = match piece.is_error {
        false => process_io::data::Type::Stdout,
        true => process_io::data::Type::Stderr,
    };
    let record = media.record(&ProcessIo {
        r#type: Some(process_io::Type::Data.into()),
        data: Some(process_io::Data {
            r#type: Some(kind.into()),
            data: Some(piece.data),
        }),
        ..ProcessIo::default()
    });
    let _ = writer.send(record);
}

/// Returns the head of a stream, and the media type of its messages.
fn head(request: &Request) -> (StreamHead, Media) {
    let plain = [Media::Json, Media::Protobuf].into_iter();
    let plain = plain.clone().find(|media| request.accepts(media.name()));
    let named = request.header("message-accept").and_then(Media::of);
    let media = plain.or(named).unwrap_or(Media::Json);
    let headers = match plain {
        Some(media) => vec![("Content-Type", media.name().to_owned())],
        None => vec![
            ("Content-Type", RECORDIO.to_owned()),
            ("Message-Content-Type", media.name().to_owned()),
        ],
    };
    let status = 200;
    (StreamHead { status, headers }, media)
}

fn terminal(container: &ContainerInfo) -> Option<WindowSize> {
    container.tty_info.as_ref().map(size)
}

fn size(info: &TtyInfo) -> WindowSize {
    let number = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    info.window_size
        .as_ref()
        .map_or(DEFAULT_SIZE, |size| WindowSize {
            rows: number(size.rows),
            columns: number(size.columns),
        })
}

/// Converts a message of a client. Returns `None` for one that only keeps the connection alive.
fn piece(message: ProcessIo) -> Option<SessionInput> {
    if let Some(data) = message.data {
        let data = data.data.unwrap_or_default();
        return Some(match data.is_empty() {
            true => SessionInput::End,
            false => SessionInput::Data(data),
        });
    }
    let size = message.control?.tty_info.as_ref().map(size);
    size.map(SessionInput::Resize)
}

/// The records of a request.
struct Records {
    upload: Upload,
    media: Media,
    decoder: Decoder,
}

impl Records {
    /// Waits for the next record. Returns `None` at the end.
    async fn next(&mut self) -> Result<Option<call::AttachContainerInput>, Response> {
        let invalid = |error: String| Response::text(400, format!("Invalid record: {error}"));
        loop {
            let record = self.decoder.next_record();
            if let Some(record) = record.map_err(|error| invalid(error.to_string()))? {
                let call: Call = match self.media {
                    Media::Json => {
                        json::from_json(&record).map_err(|error| invalid(error.to_string()))?
                    }
                    Media::Protobuf => {
                        binary::decode(&record).map_err(|error| invalid(error.to_string()))?
                    }
                };
                return match call.attach_container_input {
                    Some(input) => Ok(Some(input)),
                    None => Err(invalid("no 'attach_container_input'".to_owned())),
                };
            }
            match self.upload.next().await {
                Some(data) => self.decoder.feed(&data),
                None => return Ok(None),
            }
        }
    }
}
