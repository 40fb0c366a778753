//! `cgroups/mem`: limits on memory.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use messages::v1::ResourceStatistics;
use model::ids::ContainerId;
use rustix::event::{EventfdFlags, eventfd};
use tokio::time::sleep;

use super::IsolatorOptions;
use super::memory_protection::MemoryProtection;
use super::swap::Swap;
use crate::cgroups::{Cgroups, Controller, Version, held_bytes, number};
use crate::container::Container;
use crate::containerizer::{Answer, Limitation, LimitedResource};
use crate::isolator::{Isolator, IsolatorError, IsolatorFuture, megabytes, write};
use crate::process::readable;
use crate::process_table::Entry;
use crate::resources::ContainerResources;

/// Smallest limit. Hardly any program starts with less.
const MIN_LIMIT_BYTES: u64 = 32 << 20;

/// Maximum usage of a container that gets another command: half of what its limit has for the executor.
const MAX_VACANT_BYTES: u64 = 16 << 20;

/// Distance from the limit within which a container counts as having reached it: a huge page.
const LIMIT_TOLERANCE_BYTES: u64 = 2 << 20;

/// Polling interval after the kernel has announced that it will kill a process.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Number of polls after which the kernel has evidently chosen another container.
const MAX_KILL_POLLS: usize = 100;

/// The file that makes version 2 kill the whole container instead of one process. Linux has it since 4.19.
const KILL_GROUP: &str = "memory.oom.group";
/// Polling interval for killed processes on a kernel without [`KILL_GROUP`].
const OLD_KERNEL_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(super) struct Memory {
    cgroups: Arc<Cgroups>,
    swap: Swap,
    protection: Arc<MemoryProtection>,
}

/// Names of control files, and of values in them.
struct Files {
    /// Memory that the container is guaranteed while others need some, too.
    request: &'static str,
    limit: &'static str,
    usage: &'static str,
    max_usage: &'static str,
    /// The number of processes that were killed because of the limit.
    kills: &'static str,
    /// The value of `limit` that removes it.
    unlimited: &'static str,
    /// The line of `memory.stat` with the cached bytes that are not on the disk yet.
    dirty: &'static str,
}

const FILES_V1: Files = Files {
    request: "memory.soft_limit_in_bytes",
    limit: "memory.limit_in_bytes",
    usage: "memory.usage_in_bytes",
    max_usage: "memory.max_usage_in_bytes",
    kills: "memory.oom_control",
    unlimited: "-1",
    dirty: "dirty",
};
const FILES_V2: Files = Files {
    request: "memory.low",
    limit: "memory.max",
    usage: "memory.current",
    max_usage: "memory.peak",
    kills: "memory.events",
    unlimited: "max",
    dirty: "file_dirty",
};

impl Memory {
    pub(super) fn new(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        Self::with(options.cgroups_limit_swap, cgroups)
    }

    fn with(limits_swap: bool, cgroups: Arc<Cgroups>) -> Self {
        Self {
            swap: Swap::new(limits_swap, Arc::clone(&cgroups)),
            protection: Arc::new(MemoryProtection::new(Arc::clone(&cgroups))),
            cgroups,
        }
    }

    fn files(&self) -> &'static Files {
        match self.cgroups.version() {
            Version::V1 => &FILES_V1,
            Version::V2 => &FILES_V2,
        }
    }

    fn read(&self, id: &ContainerId, name: &str) -> Option<u64> {
        let text = self.cgroups.read(Controller::Memory, id, name);
        text.trim().parse().ok()
    }

    /// Returns the bytes that a container uses, without the cached files that the kernel can drop at once.
    fn needed(&self, id: &ContainerId) -> u64 {
        let stat = self.cgroups.read(Controller::Memory, id, "memory.stat");
        let bytes = |name| number(&stat, name).unwrap_or(0);
        let cached = bytes("active_file") + bytes("inactive_file");
        let clean = cached.saturating_sub(bytes(self.files().dirty));
        let usage = self.read(id, self.files().usage).unwrap_or(0);
        usage.saturating_sub(clean)
    }

    fn apply(&self, id: &ContainerId, resources: &ContainerResources) -> Result<(), IsolatorError> {
        let group = self.cgroups.file(Controller::Memory, id, KILL_GROUP);
        if self.cgroups.version() == Version::V2 && group.exists() {
            write(&group, 1)?;
        }
        let request = self
            .cgroups
            .file(Controller::Memory, id, self.files().request);
        write(&request, resources.mem_bytes())?;
        self.protection.set(id, resources.mem_bytes());
        super::oom_score::apply(&self.cgroups, id, resources);
        self.set_limit(id, resources.max_mem_bytes())
    }

    /// Sets the limit, unless the container needs more: then the kernel would kill it.
    fn set_limit(&self, id: &ContainerId, limit: Option<u64>) -> Result<(), IsolatorError> {
        let files = self.files();
        let path = self.cgroups.file(Controller::Memory, id, files.limit);
        let Some(limit) = limit.map(|limit| limit.max(MIN_LIMIT_BYTES)) else {
            return self
                .swap
                .set_limits(id, None, || write(&path, files.unlimited));
        };
        let used = self.needed(id);
        if used >= limit {
            return Err(IsolatorError::MemoryInUse { limit, used });
        }
        match self
            .swap
            .set_limits(id, Some(limit), || write(&path, limit))
        {
            // Version 1 refuses a limit if it can't free enough.
            Err(IsolatorError::File { reason, .. })
                if reason.kind() == io::ErrorKind::ResourceBusy =>
            {
                let used = self.read(id, files.usage).unwrap_or(used);
                Err(IsolatorError::MemoryInUse { limit, used })
            }
            written => written,
        }
    }
}

