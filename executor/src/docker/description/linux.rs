//! The fields `linux_info` and `rlimit_info` of a container.

use messages::v1::linux_info::IpcMode;
use messages::v1::r_limit_info::{RLimit, r_limit::Type};
use messages::v1::{ContainerInfo, LinuxInfo};

use super::{Description, DescriptionError};

/// Docker's value for an infinite rlimit.
const UNLIMITED: i64 = -1;

impl Description {
    pub(super) fn add_linux_settings(
        &mut self,
        container: &ContainerInfo,
    ) -> Result<(), DescriptionError> {
        for limit in container.rlimit_info.iter().flat_map(|it| &it.rlimits) {
            self.add("ulimit", ulimit(limit)?);
        }
        // `share_cgroups` only concerns the tasks of a group.
        let Some(linux) = &container.linux_info else {
            return Ok(());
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
                return Err(DescriptionError::Unsupported(
                    "'linux_info.seccomp.profile_name'; use the parameter 'security-opt'".into(),
                ));
            }
            if seccomp.unconfined() {
                self.add("security-opt", "seccomp=unconfined");
            }
        }
        Ok(())
    }

    /// Docker has one set of capabilities: the bounding set, all of which root has in effect.
    fn add_capabilities(&mut self, linux: &LinuxInfo) {
        let sets = [
            &linux.bounding_capabilities,
            &linux.effective_capabilities,
            &linux.capability_info,
        ];
        let Some(set) = sets.into_iter().flatten().next() else {
            return;
        };
        self.add("cap-drop", "ALL");
        for capability in set.capabilities() {
            self.add("cap-add", capability.as_str_name());
        }
    }
}

/// Returns a limit in the form `nofile=soft:hard`.
fn ulimit(limit: &RLimit) -> Result<String, DescriptionError> {
    let kind = limit.r#type().as_str_name();
    let refuse =
        |rest: &str| DescriptionError::Unsupported(format!("{kind} in 'rlimit_info'{rest}"));
    if matches!(limit.r#type(), Type::Unknown | Type::RlmtAs) {
        return Err(refuse(""));
    }
    if limit.soft.is_some() != limit.hard.is_some() {
        return Err(refuse(" with only one of 'soft' and 'hard'"));
    }
    let [soft, hard] = [limit.soft, limit.hard].map(|value| {
        let value = value.and_then(|value| i64::try_from(value).ok());
        value.unwrap_or(UNLIMITED)
    });
    let name = kind.trim_start_matches("RLMT_").to_lowercase();
    Ok(format!("{name}={soft}:{hard}"))
}
