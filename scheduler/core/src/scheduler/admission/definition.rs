//! Checks the change of one workload, and returns its next version.
//!
//! A *configuration* is a `Revision::config`. Versions with the same one keep each other's instances.
//! `store.workload()` leaves out removed workloads, and `store.workloads` includes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::has_unfinished_rollout;
use super::{Admission, Edits, images, invalid};
use crate::name::MAX_NAME_BYTES;
use crate::request::{Expect, Refusal};
use crate::scheduler::handle::proxies;
use crate::spec::{Count, DiskKind, Kind, Problem, Service, Spec, Task};
use crate::state::{Gates, Goal, ImageGate, Revision, Stage, State, Workload};
use crate::{Name, Version};

type Checked = Result<Revision, Refusal>;

impl Admission<'_> {
    /// Checks a definition that a user has sent.
    pub(super) fn put(
        &self,
        name: &Name,
        mut spec: Spec,
        expect: Expect,
        edits: &mut Edits,
    ) -> Checked {
        // A removed workload keeps its name until its tasks have ended and its volumes are destroyed.
        if let Some(old) = self.store.workloads.get(name) {
            check_sizes(self.store, old, &spec)?;
            check_kind(self.store, old, &spec)?;
            check_volumes(old, &spec.task, false)?;
        }
        let old = self.store.workload(name);
        let is_stale = match expect {
            Expect::Absent if old.is_some() => return Err(Refusal::Exists(name.clone())),
            Expect::Version(version) => old.is_none_or(|it| it.current.version != version),
            Expect::Count(count) => old.is_none_or(|it| count_when_started(it) != count),
            Expect::Absent | Expect::Anything => false,
        };
        if is_stale {
            return Err(Refusal::Stale(name.clone()));
        }
        if let Some(old) = old {
            spec.task.keep_replacing(&old.spec().task);
        }
        let mut next = self.next_version(name, self.with_known_image(name, spec), edits)?;
        let is_new =
            old.is_none_or(|it| it.current.config != next.config || has_unfinished_rollout(it));
        let image = images::gate_of(old, &next, is_new, edits);
        // Its instances count as outdated until the lookup shows whether the image has changed.
        if image == Some(ImageGate::Refresh) {
            next.config = next.version;
        }
        if is_new || image.is_some() || next.spec.runs_on_deploy() {
            let gates = Gates {
                image,
                ..gates_of(old, &next)
            };
            edits.gates.insert(name.clone(), gates);
        }
        Ok(next)
    }

    pub(super) fn scale(&self, name: &Name, count: u32, edits: &mut Edits) -> Checked {
        let service = self.store.service(name)?.spec().service();
        if service.is_some_and(|it| it.count_when_started() == Count::PerAgent) {
            let message = "a service with one instance on each agent can't be scaled";
            return Err(invalid(name, "count", message));
        }
        let mut spec = self.store.service(name)?.spec().clone();
        if let Kind::Service(service) = &mut spec.kind {
            service.count = Count::Fixed(count);
            service.stopped = None;
        }
        self.next_version(name, spec, edits)
    }

    /// Stops or starts a service or job.
    pub(super) fn switch(&self, name: &Name, should_run: bool, edits: &mut Edits) -> Checked {
        let mut spec = self.store.existing(name)?.spec().clone();
        if spec.runs_on_deploy() {
            return Err(Refusal::Conflict(format!(
                "'{name}' runs only in deployments, so there is nothing to stop or start"
            )));
        }
        match &mut spec.kind {
            Kind::Service(service) if should_run => service.start(),
            Kind::Service(service) => service.stop(),
            Kind::Job(job) if should_run => job.start(),
            Kind::Job(job) => job.stop(),
        }
        self.next_version(name, spec, edits)
    }

    /// Gives the same definition a new configuration, which makes all instances outdated.
    pub(super) fn restart(&self, name: &Name, edits: &mut Edits) -> Checked {
        let (workload, version) = (self.store.service(name)?, edits.version);
        // An earlier version that serves gets a new configuration, too. It takes the millisecond before this change,
        // which `Admission::check` has left free.
        let serving = workload.serving();
        if serving.config != workload.current.config {
            let version = version - Duration::from_millis(1);
            let renewed = Revision::new(version, version, serving.spec.clone());
            edits.renewed.insert(name.clone(), renewed);
        }
        let spec = if workload.is_proxy() {
            // The stored definition of the proxy may be that of an earlier release.
            proxies::definition(self.store, self.settings, self.ports)
        } else {
            workload.spec().clone()
        };
        let next = Revision::new(version, version, spec);
        if let image @ Some(_) = images::gate_of_restart(workload, &next, edits) {
            let gates = Gates {
                image,
                ..Gates::default()
            };
            edits.gates.insert(name.clone(), gates);
        }
        Ok(next)
    }

    /// Checks the return to a version. That may also bring back a service whose removal is cancelled.
    /// `keep` copies what stays of the present definition.
    pub(super) fn roll_back(
        &self,
        name: &Name,
        to: Option<Version>,
        keep: fn(&mut Spec, &Spec),
        edits: &mut Edits,
    ) -> Checked {
        let workload = self.store.workloads.get(name);
        let workload = workload.filter(|it| !it.is_removed || to.is_some());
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
        check_volumes(workload, &spec.as_written().task, true)?;
        // A version that failed or was superseded while it waited for its image still needs one.
        let lacks_image = images::missed_lookup(workload, revision);
        if lacks_image {
            spec = self.with_known_image(name, spec);
        }
        let mut next = self.next_version(name, spec, edits)?;
        let gates = Gates {
            image: images::gate_of_rollback(&next).filter(|_| lacks_image),
            ..Gates::default()
        };
        edits.gates.insert(name.clone(), gates);
        edits.rolled_back.insert(name.clone());
        // After a restart, two configurations have the same definition, and `next_version` may have chosen the other.
        let has_finished = workload.finished_with(revision.config).next().is_some();
        if self.store.has_uploads_after(workload, revision) {
            // Only a launch brings the files back.
            next.config = next.version;
        } else if has_finished || workload.tasks().any(|task| task.config == revision.config) {
            (next.config, next.undo) = (revision.config, revision.undo.clone());
        }
        if next.config == next.version {
            next.undo = workload.undo_after(revision);
            // Nobody has asked to replace what a program has changed since.
            for file in &mut next.spec.task.files {
                file.replaces = false;
            }
        }
        Ok(next)
    }

    /// Validates a definition, and gives it its service ports and its configuration.
    fn next_version(&self, name: &Name, mut spec: Spec, edits: &mut Edits) -> Checked {
        let mut problems = spec.problems();
        problems.extend(self.problems_in_context(name, &spec.task));
        if !problems.is_empty() {
            let name = name.clone();
            return Err(Refusal::Invalid { name, problems });
        }
        self.assign_service_ports(name, &mut spec, edits)?;
        // Returning to a definition whose instances still run keeps them.
        let present = self.store.workload(name);
        let same = present.and_then(|it| version_with_same_instances(it, &spec));
        if let Some(same) = same {
            spec.keep_rules(&same.spec);
        }
        let config = same.map_or(edits.version, |it| it.config);
        Ok(Revision {
            unresolved: same.and_then(|it| it.unresolved.clone()),
            undo: same.and_then(|same| same.undo.clone()),
            ..Revision::new(edits.version, config, spec)
        })
    }

    /// Returns the mistakes of a task that only the state and the settings reveal.
    fn problems_in_context(&self, name: &Name, task: &Task) -> Vec<Problem> {
        let (role, secrets) = (self.settings.role_of(self.store, name), &self.store.secrets);
        let mut problems = Self::volume_name_problems(name, task);
        for secret in task.secrets().filter(|it| !secrets.contains_key(*it)) {
            let message = format!("secret '{secret}' does not exist: set it first");
            problems.push(Problem::new("secrets", message));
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
            let message = "persistent volumes need a scheduler with a --role";
            problems.push(Problem::new("volumes", message));
        }
        problems
    }
}

