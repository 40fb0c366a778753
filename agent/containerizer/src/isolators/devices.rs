//! `cgroups/devices` and `linux/devices`: the devices that containers can open or create.

use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use messages::v1::{DeviceAccess, DeviceWhitelist};
use model::ids::ContainerId;
use rustix::fs::{major, minor};
use rustix::process::Pid;

use super::device_rule::{Access, Kind, Rule};
use super::{IsolatorOptions, device_program};
use crate::cgroups::{Cgroups, Controller, Version};
use crate::container::Container;
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer, write};
use crate::resources::ContainerResources;

/// Devices that programs expect: the standard ones such as `/dev/null`, and terminals. Nodes of others can be
/// created, but not opened.
const STANDARD: [Rule; 10] = [
    Rule::new(Kind::Character, None, None, Access::CREATE),
    Rule::new(Kind::Block, None, None, Access::CREATE),
    // null, zero, full, random, urandom
    Rule::new(Kind::Character, Some(1), Some(3), Access::ALL),
    Rule::new(Kind::Character, Some(1), Some(5), Access::ALL),
    Rule::new(Kind::Character, Some(1), Some(7), Access::ALL),
    Rule::new(Kind::Character, Some(1), Some(8), Access::ALL),
    Rule::new(Kind::Character, Some(1), Some(9), Access::ALL),
    // tty, ptmx
    Rule::new(Kind::Character, Some(5), Some(0), Access::ALL),
    Rule::new(Kind::Character, Some(5), Some(2), Access::ALL),
    // pts/…
    Rule::new(Kind::Character, Some(136), None, Access::ALL),
];

/// Devices that Apache Mesos allows, too, and a confined image doesn't get: tty0, tty1, console and net/tun.
const OF_MACHINE: [Rule; 4] = [
    Rule::new(Kind::Character, Some(4), Some(0), Access::ALL),
    Rule::new(Kind::Character, Some(4), Some(1), Access::ALL),
    Rule::new(Kind::Character, Some(5), Some(1), Access::ALL),
    Rule::new(Kind::Character, Some(10), Some(200), Access::ALL),
];

impl Rule {
    /// Allows the access that an operator has listed.
    fn of(device: &DeviceAccess) -> Result<Self, IsolatorError> {
        let access = Access {
            read: device.access.read(),
            write: device.access.write(),
            create: device.access.mknod(),
        };
        let path = Path::new(device.device.path());
        Self::at(path, access, "read the device of --allowed_devices")
    }

    /// Allows access to the device at a path. `action` is for the error.
    fn at(path: &Path, access: Access, action: &'static str) -> Result<Self, IsolatorError> {
        let failed = |reason| IsolatorError::File {
            action,
            path: path.to_owned(),
            reason,
        };
        let found = fs::metadata(path).map_err(failed)?;
        let kind = match found.file_type() {
            kind if kind.is_block_device() => Kind::Block,
            kind if kind.is_char_device() => Kind::Character,
            _ => return Err(failed(io::Error::other("this is no device"))),
        };
        let number = found.rdev();
        Ok(Self::new(
            kind,
            Some(major(number)),
            Some(minor(number)),
            access,
        ))
    }
}

/// Writes a rule as version 1 of cgroups reads it, for example `c 1:3 rwm`.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Block => 'b',
            Kind::Character => 'c',
        };
        let number = |number: Option<u32>| number.map_or("*".to_owned(), |it| it.to_string());
        write!(f, "{kind} {}:{} ", number(self.major), number(self.minor))?;
        let access = [
            (self.access.read, "r"),
            (self.access.write, "w"),
            (self.access.create, "m"),
        ];
        let mut allowed = access.iter().filter(|(is_allowed, _)| *is_allowed);
        allowed.try_for_each(|(_, letter)| f.write_str(letter))
    }
}

#[derive(Debug)]
pub(super) struct Devices {
    cgroups: Arc<Cgroups>,
    /// The devices of every container.
    standard: Vec<Rule>,
    allowed: DeviceWhitelist,
}

impl Devices {
    pub(super) fn new(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        let mut devices = Self::for_images(options, cgroups);
        devices.standard.extend(OF_MACHINE);
        devices
    }

    pub(super) fn for_images(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        Self {
            cgroups,
            standard: STANDARD.into(),
            allowed: options.allowed_devices.clone().unwrap_or_default(),
        }
    }
}

