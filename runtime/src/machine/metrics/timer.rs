//! Timers, which measure the distribution of recent durations.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::machine::sync::lock;

/// Number of recent samples to keep, as in Apache Mesos.
const MAX_SAMPLES: usize = 1000;

/// Published percentiles, by name.
pub(super) const PERCENTILES: [(&str, f64); 6] = [
    ("p50", 0.5),
    ("p90", 0.9),
    ("p95", 0.95),
    ("p99", 0.99),
    ("p999", 0.999),
    ("p9999", 0.9999),
];

/// Upper bounds of a histogram's buckets.
pub(super) const BUCKETS_SECS: [f64; 16] = [
    0.0001, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0,
    300.0,
];

/// A series of durations, published in milliseconds. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Timer(Arc<Mutex<Samples>>);

#[derive(Debug, Default)]
struct Samples {
    /// The recent samples, used as a ring buffer.
    window: Vec<f64>,
    /// Index of the oldest sample once the window is full.
    oldest: usize,
    last: f64,
    count: u64,
    sum: f64,
    /// Number of samples up to each of [`BUCKETS_SECS`].
    up_to: [u64; BUCKETS_SECS.len()],
}

/// The distribution of all samples since the start.
pub(super) struct Histogram {
    /// Number of samples up to each of [`BUCKETS_SECS`].
    pub(super) up_to: [u64; BUCKETS_SECS.len()],
    pub(super) count: u64,
    pub(super) sum_secs: f64,
}

/// Statistics of a timer, in milliseconds.
pub(super) struct Statistics {
    pub(super) last: f64,
    /// Number of samples since the start.
    pub(super) count: u64,
    /// Sum of the samples since the start.
    pub(super) sum: f64,
    /// The recent samples, sorted.
    pub(super) sorted: Vec<f64>,
}

impl Timer {
    /// Adds a sample.
    pub fn record(&self, duration: Duration) {
        let millis = duration.as_secs_f64() * 1e3;
        let mut samples = lock(&self.0);
        let oldest = samples.oldest;
        if samples.window.len() < MAX_SAMPLES {
            samples.window.push(millis);
        } else if let Some(slot) = samples.window.get_mut(oldest) {
            *slot = millis;
            samples.oldest = (oldest + 1) % MAX_SAMPLES;
        }
        samples.last = millis;
        samples.count += 1;
        samples.sum += millis;
        for (count, bound) in samples.up_to.iter_mut().zip(BUCKETS_SECS) {
            *count += u64::from(duration.as_secs_f64() <= bound);
        }
    }

    pub(super) fn histogram(&self) -> Histogram {
        let samples = lock(&self.0);
        Histogram {
            up_to: samples.up_to,
            count: samples.count,
            sum_secs: samples.sum / 1e3,
        }
    }

    /// Returns `None` before the first sample.
    pub(super) fn statistics(&self) -> Option<Statistics> {
        let samples = lock(&self.0);
        let mut statistics = Statistics {
            last: samples.last,
            count: samples.count,
            sum: samples.sum,
            sorted: samples.window.clone(),
        };
        drop(samples);
        statistics.sorted.sort_by(f64::total_cmp);
        (statistics.count > 0).then_some(statistics)
    }

    pub(super) fn snapshot(&self, name: &str, values: &mut BTreeMap<String, f64>) {
        let Some(statistics) = self.statistics() else {
            return;
        };
        values.insert(name.to_owned(), statistics.last);
        let (&[min, .., max], sorted) = (statistics.sorted.as_slice(), &statistics.sorted) else {
            return;
        };
        values.insert(format!("{name}/count"), sorted.len() as f64);
        values.insert(format!("{name}/min"), min);
        values.insert(format!("{name}/max"), max);
        for (key, fraction) in PERCENTILES {
            values.insert(format!("{name}/{key}"), percentile(sorted, fraction));
        }
    }
}

/// Returns a percentile of sorted values, interpolated between the two nearest ones.
pub(super) fn percentile(sorted: &[f64], fraction: f64) -> f64 {
    let position = fraction * sorted.len().saturating_sub(1) as f64;
    let at = |rank: f64| sorted.get(rank as usize).copied().unwrap_or_default();
    let (below, above) = (at(position.floor()), at(position.ceil()));
    below + (above - below) * position.fract()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(timer: &Timer) -> BTreeMap<String, f64> {
        let mut values = BTreeMap::new();
        timer.snapshot("t_ms", &mut values);
        values
    }

    #[test]
    fn statistics_need_two_samples() {
        let timer = Timer::default();
        assert!(snapshot(&timer).is_empty());
        timer.record(Duration::from_millis(4));
        assert_eq!(snapshot(&timer), BTreeMap::from([("t_ms".to_owned(), 4.0)]));
        timer.record(Duration::from_millis(2));
        let values = snapshot(&timer);
        let keys: Vec<_> = values
            .keys()
            .map(|key| key.trim_start_matches("t_ms"))
            .collect();
        let expected = [
            "", "/count", "/max", "/min", "/p50", "/p90", "/p95", "/p99", "/p999", "/p9999",
        ];
        assert_eq!(keys, expected);
        assert_eq!(values["t_ms"], 2.0);
        assert_eq!(values["t_ms/count"], 2.0);
        assert_eq!(values["t_ms/min"], 2.0);
        assert_eq!(values["t_ms/max"], 4.0);
        assert_eq!(values["t_ms/p50"], 3.0);
        assert!((values["t_ms/p90"] - 3.8).abs() < 1e-9);
    }

    #[test]
    fn old_samples_are_forgotten() {
        let timer = Timer::default();
        timer.record(Duration::from_secs(100));
        for millis in 1..=MAX_SAMPLES as u64 {
            timer.record(Duration::from_millis(millis));
        }
        let values = snapshot(&timer);
        assert_eq!(values["t_ms/count"], MAX_SAMPLES as f64);
        assert_eq!(values["t_ms/max"], MAX_SAMPLES as f64);
        assert_eq!(values["t_ms/min"], 1.0);
        assert_eq!(timer.statistics().unwrap().count, MAX_SAMPLES as u64 + 1);
    }
}
