//! The checked changes of a request, and the state as it will be after them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::request::Refusal;
use crate::scheduler::Turn;
use crate::spec::Spec;
use crate::state::{Action, ActionKind, Deployment, Gates, Group, Revision, State, Workload};
use crate::{DeploymentId, Name, Version};

/// The checked changes of a request.
#[derive(Default)]
pub(crate) struct Edits {
    pub(crate) version: Version,
    /// The next version of each workload that changes, or `None` if it is removed.
    pub(crate) workloads: BTreeMap<Name, Option<Revision>>,
    /// The restarted form of each version that serves while the current one waits.
    pub(crate) renewed: BTreeMap<Name, Revision>,
    /// The gates of the workloads that get a new definition or an earlier one. The others keep theirs.
    pub(crate) gates: BTreeMap<Name, Gates>,
    /// The workloads that the request names, even without a difference.
    pub(crate) named: BTreeSet<Name>,
    /// Those that it stops.
    pub(crate) stopped: BTreeSet<Name>,
    /// Those that return to an earlier version.
    pub(crate) rolled_back: BTreeSet<Name>,
    /// The removed workloads whose volumes are destroyed.
    pub(crate) wiped: BTreeSet<Name>,
    /// The groups whose volumes are destroyed.
    pub(crate) wiped_groups: BTreeSet<Name>,
    /// The next form of each group that changes, or `None` if it is removed.
    pub(crate) groups: BTreeMap<Name, Option<Group>>,
    /// Whether a service or group was named, even without a difference.
    pub(crate) needs_deployment: bool,
    /// Whether its definitions and restarts look for newer images.
    pub(crate) pulls_images: bool,
    /// The tags for which they do so in any case.
    pub(crate) pulled_tags: BTreeSet<String>,
    /// The service ports that were requested or assigned.
    pub(crate) ports: BTreeSet<u16>,
}

impl Edits {
    /// Returns whether the request looks for a newer image under a tag.
    pub(crate) fn pulls(&self, tag: &str) -> bool {
        self.pulls_images || self.pulled_tags.contains(tag)
    }

    /// Returns the definition that a workload has after the edits.
    pub(crate) fn spec<'a>(&'a self, state: &'a State, name: &Name) -> Option<&'a Spec> {
        match self.workloads.get(name) {
            Some(next) => next.as_ref().map(|it| &it.spec),
            None => state.workload(name).map(Workload::spec),
        }
    }

    /// Returns the services that a workload uses after the edits, also through the jobs before its rollout.
    pub(crate) fn used_services(&self, state: &State, name: &Name) -> Vec<Name> {
        let spec = self.spec(state, name);
        let jobs = spec.into_iter().flat_map(Spec::jobs_before);
        // A job that runs on deployment waits for its services itself.
        let specs = jobs.filter_map(|it| self.spec(state, it));
        let specs = specs.filter(|it| !it.runs_on_deploy()).chain(spec);
        specs.flat_map(Spec::uses).cloned().collect()
    }

    /// Returns all that a workload waits for after the edits: its dependencies, its groups', the services that it uses,
    /// and its jobs that run on deployment.
    pub(crate) fn dependencies(&self, state: &State, name: &Name) -> Vec<Name> {
        let Some(spec) = self.spec(state, name).filter(|it| it.is_deployed()) else {
            return Vec::new();
        };
        let mut all = spec.dependencies().to_vec();
        let runs_on_deploy = |it: &&Name| self.spec(state, it).is_some_and(Spec::runs_on_deploy);
        all.extend(spec.jobs_before().iter().filter(runs_on_deploy).cloned());
        all.extend(self.used_services(state, name));
        for name in name.groups() {
            let edited = self.groups.get(&name).map(Option::as_ref);
            let group = edited.unwrap_or_else(|| state.groups.get(&name));
            all.extend(group.iter().flat_map(|it| it.dependencies.clone()));
        }
        all
    }

    /// Returns the deployments that lock the edited services.
    pub(crate) fn locks(&self, state: &State) -> Vec<DeploymentId> {
        let lock = |name| state.workloads.get(name)?.deployment.clone();
        let ids: BTreeSet<_> = self.workloads.keys().filter_map(lock).collect();
        ids.into_iter().collect()
    }

    /// Returns the deployment for the edits, unless they only concern jobs that no deployment runs.
    pub(crate) fn deployment(
        &self,
        state: &State,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Option<Deployment>, Refusal> {
        let (mut actions, mut dependencies) = (BTreeMap::new(), BTreeMap::new());
        for (name, next) in &self.workloads {
            let workload = state.workload(name);
            let (old, next) = (workload.map(|it| &*it.current), next.as_ref());
            let kind = match (old, next) {
                _ if next.or(old).is_none_or(|it| !it.spec.is_deployed()) => continue,
                (_, None) => ActionKind::Stop,
                (None, Some(_)) => ActionKind::Start,
                (Some(old), Some(next))
                    if old.config == next.config && next.spec.job().is_none() =>
                {
                    ActionKind::Scale
                }
                (Some(_), Some(_)) => ActionKind::Restart,
            };
            let action = Action {
                name: name.clone(),
                kind,
                before: workload.and_then(|it| Some(it.target()?.version)),
            };
            actions.insert(name, action);
            dependencies.insert(name, self.dependencies(state, name));
        }
        let steps = super::steps::sort(&dependencies)?.into_iter();
        let steps = steps.map(|step| step.iter().filter_map(|it| actions.remove(it)).collect());
        Ok(self.needs_deployment.then(|| Deployment {
            id: turn.env.uuid().to_string().into(),
            version: self.version,
            steps: Arc::new(steps.collect()),
            step: 0,
            step_started: turn.now,
            reverts: None,
            author: turn.author.clone(),
            end: None,
        }))
    }
}
