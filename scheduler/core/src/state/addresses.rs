//! The addresses at which instances are reached.

use super::{Agent, Goal, Instance, Workload};
use crate::Timestamp;
use crate::placement::inner_port;
use crate::plan::proven_at;

impl Agent {
    /// Returns its IP address, or else its host name. Containers often can't resolve the name.
    pub fn address(&self) -> &str {
        self.ip.as_deref().unwrap_or(&self.host)
    }
}

impl Workload {
    /// Returns whether an instance should get connections: it runs, passes its checks, and is not leaving.
    pub fn is_available(&self, instance: &Instance, now: Timestamp) -> bool {
        let revision = match instance.config == self.current.config {
            true => &self.current,
            false => self.target().unwrap_or(&self.current),
        };
        instance.is_up()
            && instance.goal == Goal::Run
            && proven_at(instance, revision).is_some_and(|time| time <= now)
    }

    /// Returns the `host:port` of an instance's port: on the agent if it is mapped, else in the container.
    pub fn address_of(&self, instance: &Instance, port: usize) -> Option<String> {
        let task = &self.spec_of(instance).task;
        Some(match *instance.ports.get(port)? {
            Some(number) => authority(instance.agent.address(), number),
            None => authority(
                instance.addresses.first()?,
                inner_port(task, task.ports.get(port)?, None)?,
            ),
        })
    }
}

/// Returns `host:port`, with brackets around an IPv6 address.
pub(crate) fn authority(host: &str, port: u16) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}
