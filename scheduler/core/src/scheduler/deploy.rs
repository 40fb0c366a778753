//! Changes of definitions. All changes of a request are checked before the first is applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Scheduler, Turn};
use crate::name::MAX_NAME_BYTES;
use crate::request::{Accepted, Answer, Change, Expect, Refusal};
use crate::spec::{Count, DiskKind, Kind, Problem, Spec, Task};
use crate::state::{Gates, Revision, Stage, Workload};
use crate::{Name, Timestamp, Version, proxy};

/// Maximum number of services and jobs together, and of groups.
const MAX_WORKLOADS: usize = 20_000;

/// The checked changes of a request.
#[derive(Default)]
pub(super) struct Edits {
    pub(super) version: Version,
    /// The next version of each workload that changes, or `None` if it is removed.
    pub(super) workloads: BTreeMap<Name, Option<Revision>>,
    /// The restarted form of each version that serves while the current one waits.
    pub(super) renewed: BTreeMap<Name, Revision>,
    /// The gates of the services that get a new definition or an earlier one. The others keep theirs.
    pub(super) gates: BTreeMap<Name, Gates>,
    /// The workloads that the request names, even without a difference.
    pub(super) named: BTreeSet<Name>,
    /// Those that return to an earlier version.
    pub(super) rolled_back: BTreeSet<Name>,
    /// The removed workloads whose volumes are destroyed.
    pub(super) wiped: BTreeSet<Name>,
    /// The dependencies of each group that changes, or `None` if it is removed.
    pub(super) groups: BTreeMap<Name, Option<Vec<Name>>>,
    /// Whether a service or group was named, even without a difference.
    pub(super) needs_deployment: bool,
    /// The service ports that were requested or assigned.
    pub(super) ports: BTreeSet<u16>,
}

pub(super) fn invalid(name: &Name, path: &str, message: impl Into<String>) -> Refusal {
    Refusal::Invalid {
        name: name.clone(),
        problems: vec![Problem::new(path, message)],
    }
}

/// Returns whether both are jobs, pods, or other services.
fn is_same_kind(one: &Spec, other: &Spec) -> bool {
    one.job().is_some() == other.job().is_some() && one.is_pod() == other.is_pod()
}

/// Returns whether the deployment of a service has ended before its rollout.
fn has_failed(workload: &Workload) -> bool {
    workload.deployment.is_none() && workload.stage != Stage::Done
}

/// Gives an earlier definition the present number of instances, or the present state of a job.
fn keep_scale(earlier: &mut Spec, present: &Spec) {
    match (&mut earlier.kind, &present.kind) {
        (Kind::Service(earlier), Kind::Service(present)) => {
            if let (Count::Fixed(_), Count::Fixed(_)) = (earlier.count, present.count) {
                earlier.count = present.count;
            }
        }
        (Kind::Job(earlier), Kind::Job(present)) => earlier.disabled = present.disabled,
        _ => {}
    }
}

impl Scheduler {
    pub(super) fn deploy(
        &mut self,
        changes: Vec<Change>,
        force: bool,
        dry_run: bool,
        turn: &mut Turn<'_, '_>,
    ) -> Answer {
        self.check_proxy_changes(&changes)?;
        let edits = self.check(changes, turn.now)?;
        self.check_publishing(&edits)?;
        let locks = self.locks(&edits);
        if !force && !locks.is_empty() {
            return Err(Refusal::Locked(locks));
        }
        let deployment = self.new_deployment(&edits, turn)?;
        let accepted = Accepted {
            version: edits.version,
            deployment: deployment.clone().map(Arc::new),
            run: None,
        };
        if !dry_run {
            let held_back = self.held_back_by(&edits);
            for id in locks {
                self.supersede_deployment(&id, &edits, turn);
            }
            self.apply(edits, turn);
            if let Some(deployment) = deployment {
                self.start_deployment(deployment, turn);
            }
            self.end_versions(held_back, turn);
        }
        Ok(accepted)
    }

