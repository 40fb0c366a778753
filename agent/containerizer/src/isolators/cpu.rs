//! `cgroups/cpu`: shares of the processors, and limits on them.

use std::sync::Arc;

use messages::v1::ResourceStatistics;
use model::ids::ContainerId;

use super::IsolatorOptions;
use crate::cgroups::{Cgroups, Controller, Version, number};
use crate::container::Container;
use crate::isolator::{Isolator, IsolatorError, IsolatorFuture, write};
use crate::process_table::Entry;
use crate::resources::ContainerResources;

/// Shares of one processor in version 1, which are the kernel's default.
const SHARES_PER_CPU: f64 = 1024.0;
/// The same for a revocable processor, as in Apache Mesos.
const REVOCABLE_SHARES_PER_CPU: f64 = 10.0;
const MIN_SHARES: f64 = 2.0;
/// Weight of one processor in version 2, which is the kernel's default.
const WEIGHT_PER_CPU: f64 = 100.0;
const MAX_WEIGHT: f64 = 10_000.0;
/// Period for which a limit holds, in microseconds.
const PERIOD_MICROS: f64 = 100_000.0;
/// Shortest processor time in a period that the kernel accepts, in microseconds.
const MIN_QUOTA_MICROS: f64 = 1_000.0;

#[derive(Debug)]
pub(super) struct Cpu {
    cgroups: Arc<Cgroups>,
    /// Whether containers are limited to what they have requested, unless they set a limit.
    always_limits: bool,
    /// Whether containers with revocable processors get a small share.
    revocable_yields: bool,
}

impl Cpu {
    pub(super) fn new(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        Self {
            cgroups,
            always_limits: options.cgroups_enable_cfs,
            revocable_yields: options.revocable_cpu_low_priority,
        }
    }

    /// Returns the processor time in a period, or `None` if there is no limit.
    fn quota(&self, resources: &ContainerResources) -> Option<u64> {
        let is_limited = self.always_limits || resources.cpus_limit.is_some();
        let cpus = resources.max_cpus().filter(|_| is_limited)?;
        Some((cpus * PERIOD_MICROS).max(MIN_QUOTA_MICROS) as u64)
    }

    /// Returns the share of a container while processors are scarce, as a number of processors.
    fn share(&self, resources: &ContainerResources) -> f64 {
        let mut requests = resources.requests.iter();
        let is_revocable = requests.any(|it| it.name() == "cpus" && it.is_revocable());
        match is_revocable && self.revocable_yields {
            true => resources.cpus() * REVOCABLE_SHARES_PER_CPU / SHARES_PER_CPU,
            false => resources.cpus(),
        }
    }

    fn apply(&self, id: &ContainerId, resources: &ContainerResources) -> Result<(), IsolatorError> {
        let file = |name| self.cgroups.file(Controller::Cpu, id, name);
        let (quota, period) = (self.quota(resources), PERIOD_MICROS as u64);
        match self.cgroups.version() {
            Version::V1 => {
                let shares = (self.share(resources) * SHARES_PER_CPU).max(MIN_SHARES) as u64;
                write(&file("cpu.shares"), shares)?;
                write(&file("cpu.cfs_period_us"), period)?;
                let quota = quota.map_or("-1".to_owned(), |quota| quota.to_string());
                write(&file("cpu.cfs_quota_us"), quota)
            }
            Version::V2 => {
                let weight = (self.share(resources) * WEIGHT_PER_CPU).clamp(1.0, MAX_WEIGHT) as u64;
                write(&file("cpu.weight"), weight)?;
                let quota = quota.map_or("max".to_owned(), |quota| quota.to_string());
                write(&file("cpu.max"), format!("{quota} {period}"))
            }
        }
    }
}

impl Isolator for Cpu {
    fn update<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
    ) -> IsolatorFuture<'a> {
        Box::pin(async { self.apply(&container.id, resources) })
    }

    /// Version 1 remembers the quota of a removed cgroup for a while, and refuses a lower one for its parent.
    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        let (id, cgroups) = (&container.id, &self.cgroups);
        if container.record.get().has_own_limits
            && cgroups.version() == Version::V1
            && cgroups.is_separate(Controller::Cpu, id)
        {
            let _ = write(&cgroups.file(Controller::Cpu, id, "cpu.cfs_quota_us"), -1);
        }
        Box::pin(async { Ok(()) })
    }

    fn usage(&self, container: &Container, _: &[&Entry], usage: &mut ResourceStatistics) {
        let stat = self
            .cgroups
            .read(Controller::Cpu, &container.id, "cpu.stat");
        usage.cpus_nr_periods = periods(&stat, "nr_periods");
        usage.cpus_nr_throttled = periods(&stat, "nr_throttled");
        let (user, system, throttled) = match self.cgroups.version() {
            Version::V1 => {
                let times = self
                    .cgroups
                    .read(Controller::Cpuacct, &container.id, "cpuacct.stat");
                let ticks = rustix::param::clock_ticks_per_second() as f64;
                (
                    seconds(&times, "user", ticks),
                    seconds(&times, "system", ticks),
                    seconds(&stat, "throttled_time", 1e9),
                )
            }
            Version::V2 => (
                seconds(&stat, "user_usec", 1e6),
                seconds(&stat, "system_usec", 1e6),
                seconds(&stat, "throttled_usec", 1e6),
            ),
        };
        usage.cpus_user_time_secs = user;
        usage.cpus_system_time_secs = system;
        usage.cpus_throttled_time_secs = throttled;
    }
}

fn periods(text: &str, name: &str) -> Option<u32> {
    number(text, name).and_then(|count| u32::try_from(count).ok())
}

fn seconds(text: &str, name: &str, units_per_second: f64) -> Option<f64> {
    number(text, name).map(|units| units as f64 / units_per_second)
}
