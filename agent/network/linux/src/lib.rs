//! The private networks of groups on Linux. The actor in the crate `agent-network` decides when routers change.
//!
//! ```text
//!  container ── eth0 ──▶ bridge: the way out, and published ports in
//!      │ group0
//!  the group's router ── WireGuard ──▶ its routers on other machines
//! ```
//!
//! The host gets no address, route or rule, and nothing connects two routers. This file has the steps of a container.
//! `port.rs` has those that the actor asks for.

pub mod conntrack;
mod error;
#[cfg(test)]
mod fixtures;
mod interfaces;
mod machine;
mod member;
pub mod namespace;
mod netlink;
mod peers;
mod port;
mod probes;
mod resolver;
mod router;
mod rules;
mod store;
mod tools;
mod tunnel;

use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agent_network::{Applicant, Handle, Routers};
use extensions::networks::NETWORK;
use messages::v1::NetworkInfo;

pub use error::Error;
use error::{failed, invalid};
use interfaces::OpenPorts;
use machine::Machine;
use member::Note;
pub use member::{FirstNetwork, Joiner};
use port::LinuxRouters;
use store::Store;

/// The groups' networks on one agent.
#[derive(Debug)]
pub struct Groups {
    routers: LinuxRouters,
    actor: OnceLock<Handle>,
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each step fails with a message for the task's user"
)]
impl Groups {
    /// Creates them. `containers` has a folder for each container, and `has_bridge` tells whether the agent can give those a
    /// way out.
    pub fn new(
        work_dir: &Path,
        containers: &Path,
        tool_timeout: Duration,
        probe_port: Option<u16>,
        has_bridge: bool,
    ) -> Self {
        let routers = LinuxRouters {
            machine: Arc::new(Machine::new(tool_timeout, has_bridge)),
            store: Arc::new(Store::new(work_dir)),
            containers: containers.to_owned(),
            probe_port,
        };
        Self {
            routers,
            actor: OnceLock::new(),
        }
    }

    /// Returns the actor's port.
    pub fn routers(&self) -> Arc<dyn Routers> {
        Arc::new(self.routers.clone())
    }

    /// Takes the actor that decides about the routers.
    pub fn use_actor(&self, actor: Handle) {
        self.actor.get_or_init(|| actor);
    }

    fn actor(&self) -> Result<&Handle, Error> {
        (self.actor.get()).ok_or_else(|| invalid("the networks of groups need an agent"))
    }

    /// Waits until the lists of a container's networks name it.
    pub async fn admit(
        &self,
        applicant: Applicant,
        requests: &[NetworkInfo],
    ) -> Result<Joiner, Error> {
        let ports = OpenPorts::read(requests).map_err(refuse)?;
        let machine = &self.routers.machine;
        machine.check_programs().map_err(refuse)?;
        let (member, subnet) = self.actor()?.admit(applicant).await.map_err(refuse)?;
        let mut subnets = member
            .further
            .iter()
            .map(|network| network.seen_as)
            .chain([subnet]);
        subnets
            .try_for_each(|subnet| machine.check(subnet))
            .map_err(refuse)?;
        Ok(Joiner {
            folder: self.routers.folder_of(&member),
            member,
            subnet,
            ports,
        })
    }

    /// Links the namespace of a container to the routers of its networks.
    pub async fn link(&self, joiner: &Joiner) -> Result<(), Error> {
        joiner.write_note(None)?;
        self.actor()?.link(&joiner.member).await.map_err(refuse)
    }

    /// Sets up the container's own namespace, once it has all its links. `first` is the result of its first CNI network.
    pub async fn connect(
        &self,
        joiner: &Joiner,
        first: Option<FirstNetwork<'_>>,
    ) -> Result<(), Error> {
        let connected = joiner.connect(&self.routers.machine.tools, first).await;
        connected.map_err(refuse)
    }

    /// Adds the resolver and the names of its networks to the files of a container.
    pub async fn give_names(&self, joiner: &Joiner) -> Result<(), Error> {
        let member = &joiner.member;
        let servers = joiner.use_resolver()?;
        let router = self.routers.machine.router_folder(&member.network);
        router::write_client(&router, member, member.address, &servers)?;
        self.actor()?.name(member).await.map_err(refuse)
    }

    /// Takes the container with this folder out of the networks of groups, if it is in any.
    pub async fn leave(&self, folder: &Path) -> Result<(), Error> {
        let Some(note) = Note::read(folder)? else {
            return Ok(());
        };
        note.restore_bridge(&self.routers.machine.tools, folder)
            .await;
        self.actor()?.leave(&note.member).await.map_err(invalid)
    }
}

fn refuse(reason: impl fmt::Display) -> Error {
    invalid(format!("cannot join the network '{NETWORK}': {reason}"))
}
