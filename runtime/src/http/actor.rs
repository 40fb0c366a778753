//! The methods by which an actor serves HTTP.

use runtime_core::{Codec, Message, Pid};

use super::{Help, Method, Published, Request, Responder, Response, StreamHead, StreamWriter};
use crate::actors::actor::{Actor, Declaration};
use crate::actors::context::{Call, Context};
use crate::actors::hooks::CheckSenders as _;
use crate::actors::reply::Respond;

/// The name of the sender of a request that came as plain JSON.
const HTTP_CLIENT: &str = "http-client";

impl<A: Actor> Declaration<A> {
    /// Responds to HTTP requests below `/<actor id>/<path>`. The longest declared path wins. The
    /// handler responds now, or keeps the responder.
    pub fn endpoint(
        &mut self,
        path: &'static str,
        help: Help,
        handler: fn(&mut A, Request, Responder, &mut Context<'_, A>),
    ) -> &mut Self {
        self.add_endpoint(path, help, handler);
        self
    }

    fn add_endpoint(
        &mut self,
        path: &'static str,
        help: Help,
        handler: impl Fn(&mut A, Request, Responder, &mut Context<'_, A>)
        + Clone
        + Send
        + Sync
        + 'static,
    ) {
        self.attached
            .endpoints
            .declare(path, help, move |request, responder| {
                let handler = handler.clone();
                let call: Call<A> =
                    Box::new(move |actor, context| handler(actor, request, responder, context));
                Box::new(call)
            });
    }

    /// Offers the handler of one request to clients that are no actors.
    pub(crate) fn serve_request<R: crate::actors::request::Request>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, R, Respond<R::Response>, &mut Context<'_, A>)
        + Clone
        + Send
        + Sync
        + 'static,
    ) {
        let help = Help::new(help, "POST the request as JSON. The response is JSON.");
        self.add_endpoint(R::NAME, help, move |actor, http, responder, context| {
            if responder.is_abandoned() {
                return;
            }
            let request = match read_json::<R>(&http, context) {
                Ok(request) => request,
                Err(refusal) => return responder.answer(refusal),
            };
            let respond = move |response: R::Response| responder.answer(write_json(&response));
            let from = context.node().pid(HTTP_CLIENT);
            handler(actor, &from, request, Box::new(respond), context);
        });
    }
}

fn read_json<M: Message>(http: &Request, context: &Context<'_, impl Actor>) -> Result<M, Response> {
    if *http.method() != Method::Post {
        return Err(Response::method_not_allowed(
            &["POST"],
            http.method().name(),
        ));
    }
    if context.node().attached().network.checks_senders() {
        let text = "This node takes messages only from nodes with a certificate.\n";
        return Err(Response::text(403, text));
    }
    let decoded = match &http.body()[..] {
        // These are the JSON of a unit struct, and of a struct without fields.
        [] => M::decode(Codec::Json, b"null").or_else(|_| M::decode(Codec::Json, b"{}")),
        body => M::decode(Codec::Json, body),
    };
    decoded
        .map_err(|error| Response::text(400, format!("This is no {} in JSON: {error}\n", M::NAME)))
}

fn write_json(message: &impl Message) -> Response {
    let mut body = Vec::new();
    match message.encode(Codec::Json, &mut body) {
        Ok(()) => Response::json_bytes(body),
        Err(error) => Response::text(500, format!("The response has no JSON form: {error}\n")),
    }
}

impl<A: Actor> Context<'_, A> {
    /// Serves `path` below this actor's id on an HTTP thread, without an event for the actor.
    pub fn publish(&self, path: &str, published: Published) {
        self.mailbox()
            .declared
            .attached
            .endpoints
            .publish(path, published);
    }

    /// Responds to a request with a stream of records. `closed` is called if the client leaves
    /// before the stream is finished.
    pub fn stream(
        &mut self,
        responder: Responder,
        head: StreamHead,
        closed: impl FnOnce(&mut A, &mut Context<'_, A>) + Send + 'static,
    ) -> StreamWriter {
        let handle = self.handle();
        let closed = move || handle.call_as("stream closed", closed);
        responder.stream(head, Box::new(closed))
    }
}
