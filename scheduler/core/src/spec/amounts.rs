//! Arithmetic on the scalar resources of tasks.

use super::Resources;

impl Resources {
    /// No resources.
    pub(crate) const NONE: Self = Self {
        cpus: 0.0,
        mem: 0.0,
        disk: 0.0,
        gpus: 0,
    };

    /// Returns the larger amount of each resource.
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            cpus: self.cpus.max(other.cpus),
            mem: self.mem.max(other.mem),
            disk: self.disk.max(other.disk),
            gpus: self.gpus.max(other.gpus),
        }
    }

    /// Returns the amounts by which these exceed `other`, in the thousandths that Mesos counts.
    pub(crate) fn beyond(self, other: Self) -> Self {
        let beyond = |one: f64, other: f64| ((one - other) * 1000.0).round().max(0.0) / 1000.0;
        Self {
            cpus: beyond(self.cpus, other.cpus),
            mem: beyond(self.mem, other.mem),
            disk: beyond(self.disk, other.disk),
            gpus: self.gpus.saturating_sub(other.gpus),
        }
    }
}