    pub(super) fn check(&self, changes: Vec<Change>, now: Timestamp) -> Result<Edits, Refusal> {
        // A restart may need two versions.
        let restarts = changes.iter().any(|it| matches!(it, Change::Restart(_)));
        let version = now.max(self.state.version + Duration::from_millis(1 + u64::from(restarts)));
        let mut edits = Edits {
            version,
            needs_deployment: changes.is_empty(),
            ports: self.requested_ports(&changes),
            ..Edits::default()
        };
        for change in changes {
            let (name, next) = match change {
                Change::PutGroup(name, dependencies) => {
                    edits.groups.insert(name, Some(dependencies));
                    continue;
                }
                Change::RemoveGroup(name) => {
                    edits.groups.insert(name, None);
                    continue;
                }
                Change::Put { name, spec, expect } => {
                    self.check_sizes(&name, &spec)?;
                    let next = self.check_put(&name, *spec, expect, &mut edits)?;
                    let old = self.state.workload(&name);
                    if old.is_none_or(|it| it.current.config != next.config || has_failed(it)) {
                        let gates = self.gates_of(&name, &next);
                        edits.gates.insert(name.clone(), gates);
                    }
                    (name, Some(next))
                }
                Change::Scale(name, count) => {
                    let next = self.check_scale(&name, count, &mut edits)?;
                    (name, Some(next))
                }
                Change::Restart(name) => {
                    let next = self.check_restart(&name, &mut edits)?;
                    (name, Some(next))
                }
                Change::Rollback(name, to) => {
                    let next = self.check_rollback(&name, to, |_, _| {}, &mut edits)?;
                    (name, Some(next))
                }
                Change::Revert(name, to) => {
                    let next = self.check_rollback(&name, to, keep_scale, &mut edits)?;
                    (name, Some(next))
                }
                Change::Remove(name) => {
                    let workload = self.state.workloads.get(&name);
                    if workload.is_none_or(|it| it.volume_holders().next().is_none()) {
                        self.existing(&name)?;
                    }
                    edits.wiped.insert(name.clone());
                    (name, None)
                }
                Change::Retire(name) => {
                    self.existing(&name)?;
                    (name, None)
                }
            };
            if !edits.named.insert(name.clone()) {
                return Err(invalid(&name, "name", "must appear only once in a request"));
            }
            let old = self.state.workload(&name).map(|it| &*it.current);
            edits.needs_deployment |= next
                .as_ref()
                .or(old)
                .is_some_and(|it| it.spec.service().is_some());
            let is_same = old
                .zip(next.as_ref())
                .is_some_and(|(old, next)| old.spec == next.spec && old.config == next.config);
            // Deploying a version again that has failed is a new attempt, for which others wait.
            if !is_same || self.state.workload(&name).is_some_and(has_failed) {
                edits.workloads.insert(name, next);
            }
        }
        edits.needs_deployment |= !edits.groups.is_empty();
        self.check_limits(&edits)?;
        self.hand_down_triggers(&mut edits);
        self.check_parents(&edits)?;
        Ok(edits)
    }

    pub(super) fn existing(&self, name: &Name) -> Result<&Workload, Refusal> {
        self.state
            .workload(name)
            .ok_or_else(|| Refusal::UnknownWorkload(name.clone()))
    }

    pub(super) fn service(&self, name: &Name) -> Result<&Workload, Refusal> {
        let service = self
            .state
            .workload(name)
            .filter(|it| it.spec().service().is_some());
        service.ok_or_else(|| Refusal::UnknownWorkload(name.clone()))
    }

