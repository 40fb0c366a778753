//! Load, processors, memory and disk of this machine.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::machine::sync::lock;
use rustix::fs::{Mode, OFlags};
use serde::Serialize;

use crate::actors::node::Node;
use crate::machine::metrics::Metrics;

/// Time between two measurements of a disk.
const DISK_INTERVAL: Duration = Duration::from_secs(15);

/// Statistics of the machine. Values that can't be read are missing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Statistics {
    /// Load average over 1 minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg_load_1min: Option<f64>,
    /// Load average over 5 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg_load_5min: Option<f64>,
    /// Load average over 15 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg_load_15min: Option<f64>,
    /// Number of processors online.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpus_total: Option<u64>,
    /// Total memory in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_total_bytes: Option<u64>,
    /// Free memory in bytes, without that used for caches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_free_bytes: Option<u64>,
}

/// Reads the current statistics.
pub fn statistics() -> Statistics {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    parse(
        &read("/proc/loadavg"),
        &read("/proc/stat"),
        &read("/proc/meminfo"),
    )
}

/// Publishes the statistics as `system/*` metrics.
pub fn publish(metrics: &Metrics) {
    type Value = fn(&Statistics) -> Option<f64>;
    let values: [(&str, Value); 6] = [
        ("system/load_1min", |system| system.avg_load_1min),
        ("system/load_5min", |system| system.avg_load_5min),
        ("system/load_15min", |system| system.avg_load_15min),
        ("system/cpus_total", |system| {
            system.cpus_total.map(|count| count as f64)
        }),
        ("system/mem_total_bytes", |system| {
            system.mem_total_bytes.map(|bytes| bytes as f64)
        }),
        ("system/mem_free_bytes", |system| {
            system.mem_free_bytes.map(|bytes| bytes as f64)
        }),
    ];
    for (name, value) in values {
        metrics.pull_gauge(name, move || value(&statistics()).unwrap_or(f64::NAN));
    }
}

/// The measurements of a disk.
#[derive(Default)]
struct DiskState {
    sizes: Vec<(String, f64)>,
    /// The start of the measurement in progress.
    started: Option<Instant>,
}

/// Publishes the size and the free space of the file system that contains `folder`, and whether it hangs. They are
/// measured in the background.
pub fn publish_disk(node: &Node, folder: &Path) {
    if !node.world().has_threads() {
        return;
    }
    let state = Arc::new(Mutex::new(DiskState::default()));
    let (weak, folder) = (Arc::downgrade(&state), folder.to_owned());
    node.metrics().pull_many(move || {
        let state = lock(&state);
        let wait = state
            .started
            .map_or(0.0, |started| started.elapsed().as_secs_f64());
        [
            state.sizes.clone(),
            vec![("system/disk_wait_secs".to_owned(), wait)],
        ]
        .concat()
    });
    // A thread of its own, since the process must be able to exit while it hangs.
    std::thread::spawn(move || {
        let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::DSYNC | OFlags::CLOEXEC;
        let mut probe = None;
        while let Some(state) = weak.upgrade() {
            lock(&state).started = Some(Instant::now());
            let sizes = measure_disk(&folder);
            lock(&state).sizes = sizes;
            probe = probe.or_else(|| rustix::fs::open(&folder, flags, Mode::empty()).ok());
            if let Some(probe) = &probe {
                // An error is an answer, too.
                let _ = rustix::io::pwrite(probe, b"0", 0);
            }
            lock(&state).started = None;
            drop(state);
            std::thread::sleep(DISK_INTERVAL);
        }
    });
}

fn measure_disk(folder: &Path) -> Vec<(String, f64)> {
    let Ok(disk) = rustix::fs::statvfs(folder) else {
        return Vec::new();
    };
    let bytes = |blocks: u64| blocks as f64 * disk.f_frsize as f64;
    vec![
        ("system/disk_total_bytes".to_owned(), bytes(disk.f_blocks)),
        ("system/disk_free_bytes".to_owned(), bytes(disk.f_bavail)),
    ]
}

fn parse(loadavg: &str, stat: &str, meminfo: &str) -> Statistics {
    let mut loads = loadavg.split_whitespace().map(|load| load.parse().ok());
    let mut load = || loads.next().flatten();
    let is_cpu = |line: &&str| {
        line.strip_prefix("cpu")
            .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    let cpus = stat.lines().filter(is_cpu).count() as u64;
    let memory = |key: &str| {
        let line = meminfo.lines().find_map(|line| line.strip_prefix(key))?;
        let kilobytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
        kilobytes.checked_mul(1024)
    };
    Statistics {
        avg_load_1min: load(),
        avg_load_5min: load(),
        avg_load_15min: load(),
        cpus_total: (cpus > 0).then_some(cpus),
        mem_total_bytes: memory("MemTotal:"),
        mem_free_bytes: memory("MemFree:"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_files_are_parsed() {
        let statistics = parse(
            "0.25 0.50 1.00 2/345 6789\n",
            "cpu  1 2 3\ncpu0 1 2 3\ncpu1 1 2 3\nintr 5\n",
            "MemTotal:       16384 kB\nMemFree:            8 kB\nMemAvailable:  99 kB\n",
        );
        assert_eq!(
            serde_json::to_string(&statistics).unwrap(),
            "{\"avg_load_1min\":0.25,\"avg_load_5min\":0.5,\"avg_load_15min\":1.0,\
             \"cpus_total\":2,\"mem_total_bytes\":16777216,\"mem_free_bytes\":8192}"
        );
    }

    #[test]
    fn unreadable_values_are_missing() {
        assert_eq!(parse("", "", "MemTotal: many kB"), Statistics::default());
    }

    #[test]
    fn statistics_are_published_as_metrics() {
        let metrics = Metrics::new();
        publish(&metrics);
        let values = metrics.snapshot();
        assert_eq!(values.len(), 6);
        assert_eq!(
            values["system/cpus_total"],
            statistics().cpus_total.unwrap() as f64
        );
    }
}
