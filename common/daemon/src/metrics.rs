//! The conventions of `/metrics` that all daemons share.

use runtime::metrics::{Description, Metrics};

const BYTES_PER_MEGABYTE: f64 = 1024.0 * 1024.0;

const DESCRIPTIONS: &[Description] = &[
    Description::gauge(
        "daemon/open_to_all",
        "daemon_open_to_all",
        "1 if whoever reaches this daemon can run commands without credentials.",
    ),
    Description::counter(
        "daemon/http_logins_refused",
        "daemon_http_logins_refused_total",
        "Requests that were refused for missing or wrong credentials.",
    ),
    Description::gauge(
        "daemon/{file}_damaged",
        "daemon_file_damaged",
        "1 while a changed file of settings, or the copy of the state in ZooKeeper, can't be used.",
    ),
];

/// Starts the names in `/metrics` with `mesos_`, and describes the shared metrics and a daemon's `own`.
pub fn describe(metrics: &Metrics, own: &[Description]) {
    metrics.set_prefix("mesos_");
    metrics.describe(DESCRIPTIONS);
    metrics.describe(own);
}

/// Describes amounts of resources, with memory and disk in bytes. `key` has a label `resource`.
pub const fn resources(key: &'static str, name: &'static str, help: &'static str) -> Description {
    Description::gauge(key, name, help).scaled_for("resource", &["mem", "disk"], BYTES_PER_MEGABYTE)
}
