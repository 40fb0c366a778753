//! The surroundings that `docker run` gives a container, for tasks that ask for Docker's rules. Their command is in
//! `provisioner/command.rs`, and their user in `user.rs`.

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use extensions::image_settings::{ALL_CAPABILITIES, ExtraHost};
use images::Config;
use launch::{Capabilities, Volume};
use messages::v1::LinuxInfo;
use messages::v1::linux_info::IpcMode;
use messages::v1::r_limit_info::r_limit::Type;
use model::image_rules::ImageRules;
use rustix::thread::CapabilitySet;

use super::super::{Pipeline, earlier};
use super::executor;
use crate::container::Kind;
use crate::containerizer::LaunchError;
use crate::isolator::linux_info;
use crate::isolators::{DOCKER_CAPABILITIES, check_not_raised};
use crate::provisioner::{ImageError, failed, stop_signal};

/// Mode of a container's copies of the host's network files.
const FILE_MODE: u32 = 0o644;

/// Maximum length of a host name, see sethostname(2).
const MAX_HOSTNAME_BYTES: usize = 64;

/// The limits that any task may raise if an isolator bounds the same resource, each with that isolator.
const BOUNDED_LIMITS: [(Type, &str); 2] = [
    (Type::RlmtMemlock, "cgroups/mem"),
    (Type::RlmtNproc, "cgroups/pids"),
];

impl Pipeline {
    /// Returns whether the container has an image to which Docker's rules apply.
    pub(super) fn follows_docker(&self) -> bool {
        self.config.rules == ImageRules::Docker
            && (self.config.image().is_some() || self.container.kind == Kind::BesideDocker)
    }

    /// Writes a line to the task's `stderr`.
    pub(super) fn tell_task(&self, line: &str) -> Result<(), LaunchError> {
        let mut log = &earlier(self.output.as_ref())?.stderr;
        // The launch doesn't depend on the log.
        let _ = writeln!(log, "{line}");
        Ok(())
    }

    /// Returns the signal that asks the main process to end. Like Docker, takes SIGTERM for an unknown one.
    pub(super) fn stop_signal(&self, image: &Config) -> Result<i32, LaunchError> {
        if let Some(chosen) = &self.image_settings.stop_signal {
            let unknown =
                || LaunchError::Unsupported(format!("stop_signal {chosen:?} is no signal"));
            return stop_signal::parse(chosen).ok_or_else(unknown);
        }
        let (text, found) = (&image.stop_signal, stop_signal::parse(&image.stop_signal));
        if found.is_none() && !text.is_empty() {
            self.tell_task(&format!(
                "The image's STOPSIGNAL {text:?} is no signal: the task will get SIGTERM"
            ))?;
        }
        Ok(found.unwrap_or(libc::SIGTERM))
    }

    /// Returns the host name that the task has chosen.
    pub(super) fn own_hostname(&self) -> Option<&str> {
        Some(self.config.container_info.as_ref()?.hostname()).filter(|it| !it.is_empty())
    }

    /// Gives the container its own processes, shared memory, limits and host name, whatever the isolators are.
    pub(super) fn separate_as_docker(&mut self) -> Result<(), LaunchError> {
        let (linux, namespaces) = (linux_info(&self.config), &mut self.info.namespaces);
        namespaces.pid |= !linux.is_some_and(LinuxInfo::share_pid_namespace);
        namespaces.ipc |= linux.map(LinuxInfo::ipc_mode) != Some(IpcMode::ShareParent);
        if let Some(megabytes) = linux.and_then(|it| it.shm_size) {
            namespaces.shm_bytes = Some(u64::from(megabytes) << 20);
        }
        let tmpfs = self.image_settings.tmpfs.iter();
        let tmpfs = tmpfs.map(|(path, options)| Volume::of_tmpfs(*options, path.clone()));
        self.info.volumes.extend(tmpfs);
        self.take_rlimits()?;
        self.drop_capabilities();
        if self.image_settings.max_processes.is_some()
            && self.shared.isolators.get("cgroups/pids").is_none()
        {
            let text = "pids_limit needs an agent with cgroups/pids in --isolation";
            return Err(LaunchError::Unsupported(text.to_owned()));
        }
        self.reserve_first_process()?;
        self.name_host()?;
        self.set_command()
    }