    fn check_put(
        &self,
        name: &Name,
        mut spec: Spec,
        expect: Expect,
        edits: &mut Edits,
    ) -> Result<Revision, Refusal> {
        let present = self.state.workload(name);
        // A removed workload keeps its name until its tasks have ended.
        let old = self.state.workloads.get(name);
        match expect {
            _ if old.is_some_and(|old| !is_same_kind(old.spec(), &spec)) => {
                let has_data = old.is_some_and(|it| it.volume_holders().next().is_some());
                let message = format!(
                    "a removed service of another kind has left volumes: \
                     `mesos remove {name} --destroy-volumes` destroys them"
                );
                return Err(match has_data && present.is_none() {
                    true => invalid(name, "name", message),
                    false => Refusal::Exists(name.clone()),
                });
            }
            Expect::Absent if present.is_some() => return Err(Refusal::Exists(name.clone())),
            Expect::Version(version) if present.is_none_or(|it| it.current.version != version) => {
                return Err(Refusal::Stale(name.clone()));
            }
            Expect::Count(count) if present.is_none_or(|it| it.count() != count) => {
                return Err(Refusal::Stale(name.clone()));
            }
            _ => {}
        }
        let mut problems = spec.problems();
        // A removed service's volumes return with a definition that has any.
        let has_left_data = |it: &&Workload| it.volume_holders().next().is_some();
        let left = old.map(Arc::as_ref).filter(has_left_data);
        let left = left.filter(|it| it.spec().task.has_persistent_volumes());
        let former = present.or(left.filter(|_| spec.task.has_persistent_volumes()));
        problems.extend(self.problems_in_context(name, &spec, former));
        if !problems.is_empty() {
            return Err(Refusal::Invalid {
                name: name.clone(),
                problems,
            });
        }
        self.assign_service_ports(name, &mut spec, edits)?;
        // Returning to a definition whose instances still run keeps them.
        let running = present
            .into_iter()
            .flat_map(|it| it.tasks().map(|task| task.version));
        let versions: BTreeSet<_> = running
            .chain(present.map(|it| it.current.version))
            .collect();
        let mut candidates = versions
            .iter()
            .rev()
            .filter_map(|version| present?.revisions.get(version));
        let same = candidates.find(|it| spec.has_same_instances(&it.spec));
        let config = same.map_or(edits.version, |it| it.config);
        if let Some(same) = same {
            spec.keep_image_rules(&same.spec);
        }
        Ok(Revision {
            version: edits.version,
            config,
            spec,
            author: None,
        })
    }

    fn problems_in_context(
        &self,
        name: &Name,
        spec: &Spec,
        old: Option<&Workload>,
    ) -> Vec<Problem> {
        let (task, role) = (&spec.task, self.role_of(name));
        let mut problems = Vec::new();
        for secret in task
            .secrets()
            .filter(|it| !self.state.secrets.contains_key(*it))
        {
            problems.push(Problem::new(
                "secrets",
                format!("secret '{secret}' does not exist: set it first"),
            ));
        }
        let longest = task.containers().iter().map(|it| it.name.len()).max();
        if name.as_str().len() + longest.unwrap_or(0) > MAX_NAME_BYTES {
            let message =
                format!("must have at most {MAX_NAME_BYTES} characters with a container's");
            problems.push(Problem::new("name", message));
        }
        let is_ours = |it: &String| it == "*" || it == role.as_str();
        if !task.accepted_roles.is_empty() && !task.accepted_roles.iter().any(is_ours) {
            let message = format!("must contain '*' or its role at the master, '{role}'");
            problems.push(Problem::new("accepted_roles", message));
        }
        if task.has_persistent_volumes() && role.is_any() {
            problems.push(Problem::new(
                "volumes",
                "persistent volumes need a scheduler with a --role",
            ));
        }
        // With another path, the service would start on an empty volume.
        let mounts = |task: &Task| {
            BTreeMap::from_iter(task.persistent_volumes().map(|(it, megabytes)| {
                let disk = task.disk_of(it).clone();
                let fixed_size = (disk.kind == DiskKind::Mount).then_some(megabytes);
                (it.path.clone(), (it.read_only, disk, fixed_size))
            }))
        };
        if old.is_some_and(|old| mounts(&old.spec().task) != mounts(task)) {
            let message = "persistent volumes can't be added, removed or changed, except that those on \
                           root and path disks can grow: deploy the service under another name";
            problems.push(Problem::new("volumes", message));
        }
        problems
    }

    /// Refuses a size that a volume has outgrown. A rollback may have one, and leaves the volume.
    fn check_sizes(&self, name: &Name, spec: &Spec) -> Result<(), Refusal> {
        let Some(workload) = self.state.workloads.get(name) else {
            return Ok(());
        };
        for (volume, megabytes) in spec.task.persistent_volumes() {
            let mut defined = workload.spec().task.persistent_volumes();
            let is_same = defined.any(|(it, size)| it.path == volume.path && size == megabytes);
            let holders = workload.volume_holders();
            let sizes = holders.filter_map(|it| workload.volume_size(it, &volume.path));
            if let Some(size) = sizes.max().filter(|size| *size > megabytes && !is_same) {
                let message = format!("'{}' has {size} MB, and can't shrink", volume.path);
                return Err(invalid(name, "volumes", message));
            }
        }
        Ok(())
    }

