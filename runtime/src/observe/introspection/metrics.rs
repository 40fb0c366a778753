//! The endpoints that serve a node's metrics.

use std::time::SystemTime;

use crate::actors::node::Node;
use crate::http::{Help, Published, Request, Response};
use crate::machine::metrics::Metrics;

/// The media type of Prometheus' text format.
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Adds `/metrics`, `/metrics/snapshot` and `/metrics/prometheus` to a node.
pub(super) fn install(node: &Node) {
    let help = Help::new(
        "All metrics, by the conventions of Prometheus.",
        "Names have a help text and a type, values are in seconds and bytes, and durations are \
         histograms.",
    );
    add(node, "", help, |metrics, request| match request.path() {
        "" => Response::of(200, TEXT_FORMAT, metrics.exposition()),
        _ => Response::not_found(),
    });

    let help = Help::new(
        "All metrics as one flat JSON object.",
        "Counters, gauges and timers by name; timers also by percentile. `?timeout=5secs` is \
         accepted: an answer never waits.",
    );
    add(node, "snapshot", help, snapshot);

    let help = Help::new(
        "All metrics in Prometheus' text form.",
        "The same metrics as /metrics/snapshot, with the same names. Prefer /metrics.",
    );
    add(node, "prometheus", help, |metrics, _| {
        Response::of(200, TEXT_FORMAT, metrics.prometheus())
    });
}

/// Adds an endpoint. Its work grows with the cluster, so it counts towards a client's large responses.
fn add(node: &Node, path: &str, help: Help, respond: fn(&Metrics, &Request) -> Response) {
    let here = node.clone();
    let serve = move |request: Request, responder| {
        let metrics = here.metrics().clone();
        here.compute_response(responder, move || respond(&metrics, &request));
    };
    node.http()
        .site
        .add("metrics", path, Published::later(help, serve));
}

fn snapshot(metrics: &Metrics, request: &Request) -> Response {
    if let Some(timeout) = request.query("timeout")
        && let Err(error) = runtime_core::units::parse_duration(timeout)
    {
        return Response::text(400, format!("Invalid timeout '{timeout}': {error}.\n"));
    }
    // Clients compare metrics of remaining times with `Date`. The server's cached one may be from before a clock step.
    Response::json(&metrics.snapshot()).with("Date", httpdate::fmt_http_date(SystemTime::now()))
}
