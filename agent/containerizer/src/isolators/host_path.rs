//! `volume/host_path`: folders and files of the host in the container.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use launch::Volume;
use messages::v1::{self, mount_propagation};
use model::image_rules::ImageRules;

use super::IsolatorOptions;
use super::volumes::{self, Origin};
use crate::containerizer::ContainerConfig;
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer};

/// Mode of host paths that the agent creates.
const FOLDER_MODE: u32 = 0o755;

#[derive(Debug)]
pub(super) struct HostPaths {
    /// The folders in which missing paths are created.
    creates_in: Vec<PathBuf>,
}

impl HostPaths {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            creates_in: options.host_path_creation.clone(),
        }
    }

    fn create(&self, path: &Path, config: &ContainerConfig) -> Result<(), String> {
        // Docker creates every missing path. A task of root could do that itself.
        let is_root = matches!(config.user.as_deref(), None | Some("root"));
        let creates_all = is_root && config.rules == ImageRules::Docker && config.image().is_some();
        let is_allowed = |folder| path.strip_prefix(folder).is_ok_and(volumes::stays_inside);
        let shown = path.display();
        if !creates_all && !self.creates_in.iter().any(is_allowed) {
            return Err(format!(
                "there is no such path as host_path '{shown}' on this agent; create it, or let the agent do \
                 so with --host_path_volume_force_creation"
            ));
        }
        let created = DirBuilder::new()
            .recursive(true)
            .mode(FOLDER_MODE)
            .create(path);
        created.map_err(|error| format!("cannot create host_path '{shown}': {error}"))
    }
}

pub(super) fn is_bidirectional(volume: &v1::Volume) -> bool {
    let host_path = volume.source.as_ref().and_then(|it| it.host_path.as_ref());
    let propagation = host_path.and_then(|it| it.mount_propagation.as_ref());
    propagation.is_some_and(|it| it.mode() == mount_propagation::Mode::Bidirectional)
}

impl Isolator for HostPaths {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        for folder in self.creates_in.iter().filter(|it| it.is_relative()) {
            tracing::warn!(
                "'{}' in --host_path_volume_force_creation has no effect: it is not absolute",
                folder.display()
            );
        }
        Ok(())
    }

    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let mounts = volumes::mounts(new, |volume, origin| {
            let Origin::Host(path) = origin else {
                return Ok(None);
            };
            if path.is_relative() {
                return Err("source.host_path.path must be absolute".to_owned());
            }
            if is_bidirectional(volume) {
                return Err("mount_propagation BIDIRECTIONAL is not supported".to_owned());
            }
            if !path.exists() {
                self.create(path, new.config)?;
            }
            let target = PathBuf::from(&volume.container_path);
            Ok(Some(Volume::of_host(path.to_owned(), target)))
        });
        Box::pin(async { mounts })
    }
}
