//! Counters, gauges and timers.
//!
//! A metric has a path as its name. `/metrics/snapshot` and `/metrics/prometheus` serve it by that
//! name. `/metrics` follows the conventions of Prometheus, and needs a [`Description`] for that.

mod builtin;
mod description;
mod exposition;
mod prometheus;
pub(crate) mod registry;
mod timer;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::machine::sync::lock;

pub use description::Description;
pub use registry::Counter;
pub use timer::Timer;

/// Maximum number of published metrics. Further ones are not published.
const MAX_METRICS: usize = 500_000;

/// The metrics of a node. Clones share them.
///
/// A name is a path such as `master/tasks_running`. If a name is added again, for example by a
/// restarted actor, the new metric replaces the old one.
#[derive(Clone, Default)]
pub struct Metrics {
    registry: Arc<Mutex<BTreeMap<Arc<str>, Metric>>>,
    /// Functions that return many values for each snapshot.
    pulled: Arc<Mutex<Vec<Arc<PullMany>>>>,
    catalog: Arc<Mutex<Catalog>>,
}

/// The settings of `/metrics`.
#[derive(Clone, Default)]
struct Catalog {
    prefix: &'static str,
    descriptions: Vec<Description>,
}

type PullMany = dyn Fn() -> Vec<(String, f64)> + Send + Sync;

#[derive(Clone)]
enum Metric {
    Counter(Counter),
    Gauge(Gauge),
    Pulled(Arc<dyn Fn() -> f64 + Send + Sync>),
    Timer(Timer),
}

impl Metrics {
    /// Creates an empty set of metrics.
    pub fn new() -> Self {
        Self::default()
    }

    /// Removes all metrics and the functions that they are read from.
    pub(crate) fn clear(&self) {
        let metrics = std::mem::take(&mut *lock(&self.registry));
        let pulled = std::mem::take(&mut *lock(&self.pulled));
        drop((metrics, pulled));
    }

    /// Sets the text that starts each name in `/metrics`, such as `shop_`.
    pub fn set_prefix(&self, prefix: &'static str) {
        lock(&self.catalog).prefix = prefix;
    }

    /// Describes metrics for `/metrics`. A key without placeholders takes precedence, and then the
    /// first one that matches. A key that is described again keeps its first description.
    ///
    /// Metrics without a description are series of the family `undescribed`.
    pub fn describe(&self, descriptions: &[Description]) {
        let known = &mut lock(&self.catalog).descriptions;
        for description in descriptions {
            if known.iter().all(|it| it.key != description.key) {
                known.push(*description);
            }
        }
    }

    /// Publishes a counter, which starts at 0.
    pub fn counter(&self, name: &str) -> Counter {
        let counter = Counter::default();
        self.add(name, Metric::Counter(counter.clone()));
        counter
    }

    /// Publishes a gauge, which starts at 0.
    pub fn gauge(&self, name: &str) -> Gauge {
        let gauge = Gauge::default();
        self.add(name, Metric::Gauge(gauge.clone()));
        gauge
    }

    /// Publishes the result of `pull`, which is called for each snapshot on the thread that takes
    /// it and must not block. While it returns NaN, the metric is missing.
    pub fn pull_gauge(&self, name: &str, pull: impl Fn() -> f64 + Send + Sync + 'static) {
        self.add(name, Metric::Pulled(Arc::new(pull)));
    }

    /// Publishes the names and values that `pull` returns for each snapshot. It must not block.
    pub fn pull_many(&self, pull: impl Fn() -> Vec<(String, f64)> + Send + Sync + 'static) {
        lock(&self.pulled).push(Arc::new(pull));
    }

    /// Publishes a timer as `<name>_ms`, in milliseconds.
    pub fn timer(&self, name: &str) -> Timer {
        let timer = Timer::default();
        self.add(&format!("{name}_ms"), Metric::Timer(timer.clone()));
        timer
    }

    /// Returns all current values by name. A timer has its last value and, after two samples,
    /// `/count`, `/min`, `/max` and percentiles.
    pub fn snapshot(&self) -> BTreeMap<String, f64> {
        let mut values: BTreeMap<_, _> = self.pulled().into_iter().collect();
        for (name, metric) in self.metrics() {
            match metric {
                Metric::Timer(timer) => timer.snapshot(&name, &mut values),
                metric => {
                    if let Some(value) = metric.value() {
                        values.insert(name.to_string(), value);
                    }
                }
            }
        }
        values
    }

