//! The use of resources as text: figures beside requests, and graphs.

use clap::ValueEnum;
use client::cluster::{Cluster, ClusterError};
use model::usage::{Amounts, ClusterUsage, History, Sample};
use runtime_core::percent::encode;
use webui::format::{amount, megabytes, percent};

/// The bars of a graph, from low to high.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// A figure that agents measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Measure {
    /// Busy processors.
    #[value(alias = "cpus")]
    Cpu,
    /// Memory.
    #[value(alias = "memory")]
    Mem,
    /// Disk space.
    Disk,
    /// The part of the time in which a task was stopped at its CPU limit.
    Throttled,
}

impl Measure {
    /// Returns the value for the parameter `sort` of `/master/usage`.
    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Mem => "mem",
            Self::Disk => "disk",
            Self::Throttled => "throttled",
        }
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Cpu => "CPUs",
            Self::Mem => "Memory",
            Self::Disk => "Disk",
            Self::Throttled => "Throttled",
        }
    }

    pub(super) fn of(self, sample: &Sample) -> Option<f64> {
        match self {
            Self::Cpu => sample.cpus,
            Self::Mem => sample.mem_bytes.map(|bytes| bytes as f64),
            Self::Disk => sample.disk_bytes.map(|bytes| bytes as f64),
            Self::Throttled => sample.throttled,
        }
    }

    /// Returns this resource's part of some amounts, unless that is zero.
    pub(super) fn among(self, amounts: &Amounts) -> Option<f64> {
        let value = match self {
            Self::Cpu => amounts.cpus,
            Self::Mem => amounts.mem_bytes as f64,
            Self::Disk => amounts.disk_bytes as f64,
            Self::Throttled => 0.0,
        };
        (value > 0.0).then_some(value)
    }

    /// Formats a value with its unit. One that is missing is `-`.
    pub(super) fn format(self, value: Option<f64>) -> String {
        value.map_or("-".to_owned(), |value| match self {
            Self::Cpu => amount((value * 100.0).round() / 100.0),
            Self::Mem | Self::Disk => megabytes(value / (1024.0 * 1024.0)),
            Self::Throttled => percent(value),
        })
    }

    /// Formats the use beside the request: `20 MB of 32 MB`.
    pub(super) fn beside(self, used: &Sample, requested: &Amounts) -> String {
        let used = self.format(self.of(used));
        match self.among(requested) {
            Some(requested) => format!("{used} of {}", self.format(Some(requested))),
            None => used,
        }
    }

    /// Returns the highest value of a history.
    pub(super) fn peak(self, history: &History) -> Option<f64> {
        let values = history.samples.iter().filter_map(|it| self.of(it));
        values.reduce(f64::max)
    }

    /// Draws a history in at most `width` characters, each the peak of its samples. A full bar is
    /// the amount in `scale`, or the highest value if that is more.
    pub(super) fn graph(self, history: &History, scale: &Amounts, width: usize) -> String {
        let top = [self.among(scale), self.peak(history)];
        let top = top.into_iter().flatten().fold(f64::MIN_POSITIVE, f64::max);
        let per_bar = history.samples.len().div_ceil(width).max(1);
        let bar = |samples: &[Sample]| {
            let peak = samples.iter().filter_map(|it| self.of(it)).reduce(f64::max);
            let index = peak.map(|peak| (peak / top * (BARS.len() - 1) as f64).round() as usize);
            index.and_then(|it| BARS.get(it)).copied().unwrap_or(' ')
        };
        history.samples.chunks(per_bar).map(bar).collect()
    }
}

/// Returns the query that selects a task.
pub(super) fn task_query(framework: &str, task: &str) -> String {
    format!(
        "framework_id={}&task_id={}",
        encode(framework),
        encode(task)
    )
}

/// Returns the query that selects an agent.
pub(super) fn agent_query(agent: &str) -> String {
    format!("agent_id={}", encode(agent))
}

/// Returns the present use of the tasks and agents that a query selects.
pub(super) async fn latest(cluster: &Cluster, query: &str) -> Result<ClusterUsage, ClusterError> {
    cluster.json(&format!("/master/usage?{query}")).await
}

/// Returns the last minutes of the task or agent that a query selects.
pub(super) async fn history(cluster: &Cluster, query: &str) -> Result<History, ClusterError> {
    cluster
        .json(&format!("/master/usage/history?{query}"))
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn graphs_show_peaks_and_gaps_against_the_request() {
        let samples = [Some(0.0), Some(1.0), None, None, Some(2.0), Some(0.5)].map(|cpus| Sample {
            cpus,
            ..Sample::default()
        });
        let history = History {
            samples: samples.to_vec(),
            is_shared: false,
        };
        let request = |cpus| Amounts {
            cpus,
            ..Amounts::default()
        };
        let graph = |cpus, width| Measure::Cpu.graph(&history, &request(cpus), width);
        assert_eq!(graph(1.0, 10), "▁▅  █▃");
        assert_eq!(graph(1.0, 3), "▅ █");
        assert_eq!(graph(12.0, 3), "▂ ▂");
        assert_eq!(Measure::Cpu.beside(&samples[5], &request(2.0)), "0.5 of 2");
        assert_eq!(Measure::Mem.beside(&samples[5], &request(2.0)), "-");
    }
}
