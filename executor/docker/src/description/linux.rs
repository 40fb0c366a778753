//! The fields `linux_info` and `rlimit_info` of a container. Apache Mesos ignores them, so they never fail a task.

use messages::v1::capability_info::Capability;
use messages::v1::linux_info::IpcMode;
use messages::v1::r_limit_info::{RLimit, r_limit::Type};
use messages::v1::{ContainerInfo, LinuxInfo};
use tracing::warn;

use super::Description;

/// Docker's value for an infinite rlimit.
const UNLIMITED: i64 = -1;
/// The kernel's default for `fs.nr_open`.
const DEFAULT_MAX_OPEN_FILES: u64 = 1 << 20;

impl Description {
    pub(super) fn add_linux_settings(&mut self, container: &ContainerInfo) {
        for limit in container.rlimit_info.iter().flat_map(|it| &it.rlimits) {
            let kind = limit.r#type().as_str_name();
            match ulimit(limit) {
                Ok(text) => self.add("ulimit", text),
                Err(reason) => warn!("ignoring {kind} in 'rlimit_info': {reason}"),
            }
        }
        // `share_cgroups` only concerns the tasks of a group.
        let Some(linux) = &container.linux_info else {
            return;
        };
        self.add_capabilities(linux);
        if linux.share_pid_namespace() {
            self.add("pid", "host");
        }
        match linux.ipc_mode() {
            IpcMode::Unknown => {}
            IpcMode::Private => self.add("ipc", "private"),
            IpcMode::ShareParent => self.add("ipc", "host"),
        }
        if let Some(megabytes) = linux.shm_size {
            self.add("shm-size", format!("{megabytes}m"));
        }
        if let Some(seccomp) = &linux.seccomp {
            if seccomp.profile_name.is_some() {
                warn!(
                    "ignoring 'linux_info.seccomp.profile_name'; use the parameter 'security-opt'"
                );
            }
            if seccomp.unconfined() {
                self.add("security-opt", "seccomp=unconfined");
            }
        }
    }

    /// Adds capabilities to those of Docker, and takes none away: frameworks send `cap_add` in this way.
    fn add_capabilities(&mut self, linux: &LinuxInfo) {
        if linux.bounding_capabilities.is_some() {
            warn!("ignoring 'linux_info.bounding_capabilities'; use the parameter 'cap-drop'");
        }
        let sets = [&linux.effective_capabilities, &linux.capability_info];
        let all = sets.into_iter().flatten().flat_map(|it| it.capabilities());
        for capability in all.filter(|it| *it != Capability::Unknown) {
            self.add("cap-add", capability.as_str_name());
        }
    }
}

/// Returns a limit in the form `nofile=soft:hard`, or the reason why Docker can't set it.
fn ulimit(limit: &RLimit) -> Result<String, &'static str> {
    if matches!(limit.r#type(), Type::Unknown | Type::RlmtAs) {
        return Err("Docker has no such limit");
    }
    if limit.soft.is_some() != limit.hard.is_some() || limit.soft > limit.hard {
        return Err("it needs both 'soft' and 'hard' or neither, and 'soft' must not be higher");
    }
    if limit.r#type() == Type::RlmtNofile && limit.hard.is_none_or(|it| it > max_open_files()) {
        return Err("it is above the kernel's fs.nr_open");
    }
    let kind = limit.r#type().as_str_name();
    let [soft, hard] = [limit.soft, limit.hard].map(|value| {
        let value = value.and_then(|value| i64::try_from(value).ok());
        value.unwrap_or(UNLIMITED)
    });
    let name = kind.trim_start_matches("RLMT_").to_lowercase();
    Ok(format!("{name}={soft}:{hard}"))
}

/// Returns the highest limit on open files with which a container starts.
fn max_open_files() -> u64 {
    let text = std::fs::read_to_string("/proc/sys/fs/nr_open").unwrap_or_default();
    text.trim().parse().unwrap_or(DEFAULT_MAX_OPEN_FILES)
}