    fn check_restart(&self, name: &Name, edits: &mut Edits) -> Result<Revision, Refusal> {
        let (workload, version) = (self.service(name)?, edits.version);
        // An earlier version that serves gets a new configuration, too.
        let serving = workload.target();
        if let Some(serving) = serving.filter(|it| it.config != workload.current.config) {
            let version = version - Duration::from_millis(1);
            let renewed = Revision {
                version,
                config: version,
                ..Revision::clone(serving)
            };
            edits.renewed.insert(name.clone(), renewed);
        }
        Ok(Revision {
            version,
            config: version,
            spec: match workload.is_proxy() {
                // An earlier release may have defined it.
                true => proxy::spec(&self.config.proxy, self.proxy_user(), &self.state),
                false => workload.spec().clone(),
            },
            author: None,
        })
    }

    fn check_scale(&self, name: &Name, count: u32, edits: &mut Edits) -> Result<Revision, Refusal> {
        let mut spec = self.service(name)?.spec().clone();
        match &mut spec.kind {
            Kind::Service(service) if service.count != Count::PerAgent => {
                service.count = Count::Fixed(count)
            }
            _ => {
                return Err(invalid(
                    name,
                    "count",
                    "a service with one instance on each agent can't be scaled",
                ));
            }
        }
        self.check_put(name, spec, Expect::Anything, edits)
    }

    /// Checks the return to a version. That may also bring back a service whose removal is cancelled.
    /// `keep` copies what stays of the present definition.
    fn check_rollback(
        &self,
        name: &Name,
        to: Option<Version>,
        keep: fn(&mut Spec, &Spec),
        edits: &mut Edits,
    ) -> Result<Revision, Refusal> {
        let workload = self
            .state
            .workloads
            .get(name)
            .filter(|it| !it.is_removed || to.is_some());
        let workload = workload.ok_or_else(|| Refusal::UnknownWorkload(name.clone()))?;
        let differs = |it: &&Arc<Revision>| match workload.spec().kind {
            Kind::Service(_) => !it.spec.has_same_instances(workload.spec()),
            Kind::Job(_) => it.spec != *workload.spec(),
        };
        let revision = match to {
            Some(version) => workload.revisions.get(&version),
            None => workload.revisions.values().rev().find(differs),
        };
        let revision = revision.ok_or_else(|| Refusal::UnknownVersion(name.clone()))?;
        let mut spec = revision.spec.clone();
        keep(&mut spec, workload.spec());
        let next = self.check_put(name, spec, Expect::Anything, edits)?;
        edits.gates.insert(name.clone(), Gates::default());
        edits.rolled_back.insert(name.clone());
        // After a restart, two configurations have the same definition.
        let still_runs = workload.tasks().any(|it| it.config == revision.config);
        Ok(Revision {
            config: if still_runs {
                revision.config
            } else {
                next.config
            },
            ..next
        })
    }

    /// Returns whether a revert to `version` would change a workload.
    pub(super) fn differs_from(&self, workload: &Workload, version: Version) -> bool {
        workload.revisions.get(&version).is_some_and(|old| {
            let mut spec = old.spec.clone();
            keep_scale(&mut spec, workload.spec());
            spec != *workload.spec() || old.config != workload.current.config
        })
    }

    fn check_limits(&self, edits: &Edits) -> Result<(), Refusal> {
        let state = &self.state;
        let workloads = edits
            .workloads
            .keys()
            .filter(|it| !state.workloads.contains_key(*it));
        let groups = edits
            .groups
            .iter()
            .filter(|(name, it)| it.is_some() && !state.groups.contains_key(*name));
        match (state.workloads.len() + workloads.count()).max(state.groups.len() + groups.count())
            > MAX_WORKLOADS
        {
            true => Err(Refusal::Limit(format!(
                "a scheduler holds at most {MAX_WORKLOADS} services and jobs, and as many groups"
            ))),
            false => Ok(()),
        }
    }

    /// Returns the definition that a workload has after the edits.
    pub(super) fn spec_after<'a>(&'a self, edits: &'a Edits, name: &Name) -> Option<&'a Spec> {
        match edits.workloads.get(name) {
            Some(next) => next.as_ref().map(|it| &it.spec),
            None => self.state.workload(name).map(Workload::spec),
        }
    }
}
