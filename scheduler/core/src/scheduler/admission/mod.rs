//! Checks a request to change definitions, and turns it into [`Edits`].
//!
//! Admission only reads the state, so a refusal changes nothing. A new check of one definition belongs in
//! `definition.rs` if it needs the state, and otherwise in `spec/validate.rs`.

mod definition;
mod edits;
mod group_volumes;
mod images;
mod networks;
mod on_deploy;
mod parents;
mod publishing;
mod service_ports;
mod steps;
mod teams;
mod uploads;

use std::time::Duration;

use super::parts::{Agents, Ports, Settings, Store};
use crate::request::{Change, Refusal};
use crate::spec::Problem;
use crate::state::{Group, Stage, Workload};
use crate::{Name, Timestamp};

pub(super) use definition::{keep_scale, version_with_same_instances};
pub(super) use edits::Edits;
pub(super) use images::with_image;
pub(super) use publishing::protect_proxy;

/// Maximum number of services and jobs together, and of groups.
const MAX_WORKLOADS: usize = 20_000;

pub(crate) struct Admission<'a> {
    pub(crate) store: &'a Store,
    pub(crate) settings: &'a Settings,
    pub(crate) ports: &'a Ports,
    pub(crate) agents: &'a Agents,
}

impl Admission<'_> {
    /// Checks the changes of a user or of an automatic revert.
    pub(crate) fn check(&self, changes: Vec<Change>, now: Timestamp) -> Result<Edits, Refusal> {
        // A restart may need two versions.
        let restarts = changes.iter().any(|it| matches!(it, Change::Restart(_)));
        let mut edits = Edits {
            version: now.max(self.store.version + Duration::from_millis(1 + u64::from(restarts))),
            needs_deployment: changes.is_empty(),
            pulls_images: changes.contains(&Change::PullImages),
            pulled_tags: changes.iter().filter_map(Change::pulled_tag).collect(),
            ports: self.requested_ports(&changes),
            ..Edits::default()
        };
        for change in changes {
            self.add_change(change, &mut edits)?;
        }
        on_deploy::add_awaited_jobs(self.store, &mut edits);
        images::hold_others(self.store, &mut edits);
        edits.needs_deployment |= !edits.groups.is_empty();
        self.check_limits(&edits)?;
        parents::hand_down_triggers(self.store, &mut edits);
        parents::check(self.store, &edits)?;
        Ok(edits)
    }

    fn add_change(&self, change: Change, edits: &mut Edits) -> Result<(), Refusal> {
        let (next, name) = match change {
            Change::PutGroup(name, dependencies) => {
                let group = Group {
                    dependencies,
                    version: edits.version,
                };
                edits.groups.insert(name, Some(group));
                return Ok(());
            }
            Change::RemoveGroup(name) => {
                edits.groups.insert(name, None);
                return Ok(());
            }
            Change::DestroyVolumes(group) => {
                edits.needs_deployment = true;
                edits.wiped_groups.insert(group);
                return Ok(());
            }
            Change::PullImages | Change::PullTag(_) => return Ok(()),
            Change::Put { name, spec, expect } => {
                (Some(self.put(&name, *spec, expect, edits)?), name)
            }
            Change::Scale(name, count) => (Some(self.scale(&name, count, edits)?), name),
            Change::Restart(name) => (Some(self.restart(&name, edits)?), name),
            Change::Stop(name) => {
                edits.stopped.insert(name.clone());
                (Some(self.switch(&name, false, edits)?), name)
            }
            Change::Start(name) => (Some(self.switch(&name, true, edits)?), name),
            Change::Rollback(name, to) => {
                (Some(self.roll_back(&name, to, |_, _| {}, edits)?), name)
            }
            Change::Revert(name, to) => (Some(self.roll_back(&name, to, keep_scale, edits)?), name),
            Change::Remove(name) => {
                // A removed service can be removed again, to destroy the volumes that it has left.
                if !self.store.has_own_volumes(&name) {
                    self.store.existing(&name)?;
                }
                edits.wiped.insert(name.clone());
                (None, name)
            }
            Change::Retire(name) => (None, self.store.existing(&name)?.name.clone()),
        };
        if !edits.named.insert(name.clone()) {
            return Err(invalid(&name, "name", "must appear only once in a request"));
        }
        let workload = self.store.workload(&name);
        let (old, new) = (workload.map(|it| &*it.current), next.as_ref());
        edits.needs_deployment |= new.into_iter().chain(old).any(|it| it.spec.is_deployed());
        let both = old.zip(new);
        let is_same =
            both.is_some_and(|(old, new)| old.spec == new.spec && old.config == new.config);
        // Deploying a version again that has failed is a new attempt, for which others wait.
        let is_rollback = edits.rolled_back.contains(&name);
        let is_repeated =
            |it| has_unfinished_rollout(it) || on_deploy::needs_new_version(it, is_rollback);
        if !is_same || workload.is_some_and(is_repeated) {
            edits.workloads.insert(name, next);
        }
        Ok(())
    }

    fn check_limits(&self, edits: &Edits) -> Result<(), Refusal> {
        let (workloads, groups) = (&self.store.workloads, &self.store.groups);
        let named = edits.workloads.keys();
        let new_workloads = named.filter(|it| !workloads.contains_key(*it)).count();
        let put = edits.groups.iter().filter(|(_, it)| it.is_some());
        let new_groups = put.filter(|(name, _)| !groups.contains_key(*name)).count();
        if (workloads.len() + new_workloads).max(groups.len() + new_groups) > MAX_WORKLOADS {
            return Err(Refusal::Limit(format!(
                "a scheduler holds at most {MAX_WORKLOADS} services and jobs, and as many groups"
            )));
        }
        Ok(())
    }
}

/// Returns the refusal of a definition with one mistake, at the key `path`.
pub(crate) fn invalid(name: &Name, path: &str, message: impl Into<String>) -> Refusal {
    Refusal::Invalid {
        name: name.clone(),
        problems: vec![Problem::new(path, message)],
    }
}

/// Returns whether the deployment of a workload has ended before its rollout.
fn has_unfinished_rollout(workload: &Workload) -> bool {
    workload.deployment.is_none() && workload.stage != Stage::Done
}