    /// Leaves the container Docker's capabilities, without those that it drops.
    fn drop_capabilities(&mut self) {
        let names = &self.image_settings.dropped_capabilities;
        if names.is_empty() {
            return;
        }
        let dropped = names.iter().map(|name| match name.as_str() {
            ALL_CAPABILITIES => CapabilitySet::all(),
            // Docker grants none that this list lacks.
            name => CapabilitySet::from_name(name).unwrap_or(CapabilitySet::empty()),
        });
        let mut kept = dropped.fold(DOCKER_CAPABILITIES, CapabilitySet::difference);
        // The executor shares these, and must be able to signal a command that has changed its user.
        if kept.contains(CapabilitySet::SETUID) {
            kept.insert(CapabilitySet::KILL);
        }
        let granted = self.info.capabilities;
        self.info.capabilities = Some(Capabilities {
            effective: granted.and_then(|granted| Some(granted.effective? & kept.bits())),
            bounding: granted.map_or(u64::MAX, |granted| granted.bounding) & kept.bits(),
        });
    }

    fn name_host(&mut self) -> Result<(), LaunchError> {
        let machine = rustix::system::uname();
        let of_machine = machine.nodename().to_string_lossy();
        let name = match (&self.info.hostname, self.own_hostname()) {
            // The isolator of named networks has chosen it.
            (Some(name), _) => name.as_str(),
            (None, Some(name)) if is_hostname(name) => name,
            (None, Some(name)) => {
                return Err(LaunchError::Unsupported(format!(
                    "the hostname {name:?} is invalid; use at most {MAX_HOSTNAME_BYTES} letters, digits, dots and hyphens"
                )));
            }
            (None, None) => &of_machine,
        };
        let name = name.to_owned();
        // First, so that the image and the command can replace it.
        let variable = ("HOSTNAME".to_owned(), name.clone());
        self.config.environment.insert(0, variable);
        self.info.hostname = Some(name);
        Ok(())
    }

    fn reserve_first_process(&mut self) -> Result<(), LaunchError> {
        if !self.image_settings.is_process_1 || !self.info.namespaces.pid {
            return Ok(());
        }
        match executor::reserve_first_process(&mut self.config) {
            Ok(arguments) => earlier(self.info.root.as_mut())?.first_process = Some(arguments),
            Err(reason) => self.tell_task(&format!("The task is not process 1: {reason}"))?,
        }
        Ok(())
    }

    /// Takes the requested limits, unless `posix/rlimits` has. Without that isolator, only root gets more than the agent has.
    fn take_rlimits(&mut self) -> Result<(), LaunchError> {
        let (isolators, info) = (&self.shared.isolators, self.config.container_info.as_ref());
        let requested = info.and_then(|it| it.rlimit_info.as_ref());
        let Some(requested) = requested.filter(|_| self.rlimits.is_none()) else {
            return Ok(());
        };
        for limit in &requested.rlimits {
            let mut bounds = BOUNDED_LIMITS.iter().filter(|it| it.0 == limit.r#type());
            if self.owner.is_some() && !bounds.any(|it| isolators.get(it.1).is_some()) {
                check_not_raised(limit, self.shared.open_files)?;
            }
        }
        self.rlimits = Some(requested.clone());
        Ok(())
    }
}

fn is_hostname(name: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-._".contains(it);
    name.len() <= MAX_HOSTNAME_BYTES && name.chars().all(is_allowed)
}

/// Returns the mount of a copy of a host's file, which the container can change. `folder` ends with the container. The
/// copy names the container's own `hostname`, which programs such as RabbitMQ look up.
pub(super) fn own_copy(
    file: &str,
    folder: &Path,
    hostname: Option<&str>,
    extra_hosts: &[ExtraHost],
) -> Result<Volume, ImageError> {
    let adapt = |content: Vec<u8>| match (file, hostname) {
        ("/etc/hostname", Some(name)) => format!("{name}\n").into_bytes(),
        ("/etc/hosts", _) if hostname.is_some() || !extra_hosts.is_empty() => {
            let own = hostname.map(|name| format!("127.0.1.1 {name}\n"));
            let extra = (extra_hosts.iter()).map(|host| host.line(Ipv4Addr::LOCALHOST.into()));
            let lines: String = own.into_iter().chain(extra).collect();
            [content, format!("\n{lines}").into_bytes()].concat()
        }
        _ => content,
    };
    let file = Path::new(file);
    let copy = folder.join(file.file_name().unwrap_or_default());
    fs::read(file)
        .and_then(|content| fs::write(&copy, adapt(content)))
        .and_then(|()| fs::set_permissions(&copy, Permissions::from_mode(FILE_MODE)))
        .map_err(failed("copy", file))?;
    Ok(Volume::of_host(copy, file.to_owned()))
}
