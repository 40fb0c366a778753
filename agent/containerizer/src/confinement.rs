//! The restrictions of a container's privileges, which its nested containers inherit.
//!
//! A task can ask its agent for a nested container, which shares the task's mounts and cgroups. If that one had
//! more privileges, the task could escape its own restrictions, or become root through its own `/etc/passwd`.

use launch::{Capabilities, Instruction, LaunchInfo};
use messages::v1::RLimitInfo;
use serde::{Deserialize, Serialize};

use crate::containerizer::ContainerConfig;

/// The restrictions with which a container was launched. Most fields are those of [`LaunchInfo`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Confinement {
    capabilities: Option<Capabilities>,
    no_new_privileges: bool,
    system_calls: Vec<Vec<Instruction>>,
    /// The limits that `posix/rlimits` has set. The agent sets them, not the launch helper.
    pub(crate) rlimits: Option<RLimitInfo>,
}

impl Confinement {
    /// Returns the restrictions of a launch.
    pub(crate) fn of(config: &ContainerConfig, launch: &LaunchInfo) -> Self {
        let info = config.container_info.as_ref();
        Self {
            capabilities: launch.capabilities,
            no_new_privileges: launch.no_new_privileges,
            system_calls: launch.system_calls.clone(),
            rlimits: info.and_then(|info| info.rlimit_info.clone()),
        }
    }

    /// Returns the restrictions to assume for a container of an older version, which has recorded none.
    pub(crate) const fn unknown() -> Self {
        Self {
            capabilities: None,
            no_new_privileges: true,
            system_calls: Vec::new(),
            rlimits: None,
        }
    }

    /// Adds these restrictions to the launch of a nested container.
    pub(crate) fn pass_on(&self, launch: &mut LaunchInfo) {
        launch.capabilities = self.capabilities.or(launch.capabilities);
        launch.no_new_privileges |= self.no_new_privileges;
        if !self.system_calls.is_empty() {
            launch.system_calls.clone_from(&self.system_calls);
        }
    }
}
