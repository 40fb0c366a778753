//! The endpoints that serve a node's metrics.

use crate::http::{Help, Published, Request, Response};
use crate::node::Node;

/// The media type of Prometheus' text format.
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Adds `/metrics`, `/metrics/snapshot` and `/metrics/prometheus` to a node.
pub(crate) fn install(node: &Node) {
    let site = &node.inner.site;
    let metrics = node.metrics().clone();
    let help = Help::new(
        "All metrics, by the conventions of Prometheus.",
        "Names have a help text and a type, values are in seconds and bytes, and durations are \
         histograms.",
    );
    let serve = move |request: &Request| match request.path() {
        "" => Response::of(200, TEXT_FORMAT, metrics.exposition()),
        _ => Response::not_found(),
    };
    site.add("metrics", "", Published::blocking(help, serve));

    let here = node.clone();
    let help = Help::new(
        "All metrics as one flat JSON object.",
        "Counters, gauges and timers by name; timers also by percentile. `?timeout=5secs` is \
         accepted: an answer never waits.",
    );
    let serve = move |request: &Request| snapshot(&here, request);
    site.add("metrics", "snapshot", Published::blocking(help, serve));

    let metrics = node.metrics().clone();
    let help = Help::new(
        "All metrics in Prometheus' text form.",
        "The same metrics as /metrics/snapshot, with the same names. Prefer /metrics.",
    );
    let serve = move |_: &Request| Response::of(200, TEXT_FORMAT, metrics.prometheus());
    site.add("metrics", "prometheus", Published::blocking(help, serve));
}

fn snapshot(node: &Node, request: &Request) -> Response {
    if let Some(timeout) = request.query("timeout")
        && let Err(error) = runtime_core::units::parse_duration(timeout)
    {
        return Response::text(400, format!("Invalid timeout '{timeout}': {error}.\n"));
    }
    Response::json(&node.metrics().snapshot())
}
