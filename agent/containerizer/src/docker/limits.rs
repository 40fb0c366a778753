//! Changes to the limits of a running Docker container.

use docker::limits;
use docker::models::{ContainerUpdateBody, HostConfig};

use crate::resources::ContainerResources;

/// The engine's value for no limit on swap or processors.
const UNLIMITED: i64 = -1;

/// Returns the update that gives a container new resources. As in Apache Mesos, its memory limit never falls,
/// because an executor may keep memory after a task has ended.
pub(super) fn update(
    present: &HostConfig,
    resources: &ContainerResources,
    limits_cpus: bool,
) -> ContainerUpdateBody {
    let bytes = resources.mem_limit_bytes.unwrap_or(resources.mem_bytes());
    let wanted = limits::memory(bytes);
    let mut update = match present.memory {
        Some(memory) if (1..wanted).contains(&memory) => set_memory(present, wanted as u64),
        _ => ContainerUpdateBody::default(),
    };
    update.cpu_shares = (resources.cpus() > 0.0).then(|| limits::cpu_shares(resources.cpus()));
    // The engine refuses a quota beside the parameter `cpus`.
    let takes_quota = present.nano_cpus.unwrap_or(0) == 0;
    if takes_quota && (limits_cpus || resources.cpus_limit.is_some()) {
        update.cpu_quota = Some(resources.max_cpus().map_or(UNLIMITED, limits::cpu_quota));
    }
    update
}

/// Returns the update that sets a container's memory limit. One without swap, or with unlimited swap, stays so.
pub(super) fn set_memory(present: &HostConfig, bytes: u64) -> ContainerUpdateBody {
    let memory = i64::try_from(bytes).ok();
    let memory_swap = match present.memory_swap {
        Some(UNLIMITED) => Some(UNLIMITED),
        Some(total) if total > 0 && Some(total) == present.memory => memory,
        // Docker's default: as much swap as memory.
        _ => memory.and_then(|memory| memory.checked_mul(2)),
    };
    ContainerUpdateBody {
        memory,
        memory_swap,
        ..ContainerUpdateBody::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn updated(swap_megabytes: i64, megabytes: u64, limits_cpus: bool) -> ContainerUpdateBody {
        let present = HostConfig {
            memory: Some(64 << 20),
            memory_swap: Some(swap_megabytes << 20),
            ..HostConfig::default()
        };
        let resources = ContainerResources::parse(&format!("cpus:1.5;mem:{megabytes}"));
        update(&present, &resources, limits_cpus)
    }

    #[test]
    fn memory_only_grows_and_swap_follows_it() {
        let memory = |it: ContainerUpdateBody| (it.memory, it.memory_swap);
        assert_eq!(memory(updated(128, 48, false)), (None, None));
        let (once, twice) = (Some(100 << 20), Some(200 << 20));
        assert_eq!(memory(updated(128, 100, false)), (once, twice));
        assert_eq!(memory(updated(64, 100, false)), (once, once));
    }

    #[test]
    fn processors_follow_the_tasks() {
        let cpus = |it: ContainerUpdateBody| (it.cpu_shares, it.cpu_quota);
        assert_eq!(cpus(updated(128, 64, false)), (Some(1536), None));
        assert_eq!(cpus(updated(128, 64, true)), (Some(1536), Some(150_000)));
    }
}