/// Returns the number of a service's instances, or the one that it had before it was stopped.
fn count_when_started(workload: &Workload) -> u32 {
    match workload.spec().service().map(Service::count_when_started) {
        Some(Count::Fixed(count)) => count,
        _ => workload.count(),
    }
}

/// Refuses to turn one of job, pod and plain service into another.
fn check_kind(state: &State, old: &Workload, spec: &Spec) -> Result<(), Refusal> {
    let (name, kind) = (&old.name, |it: &Spec| (it.job().is_some(), it.is_pod()));
    if kind(old.spec()) == kind(spec) {
        Ok(())
    } else if old.is_removed && state.has_own_volumes(name) {
        let message = format!(
            "a removed service of another kind has left volumes: \
             `mesos remove {name} --destroy-volumes` destroys them"
        );
        Err(invalid(name, "name", message))
    } else if !old.is_removed && (old.spec().runs_on_deploy() || spec.runs_on_deploy()) {
        let kind = old.spec().job().map_or("service", |_| "job");
        let message = format!("is that of a {kind}: run `mesos remove {name}`, and deploy again");
        Err(invalid(name, "name", message))
    } else {
        Err(Refusal::Exists(name.clone()))
    }
}

/// Refuses to shrink a volume. A rollback skips this check, and leaves the volume at its size.
fn check_sizes(state: &State, workload: &Workload, spec: &Spec) -> Result<(), Refusal> {
    for (volume, megabytes) in spec.task.persistent_volumes() {
        let mut defined = workload.spec().task.persistent_volumes();
        let is_same = defined.any(|(it, size)| it.path == volume.path && size == megabytes);
        let own = state
            .own_volumes(&workload.name)
            .filter(|it| it.name.name == volume.path);
        let sizes = own.filter_map(|it| it.reserved_megabytes(&workload.spec().task));
        if let Some(size) = sizes.max().filter(|size| *size > megabytes && !is_same) {
            let message = format!("'{}' has {size} MB, and can't shrink", volume.path);
            return Err(invalid(&workload.name, "volumes", message));
        }
    }
    Ok(())
}

