//! The proxy's counters, in Prometheus' text format.

use std::cell::Cell;

#[derive(Debug, Default)]
pub(super) struct Counter(Cell<u64>);

impl Counter {
    pub(super) fn increment(&self) {
        self.0.set(self.0.get() + 1);
    }

    pub(super) fn get(&self) -> u64 {
        self.0.get()
    }
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) accepted: Counter,
    pub(super) over_limit: Counter,
    pub(super) strangers: Counter,
    pub(super) unserved: Counter,
    pub(super) connect_failures: Counter,
    pub(super) flows: Counter,
    pub(super) flows_evicted: Counter,
    pub(super) datagrams_dropped: Counter,
    pub(super) lists: Counter,
    pub(super) control_refused: Counter,
}

impl Counters {
    /// Returns the body of `/metrics`, with gauges as names, values and descriptions.
    pub(super) fn text(&self, gauges: &[(&str, usize, &str)]) -> String {
        let counters = [
            (
                "connections_total",
                &self.accepted,
                "Connections to published ports.",
            ),
            (
                "connections_over_limit_total",
                &self.over_limit,
                "Connections closed at a limit.",
            ),
            (
                "connections_of_strangers_total",
                &self.strangers,
                "Connections closed because the port is only for `uses`.",
            ),
            (
                "connections_unserved_total",
                &self.unserved,
                "Connections that no instance accepted.",
            ),
            (
                "connect_failures_total",
                &self.connect_failures,
                "Failed attempts to reach an instance.",
            ),
            (
                "udp_flows_total",
                &self.flows,
                "UDP flows that were opened.",
            ),
            (
                "udp_flows_evicted_total",
                &self.flows_evicted,
                "UDP flows closed at a limit, to make room for others.",
            ),
            (
                "udp_datagrams_dropped_total",
                &self.datagrams_dropped,
                "Datagrams that could not be passed on.",
            ),
            (
                "lists_total",
                &self.lists,
                "Versions of the address lists that have arrived.",
            ),
            (
                "control_refused_total",
                &self.control_refused,
                "Control connections that were refused.",
            ),
        ];
        let counters = counters.map(|(name, it, help)| metric(name, "counter", it.get(), help));
        let gauges = gauges.iter();
        let gauges = gauges.map(|(name, value, help)| metric(name, "gauge", *value as u64, help));
        gauges.chain(counters).collect()
    }
}

fn metric(name: &str, kind: &str, value: u64, help: &str) -> String {
    let name = format!("mesos_proxy_{name}");
    format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
}
