//! The actix-web side of the server: one service that routes requests to endpoints.

use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crate::actors::hooks::{CheckSenders as _, Mark, mark};
use crate::machine::socket::Socket;
use crate::machine::sync::read;
use crate::remote::incoming::{self, BAD_SENDER, LINGER_TIME};
use crate::tls::PeerCertificate;
use actix_http::encoding::Encoder;
use actix_http::{ContentEncoding, KeepAlive};
use actix_service::{IntoServiceFactory as _, Service as _, ServiceFactory as _};
use actix_web::body::{BodySize, BodyStream, BoxBody, MessageBody as _, SizedStream};
use actix_web::dev::AppConfig;
use actix_web::http::{StatusCode, Version};
use actix_web::{HttpRequest, HttpResponse, web};
use bytes::BytesMut;
use runtime_core::libprocess::{Envelope, Incoming, parse_sender};
use runtime_core::{ActorId, Codec, percent};
use tokio::io::AsyncReadExt as _;
use tokio::sync::oneshot;
use tokio_util::io::ReaderStream;
use tracing::debug;

use crate::actors::node::{Delivery, Node};
use crate::http::access::Access;
use crate::http::answers::LARGE_BYTES;
use crate::http::body;
use crate::http::gate::{Exchange, Gate, UntilClosed};
use crate::http::origin;
use crate::http::published::Serve;
use crate::http::readers::InTurns;
use crate::http::request::{Method, Request};
use crate::http::response::{Body, Responder, Response};
use crate::http::site::{Target, route};
use crate::http::upload::{self, Upload};
use crate::remote::Origin;

/// Size from which responses are compressed.
const GZIP_BYTES: u64 = 1024;

/// Time between checks whether the client of a stream or an upload is still admitted.
const ADMISSION_INTERVAL: Duration = Duration::from_secs(1);

type Connection = Pin<Box<dyn Future<Output = ()>>>;

/// The actix-web service of one thread, shared by its connections.
#[derive(Clone)]
pub(crate) struct App(Rc<dyn Fn(Gate, Option<SocketAddr>) -> Connection>);

impl App {
    /// Creates the service. With `only`, it serves no other paths. Returns `None` if actix-web refuses.
    pub(crate) async fn new(node: &Node, only: Option<&'static [&'static str]>) -> Option<Self> {
        let limits = node.limits();
        let owner = node.clone();
        let handle = move |request: HttpRequest, payload: web::Payload| {
            let node = owner.clone();
            async move {
                let exchange = request.conn_data::<Rc<Exchange>>().cloned();
                let exchange = exchange.unwrap_or_default();
                let is_among = |paths: &[&str]| {
                    percent::decode(request.path()).is_ok_and(|path| paths.contains(&&*path))
                };
                let response = match only.is_none_or(is_among) {
                    true => respond(&node, &request, payload, &exchange).await,
                    false => Response::not_found(),
                };
                let response = write(&node, &request, response, &exchange).await;
                exchange.respond();
                response
            }
        };
        // actix-http does not read its deadlines from the simulator's clock.
        let (head_time, linger_time, keep_alive) = if node.world().has_threads() {
            (
                limits.head_time,
                LINGER_TIME,
                KeepAlive::Timeout(limits.keep_alive),
            )
        } else {
            (Duration::ZERO, Duration::ZERO, KeepAlive::Os)
        };
        let app = actix_web::App::new().default_service(web::to(handle));
        let service = actix_http::HttpService::build()
            .keep_alive(keep_alive)
            .client_request_timeout(head_time)
            .client_disconnect_timeout(linger_time)
            .on_connect_ext(|gate: &Gate, data| {
                data.insert(gate.exchange());
            })
            .h1(actix_service::map_config(app.into_factory(), |_| {
                AppConfig::default()
            }))
            .new_service(())
            .await
            .ok()?;
        let service = Rc::new(service);
        Some(Self(Rc::new(move |gate, peer| {
            let served = service.call((gate, peer));
            Box::pin(async move {
                if let Err(error) = served.await {
                    debug!(peer = peer.map(display), %error, "an HTTP connection broke");
                }
            })
        })))
    }

    /// Serves a connection to its end. `buffer` has the bytes that were read from it.
    pub(crate) async fn serve(
        &self,
        node: &Node,
        (socket, buffer): (Socket, BytesMut),
        peer: Option<SocketAddr>,
        certificate: Option<Arc<PeerCertificate>>,
    ) {
        (self.0)(Gate::new(socket, buffer, certificate, node), peer).await;
    }
}