impl Isolator for Memory {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        self.swap.check_kernel()
    }

    fn update<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
    ) -> IsolatorFuture<'a> {
        Box::pin(async { self.apply(&container.id, resources) })
    }

    /// Without [`KILL_GROUP`], the kernel kills only one process when the limit is reached. The agent has to
    /// end the others.
    fn watch(&self, container: &Arc<Container>) -> Option<Answer<()>> {
        let id = container.id.clone();
        if self.cgroups.version() == Version::V2 {
            if self
                .cgroups
                .file(Controller::Memory, &id, KILL_GROUP)
                .exists()
            {
                return None;
            }
            return Some(Box::pin(self.clone().poll_for_kill(id)));
        }
        let events = listen(&self.cgroups, &id).inspect_err(|error| {
            tracing::error!(container = %id, %error, "cannot watch the memory of a container");
        });
        let (events, memory) = (events.ok()?, self.clone());
        Some(Box::pin(async move {
            if let Err(error) = memory.wait_for_kill(&id, events).await {
                tracing::error!(container = %id, %error, "cannot watch the memory of a container");
                std::future::pending().await
            }
        }))
    }

    fn limitation(&self, container: &Container) -> Option<Limitation> {
        let id = &container.id;
        self.has_killed(id).then(|| self.explain(id))
    }

    /// Cached files and those in `/dev/shm` stay charged to the container, and an operator's limit stays in force.
    fn is_vacant(&self, container: &Container) -> bool {
        let usage = self.read(&container.id, self.files().usage);
        usage.is_some_and(|bytes| bytes <= MAX_VACANT_BYTES)
            && container.record.get().memory_limit.is_none()
    }

    fn held_memory(&self, container: &Container) -> Option<u64> {
        let stat = self
            .cgroups
            .read(Controller::Memory, &container.id, "memory.stat");
        held_bytes(|name| number(&stat, name))
    }

    fn usage(&self, container: &Container, _: &[&Entry], usage: &mut ResourceStatistics) {
        let id = &container.id;
        let stat = self.cgroups.read(Controller::Memory, id, "memory.stat");
        let first = |names: [&str; 2]| names.iter().find_map(|name| number(&stat, name));
        usage.mem_total_bytes = self.read(id, self.files().usage);
        usage.mem_rss_bytes = first(["total_rss", "anon"]);
        usage.mem_anon_bytes = usage.mem_rss_bytes;
        usage.mem_cache_bytes = first(["total_cache", "file"]);
        usage.mem_file_bytes = usage.mem_cache_bytes;
        usage.mem_mapped_file_bytes = first(["total_mapped_file", "file_mapped"]);
        usage.mem_unevictable_bytes = first(["total_unevictable", "unevictable"]);
        usage.mem_swap_bytes =
            number(&stat, "total_swap").or_else(|| self.read(id, "memory.swap.current"));
        let total = usage.mem_total_bytes.zip(usage.mem_swap_bytes);
        usage.mem_total_memsw_bytes = total.map(|(memory, swap)| memory + swap);
    }

    fn recover<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            let id = &container.id;
            let request = self.read(id, self.files().request);
            self.protection.set(id, request.unwrap_or(0));
            self.swap.recover(id)
        })
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            self.protection.set(&container.id, 0);
            Ok(())
        })
    }
}

impl Memory {
    /// Returns whether the kernel has killed a process of this container.
    fn has_killed(&self, id: &ContainerId) -> bool {
        let name = self.files().kills;
        // In version 2, the container's own counter includes nested containers that have exceeded their limits.
        let leaf = self.cgroups.leaf(id);
        let text = leaf.and_then(|leaf| fs::read_to_string(leaf.join(name)).ok());
        let text = text.unwrap_or_else(|| self.cgroups.read(Controller::Memory, id, name));
        number(&text, "oom_kill").is_some_and(|kills| kills > 0)
    }