/// Returns the rules for the devices that an operator or an isolator has listed.
fn rules<'a>(listed: impl Iterator<Item = &'a DeviceAccess>) -> Result<Vec<Rule>, IsolatorError> {
    listed.map(Rule::of).collect()
}

/// `linux/devices`: the nodes of `--allowed_devices` exist in every container. Containers see the `/dev` of the
/// host, so it is enough that they exist there.
#[derive(Debug)]
pub(super) struct DeviceNodes(DeviceWhitelist);

impl DeviceNodes {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self(options.allowed_devices.clone().unwrap_or_default())
    }
}

impl Isolator for DeviceNodes {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        rules(self.0.allowed_devices.iter()).map(drop)
    }

    fn prepare<'a>(&'a self, _: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let additions = Additions {
            devices: self.0.allowed_devices.clone(),
            ..Additions::default()
        };
        Box::pin(async { Ok(additions) })
    }
}

impl Isolator for Devices {
    fn isolate<'a>(
        &'a self,
        container: &'a Container,
        _: &'a ContainerResources,
        _: Pid,
        added: &'a [DeviceAccess],
    ) -> IsolatorFuture<'a> {
        Box::pin(async { self.restrict(&container.id, added) })
    }
}

impl Devices {
    fn restrict(&self, id: &ContainerId, added: &[DeviceAccess]) -> Result<(), IsolatorError> {
        let allowed = &self.allowed.allowed_devices;
        let added = added.iter().filter(|device| !allowed.contains(device));
        let rules = [self.standard.clone(), rules(allowed.iter().chain(added))?].concat();
        let file = |name| self.cgroups.file(Controller::Devices, id, name);
        match self.cgroups.version() {
            Version::V1 => {
                write(&file("devices.deny"), "a")?;
                let mut rules = rules.iter();
                rules.try_for_each(|rule| write(&file("devices.allow"), rule))
            }
            Version::V2 => attach(&file(""), &rules),
        }
    }

    /// Changes the devices that a restricted container has besides those of the flags. `granted` are all of them.
    pub(super) fn replace(
        &self,
        id: &ContainerId,
        revoked: impl Iterator<Item = PathBuf>,
        granted: impl Iterator<Item = PathBuf>,
    ) -> Result<(), IsolatorError> {
        let rule = |path: PathBuf| Rule::at(&path, Access::ALL, "read the device");
        let file = |name| self.cgroups.file(Controller::Devices, id, name);
        let mut granted = granted.map(rule);
        match self.cgroups.version() {
            Version::V1 => {
                let mut revoked = revoked.map(rule);
                revoked.try_for_each(|rule| write(&file("devices.deny"), rule?))?;
                granted.try_for_each(|rule| write(&file("devices.allow"), rule?))
            }
            Version::V2 => {
                let allowed = rules(self.allowed.allowed_devices.iter())?;
                let mut rules = [self.standard.clone(), allowed].concat();
                rules.extend(granted.collect::<Result<Vec<_>, _>>()?);
                attach(&file(""), &rules)
            }
        }
    }
}

/// Sets the rules of a cgroup of version 2. They replace its former ones.
fn attach(cgroup: &Path, rules: &[Rule]) -> Result<(), IsolatorError> {
    device_program::attach(cgroup, rules).map_err(|reason| IsolatorError::File {
        action: "limit the devices of the cgroup",
        path: cgroup.to_owned(),
        reason,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_written_as_the_kernel_reads_them() {
        let written = STANDARD.map(|rule| rule.to_string());
        assert_eq!(written[1], "b *:* m");
        assert_eq!(written[2], "c 1:3 rwm");
    }

    #[test]
    fn a_device_is_found_by_its_path() {
        let access = |path: &str| {
            let json = format!(
                r#"{{"allowed_devices":[{{"device":{{"path":"{path}"}},"access":{{"read":true}}}}]}}"#
            );
            let allowed: DeviceWhitelist = messages::json::from_json(json.as_bytes()).unwrap();
            Rule::of(&allowed.allowed_devices[0])
        };
        assert_eq!(access("/dev/zero").unwrap().to_string(), "c 1:5 r");
        let error = access("/etc").unwrap_err().to_string();
        assert!(
            error.contains("'/etc'") && error.contains("no device"),
            "{error}"
        );
    }
}
