//! The scheduler's part of the table of teams. A team is a top-level group.
//!
//! The table that the core gets has the limits, and the use that no definition shows: members' own tasks, and the bytes
//! that [`Storage`] has counted. The use of definitions is added whenever it is needed, so it is never out of date.

mod storage;

use std::collections::{BTreeMap, BTreeSet};

use extensions::team_usage::{Item, TeamUsage, UsageTable};

pub use storage::{AUTHOR, Storage};

use crate::Name;
use crate::spec::{Count, Kind, Resources, Spec, UNSIZED_MEGABYTES};
use crate::state::{Instance, Phase, State, VolumeName, Workload};

/// The items that a task requests.
const REQUESTED: [Item; 3] = [Item::UnpreemptibleCpus, Item::UnpreemptibleMem, Item::Disk];

/// The resources of a workload that count if they exceed its definition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holdings {
    /// Those of its tasks and its reservations.
    All,
    /// Only its reservations, which outlast its tasks.
    Reservations,
}

/// Returns the table with the use of all definitions.
pub fn with_definitions(table: &UsageTable, state: &State) -> UsageTable {
    let row = |(team, usage): (&String, &TeamUsage)| {
        let specs = workloads_of(state, team).map(|it| (&it.name, it.spec()));
        (
            team.clone(),
            add_definitions(usage, state, Holdings::All, specs),
        )
    };
    table.iter().map(row).collect()
}

/// Iterates over a team's services and jobs.
pub(crate) fn workloads_of<'a>(
    state: &'a State,
    team: &'a str,
) -> impl Iterator<Item = &'a Workload> {
    // Names with the same beginning are neighbours, so the others are not visited.
    let from_team = team.parse::<Name>().into_iter();
    let near = from_team.flat_map(|it| state.workloads.range(it..));
    near.take_while(move |(name, _)| name.as_str().starts_with(team))
        .map(|(_, workload)| &**workload)
        .filter(move |it| it.name.top_group() == team && !it.is_removed)
}

/// Returns a team's row with the use of these definitions. Of their volumes, it adds those that don't exist yet.
pub(crate) fn add_definitions<'a>(
    usage: &TeamUsage,
    state: &State,
    holdings: Holdings,
    specs: impl Iterator<Item = (&'a Name, &'a Spec)>,
) -> TeamUsage {
    let (mut total, mut networks) = (usage.clone(), BTreeSet::new());
    let (mut megabytes, mut group_volumes) = (0, BTreeMap::new());
    for (name, spec) in specs {
        let (count, needs) = (
            task_count(name, spec, usage, state),
            spec.task.total_resources(),
        );
        let held = state
            .workload(name)
            .map_or([0.0; 3], |it| held_by(it, holdings));
        let amounts = amounts(needs);
        for ((item, amount), held) in REQUESTED.into_iter().zip(amounts).zip(held) {
            if usage.counts_services(item) {
                total[item].used += (amount * count as f64).max(held);
            }
        }
        total[Item::PublishedPorts].used += spec.published().count() as f64;
        // A guest keeps a network whose own members have gone.
        networks.extend(
            spec.networks(name)
                .filter(|it| it.top_group() == name.top_group()),
        );
        let wanted = (spec.task.own_volumes()).fold(0, |sum, it| it.1.saturating_add(sum));
        let existing = state
            .own_volumes(name)
            .filter(|it| !it.name.is_placeholder());
        let existing: u64 = existing
            .filter_map(|it| it.reserved_megabytes(&spec.task))
            .sum();
        let missing = wanted.saturating_mul(count).saturating_sub(existing);
        megabytes = missing.saturating_add(megabytes);
        for volume in spec.task.group_volumes() {
            let has_copy = |it: &VolumeName| {
                state
                    .volumes
                    .get(it)
                    .is_some_and(|it| it.current().is_some())
            };
            if let Some(new) = VolumeName::in_group_of(name, volume.name).filter(|it| !has_copy(it))
            {
                let size = group_volumes.entry(new).or_insert(UNSIZED_MEGABYTES);
                *size = volume.megabytes.unwrap_or(*size);
            }
        }
    }
    let megabytes = group_volumes
        .into_values()
        .fold(megabytes, u64::saturating_add) as f64;
    total.stored.requests += total[Item::Disk].used - usage[Item::Disk].used;
    total.stored.volumes += megabytes;
    total[Item::Disk].used += megabytes;
    total[Item::Networks].used += networks.len() as f64;
    total
}

/// Checks that a job's team has room for a further run of it.
pub(crate) fn check_run(usage: &TeamUsage, state: &State, job: &Workload) -> Result<(), String> {
    let (team, spec) = (job.name.top_group(), job.spec());
    let runs = job.runs.active.len() as u64;
    let is_concurrent = spec.job().is_some_and(|it| it.concurrent);
    let is_counted = task_count(&job.name, spec, usage, state) > runs;
    if is_counted || (runs > 0 && !is_concurrent) || is_cleanup(usage, state, &job.name, spec) {
        return Ok(());
    }
    let specs = workloads_of(state, team).map(|it| (&it.name, it.spec()));
    let total = add_definitions(usage, state, Holdings::All, specs);
    let needs = REQUESTED
        .into_iter()
        .zip(amounts(spec.task.total_resources()));
    (needs.filter(|(item, more)| *more > 0.0 && usage.counts_services(*item)))
        .try_for_each(|(item, more)| total.check(team, item, more))
}

/// Returns whether a job is the one `mesos exec --new` of a team that is short of disk space. No limit refuses that.
pub(crate) fn is_cleanup(usage: &TeamUsage, state: &State, name: &Name, spec: &Spec) -> bool {
    let is_one_off = |spec: &Spec| spec.job().is_some_and(|it| it.is_one_off);
    let mut others = workloads_of(state, name.top_group()).filter(|it| it.name != *name);
    is_one_off(spec)
        && usage.warning(name.top_group()).is_some()
        && !others.any(|it| is_one_off(it.spec()))
}

/// Returns the amounts of the [`REQUESTED`] items.
const fn amounts(resources: Resources) -> [f64; 3] {
    [resources.cpus, resources.mem, resources.disk]
}

/// Returns the amounts of a workload's instances. Those of an earlier version may be larger than the definition, and
/// one with volumes keeps its reservation while it is stopped.
fn held_by(workload: &Workload, holdings: Holdings) -> [f64; 3] {
    let of_task = |it: &Instance| {
        (holdings == Holdings::All && it.phase != Phase::Idle)
            .then(|| workload.spec_of(it).task.total_resources())
    };
    let all = (workload.instances.values()).filter_map(|it| it.reserved.or_else(|| of_task(it)));
    all.fold([0.0; 3], |[cpus, mem, disk], it| {
        [cpus + it.cpus, mem + it.mem, disk + it.disk]
    })
}

/// Returns the number of tasks that a definition may have. A job counts even while it has no run.
fn task_count(name: &Name, spec: &Spec, usage: &TeamUsage, state: &State) -> u64 {
    match &spec.kind {
        Kind::Service(service) => match service.count {
            Count::Fixed(count) => count.into(),
            Count::PerAgent => usage.agents as u64,
        },
        Kind::Job(job) => {
            let runs = state.workload(name).map_or(0, |it| it.runs.active.len());
            let running = if job.concurrent { runs } else { runs.min(1) };
            u64::from(!job.disabled).max(running as u64)
        }
    }
}
