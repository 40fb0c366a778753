//! The parts of the state and the events that a client may see.

use std::borrow::Cow;
use std::sync::Arc;

use imbl::OrdMap;
use model::acls::Action;
use model::values::HIDDEN;

use super::{Rights, has_scheduler_rules};
use crate::Name;
use crate::event::Event;
use crate::state::{Deployment, Outcome, Revision, State};

impl Rights {
    /// Returns the state without the groups that the client may not see, and without the values that it may not read.
    pub fn visible_state(&self, state: Arc<State>) -> Arc<State> {
        let mut visible = self.visible_groups(state);
        let names = visible.workloads.keys();
        let hidden: Vec<_> = names
            .filter(|name| !self.may_read_values(name))
            .cloned()
            .collect();
        for name in hidden {
            Arc::make_mut(&mut visible).hide_values(&name);
        }
        visible
    }

    /// Returns whether the client may read the variables, files, commands and checks of a service or job.
    pub fn may_read_values(&self, name: &Name) -> bool {
        !self.acls.has_private_values() || self.may_change(name)
    }

    fn visible_groups(&self, state: Arc<State>) -> Arc<State> {
        if self.sees_all() {
            return state;
        }
        let deployments = state.deployments.values();
        let deployments = deployments.filter_map(|it| self.visible_deployment(it));
        let past = state.past_deployments.iter();
        Arc::new(State {
            framework_id: state.framework_id.clone(),
            version: state.version,
            workloads: self.visible_entries(&state.workloads),
            groups: self.visible_entries(&state.groups),
            networks: self.visible_entries(&state.networks),
            volumes: (state.volumes.iter())
                .filter(|(name, _)| self.sees(name.owner.name()))
                .map(|(name, it)| (name.clone(), Arc::clone(it)))
                .collect(),
            secrets: self.visible_entries(&state.secrets),
            deployments: deployments.map(|it| (it.id.clone(), it)).collect(),
            past_deployments: past.filter_map(|it| self.visible_deployment(it)).collect(),
            // The rest belongs to no group.
            ..State::default()
        })
    }

    /// Returns an event as the client may see it, if it may.
    pub fn visible_event<'a>(&self, event: &'a Event) -> Option<Cow<'a, Event>> {
        let part = |deployment, event: fn(Arc<Deployment>) -> Event| {
            Some(Cow::Owned(event(self.visible_deployment(deployment)?)))
        };
        match event {
            Event::Defined(name, revision)
                if self.may_view(name) && !self.may_read_values(name) =>
            {
                Some(Cow::Owned(Event::Defined(
                    name.clone(),
                    without_values(revision),
                )))
            }
            _ if self.sees_all() => Some(Cow::Borrowed(event)),
            Event::Defined(name, _)
            | Event::Terminated(name)
            | Event::TaskChanged { name, .. }
            | Event::HealthChanged(name, _)
            | Event::CheckFailed(name, ..)
            | Event::Stopped(name, ..)
            | Event::RunEnded(name, _) => self.sees(name).then_some(Cow::Borrowed(event)),
            Event::StepStarted(deployment) => part(deployment, Event::StepStarted),
            Event::StepSucceeded(deployment) => part(deployment, Event::StepSucceeded),
            Event::DeploymentEnded(deployment) => part(deployment, Event::DeploymentEnded),
            _ => None,
        }
    }

    /// Returns whether the client may see a service or job.
    pub fn may_view(&self, name: &Name) -> bool {
        self.sees_all() || self.sees(name)
    }

    /// Takes the names of the workloads that the client may not see out of a refusal's text, in which they have quotes.
    /// Those in its `request` stay, since hiding only the existing ones would tell which exist.
    pub fn hide_names(&self, text: &str, state: &State, request: &str) -> String {
        let words = request.split(['"', '\'', ' ', '\n', ',', '[', ']']);
        let is_hidden = |name: &Name| {
            state.workloads.contains_key(name)
                && !self.may_view(name)
                && words
                    .clone()
                    .all(|it| it.trim_matches('/') != name.as_str())
        };
        let names = text.split('\'').filter_map(|it| it.parse().ok());
        names.filter(is_hidden).fold(text.to_owned(), |text, name| {
            text.replace(&format!("'{name}'"), "a service of another team")
        })
    }

    fn sees_all(&self) -> bool {
        self.acls.allows_all(self.principal(), Action::ViewGroups)
            || !has_scheduler_rules(&self.acls)
    }

    fn sees(&self, name: &Name) -> bool {
        self.allow(Action::ViewGroups, name.top_group()).is_ok()
    }

    fn visible_entries<T: Clone>(&self, all: &OrdMap<Name, T>) -> OrdMap<Name, T> {
        let visible = all.iter().filter(|(name, _)| self.sees(name));
        visible
            .map(|(name, it)| (name.clone(), it.clone()))
            .collect()
    }

    /// Returns a deployment without the actions on hidden services, unless it has no others.
    fn visible_deployment(&self, whole: &Arc<Deployment>) -> Option<Arc<Deployment>> {
        if whole.actions().all(|it| self.sees(&it.name)) {
            return Some(Arc::clone(whole));
        }
        whole.actions().find(|it| self.sees(&it.name))?;
        let mut part = Deployment::clone(whole);
        for step in Arc::make_mut(&mut part.steps) {
            step.retain(|it| self.sees(&it.name));
        }
        if let Some((_, outcome)) = &mut part.end
            && !outcome.failed_service().is_some_and(|it| self.sees(&it))
            && let Outcome::Failed { reason, .. } = outcome
        {
            "a service of another group has failed".clone_into(reason);
        }
        Some(Arc::new(part))
    }
}

impl State {
    /// Replaces the values in all versions and runs of a workload.
    pub fn hide_values(&mut self, name: &Name) {
        let Some(workload) = self.workloads.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        workload.current = without_values(&workload.current);
        workload.revisions = (workload.revisions.iter())
            .map(|(version, revision)| (*version, without_values(revision)))
            .collect();
        for run in &mut workload.runs.active {
            for value in run.arguments.iter_mut().chain(run.env.values_mut()) {
                HIDDEN.clone_into(value);
            }
        }
    }
}

fn without_values(revision: &Revision) -> Arc<Revision> {
    let mut shown = revision.clone();
    shown.spec.hide_values();
    Arc::new(shown)
}
