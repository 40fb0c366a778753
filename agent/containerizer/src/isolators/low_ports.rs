//! `network/low_ports`: tasks of the proxy's user may listen on ports below 1024, and get no other privilege.

use std::future::ready;

use launch::Capabilities;
use rustix::thread::CapabilitySet;

use crate::isolator::{Additions, Isolator, IsolatorFuture, NewContainer};
use crate::records::Confinement;

/// The Unix user that has the privilege. The master's rules decide who may run tasks as this user.
const USER: &str = "mesos-proxy";

#[derive(Debug)]
pub(super) struct LowPorts;

impl Isolator for LowPorts {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        // An image can give that name to any of its users.
        let is_proxy = new.config.user.as_deref() == Some(USER)
            && new.container.record.get().images.inside.is_none();
        let bind = CapabilitySet::NET_BIND_SERVICE.bits();
        Box::pin(ready(Ok(Additions::from(Confinement {
            capabilities: is_proxy.then_some(Capabilities {
                effective: Some(bind),
                bounding: bind,
            }),
            ..Confinement::default()
        }))))
    }
}
