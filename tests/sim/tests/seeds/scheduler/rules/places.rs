//! An instance with a volume keeps its place: its CPUs and memory are reserved, so it returns in a
//! full cluster. It gets an empty volume only if the service has none with data to spare, whichever
//! ID their agents have now. The same holds for a job, which reserves only its volume.
//! The consumers of a group's volume keep their places, too, and get no empty copy while one with data is kept.

use std::collections::BTreeSet;
use std::time::Duration;

use model::ids::TaskId;

use super::data::may_be_deleted;
use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::{BACKUP, Lasting};
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Flaw, Layout};

pub struct Places;

/// Iterates over the IDs of a workload's volumes whose data should be used.
fn kept_volumes(workload: usize, truth: &Truth) -> impl Iterator<Item = &String> {
    let own = truth
        .volumes
        .iter()
        .filter(move |(_, it)| it.workload == workload && it.has_data);
    own.filter(|(id, it)| {
        !it.is_given_up && !truth.is_old_copy(id) && !may_be_deleted(id, it, truth)
    })
    .map(|(id, _)| id)
}

/// Returns whether a launch is the first on an empty volume. `moves.rs` judges the launches on copies.
fn is_new(id: &str, truth: &Truth) -> bool {
    let volume = &truth.volumes[id];
    volume.first_sent == truth.now
        && !volume.has_data
        && !truth.copies.contains_key(id)
        && !truth.filled.contains(id)
}

/// Returns another copy of a group's volume that the scheduler knows to be in use.
fn other_copy_in_use<'a>(name: &str, id: &str, truth: &'a Truth) -> Option<&'a String> {
    let is_other = |it: &&String| {
        it.starts_with(name) && *it != id && !may_be_deleted(it, &truth.volumes[*it], truth)
    };
    truth
        .tasks
        .values()
        .filter(|it| it.runs())
        .find_map(|task| {
            let copy = task.launch.shared.iter().find(is_other)?;
            let is_lost = task.lost.is_some() || truth.is_former(&task.launch.agent_id);
            let limits = [(is_lost, Limit::Unreachable)];
            truth.violates("places", true, &limits).then_some(copy)
        })
}

fn check_shared(task: &TaskId, id: &str, truth: &Truth) -> Option<String> {
    let (name, _) = id.split_once(".volume-")?;
    if let Some(other) = other_copy_in_use(name, id, truth) {
        return Some(format!(
            "{task} gets {id}, while a consumer runs on {other}"
        ));
    }
    let mut kept = kept_volumes(BACKUP, truth);
    let other = kept.find(|it| it.starts_with(name) && is_new(id, truth));
    truth.count_judged("places");
    let other = other?;
    Some(format!("{task} gets the empty {id}, despite {other}"))
}

/// Returns the number of a service's instances that should have a place.
fn kept_places(workload: usize, truth: &Truth) -> usize {
    // A removal ends the reservations, also if it leaves the volumes.
    let is_reserved = |since: Duration| !truth.was_removed_since(workload, since);
    if !truth.plan.is_consumer(workload) {
        let volumes = kept_volumes(workload, truth);
        return count_owners(
            volumes.filter(|id| is_reserved(truth.volumes[*id].last_sent)),
            truth,
        );
    }
    count_instances(
        truth
            .tasks_of(workload)
            .filter(|it| it.started.is_some() && is_reserved(it.sent)),
    )
}

/// Counts the instances that have these volumes. One that was moved can have several copies.
fn count_owners<'a>(volumes: impl Iterator<Item = &'a String>, truth: &Truth) -> usize {
    let owners: BTreeSet<_> = volumes.map(|id| &truth.volumes[id].name).collect();
    owners.len()
}

fn count_instances<'a>(tasks: impl Iterator<Item = &'a Task>) -> usize {
    // The IDs of an instance's tasks differ only in their last part.
    let instances = tasks.filter_map(|it| Some(it.launch.task.as_str().rsplit_once('.')?.0));
    instances.collect::<BTreeSet<_>>().len()
}

impl Rule for Places {
    fn name(&self) -> &'static str {
        "places"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        let Event::Fact(Fact::Sent(launch)) = event else {
            return None;
        };
        let (task, workload) = (&launch.task, launch.program.workload);
        launch.volumes().next()?;
        if launch.run.is_some() && launch.is_reserved {
            return Some(format!("the job of {task} keeps its CPUs and memory"));
        }
        if launch.run.is_none() && !launch.is_reserved {
            return Some(format!("the CPUs or the memory of {task} are not reserved"));
        }
        let Some(id) = &launch.volume else {
            return launch
                .shared
                .iter()
                .find_map(|it| check_shared(task, it, truth));
        };
        let wishes = truth.wishes_at(workload, truth.assigned_at(task));
        let count = wishes.filter_map(|wish| wish.count).max()? as usize;
        let is_needless = is_new(id, truth)
            && count > 0
            && count_owners(kept_volumes(workload, truth), truth) >= count;
        truth
            .violates("places", is_needless, &[])
            .then(|| format!("{task} gets the empty {id}, despite {:?}", truth.volumes))
    }

    fn unmet(&self, expectation: &Expectation, _: &Report, truth: &Truth) -> Option<String> {
        expectation
            .despite
            .filter(|it| *it == Lasting::FullCluster)?;
        let workloads = truth.plan.workloads.iter().enumerate();
        let mut placed = workloads.filter(|(_, it)| it.layout() == Some(Layout::Volumes));
        placed.find_map(|(workload, _)| check_return(workload, expectation.since, truth))
    }
}

/// Checks that a service's instances run in a full cluster.
fn check_return(workload: usize, since: Duration, truth: &Truth) -> Option<String> {
    let count = truth.count(workload)?;
    // The consumers leave their places with a volume that is given up.
    let is_given_up =
        truth.plan.is_consumer(workload) && truth.volumes.values().any(|it| it.is_given_up);
    let limits = [(is_given_up, Limit::GivenUp)];
    // A program that hangs or crashes never serves, and the job before its repair may find no room.
    let has_run = |it: &Task| it.runs() || it.started > Some(since);
    let is_back = |it: &&Task| it.serves() || (it.launch.program.flaw != Flaw::None && has_run(it));
    let back = count_instances(truth.tasks_of(workload).filter(is_back));
    truth
        .violates(
            "places",
            back < count.min(kept_places(workload, truth)),
            &limits,
        )
        .then(|| truth.describe(workload))
}
