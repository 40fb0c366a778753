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

#[cfg(test)]
mod fixtures;
mod interfaces;
mod machine;
mod member;
mod peers;
mod port;
mod probes;
mod resolver;
mod router;
mod rules;
mod store;
mod tools;
mod tunnel;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use agent_network::{Applicant, Handle, Routers};
use extensions::networks::{NETWORK, own_names, requested_group};
use messages::v1::NetworkInfo;

use super::result::Addressing;
use super::{NetworkOptions, invalid, not_joined};
use crate::containerizer::ContainerConfig;
use crate::isolator::IsolatorError;
use interfaces::OpenPorts;
use machine::Machine;
pub(super) use member::Joiner;
use member::Note;
use port::LinuxRouters;
use store::Store;

/// The groups' networks on one agent.
#[derive(Debug)]
pub(super) struct Groups {
    routers: LinuxRouters,
    actor: OnceLock<Handle>,
}

impl Groups {
    /// `has_bridge` tells whether the agent can give containers a way out.
    pub(super) fn new(
        work_dir: &Path,
        containers: &Path,
        options: &NetworkOptions,
        has_bridge: bool,
    ) -> Self {
        let routers = LinuxRouters {
            machine: Arc::new(Machine::new(options.plugin_timeout, has_bridge)),
            store: Arc::new(Store::new(work_dir)),
            containers: containers.to_owned(),
            probe_port: options.probe_port,
        };
        Self {
            routers,
            actor: OnceLock::new(),
        }
    }

    pub(super) fn routers(&self) -> Arc<dyn Routers> {
        Arc::new(self.routers.clone())
    }

    pub(super) fn use_actor(&self, actor: Handle) {
        self.actor.get_or_init(|| actor);
    }

    fn actor(&self) -> Result<&Handle, IsolatorError> {
        (self.actor.get()).ok_or_else(|| invalid("the networks of groups need an agent"))
    }

    /// Waits until the lists of a container's networks name it. Returns `None` if it asks for no group's network.
    pub(super) async fn admit(
        &self,
        config: &ContainerConfig,
        requests: &[NetworkInfo],
        hostname: &str,
    ) -> Result<Option<Joiner>, IsolatorError> {
        let Some(applicant) = applicant(config, requests, hostname)? else {
            return Ok(None);
        };
        let ports = OpenPorts::read(requests).map_err(refuse)?;
        let machine = &self.routers.machine;
        machine.check_programs().map_err(refuse)?;
        let (member, subnet) = self.actor()?.admit(applicant).await.map_err(refuse)?;
        let mut subnets = member.further.iter().map(|it| it.seen_as).chain([subnet]);
        subnets
            .try_for_each(|it| machine.check(it))
            .map_err(refuse)?;
        Ok(Some(Joiner {
            folder: self.routers.folder_of(&member),
            member,
            subnet,
            ports,
        }))
    }

    /// Links the namespace of a container to the routers of its networks.
    pub(super) async fn link(&self, joiner: &Joiner) -> Result<(), IsolatorError> {
        joiner.write_note(None)?;
        self.actor()?.link(&joiner.member).await.map_err(refuse)
    }

    /// Sets up the container's own namespace, once it has all its links. `first` is the result of its first CNI network.
    pub(super) async fn connect(
        &self,
        joiner: &Joiner,
        first: Option<&Addressing>,
    ) -> Result<(), IsolatorError> {
        let connected = joiner.connect(&self.routers.machine.tools, first).await;
        connected.map_err(refuse)
    }

    /// Adds the resolver and the names of its networks to the files of a container.
    pub(super) async fn give_names(&self, joiner: &Joiner) -> Result<(), IsolatorError> {
        let (member, servers) = (&joiner.member, joiner.use_resolver()?);
        let router = self.routers.machine.router_folder(&member.network);
        router::write_client(&router, member, member.address, &servers)?;
        self.actor()?.name(member).await.map_err(refuse)
    }

    /// Takes the container with this folder out of the networks of groups, if it is in any.
    pub(super) async fn leave(&self, folder: &Path) -> Result<(), IsolatorError> {
        let Some(note) = Note::read(folder)? else {
            return Ok(());
        };
        note.restore_bridge(&self.routers.machine.tools, folder)
            .await;
        self.actor()?.leave(&note.member).await.map_err(invalid)
    }
}

fn applicant(
    config: &ContainerConfig,
    requests: &[NetworkInfo],
    hostname: &str,
) -> Result<Option<Applicant>, IsolatorError> {
    let groups: Result<Vec<_>, _> = requests.iter().filter_map(requested_group).collect();
    let groups = groups.map_err(refuse)?;
    let Some((group, further)) = groups.split_first() else {
        return Ok(None);
    };
    if groups.iter().collect::<BTreeSet<_>>().len() < groups.len() {
        return Err(refuse(
            "network_infos names a group twice; remove one entry",
        ));
    }
    // The IDs can be trusted: only the agent sets these variables, and a task's own are in its command.
    let variable = |name: &str| {
        let found = config.environment.iter().find(|it| it.0 == name);
        found.map_or("", |it| it.1.as_str())
    };
    let names = requests
        .iter()
        .filter(|it| it.name() == NETWORK)
        .flat_map(own_names);
    Ok(Some(Applicant {
        container: config.container_id.clone(),
        framework: variable("MESOS_FRAMEWORK_ID").into(),
        executor: variable("MESOS_EXECUTOR_ID").into(),
        group: group.clone(),
        further: further.to_vec(),
        hostname: hostname.to_owned(),
        own_names: names.collect::<Result<_, _>>().map_err(refuse)?,
    }))
}

fn refuse(reason: impl ToString) -> IsolatorError {
    not_joined(NETWORK, &reason.to_string())
}
