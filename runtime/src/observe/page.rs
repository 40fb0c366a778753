//! `/__actors__/`: the page of a node's actors and traces, with its data.

mod view;

use serde_json::json;

use crate::actors::filter::Pattern;
use crate::actors::node::Node;
use crate::http::{Help, Method, Published, Request, Response};
use crate::observe::inspect::Waterfall;
use crate::observe::trace::tracer::Beginning;
use crate::observe::trace::{self, export};

/// The first segment of all paths.
const ID: &str = "__actors__";
const SCRIPT: &str = "text/javascript; charset=utf-8";
/// The page may load only its own files, and no other page may frame its buttons.
const CONTENT_POLICY: &str = "default-src 'self'; img-src data:; frame-ancestors 'self'";

/// The page's files: path, media type and content.
#[rustfmt::skip]
const FILES: &[(&str, &str, &str)] = &[
    ("", "text/html; charset=utf-8", include_str!("../../assets/actors.html")),
    ("actors.css", "text/css; charset=utf-8", include_str!("../../assets/actors.css")),
    ("actors.js", SCRIPT, include_str!("../../assets/actors.js")),
    ("common.js", SCRIPT, include_str!("../../assets/common.js")),
    ("flows.js", SCRIPT, include_str!("../../assets/flows.js")),
    ("traces.js", SCRIPT, include_str!("../../assets/traces.js")),
];

/// Adds the page and its data to a node.
pub(crate) fn install(node: &Node) {
    let site = &node.http().site;
    let help = Help::new(
        "A live page of this node's actors and traces.",
        "Open `/__actors__/` in a browser.",
    );
    site.add(ID, "", Published::new(help, file));
    let help = Help::new(
        "A summary of all actors, their messages, peers and dropped messages.",
        "JSON. Counts and times are totals, so the difference of two responses gives rates. \
         The actors are not asked, so this works while one is stuck.",
    );
    let here = node.clone();
    let data = move |_: &Request| Response::json(&view::of(&here));
    site.add(ID, "data", Published::new(help, data));
    let help = Help::new(
        "Traces as waterfalls.",
        "`POST /__actors__/traces?topic=launch&about=TEXT&duration=1mins` traces the next \
         occurrence of a topic whose title contains TEXT. `?message=NAME` traces the next message of that \
         name. Without either, it traces all messages. \
         `DELETE` stops. `GET` lists the topics and traces. `GET /__actors__/traces/<id>` returns \
         a waterfall, with `?format=perfetto` or `?format=otlp` for those tools.",
    );
    let here = node.clone();
    let serve = move |request: &Request| traces(&here, request);
    site.add(ID, "traces", Published::new(help, serve));
}

fn file(request: &Request) -> Response {
    let path = request.target().split('?').next().unwrap_or_default();
    // The page's links are relative, so that a proxy can serve it below any path.
    if request.path().is_empty() && !path.ends_with('/') {
        return Response::empty(307).with("Location", format!("{ID}/"));
    }
    match FILES.iter().find(|file| file.0 == request.path()) {
        Some(&(_, media_type, content)) => Response::of(200, media_type, content)
            .with("Content-Security-Policy", CONTENT_POLICY)
            .with("Cache-Control", "no-cache"),
        None => Response::not_found(),
    }
}

fn traces(node: &Node, request: &Request) -> Response {
    let tracer = &node.attached().tracer;
    match (request.method(), request.path().strip_prefix("traces/")) {
        (Method::Get | Method::Head, None) => Response::json(&tracer.list()),
        (Method::Get | Method::Head, Some(id)) => waterfall(node, id, request.query("format")),
        (Method::Post, None) => start(node, request).unwrap_or_else(|refusal| refusal),
        (Method::Delete, None) => {
            tracer.stop();
            Response::json(&tracer.list())
        }
        (method, None) => Response::method_not_allowed(&["GET", "POST", "DELETE"], method.name()),
        (method, Some(_)) => Response::method_not_allowed(&["GET"], method.name()),
    }
}

fn start(node: &Node, request: &Request) -> Result<Response, Response> {
    let tracer = &node.attached().tracer;
    let topics = tracer.list().topics;
    let beginning = match (request.query("topic"), request.query("about")) {
        (None, None) => match request.query("message") {
            Some(name) => Beginning::OneMessage {
                name: name.to_owned(),
                // A guard of messages would close the connection of a node whose reports it refuses.
                is_shared: !node.attached().network.guards_messages(),
            },
            None => Beginning::Messages(Pattern::any()),
        },
        (Some(_), _) if request.query("message").is_some() => {
            return Err(Response::text(
                400,
                "Give 'topic' or 'message', not both.\n",
            ));
        }
        (None, Some(_)) => return Err(Response::text(400, "'about' needs a 'topic'.\n")),
        (Some(topic), about) if topics.iter().any(|it| it == topic) => Beginning::Topic {
            topic: topic.to_owned(),
            about: about.unwrap_or_default().to_owned(),
        },
        (Some(topic), _) => {
            let text = format!("This program has no topic '{topic}'. It has {topics:?}.\n");
            return Err(Response::text(400, text));
        }
    };
    let recording = trace::start(node, tracer, beginning, trace::duration(request)?);
    Ok(Response::json(&json!({"recording": recording})))
}

fn waterfall(node: &Node, id: &str, format: Option<&str>) -> Response {
    let tracer = &node.attached().tracer;
    let trace = u128::from_str_radix(id, 16).ok();
    let subject = trace.and_then(|trace| tracer.subject(trace));
    let events = tracer.events(Some(id));
    let Some(waterfall) = Waterfall::new(&events, subject.as_ref(), node.address()) else {
        return Response::text(404, "No events of this trace are kept.\n");
    };
    match format {
        None => Response::json(&waterfall),
        Some("perfetto") => Response::json(&export::perfetto(&waterfall)),
        Some("otlp") => Response::json(&export::otlp(&waterfall)),
        Some(_) => Response::text(400, "'format' is 'perfetto' or 'otlp'.\n"),
    }
}
