//! The warning that a path of the host takes an image's own user away.

use scheduler_core::spec::{Engine, Problem, TIME_ZONE_FILES, Volume, VolumeSource};

use crate::field::MAX_FINDINGS;
use crate::{Definition, Definitions, Finding};

impl Definitions {
    /// Returns a warning for each image that runs as `default_user`, or as its team's user, because of a volume.
    pub fn replaced_users(&self, default_user: &str) -> Vec<Finding> {
        let warning = |it: &Definition| {
            let task = &it.spec.task;
            task.image_like_docker()
                .filter(|it| it.engine != Engine::Docker && task.user.is_none())?;
            let volume = task.volumes.iter().find_map(host_path)?;
            let message = format!(
                "has '{volume}' of the host, so without Docker the image does not start as its own user, but as \
                 '{default_user}' or its team's user. If it needs root, use 'files', or let an administrator set \
                 `user: root`"
            );
            let path = "volumes".to_owned();
            Some(it.origins.locate(&Problem { path, message }))
        };
        // A task of root may become any user.
        let affected = self
            .workloads
            .iter()
            .filter(|_| !matches!(default_user, "root" | ""));
        affected.filter_map(warning).take(MAX_FINDINGS).collect()
    }
}

/// Returns the path of the host that a volume mounts, unless that is a public file. Only the agent can tell whether
/// further files are public.
fn host_path(volume: &Volume) -> Option<&str> {
    let VolumeSource::Host(path) = &volume.source else {
        return None;
    };
    let is_public = volume.read_only && TIME_ZONE_FILES.contains(&path.as_str());
    (path.starts_with('/') && !is_public).then_some(path)
}
