//! The surroundings that `docker run` gives a container, for tasks that ask for Docker's rules. Their command is in
//! `provisioner/command.rs`, and their user in `user.rs`.

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use images::Config;
use launch::Volume;
use messages::v1::LinuxInfo;
use messages::v1::linux_info::IpcMode;
use model::image_rules::ImageRules;

use super::super::{Pipeline, earlier};
use crate::container::Kind;
use crate::containerizer::LaunchError;
use crate::isolator::linux_info;
use crate::provisioner::{ImageError, failed, stop_signal};

/// Mode of a container's copies of the host's network files.
const FILE_MODE: u32 = 0o644;

impl Pipeline {
    /// Returns whether the container has an image to which Docker's rules apply.
    pub(super) fn follows_docker(&self) -> bool {
        self.config.rules == ImageRules::Docker
            && (self.config.image().is_some() || self.container.kind == Kind::BesideDocker)
    }

    /// Returns the signal that asks the main process to end. Like Docker, takes SIGTERM for an unknown one.
    pub(super) fn stop_signal(&self, image: &Config) -> Result<i32, LaunchError> {
        let (text, found) = (&image.stop_signal, stop_signal::parse(&image.stop_signal));
        if found.is_none() && !text.is_empty() {
            let mut log = &earlier(self.output.as_ref())?.stderr;
            // The launch doesn't depend on the log.
            let _ = writeln!(
                log,
                "The image's STOPSIGNAL {text:?} is no signal: the task will get SIGTERM"
            );
        }
        Ok(found.unwrap_or(libc::SIGTERM))
    }

    /// Gives the container its own processes, shared memory and host name, whatever the isolators are.
    pub(super) fn separate_as_docker(&mut self) -> Result<(), LaunchError> {
        let (linux, info) = (linux_info(&self.config), &mut self.info);
        info.namespaces.pid |= !linux.is_some_and(LinuxInfo::share_pid_namespace);
        info.namespaces.ipc |= linux.map(LinuxInfo::ipc_mode) != Some(IpcMode::ShareParent);
        let hostname = info.hostname.get_or_insert_with(|| {
            let machine = rustix::system::uname();
            machine.nodename().to_string_lossy().into_owned()
        });
        // First, so that the image and the command can replace it.
        let variable = ("HOSTNAME".to_owned(), hostname.clone());
        self.config.environment.insert(0, variable);
        self.set_command()
    }
}

/// Returns the mount of a copy of a host's file, which the container can change. `folder` ends with the container.
pub(super) fn own_copy(file: &Path, folder: &Path) -> Result<Volume, ImageError> {
    let copy = folder.join(file.file_name().unwrap_or_default());
    fs::read(file)
        .and_then(|content| fs::write(&copy, content))
        .and_then(|()| fs::set_permissions(&copy, Permissions::from_mode(FILE_MODE)))
        .map_err(failed("copy", file))?;
    Ok(Volume::of_host(copy, file.to_owned()))
}
