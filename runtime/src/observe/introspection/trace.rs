//! `/__trace__`: starts and stops traces, and shows their events.

use serde_json::json;

use crate::actors::filter::Pattern;
use crate::actors::node::Node;
use crate::http::{Method, Request, Response};
use crate::observe::trace::tracer::{Beginning, MAX_EVENTS};

pub(super) fn trace(node: &Node, request: &Request) -> Response {
    let tracer = &node.attached().tracer;
    let expected = if request.path().is_empty() {
        &[Method::Get, Method::Head][..]
    } else {
        &[Method::Post]
    };
    if !expected.contains(request.method()) {
        let names: Vec<_> = expected.iter().map(Method::name).collect();
        return Response::method_not_allowed(&names, request.method().name());
    }
    match request.path() {
        "" => Response::json(&json!({
            "on": tracer.is_on(),
            "events_max": MAX_EVENTS,
            "events": tracer.events(request.query("trace")),
        })),
        "start" => {
            let duration = match crate::observe::trace::duration(request) {
                Ok(duration) => duration,
                Err(refusal) => return refusal,
            };
            let mut pattern = Pattern::any();
            if let Some(name) = request.query("message") {
                pattern = pattern.name(name);
            }
            if let Some(from) = request.query("from") {
                pattern = pattern.from(from);
            }
            if let Some(to) = request.query("to") {
                pattern = pattern.to(to);
            }
            tracer.clear();
            crate::observe::trace::start(node, tracer, Beginning::Messages(pattern), duration);
            Response::json(&json!({"on": true, "seconds": duration.as_secs_f64()}))
        }
        "stop" => {
            tracer.stop();
            Response::json(&json!({"on": false}))
        }
        _ => Response::not_found(),
    }
}
