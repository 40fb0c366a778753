//! Checks of CREATE, DESTROY, GROW_VOLUME and SHRINK_VOLUME.

use std::collections::BTreeSet;
use std::path::Path;

use messages::v1;
use messages::v1::agent_info::capability::Type as Capability;
use messages::v1::framework_info::capability::Type as FrameworkCapability;
use messages::v1::offer::operation::{Create, Destroy, GrowVolume, ShrinkVolume};
use messages::v1::resource::disk_info::source::Type as Source;
use model::validation::resources::allocated_to_single_role;
use model::{Resource, Resources, Scalar, ids};

use super::{Request, read};
use crate::agents::Agent;

impl Request<'_> {
    pub(super) fn create(self, create: &Create) -> Result<(), String> {
        let volumes = read_volumes(&create.volumes)?;
        let existing = self.agent.total().iter();
        let existing = existing.filter_map(|it| it.reservation_role().zip(it.persistence_id()));
        let mut taken: BTreeSet<_> = existing.collect();
        for volume in &volumes {
            // Equal shared volumes were merged.
            if let Some((role, id)) = volume.reservation_role().zip(volume.persistence_id())
                && (!taken.insert((role, id)) || volume.copies() > 1)
            {
                return Err(format!("Persistence ID '{id}' is not unique"));
            }
            self.check_support(volume)?;
            self.check_creator(volume)?;
            check_paths(volume)?;
        }
        if self.framework.is_some() {
            allocated_to_single_role(&volumes)
                .map_err(|error| format!("Invalid volume resources: {error}"))?;
        }
        Ok(())
    }

    /// Checks that the framework and the agent can handle a volume.
    fn check_support(self, volume: &Resource) -> Result<(), String> {
        if let Some(framework) = self.framework
            && volume.is_shared()
            && !framework
                .capabilities()
                .has(FrameworkCapability::SharedResources)
        {
            return Err(format!(
                "Create volume operation for '{volume}' has been attempted by framework '{}' with no \
                 SHARED_RESOURCES capability",
                framework.id()
            ));
        }
        match self.missing_capability(volume) {
            Some((kind, capability)) => Err(format!(
                "Volume {volume} with {kind} cannot be created on an agent without {capability} \
                 capability"
            )),
            None => Ok(()),
        }
    }

    /// Checks that a new volume names the principal that creates it.
    fn check_creator(self, volume: &Resource) -> Result<(), String> {
        match (self.principal, creator(volume)) {
            (Some(principal), None) => Err(format!(
                "Create volume operation attempted by principal '{principal}', but there is a volume \
                 in the operation with no principal set in 'disk.persistence'"
            )),
            (Some(principal), Some(named)) if named != principal => Err(format!(
                "Create volume operation attempted by authenticated principal '{principal}', which \
                 does not match a volume in the operation with principal '{named}' set in \
                 'disk.persistence'"
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn destroy(self, destroy: &Destroy) -> Result<(), String> {
        let volumes = read_volumes(&destroy.volumes)?.unallocated();
        if !self.agent.total().contains(&volumes) {
            return Err("Persistent volumes not found".to_owned());
        }
        if self.agent.uses_any(&volumes) {
            return Err("Persistent volumes in use".to_owned());
        }
        Ok(())
    }

    pub(super) fn grow(self, grow: &GrowVolume) -> Result<(), String> {
        let volume = Resource::from_proto(&grow.volume).map_err(|error| error.to_string())?;
        let addition = Resource::from_proto(&grow.addition).map_err(|error| error.to_string())?;
        if addition.amount().is_none_or(Scalar::is_zero) {
            let why = "The size of 'GrowVolume.addition' field must be greater than zero";
            return Err(why.to_owned());
        }
        check_volume(&volume).map_err(|error| {
            format!("Invalid persistent volume in the 'GrowVolume.volume' field: {error}")
        })?;
        if volume.is_shared() {
            return Err("Growing a shared persistent volume is not supported".to_owned());
        }
        if Resources::from_iter([volume.without_volume(), addition]).len() != 1 {
            let why = "Incompatible resources in the 'GrowVolume.volume' and 'GrowVolume.addition' \
                       fields";
            return Err(why.to_owned());
        }
        self.check_resizing(&volume, "grown")
    }

    pub(super) fn shrink(self, shrink: &ShrinkVolume) -> Result<(), String> {
        let volume = Resource::from_proto(&shrink.volume).map_err(|error| error.to_string())?;
        let subtract = Scalar::round(shrink.subtract.value);
        if subtract <= Scalar::ZERO {
            return Err("Value of 'ShrinkVolume.subtract' must be greater than zero".to_owned());
        }
        if volume.amount().is_none_or(|size| size <= subtract) {
            let why = "Value of 'ShrinkVolume.subtract' must be smaller than the size of \
                       'ShrinkVolume.volume'";
            return Err(why.to_owned());
        }
        let source = volume.disk().and_then(|disk| disk.source.as_ref());
        if source.is_some_and(|source| source.r#type() == Source::Mount) {
            return Err("Shrinking a volume on a MOUNT disk is not supported".to_owned());
        }
        check_volume(&volume).map_err(|error| {
            format!("Invalid persistent volume in the 'ShrinkVolume.volume' field: {error}")
        })?;
        if volume.is_shared() {
            return Err("Shrinking a shared persistent volume is not supported".to_owned());
        }
        self.check_resizing(&volume, "shrunk")
    }

    fn check_resizing(self, volume: &Resource, verb: &str) -> Result<(), String> {
        match self.agent.capabilities().has(Capability::ResizeVolume) {
            true => Ok(()),
            false => Err(format!(
                "Volume {volume} cannot be {verb} on an agent without RESIZE_VOLUME capability"
            )),
        }
    }
}

/// Returns the principal that created a volume.
pub(super) fn creator(volume: &Resource) -> Option<&str> {
    volume.disk()?.persistence.as_ref()?.principal.as_deref()
}

/// Replaces the creator that a request names for an existing volume by the true one. Volumes are
/// compared without it, so a request could otherwise get around the rules of `destroy_volumes`.
pub(super) fn restore_creator(proto: &mut v1::Resource, named: &Resource, agent: &Agent) {
    let Some(persistence) = proto.disk.as_mut().and_then(|it| it.persistence.as_mut()) else {
        return;
    };
    let is_it = |volume: &&Resource| {
        volume.persistence_id() == named.persistence_id()
            && volume.reservation_role() == named.reservation_role()
    };
    if let Some(volume) = agent.total().iter().find(is_it) {
        persistence.principal = creator(volume).map(str::to_owned);
    }
}

fn read_volumes(protos: &[v1::Resource]) -> Result<Resources, String> {
    let volumes = read(protos)?;
    let checked = volumes.iter().try_for_each(check_volume);
    checked.map_err(|error| format!("Not a persistent volume: {error}"))?;
    Ok(volumes)
}

fn check_volume(volume: &Resource) -> Result<(), String> {
    let Some(disk) = volume.disk() else {
        return Err(format!("Resource {volume} does not have DiskInfo"));
    };
    let why = match (&disk.persistence, &disk.volume) {
        (None, _) => "'persistence' is not set in DiskInfo",
        (_, None) => "Expecting 'volume' to be set for persistent volume",
        (_, Some(mount)) if mount.mode() == v1::volume::Mode::Ro => {
            "Read-only persistent volume not supported"
        }
        _ => return Ok(()),
    };
    Err(why.to_owned())
}

/// Checks that the agent can make a folder for a volume, and that its mount point stays in the sandbox.
fn check_paths(volume: &Resource) -> Result<(), String> {
    let mount = volume.disk().and_then(|disk| disk.volume.as_ref());
    let path = mount.map_or("", |mount| &mount.container_path);
    if path.split('/').any(|part| part == "..") {
        return Err(format!(
            "The container path '{path}' of a persistent volume must not contain '..'"
        ));
    }
    let role = volume.reservation_role().map_or("", |role| role.as_str());
    if role.len() > ids::MAX_ID_LENGTH || volume.volume_path(Path::new("/")).is_none() {
        return Err(format!(
            "Volume {volume} can have no folder: it needs a role of at most {} bytes, and the root \
             disk or a PATH or MOUNT disk with a root",
            ids::MAX_ID_LENGTH
        ));
    }
    Ok(())
}
