//! The abilities and extensions that a task needs of its agent, such as running images.

use extensions::task::EXECUTOR_IN_IMAGE;
use model::abilities::{ATTRIBUTE, Ability};
use model::release::sort_key;

use crate::spec::{Command, Engine, Network, PrivateNetwork, ResolvedImage, Task, VolumeSource};
use crate::state::{Agent, NetworkSupport, Shortage};

impl Agent {
    /// Returns the reason why it could not run a task even if it were idle, as far as it is known.
    pub(crate) fn lack(&self, task: &Task) -> Option<Shortage> {
        let lacks_networks = matches!(self.network_support, NetworkSupport::Missing(_));
        if lacks_networks && task.private_network.is_some() {
            return Some(Shortage::Network);
        }
        let extension = || {
            self.lacks_extensions_for(task)
                .then_some(Shortage::Extensions)
        };
        self.missing_ability(task)
            .map(Shortage::Ability)
            .or_else(extension)
    }

    /// Returns whether it has our extensions, if its release is known.
    pub(crate) fn has_extensions(&self) -> Option<bool> {
        self.release.as_deref().map(extensions::is_supported_by)
    }

    /// Returns whether a task needs extensions that this agent is known to lack.
    pub(crate) fn lacks_extensions_for(&self, task: &Task) -> bool {
        let is_older = |release: &str| sort_key(release) < sort_key(task.first_release());
        task.needs_extensions() && self.release.as_deref().is_some_and(is_older)
    }

    /// Returns the words for its lack of the extensions of a release, with the remedy.
    pub(crate) fn too_old(&self, since: &str) -> String {
        let host = &self.host;
        let release = self.release.as_deref().unwrap_or("an unknown release");
        format!("the agent on {host} has {release}: upgrade it to Mesos {since} or later")
    }

    /// Returns whether a task needs no private network, or the agent has said that it can have one.
    pub(crate) fn confirms_network(&self, task: &Task) -> bool {
        task.private_network.is_none() || self.network_support == NetworkSupport::Present
    }

    /// Returns the words for the reason why it takes no member of a private network, with the remedy.
    pub(crate) fn network_obstacle(&self, task: &Task) -> Option<String> {
        let host = task.private_network.as_ref().and(Some(&self.host))?;
        match &self.network_support {
            NetworkSupport::Missing(obstacle) => Some(format!("on {host}, {obstacle}")),
            NetworkSupport::Silent => Some(format!(
                "the agent on {host} doesn't answer the scheduler; let each reach the other's port"
            )),
            NetworkSupport::Unknown | NetworkSupport::Present => None,
        }
    }

    /// Returns an ability that a task needs and this agent lacks, as far as its offers have told.
    pub(crate) fn missing_ability(&self, task: &Task) -> Option<Ability> {
        let missing = self.attributes.get(ATTRIBUTE)?;
        let lacks = |ability: &Ability| ability.is_in(missing);
        match task.engine() {
            Engine::Docker => Some(Ability::Docker).filter(lacks),
            Engine::Any if !lacks(&Ability::Docker) => None,
            Engine::Any | Engine::Mesos => needs_without_docker(task).find(lacks),
        }
    }
}

impl Task {
    /// Returns the first release whose agents can run it, if it needs extensions.
    pub(crate) fn first_release(&self) -> &'static str {
        let settings = &self.image_settings;
        let is_recent = self.private_network.iter().any(PrivateNetwork::separates)
            || !settings.cap_drop.is_empty()
            || settings.pids_limit.is_some()
            || settings.stop_signal.is_some()
            || !settings.extra_hosts.is_empty();
        if is_recent {
            extensions::FIRST_RELEASE_WITH_SEPARATION
        } else {
            extensions::FIRST_RELEASE
        }
    }

    /// Returns whether it can't run on an agent of Apache Mesos.
    pub(crate) fn needs_extensions(&self) -> bool {
        let is_pinned = |resolved: &ResolvedImage| {
            resolved.keeps_files || !resolved.image.has_manifest_digest()
        };
        (self.private_network.iter())
            .any(|network| !network.further.is_empty() || network.separates())
            || self.resolved_image().is_some_and(is_pinned)
            || matches!(&self.command, Command::Program { program, .. } if program == EXECUTOR_IN_IMAGE)
            || self.files.iter().any(|file| file.replaces)
            || !self.image_settings.is_empty()
            || self.has_group_volumes()
            || self.disks.values().any(|disk| disk.is_unsized)
    }
}

fn needs_without_docker(task: &Task) -> impl Iterator<Item = Ability> {
    let mut containers = task.containers().iter().map(|it| &it.task).chain([task]);
    let has_image = containers.any(|it| it.image().is_some());
    // By the rules of Apache Mesos, a task may run without the volumes that its agent can't mount.
    let needs_volumes = task.container.iter().any(|it| !it.rules.is_apache());
    let volumes = task.volumes.iter().filter(move |_| needs_volumes);
    let of_volumes = volumes.filter_map(|volume| match volume.source {
        VolumeSource::Host(_) => Some(Ability::Mounts),
        VolumeSource::Secret(_) => Some(Ability::SecretFiles),
        VolumeSource::Persistent { .. } | VolumeSource::Group { .. } => None,
        VolumeSource::External { .. } => None,
    });
    let image = has_image.then_some(Ability::Images);
    let bridge = (task.network == Network::Bridge).then_some(Ability::Bridge);
    image.into_iter().chain(of_volumes).chain(bridge)
}
