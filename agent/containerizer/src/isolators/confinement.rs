//! `docker/confinement`: an image has the rights that Docker gives it, so its root is not root of the machine.
//!
//! That makes it safe to run an image as its own user for a task of any user (`pipeline/image/user.rs`). Such a root
//! can still leave setuid programs in its sandbox and volumes, so no other task gains privileges by them.

mod raw_sockets;
mod system_calls;

use std::sync::Arc;

use launch::{Capabilities, Namespaces};
use messages::v1::linux_info::IpcMode;
use messages::v1::{DeviceAccess, LinuxInfo};
use rustix::process::Pid;
use rustix::thread::CapabilitySet;

use super::cni::source_filter;
use super::devices::Devices;
use super::{IsolatorOptions, capabilities};
use crate::cgroups::Cgroups;
use crate::container::{Container, Kind};
use crate::isolator::{
    Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer, linux_info,
};
use crate::records::Confinement;
use crate::resources::ContainerResources;

pub(crate) const NAME: &str = "docker/confinement";

/// The capabilities that Docker gives a container by default.
pub(crate) const DOCKER_CAPABILITIES: CapabilitySet = CapabilitySet::AUDIT_WRITE
    .union(CapabilitySet::CHOWN)
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::MKNOD)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::NET_RAW)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SYS_CHROOT);

/// The capabilities that only a top-level task of root gets in full. With `NET_RAW`, a task could read the traffic of others. A
/// node from `MKNOD` in a volume could be opened by a later task that has no limit on devices.
const ONLY_FOR_ROOT: CapabilitySet = CapabilitySet::MKNOD.union(CapabilitySet::NET_RAW);

#[derive(Debug)]
pub(super) struct ImageConfinement {
    devices: Devices,
}

impl ImageConfinement {
    pub(super) fn new(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        let devices = Devices::for_images(options, cgroups);
        Self { devices }
    }
}

impl Isolator for ImageConfinement {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async move {
            if new.image.is_some() {
                return confine(new);
            }
            Ok(Additions::from(Confinement {
                no_new_privileges: new.launch.user.as_ref().is_some_and(|it| it.uid != 0),
                ..Confinement::default()
            }))
        })
    }

    fn isolate<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
        process: Pid,
        added: &'a [DeviceAccess],
    ) -> IsolatorFuture<'a> {
        let has_image = container.record.get().images.inside.is_some();
        match has_image {
            true => self.devices.isolate(container, resources, process, added),
            false => Box::pin(async { Ok(()) }),
        }
    }
}

/// Returns the restrictions of a container with an image. Those from which the task asks for an exception are left out.
fn confine(new: NewContainer<'_>) -> Result<Additions, IsolatorError> {
    let linux = linux_info(new.config);
    let capabilities = capabilities_of(new);
    let seccomp = linux.and_then(|it| it.seccomp.as_ref());
    let is_exempt = seccomp.is_some_and(|it| it.unconfined() || it.profile_name.is_some())
        || capabilities.bounding & CapabilitySet::SYS_ADMIN.bits() != 0;
    let mut system_calls = new.launch.system_calls.clone();
    if !is_exempt {
        system_calls.push(system_calls::filter()?);
    }
    if may_only_ping(new) {
        system_calls.push(raw_sockets::filter()?);
    }
    let shares_ipc = linux.map(LinuxInfo::ipc_mode) == Some(IpcMode::ShareParent);
    Ok(Additions {
        namespaces: Namespaces {
            pid: !linux.is_some_and(LinuxInfo::share_pid_namespace),
            ipc: new.container.kind == Kind::Plain && !shares_ipc,
            shm_bytes: None,
        },
        ..Additions::from(Confinement {
            capabilities: Some(capabilities),
            no_new_privileges: true,
            system_calls,
            rlimits: None,
        })
    })
}

/// Returns whether the image's user may have more rights than the task's own.
pub(super) fn relies_on_confinement(new: NewContainer<'_>) -> bool {
    let record = new.container.record.get();
    record
        .images
        .inside
        .iter()
        .any(|it| it.relies_on_confinement)
}

/// Returns whether a container gets `NET_RAW` although its task is not root. The filters of [`raw_sockets`] and
/// [`source_filter`] then keep it from forging packets.
fn may_only_ping(new: NewContainer<'_>) -> bool {
    let namespace = new.launch.network_namespace.as_deref();
    relies_on_confinement(new)
        && new.container.kind == Kind::Plain
        && namespace.is_some_and(source_filter::is_installed)
}

/// Returns Docker's capabilities, unless `linux/capabilities` has granted a request for others. Without effective
/// ones, root gets the whole bounding set, and any other user none.
fn capabilities_of(new: NewContainer<'_>) -> Capabilities {
    let (info, granted) = (new.config.container_info.as_ref(), new.launch.capabilities);
    if let Some(granted) = granted.filter(|_| info.is_some_and(capabilities::is_requested)) {
        return granted;
    }
    let relies = relies_on_confinement(new);
    let mut own = DOCKER_CAPABILITIES;
    own.set(ONLY_FOR_ROOT, !relies && new.container.kind == Kind::Plain);
    if may_only_ping(new) {
        own.insert(CapabilitySet::NET_RAW);
    }
    // The machine's low ports are not the image's to take, and NFS trusts requests from them.
    let mut networks = info.into_iter().flat_map(|it| &it.network_infos);
    if relies && new.container.kind != Kind::Session && !networks.any(|it| it.name.is_some()) {
        own.remove(CapabilitySet::NET_BIND_SERVICE);
    }
    let parent = new.container.parent.as_ref();
    let inherited = parent.and_then(|it| it.record.get().confinement.capabilities);
    let limits = [granted, inherited].into_iter().flatten();
    let bounding = limits.fold(own.bits(), |all, it| all & it.bounding);
    Capabilities {
        effective: granted.and_then(|it| Some(it.effective? & bounding)),
        bounding,
    }
}
