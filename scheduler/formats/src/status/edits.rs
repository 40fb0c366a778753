//! The effect of a deployment on each definition.

use std::fmt;

use scheduler_core::Name;
use scheduler_core::state::State;
use serde::{Deserialize, Serialize};

use crate::{Definition, Difference};

/// The effect of a deployment on one service or job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    /// The service or job.
    pub name: Name,
    /// The kind of change.
    pub effect: EditEffect,
    /// The differences from its present definition.
    pub differences: Vec<Difference>,
}

/// The kind of an [`Edit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EditEffect {
    /// A service is created.
    NewService,
    /// A job is created.
    NewJob,
    /// A pod is created.
    NewPod,
    /// Its definition differs.
    Changed,
    /// Its definition is the same, but its tag is looked up again.
    MayPull,
    /// Nothing happens.
    Unchanged,
}

impl Edit {
    /// Compares a definition with the stored one. `pulls` tells whether the request asks for a newer image under its tag.
    pub fn new(Definition { name, spec, .. }: &Definition, state: &State, pulls: bool) -> Self {
        let image = spec
            .task
            .image_like_docker()
            .filter(|_| spec.can_resolve_image());
        let differences = state.workload(name).map(|old| {
            let own = old.spec().task.resolved_image().filter(|_| !pulls);
            let of_group = image.and_then(|_| state.image_of_tag(name, spec.task.image()?));
            let images = own
                .zip(of_group)
                .filter(|_| old.spec().task.image() == spec.task.image());
            let mut all = Difference::between(old.spec(), spec);
            all.extend(images.and_then(|(own, of_group)| Difference::of_images(own, of_group)));
            all
        });
        let effect = match &differences {
            None if spec.job().is_some() => EditEffect::NewJob,
            None if spec.is_pod() => EditEffect::NewPod,
            None => EditEffect::NewService,
            Some(all) if !all.is_empty() => EditEffect::Changed,
            Some(_) if image.is_some_and(|it| pulls || it.force_pull) => EditEffect::MayPull,
            Some(_) => EditEffect::Unchanged,
        };
        Self {
            name: name.clone(),
            effect,
            differences: differences.unwrap_or_default(),
        }
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self.effect {
            EditEffect::NewService => "new service",
            EditEffect::NewJob => "new job",
            EditEffect::NewPod => "new pod",
            EditEffect::Changed => "changed",
            EditEffect::MayPull => "changes if its tag has a newer image",
            EditEffect::Unchanged => "unchanged",
        };
        write!(f, "{}: {effect}", self.name)?;
        (self.differences.iter()).try_for_each(|it| write!(f, "\n  {it}"))
    }
}