    /// Waits until the kernel has killed a process of this container, without the help of events.
    async fn poll_for_kill(self, id: ContainerId) {
        while !self.has_killed(&id) {
            sleep(OLD_KERNEL_POLL_INTERVAL).await;
        }
    }

    /// Waits until the kernel has killed a process of this container. `events` also fires when a parent
    /// cgroup runs out of memory, so this checks the container's own counter of kills.
    async fn wait_for_kill(&self, id: &ContainerId, events: Arc<OwnedFd>) -> io::Result<()> {
        // The kill may have happened while the agent was down.
        while !self.has_killed(id) {
            readable(Arc::clone(&events)).await?;
            rustix::io::read(&events, &mut [0; size_of::<u64>()])?;
            for _ in 0..MAX_KILL_POLLS {
                if self.has_killed(id) {
                    break;
                }
                sleep(KILL_POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    fn explain(&self, id: &ContainerId) -> Limitation {
        let files = self.files();
        let limit = self.read(id, files.limit);
        // The peak may be from a time with a higher limit, such as that of a shared executor's earlier command.
        let peak = self.read(id, files.max_usage);
        let used = peak.map(|peak| limit.map_or(peak, |limit| peak.min(limit)));
        let events = self.cgroups.read(Controller::Memory, id, files.kills);
        let reached = limit.filter(|limit| match self.cgroups.version() {
            // It counts how often the container's own limit was the cause. Cached files alone can bring the peak there.
            Version::V2 => number(&events, "oom").is_some_and(|count| count > 0),
            // It has no such counter.
            Version::V1 => used.is_some_and(|used| used + LIMIT_TOLERANCE_BYTES >= *limit),
        });
        let used = used.or(reached).unwrap_or(0);
        let user = match id.parent() {
            Some(_) => "the container",
            None => "the executor and its tasks",
        };
        const OUTSIDE: &str =
            "within its limit, but the host or the parent cgroup ran out of memory";
        let message = match reached {
            Some(limit) => format!(
                "Memory limit exceeded: {user} used {} MB of {} MB",
                megabytes(used),
                megabytes(limit)
            ),
            None if used == 0 => format!("Out of memory: the container was {OUTSIDE}"),
            None => format!(
                "Out of memory: the container used {} MB, which is {OUTSIDE}",
                megabytes(used)
            ),
        };
        Limitation {
            resource: LimitedResource::Memory,
            limit: reached.unwrap_or(used),
            message,
        }
    }
}

/// Opens a file that becomes readable when a container reaches its memory limit.
fn listen(cgroups: &Cgroups, id: &ContainerId) -> io::Result<Arc<OwnedFd>> {
    let events = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
    let control = File::open(cgroups.file(Controller::Memory, id, FILES_V1.kills))?;
    let order = format!("{} {}", events.as_raw_fd(), control.as_raw_fd());
    let file = cgroups.file(Controller::Memory, id, "cgroup.event_control");
    fs::write(file, order)?;
    Ok(Arc::new(events))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_memory_includes_shared_memory_and_no_cached_files() {
        let version_1 = "rss 1\nshmem 2\ntotal_cache 4020\ntotal_rss 100\ntotal_shmem 20\n";
        for stat in ["anon 100\nfile 4020\nshmem 20\n", version_1] {
            let (folder, cgroups) = Cgroups::mock_v2("c", &["memory.stat"]);
            write(&folder.path().join("c/memory.stat"), stat).unwrap();
            let memory = Memory::with(false, Arc::new(cgroups));
            let container = Container::in_folder("c", folder.path());
            assert_eq!(memory.held_memory(&container), Some(120));
        }
    }

    #[tokio::test]
    async fn the_agent_ends_a_container_if_the_kernel_kills_only_one_process() {
        let files = ["memory.low", "memory.max", "memory.events", "memory.peak"];
        let (folder, cgroups) = Cgroups::mock_v2("c", &files);
        let memory = Memory::with(false, Arc::new(cgroups));
        let resources = ContainerResources::parse("mem:64");
        let container = Container::in_folder("c", folder.path());
        memory.update(&container, &resources).await.unwrap();
        let killed = memory.watch(&container).unwrap();
        write(&folder.path().join("c/memory.peak"), 64 << 20).unwrap();
        write(&folder.path().join("c/memory.events"), "oom_kill 1\n").unwrap();
        killed.await;
        let message = memory.limitation(&container).unwrap().message;
        assert!(message.contains("within its limit"), "{message}");
        write(
            &folder.path().join("c/memory.events"),
            "oom 1\noom_kill 1\n",
        )
        .unwrap();
        assert_eq!(memory.limitation(&container).unwrap().limit, 64 << 20);
    }
}
