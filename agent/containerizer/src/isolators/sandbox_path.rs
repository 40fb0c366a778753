//! `volume/sandbox_path`: a folder of the sandbox at another path, for example as a private `/tmp`, or a folder of
//! the parent's sandbox in a nested container.

use std::path::{Path, PathBuf};

use launch::{LaunchInfo, Volume};
use messages::v1::volume::source::sandbox_path::Type;
use rustix::process::geteuid;

use super::IsolatorOptions;
use super::volumes::{self, Origin};
use crate::containerizer::ContainerConfig;
use crate::isolator::{Isolator, IsolatorError};

#[derive(Debug)]
pub(super) struct SandboxPaths {
    /// Whether a folder gets the owner and mode of the one that it hides. That is all that sets
    /// `filesystem/shared` apart from `filesystem/linux`.
    like_target: bool,
}

impl SandboxPaths {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            like_target: options.isolation.contains("filesystem/shared"),
        }
    }
}

/// Returns the sandbox from which a volume comes. `own` is that of the container.
fn sandbox<'a>(
    config: &ContainerConfig,
    own: &'a Path,
    kind: Type,
    target: &Path,
) -> Result<&'a Path, &'static str> {
    let is_nested = config.container_id.parent().is_some() && !config.is_session;
    match kind {
        Type::Self_ if target.is_relative() => Err(
            "a relative host_path, or a sandbox_path of type SELF, needs an absolute container_path",
        ),
        Type::Self_ if own.starts_with(target) => {
            Err("it would hide the sandbox; choose another container_path, or another --work_dir")
        }
        Type::Self_ => Ok(own),
        // A nested sandbox is `containers/<name>` in its parent's.
        Type::Parent => own
            .ancestors()
            .nth(2)
            .filter(|_| is_nested)
            .ok_or("a sandbox_path of type PARENT needs a nested container"),
        Type::Unknown => Err("sandbox_path.type must be SELF or PARENT"),
    }
}

impl Isolator for SandboxPaths {
    fn prepare(
        &self,
        config: &ContainerConfig,
        launch: &mut LaunchInfo,
    ) -> Result<(), IsolatorError> {
        let own = launch.directory.clone();
        volumes::add(config, launch, |volume, origin| {
            let Origin::Sandbox(kind, path) = origin else {
                return Ok(None);
            };
            if !volumes::stays_inside(path) {
                return Err(format!(
                    "'{}' must be a relative path in the sandbox, without '..'",
                    path.display()
                ));
            }
            let target = PathBuf::from(&volume.container_path);
            let sandbox = sandbox(config, &own, kind, &target)?.to_owned();
            // Such an agent still starts, as in Apache Mesos.
            if !geteuid().is_root() {
                return Err("volume/sandbox_path needs an agent that runs as root".to_owned());
            }
            let like_target = self.like_target && kind == Type::Self_;
            Ok(Some(Volume::of_sandbox(
                sandbox,
                path.to_owned(),
                like_target,
                target,
            )))
        })
    }
}
