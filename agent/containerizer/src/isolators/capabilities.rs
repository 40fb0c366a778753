//! `linux/capabilities` and `linux/nnp`: the privileges of containers.

use messages::v1::{CapabilityInfo, ContainerInfo};

use super::IsolatorOptions;
use crate::container::Container;
use crate::containerizer::ContainerConfig;
use crate::isolator::{
    Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer, linux_info,
};
use crate::records::Confinement;

/// Number of the first capability in messages. The kernel's numbers start with zero.
const FIRST: i32 = 1000;

/// `linux/capabilities`.
#[derive(Debug)]
pub(super) struct Capabilities {
    /// Capabilities of tasks that request none. `None` leaves those of their user.
    effective: Option<u64>,
    /// Capabilities that tasks can have at most. `None` allows all.
    bounding: Option<u64>,
}

impl Capabilities {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            effective: options.effective_capabilities.as_ref().map(set),
            bounding: options.bounding_capabilities.as_ref().map(set),
        }
    }
}

/// Returns capabilities as a set of the kernel's bits.
fn set(info: &CapabilityInfo) -> u64 {
    let capabilities = info.capabilities.iter();
    capabilities.fold(0, |all, capability| all | bit(*capability))
}

/// Returns the kernel's bit for a capability, or 0 if it is unknown.
pub(super) fn bit(capability: i32) -> u64 {
    let number = u32::try_from(capability - FIRST).ok();
    number
        .and_then(|number| 1_u64.checked_shl(number))
        .unwrap_or(0)
}

/// Returns whether a container asks for certain capabilities.
pub(super) fn is_requested(info: &ContainerInfo) -> bool {
    info.linux_info.iter().any(|linux| {
        linux.capability_info.is_some()
            || linux.effective_capabilities.is_some()
            || linux.bounding_capabilities.is_some()
    })
}

impl Isolator for Capabilities {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        if self.bounding.is_none() {
            tracing::warn!(
                "without --bounding_capabilities, linux/capabilities gives a task of any user \
                 whatever capabilities it requests, also those that make it root"
            );
        }
        if self.effective.unwrap_or(0) & !self.bounding.unwrap_or(u64::MAX) != 0 {
            tracing::warn!(
                "tasks get only those --effective_capabilities that --bounding_capabilities allows"
            );
        }
        Ok(())
    }

    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async move {
            let own = self.sets(new.config)?;
            Ok(Additions::from(Confinement {
                capabilities: match &new.container.parent {
                    Some(parent) => within_parent(own, new.config, parent)?,
                    None => own,
                },
                ..Confinement::default()
            }))
        })
    }
}

impl Capabilities {
    /// Returns the capabilities of a container, or `None` if it keeps those of its user.
    fn sets(
        &self,
        config: &ContainerConfig,
    ) -> Result<Option<launch::Capabilities>, IsolatorError> {
        let invalid = |text: &str| Err(IsolatorError::Invalid(text.to_owned()));
        let linux = linux_info(config);
        if linux
            .is_some_and(|it| it.capability_info.is_some() && it.effective_capabilities.is_some())
        {
            return invalid(
                "linux_info.capability_info is the former name of effective_capabilities; set only one",
            );
        }
        let requested = linux.and_then(|linux| {
            let former = linux.capability_info.as_ref();
            linux.effective_capabilities.as_ref().or(former).map(set)
        });
        let bounding = linux.and_then(|linux| linux.bounding_capabilities.as_ref().map(set));
        let allowed = self.bounding.unwrap_or(u64::MAX);
        if (requested.unwrap_or(0) | bounding.unwrap_or(0)) & !allowed != 0 {
            return invalid(
                "the task requests capabilities that --bounding_capabilities doesn't allow",
            );
        }
        if requested.unwrap_or(0) & !bounding.unwrap_or(u64::MAX) != 0 {
            return invalid(
                "linux_info.effective_capabilities must be among its bounding_capabilities",
            );
        }
        let effective = requested.or(self.effective);
        let bounding = bounding.or(self.bounding).or(effective);
        Ok(bounding.map(|bounding| launch::Capabilities {
            effective: effective.map(|effective| effective & bounding),
            bounding,
        }))
    }
}

/// Returns the capabilities of a nested container. It inherits those of its parent, and can request a part of them.
fn within_parent(
    own: Option<launch::Capabilities>,
    config: &ContainerConfig,
    parent: &Container,
) -> Result<Option<launch::Capabilities>, IsolatorError> {
    let record = parent.record.get();
    let inherited = record.confinement.capabilities;
    let max_bounding = inherited.map_or(u64::MAX, |it| it.bounding);
    let of_user = if record.runs_as_root { max_bounding } else { 0 };
    let max_effective = inherited.and_then(|it| it.effective).unwrap_or(of_user);
    let linux = linux_info(config);
    let effective = linux.and_then(|it| {
        let former = it.capability_info.as_ref();
        it.effective_capabilities.as_ref().or(former).map(set)
    });
    let bounding = linux.and_then(|it| it.bounding_capabilities.as_ref().map(set));
    if effective.unwrap_or(0) & !max_effective != 0 {
        return Err(IsolatorError::Nested("linux_info.effective_capabilities"));
    }
    if bounding.unwrap_or(0) & !max_bounding != 0 {
        return Err(IsolatorError::Nested("linux_info.bounding_capabilities"));
    }
    if effective.or(bounding).is_none() && inherited.is_some() {
        return Ok(inherited);
    }
    // The agent's defaults may be part of them.
    Ok(own.map(|own| {
        let effective = effective.or(inherited.and_then(|it| it.effective));
        let bounding = own.bounding & max_bounding;
        launch::Capabilities {
            effective: effective
                .or(own.effective)
                .map(|it| it & max_effective & bounding),
            bounding,
        }
    }))
}

/// `linux/nnp`: programs with a setuid bit don't give a container more privileges.
#[derive(Debug)]
pub(super) struct NoNewPrivileges;

impl Isolator for NoNewPrivileges {
    fn prepare<'a>(&'a self, _: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let confinement = Confinement {
            no_new_privileges: true,
            ..Confinement::default()
        };
        Box::pin(async { Ok(confinement.into()) })
    }
}
