//! The order in which the kernel kills when the machine runs out of memory, a part of `cgroups/mem`.

use std::path::PathBuf;

use model::ids::ContainerId;

use crate::cgroups::Cgroups;
use crate::isolator::write;
use crate::resources::ContainerResources;

/// Lets the kernel kill a container that may exceed its request before daemons and other containers. Its later processes
/// inherit the score, and only a privileged one can lower it.
pub(super) fn apply(cgroups: &Cgroups, id: &ContainerId, resources: &ContainerResources) {
    let request = resources.mem_bytes();
    if resources.mem_limit_bytes.is_none_or(|it| it <= request) {
        return;
    }
    let score = docker::limits::oom_score(request);
    for pid in cgroups.processes(id).unwrap_or_default() {
        let folder = PathBuf::from(format!("/proc/{pid}"));
        // The process may have ended.
        if let Err(error) = write(&folder.join("oom_score_adj"), score)
            && folder.exists()
        {
            tracing::warn!(container = %id, %error, "cannot set the OOM score of a process");
        }
    }
}