/// Refuses a task that would not get the data of a workload's instances. A rollback may take added volumes away, which
/// then stay.
fn check_volumes(old: &Workload, task: &Task, is_rollback: bool) -> Result<(), Refusal> {
    let mounts = |task: &Task| -> BTreeMap<_, _> {
        let mounts = task.own_volumes().map(|(it, megabytes)| {
            let disk = task.disk_of(it).clone();
            let fixed_size = (disk.kind == DiskKind::Mount).then_some(megabytes);
            (it.path.clone(), (it.read_only, disk, fixed_size))
        });
        mounts.collect()
    };
    let (before, after) = (mounts(&old.spec().as_written().task), mounts(task));
    let includes = |all: &BTreeMap<_, _>, part: &BTreeMap<String, _>| {
        part.iter()
            .all(|(path, mount)| all.get(path) == Some(mount))
    };
    // A removed service's volumes return only with a definition that has any.
    let has_data = old.volume_holders().any(|it| !it.has_only_placeholder());
    let is_fresh = old.is_removed && !(has_data && task.has_persistent_volumes());
    if is_fresh || includes(&after, &before) || (is_rollback && includes(&before, &after)) {
        return Ok(());
    }
    let message = "persistent volumes can't be removed or changed, except that those on root and path disks can \
                   grow: deploy it under another name. Volumes with a 'name' can come and go";
    Err(invalid(&old.name, "volumes", message))
}

/// Returns the latest version that is current, serves, runs or has finished, and whose instances suit `spec`.
pub(crate) fn version_with_same_instances<'a>(
    workload: &'a Workload,
    spec: &Spec,
) -> Option<&'a Revision> {
    let running = workload.tasks().map(|it| it.version);
    let running = running.chain(workload.finished.values().map(|it| it.version));
    let versions: BTreeSet<_> = running
        .chain([workload.current.version, workload.serving().version])
        .collect();
    let mut revisions = versions.iter().filter_map(|it| workload.revisions.get(it));
    let suits = |revision: &&Arc<Revision>| {
        spec.has_same_instances(&revision.spec) && !workload.has_replaced_files_of(revision)
    };
    Some(revisions.rfind(suits)?)
}

/// Returns the gates of a workload's next definition. A service gets canaries only if it has served before.
fn gates_of(old: Option<&Workload>, next: &Revision) -> Gates {
    let Some(service) = next.spec.service() else {
        return Gates::of(&next.spec, false);
    };
    let has_served = |it: &&Workload| {
        let has_worked = it.stable.is_some() || it.stage == Stage::Done;
        (has_worked || it.gates.needs_promotion) && it.count() > 0
    };
    // A return to an earlier configuration skips the canaries if more of its instances still run than canaries would.
    let still_serves = |it: &Workload| {
        let own = it.tasks().filter(|it| it.config == next.config);
        let running = own.filter(|it| it.goal == Goal::Run).count();
        it.current.config != next.config && running > service.rollout.canary as usize
    };
    let is_new = old.filter(has_served).is_some_and(|it| !still_serves(it));
    Gates::of(&next.spec, is_new && service.count != Count::Fixed(0))
}

/// Gives an earlier definition the present number of instances, or the present state of a job.
pub(crate) fn keep_scale(earlier: &mut Spec, present: &Spec) {
    match (&mut earlier.kind, &present.kind) {
        (Kind::Service(earlier), Kind::Service(present)) => {
            earlier.start();
            if let (Count::Fixed(_), count @ Count::Fixed(_)) =
                (earlier.count, present.count_when_started())
            {
                earlier.count = count;
            }
            if present.stopped.is_some() {
                earlier.stop();
            }
        }
        (Kind::Job(earlier), Kind::Job(present)) => earlier.keep_state_of(present),
        _ => {}
    }
}
