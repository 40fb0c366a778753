//! Turns readings of counters into samples, and keeps those of the last minutes.

use std::collections::VecDeque;

use messages::v1::ResourceStatistics;
use model::ids::ContainerId;
use model::usage::{HISTORY_LENGTH, Sample};

/// Maximum number of samples in a series. It only matters if the clock stands still or goes back.
const MAX_SAMPLES: usize = 200;

/// The counters of a container or the machine at one time.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Reading {
    /// The container. Counters of different ones can't be compared.
    pub(super) source: Option<ContainerId>,
    /// Seconds since 1970.
    pub(super) time: f64,
    pub(super) cpu_seconds: Option<f64>,
    pub(super) mem_bytes: Option<u64>,
    pub(super) disk_bytes: Option<u64>,
    /// The data in a task's persistent volumes. It is not divided like the container's other figures.
    pub(super) volume_bytes: Option<u64>,
    /// Number of the scheduler's periods, and of those in which the container was throttled.
    pub(super) periods: Option<(u32, u32)>,
}

impl Reading {
    pub(super) fn of_container(id: &ContainerId, usage: &ResourceStatistics) -> Self {
        let times = usage.cpus_user_time_secs.zip(usage.cpus_system_time_secs);
        Self {
            source: Some(id.clone()),
            time: usage.timestamp,
            cpu_seconds: times.map(|(user, system)| user + system),
            mem_bytes: usage.mem_rss_bytes.or(usage.mem_total_bytes),
            disk_bytes: usage.disk_used_bytes,
            volume_bytes: None,
            periods: usage.cpus_nr_periods.zip(usage.cpus_nr_throttled),
        }
    }

    fn cpus_since(&self, before: &Self) -> Option<f64> {
        // Without cgroups, the sum falls when a process ends and no parent in the container waits for it.
        let busy = (self.cpu_seconds? - before.cpu_seconds?).max(0.0);
        Some(busy / (self.time - before.time))
    }

    fn throttled_since(&self, before: &Self) -> Option<f64> {
        let ((all, throttled), (all_before, throttled_before)) = (self.periods?, before.periods?);
        let all = all.checked_sub(all_before)?.max(1);
        Some(f64::from(throttled.checked_sub(throttled_before)?) / f64::from(all))
    }
}

/// The samples of a task or the machine.
#[derive(Debug, Default)]
pub(super) struct Series {
    samples: VecDeque<Sample>,
    last: Option<Reading>,
}

impl Series {
    pub(super) fn push(&mut self, reading: Reading) {
        self.push_part(reading, 1);
    }

    /// Adds a sample with one of several equal parts of the use.
    pub(super) fn push_part(&mut self, reading: Reading, parts: usize) {
        let parts = parts.max(1);
        let before = self.last.as_ref();
        let before = before.filter(|it| it.source == reading.source && it.time < reading.time);
        let cpus = before.and_then(|before| reading.cpus_since(before));
        let sandbox_bytes = reading.disk_bytes.map(|bytes| bytes / parts as u64);
        let sample = Sample {
            time: reading.time,
            cpus: cpus.map(|cpus| cpus / parts as f64),
            mem_bytes: reading.mem_bytes.map(|bytes| bytes / parts as u64),
            disk_bytes: (sandbox_bytes.into_iter().chain(reading.volume_bytes))
                .reduce(u64::saturating_add),
            throttled: before.and_then(|before| reading.throttled_since(before)),
        };
        // Later ones exist if the clock was set back.
        let kept = reading.time - HISTORY_LENGTH.as_secs_f64()..=reading.time;
        self.samples.retain(|it| kept.contains(&it.time));
        if self.samples.len() >= MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
        self.last = Some(reading);
    }

    /// Returns whether there are too few readings to compute a rate.
    pub(super) fn is_new(&self) -> bool {
        self.samples.len() < 2
    }

    pub(super) fn latest(&self) -> Sample {
        self.samples.back().copied().unwrap_or_default()
    }

    pub(super) fn samples(&self) -> impl Iterator<Item = &Sample> {
        self.samples.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(container: &str, time: f64, cpu_seconds: f64, periods: (u32, u32)) -> Reading {
        Reading {
            source: Some(container.into()),
            time,
            cpu_seconds: Some(cpu_seconds),
            periods: Some(periods),
            ..Reading::default()
        }
    }

    #[test]
    fn rates_come_from_two_readings_of_the_same_container() {
        let mut series = Series::default();
        let mut rates = |reading| {
            series.push(reading);
            (series.latest().cpus, series.latest().throttled)
        };
        assert_eq!(rates(reading("a", 10.0, 3.0, (10, 0))), (None, None));
        let busy = rates(reading("a", 15.0, 13.0, (60, 25)));
        assert_eq!(busy, (Some(2.0), Some(0.5)));
        let idle = rates(reading("a", 20.0, 12.0, (60, 25)));
        assert_eq!(idle, (Some(0.0), Some(0.0)));
        assert_eq!(rates(reading("b", 25.0, 99.0, (99, 99))), (None, None));
        assert_eq!(rates(reading("b", 25.0, 99.0, (99, 99))), (None, None));
    }

    #[test]
    fn parts_divide_the_use_but_not_the_throttling_or_volumes() {
        let mut series = Series::default();
        series.push_part(reading("a", 10.0, 3.0, (10, 0)), 2);
        let second = Reading {
            mem_bytes: Some(400),
            disk_bytes: Some(8),
            volume_bytes: Some(1000),
            ..reading("a", 15.0, 13.0, (60, 25))
        };
        series.push_part(second, 4);
        let sample = series.latest();
        assert_eq!((sample.cpus, sample.mem_bytes), (Some(0.5), Some(100)));
        assert_eq!(
            (sample.throttled, sample.disk_bytes),
            (Some(0.5), Some(1002))
        );
    }

    #[test]
    fn only_the_last_minutes_are_kept_whatever_the_clock_does() {
        let mut series = Series::default();
        let mut count_after = |times: &mut dyn Iterator<Item = u32>| {
            times.for_each(|time| series.push(reading("a", time.into(), 0.0, (0, 0))));
            series.samples().count()
        };
        assert_eq!(count_after(&mut (0..5000).step_by(5)), 181);
        assert_eq!(count_after(&mut [5000; 500].into_iter()), MAX_SAMPLES);
        assert_eq!(count_after(&mut (0..1)), 1);
    }
}
