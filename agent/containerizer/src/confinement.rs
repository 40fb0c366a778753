//! The restrictions of a container's privileges, which its nested containers inherit.
//!
//! A task can ask its agent for a nested container, which shares the task's mounts and cgroups. If that one had
//! more privileges, the task could escape its own restrictions, or become root through its own `/etc/passwd`.

use launch::{Capabilities, Instruction, LaunchInfo};
use serde::{Deserialize, Serialize};

/// The restrictions with which a container was launched. The fields are those of [`LaunchInfo`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Confinement {
    capabilities: Option<Capabilities>,
    no_new_privileges: bool,
    system_calls: Vec<Vec<Instruction>>,
}

impl Confinement {
    /// Returns the restrictions of a launch.
    pub(crate) fn of(launch: &LaunchInfo) -> Self {
        Self {
            capabilities: launch.capabilities,
            no_new_privileges: launch.no_new_privileges,
            system_calls: launch.system_calls.clone(),
        }
    }

    /// Returns the restrictions to assume for a container of an older version, which has recorded none.
    pub(crate) const fn unknown() -> Self {
        Self {
            capabilities: None,
            no_new_privileges: true,
            system_calls: Vec::new(),
        }
    }

    /// Adds these restrictions to the launch of a nested container.
    pub(crate) fn pass_on(self, launch: &mut LaunchInfo) {
        launch.capabilities = self.capabilities.or(launch.capabilities);
        launch.no_new_privileges |= self.no_new_privileges;
        if !self.system_calls.is_empty() {
            launch.system_calls = self.system_calls;
        }
    }
}