/// Reads a request and has its endpoint respond.
async fn respond(
    node: &Node,
    http: &HttpRequest,
    payload: web::Payload,
    exchange: &Exchange,
) -> Response {
    let mut request = Request::from_http(http);
    if let Some(response) = check_origin(node, &request) {
        return response;
    }
    let is_gzip = request
        .header("content-encoding")
        .is_some_and(|coding| coding.trim().eq_ignore_ascii_case("gzip"));
    if request.header("content-type") == Some(upload::MEDIA_TYPE) {
        request.upload = Some(Upload::new(payload));
    } else {
        match body::read(node, payload, is_gzip).await {
            Ok(body) => request.body = body,
            Err(refusal) => return refusal,
        }
    }
    if let Some(response) = message(node, &request, exchange).await {
        return response;
    }
    if let Some(response) = node.http().site.intercepted(&request) {
        return response;
    }
    let path = request.target.split('?').next().unwrap_or_default();
    let delegate = node.http().delegate.as_ref();
    let target = route(&node.http().site, node, delegate, path);
    let (access, endpoint) = (target.access(request.method()), target.endpoint());
    match node.http().site.admit((access, &endpoint), &request) {
        Ok(principal) => request.principal = principal,
        Err(refusal) => return refusal,
    }
    if request.principal.is_none() {
        return serve(node, target, request).await;
    }
    let withdrawn = withdrawal(
        node.clone(),
        (access, endpoint.into_owned()),
        request.head(),
    );
    let mut withdrawn = Box::pin(withdrawn);
    let is_upload = request.upload.is_some();
    let response = tokio::select! {
        biased;
        response = serve(node, target, request) => response,
        refusal = &mut withdrawn, if is_upload => return refusal.with("Connection", "close"),
    };
    if let Body::Stream(stream) = &response.body {
        stream.cut_after(withdrawn);
    }
    response
}

/// Waits until the guard refuses a request that it has admitted, as after the removal of its login.
async fn withdrawal(
    node: Node,
    (access, endpoint): (Access, String),
    request: Request,
) -> Response {
    loop {
        tokio::time::sleep(ADMISSION_INTERVAL).await;
        if let Err(refusal) = node.http().site.admit((access, &endpoint), &request) {
            return refusal;
        }
    }
}

/// Has the endpoint of an admitted request respond.
async fn serve(node: &Node, target: Target, mut request: Request) -> Response {
    let cause = request.header("traceparent").and_then(Mark::parse);
    match target {
        Target::Published {
            published, path, ..
        } => {
            request.path = path;
            match published.serve {
                Serve::Now(serve) => serve(&request),
                Serve::Blocking(serve) if node.world().has_threads() => {
                    tokio::task::spawn_blocking(move || serve(&request))
                        .await
                        .unwrap_or_else(|_| Response::empty(500))
                }
                Serve::Blocking(serve) => serve(&request),
                Serve::Later(serve) => {
                    let (responder, response) = responder(node, &request);
                    mark::within(cause, || serve(request, responder));
                    await_response(response).await
                }
            }
        }
        Target::Actor {
            mailbox,
            pack,
            name,
            path,
        } => {
            let (responder, response) = responder(node, &request);
            request.path = path;
            mark::within(cause, || mailbox.request(name, pack(request, responder)));
            await_response(response).await
        }
        Target::Nobody => Response::not_found(),
    }
}

/// Returns the refusal of a request that comes from a foreign web page, or the answer to a preflight.
fn check_origin(node: &Node, request: &Request) -> Option<Response> {
    let settings = read(&node.http().settings);
    origin::refusal(request, node.http().hostname.as_deref(), &settings)
        .or_else(|| settings.allowed_origins.preflight(request))
}

fn responder(node: &Node, request: &Request) -> (Responder, oneshot::Receiver<Response>) {
    let held = node.bodies().hold();
    Responder::new(request.peer, &node.http().streams, held)
}

async fn await_response(response: oneshot::Receiver<Response>) -> Response {
    let text = "The actor that owed the response has ended, or has dropped the request.";
    response.await.unwrap_or_else(|_| Response::text(503, text))
}

