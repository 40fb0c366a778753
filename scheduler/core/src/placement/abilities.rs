//! The abilities that a task needs of its agent, such as running images.

use model::abilities::{ATTRIBUTE, Ability};

use crate::spec::{Engine, Network, Task, VolumeSource};
use crate::state::Agent;

impl Agent {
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

fn needs_without_docker(task: &Task) -> impl Iterator<Item = Ability> {
    let mut containers = task.containers().iter().map(|it| &it.task).chain([task]);
    let has_image = containers.any(|it| it.image().is_some());
    // By the rules of Apache Mesos, a task may run without the volumes that its agent can't mount.
    let needs_volumes = task.container.iter().any(|it| !it.rules.is_apache());
    let volumes = task.volumes.iter().filter(move |_| needs_volumes);
    let of_volumes = volumes.filter_map(|volume| match volume.source {
        VolumeSource::Host(_) => Some(Ability::Mounts),
        VolumeSource::Secret(_) => Some(Ability::SecretFiles),
        VolumeSource::Persistent { .. } | VolumeSource::External { .. } => None,
    });
    let image = has_image.then_some(Ability::Images);
    let bridge = (task.network == Network::Bridge).then_some(Ability::Bridge);
    image.into_iter().chain(of_volumes).chain(bridge)
}
