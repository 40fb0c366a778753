//! The containers that an agent with certain settings can't run.

use model::abilities::Ability;
use rustix::process::geteuid;

use super::IsolatorOptions;
use super::cni::missing_programs;

impl IsolatorOptions {
    /// Returns the abilities that the Mesos containerizer certainly lacks. `has_provider` tells whether
    /// `--image_providers` has `docker`.
    pub fn missing_abilities(&self, has_provider: bool) -> Vec<Ability> {
        let has_images = has_provider && geteuid().is_root();
        let has = |isolator| has_images || self.isolation.contains(isolator);
        // A configuration can appear in the folder at any time.
        let has_bridge = self.networks.config_dir.is_some()
            || (has_images && missing_programs(&self.networks.plugin_dirs).is_empty());
        let has_mounts = has("volume/host_path") || has("volume/sandbox_path");
        let all = [
            (Ability::Images, has_images),
            (Ability::Mounts, has_mounts),
            (Ability::SecretFiles, has("volume/secret")),
            (Ability::Bridge, has_bridge),
        ];
        all.into_iter().filter(|it| !it.1).map(|it| it.0).collect()
    }
}