/// Delivers a message that came behind other requests, or from a client such as curl. Returns
/// `None` if the request is not a message.
async fn message(node: &Node, request: &Request, exchange: &Exchange) -> Option<Response> {
    let agent = request.header("user-agent");
    let agent = agent.and_then(|agent| agent.strip_prefix("libprocess/"));
    let from = request.header("libprocess-from").or(agent)?;
    if request.method != Method::Post {
        return None;
    }
    let path = request.target.split('?').next().unwrap_or_default();
    let (id, name) = path.trim_start_matches('/').split_once('/')?;
    let id = match percent::decode(id) {
        Ok(id) => ActorId::from(id.as_ref()),
        Err(error) => return Some(Response::text(400, error.to_string())),
    };
    let from = match parse_sender(from) {
        Ok(from) => from,
        Err(error) => return Some(Response::text(400, error.to_string())),
    };
    let peer = request.peer?;
    let codec = request
        .header("content-type")
        .and_then(Codec::from_content_type);
    let message = Incoming {
        to: id,
        name: name.to_owned(),
        from,
        codec: codec.unwrap_or(Codec::Protobuf),
        traceparent: request.header("traceparent").map(Box::from),
        body: request.body.clone(),
    };
    let network = &node.attached().network;
    if let Err(reason) = network.check_message(exchange.certificate.as_deref(), &message) {
        return Some(Response::text(403, reason));
    }
    let Some(sender) = incoming::sender(node, &message.from, peer).await else {
        return Some(Response::text(400, BAD_SENDER));
    };
    let envelope = Envelope::read(sender, node.pid(message.to.clone()));
    match incoming::deliver_from(node, envelope, message, Origin::one_way(peer.ip())) {
        Delivery::Queued(mailbox) => incoming::wait_for_room(node, &mailbox).await,
        Delivery::Answered => {}
        Delivery::Dropped => return Some(Response::not_found()),
    }
    Some(Response::empty(202))
}

/// Converts a response to actix-web's, compressed or wrapped as the client asked.
async fn write(
    node: &Node,
    http: &HttpRequest,
    mut response: Response,
    exchange: &Rc<Exchange>,
) -> HttpResponse<BoxBody> {
    let request = Request::from_http(http);
    let mut read_permit = None;
    if let Body::Chunks(chunks) = &mut response.body {
        match node
            .http()
            .readers
            .admit(request.peer.map(|peer| peer.ip()))
        {
            Ok(permit) => {
                read_permit = Some(permit);
                node.http().readers.start_writing(node, chunks);
            }
            Err(refusal) => response = refusal,
        }
    }
    let jsonp = request.query("jsonp").filter(|_| response.is_json());
    // Old clients can't read chunks, and a script is wrapped as a whole.
    let is_old = http.version() < Version::HTTP_11;
    if jsonp.is_some() || is_old {
        response.collect().await;
    }
    if let Some(callback) = jsonp {
        response = response.into_script(callback);
    }
    let response = (read(&node.http().settings).allowed_origins).share(&request, response);
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut builder = HttpResponse::build(status);
    for (name, value) in response.headers {
        // The server replaces this header with its own.
        if name.eq_ignore_ascii_case("connection") && value == "close" {
            builder.force_close();
        }
        builder.append_header((name, value));
    }
    if matches!(response.body, Body::Stream(_)) {
        // Otherwise nginx holds records back until its buffer is full.
        builder.append_header(("X-Accel-Buffering", "no"));
    }
    // Compression would delay records, and hide that a body is too short.
    let is_plain = matches!(response.body, Body::Stream(_) | Body::Sized { .. });
    let mut answer = match response.body {
        Body::Full(bytes) if bytes.len() >= LARGE_BYTES => {
            let length = bytes.len() as u64;
            let max_bytes = read(&node.http().settings).max_answer_bytes;
            let parts = node.http().answers.add(bytes, max_bytes);
            builder.body(SizedStream::<_>::new(length, parts))
        }
        Body::Full(bytes) => builder.body(bytes),
        Body::Chunks(chunks) => builder.body(BodyStream::new(InTurns::new(chunks, read_permit))),
        Body::Sized { chunks, length } => builder.body(SizedStream::<_>::new(length, chunks)),
        Body::Stream(stream) => builder.body(BodyStream::new(UntilClosed {
            stream,
            exchange: Rc::clone(exchange),
        })),
        Body::File { file, length } => {
            let file = tokio::fs::File::from_std(file).take(length);
            builder.body(SizedStream::<_>::new(length, ReaderStream::new(file)))
        }
    };
    // Some clients look for `Mesos-Stream-Id` spelled exactly like this.
    answer.head_mut().set_camel_case_headers(true);
    let is_small = matches!(
        answer.body().size(),
        BodySize::Sized(..GZIP_BYTES) | BodySize::None
    );
    // A compressed body is sent in chunks.
    if is_plain || is_small || is_old || !request.accepts_gzip() {
        return answer;
    }
    answer.map_body(|head, body| Encoder::response(ContentEncoding::Gzip, head, body).boxed())
}