    /// Returns all current values in the text format of Prometheus, with the names of
    /// [`Self::snapshot`].
    pub fn prometheus(&self) -> String {
        let mut metrics = self.metrics();
        metrics.extend(self.pulled_gauges());
        prometheus::text(&metrics)
    }

    /// Returns all current values in the text format of Prometheus, as they are described.
    pub fn exposition(&self) -> String {
        let catalog = lock(&self.catalog).clone();
        let descriptions = [catalog.descriptions.as_slice(), builtin::DESCRIPTIONS].concat();
        let metrics = self.pulled_gauges().chain(self.metrics()).collect();
        exposition::text(catalog.prefix, &descriptions, &metrics)
    }

    fn pulled_gauges(&self) -> impl Iterator<Item = (Arc<str>, Metric)> {
        self.pulled().into_iter().map(|(name, value)| {
            let gauge = Gauge::default();
            gauge.set(value);
            (name.into(), Metric::Gauge(gauge))
        })
    }

    fn pulled(&self) -> Vec<(String, f64)> {
        let pulls = lock(&self.pulled).clone();
        pulls
            .iter()
            .flat_map(|pull| pull())
            .filter(|(_, value)| value.is_finite())
            .collect()
    }

    /// Copies the registry, so that no function is called while it is locked.
    fn metrics(&self) -> Vec<(Arc<str>, Metric)> {
        lock(&self.registry)
            .iter()
            .map(|(name, metric)| (name.clone(), metric.clone()))
            .collect()
    }

    fn add(&self, name: &str, metric: Metric) {
        let mut registry = lock(&self.registry);
        if registry.len() < MAX_METRICS || registry.contains_key(name) {
            registry.insert(name.into(), metric);
        }
    }
}

impl registry::Registry for Metrics {
    fn counter(&self, name: &str) -> Counter {
        Self::counter(self, name)
    }

    fn gauge(&self, name: &str, read: Box<dyn Fn() -> f64 + Send + Sync>) {
        self.add(name, Metric::Pulled(read.into()));
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(lock(&self.registry).keys()).finish()
    }
}

impl Metric {
    /// Returns the current value. Timers and missing gauges have none.
    fn value(&self) -> Option<f64> {
        let value = match self {
            Self::Counter(counter) => counter.get() as f64,
            Self::Gauge(gauge) => gauge.get(),
            Self::Pulled(pull) => pull(),
            Self::Timer(_) => return None,
        };
        value.is_finite().then_some(value)
    }
}

/// A number that goes up and down. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Gauge(Arc<AtomicU64>);

impl Gauge {
    /// Sets the number.
    pub fn set(&self, value: f64) {
        self.0.store(value.to_bits(), Ordering::Relaxed);
    }

    /// Adds to the number. `change` can be negative.
    pub fn add(&self, change: f64) {
        self.0.update(Ordering::Relaxed, Ordering::Relaxed, |bits| {
            (f64::from_bits(bits) + change).to_bits()
        });
    }

    /// Returns the current number.
    pub fn get(&self) -> f64 {
        f64::from_bits(self.0.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_snapshot_is_sorted_and_skips_missing_values() {
        let metrics = Metrics::new();
        let counter = metrics.counter("b/count");
        let gauge = metrics.gauge("a/gauge");
        metrics.pull_gauge("c/pulled", || 2.5);
        metrics.pull_gauge("c/missing", || f64::NAN);
        let timer = metrics.timer("d/run");
        counter.increment();
        counter.add(2);
        gauge.set(1.0);
        gauge.add(-3.0);
        let text = |metrics: &Metrics| serde_json::to_string(&metrics.snapshot()).unwrap();
        assert_eq!(
            text(&metrics),
            r#"{"a/gauge":-2.0,"b/count":3.0,"c/pulled":2.5}"#
        );
        timer.record(Duration::from_micros(1500));
        let with_one = r#"{"a/gauge":-2.0,"b/count":3.0,"c/pulled":2.5,"d/run_ms":1.5}"#;
        assert_eq!(text(&metrics), with_one);
    }

    #[test]
    fn a_new_metric_replaces_the_old_one() {
        let metrics = Metrics::new();
        let old = metrics.counter("x");
        old.add(5);
        metrics.counter("x").increment();
        old.increment();
        assert_eq!(metrics.snapshot()["x"], 1.0);
    }
}
