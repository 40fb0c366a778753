//! `mesos actors` and `mesos trace`, which show the data of a daemon's page `/__actors__/`.

mod actors;
mod framework;
mod node_client;
mod subject;
mod trace;
mod waterfall;

pub(super) use actors::Actors;
pub(super) use trace::Trace;

/// Formats milliseconds in a suitable unit.
fn time(ms: f64) -> String {
    match ms {
        ..1.0 => format!("{:.0} µs", ms * 1e3),
        ..1e3 => format!("{ms:.1} ms"),
        ..120e3 => format!("{:.2} s", ms / 1e3),
        _ => webui::format::ago(ms / 1e3),
    }
}
