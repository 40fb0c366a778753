//! Data is deleted only by a request to delete it or its service, and then it is deleted. Any other
//! removal leaves the volumes, and they are listed. A group's volume is only deleted with the group, and is always listed.

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Change;
use crate::scheduler::truth::{Task, Truth, Volume, Wish};

pub struct Data;

fn names(wish: &Wish, id: &str) -> bool {
    matches!(&wish.change, Change::Destroy(it) if it == id)
}

/// Returns whether the operator has asked for a volume's deletion, by its name or by a removal that found it there.
pub fn may_be_deleted(id: &str, volume: &Volume, truth: &Truth) -> bool {
    let wishes = &truth.wishes[volume.workload];
    let is_recent = |it: &Wish| it.answered.is_none_or(|it| it >= volume.recorded);
    wishes
        .iter()
        .any(|it| names(it, id) || (it.change == Change::Remove && is_recent(it)))
}

/// Returns whether the operator has surely asked for a volume's deletion.
fn must_be_deleted(id: &str, volume: &Volume, truth: &Truth) -> bool {
    let is_later = |it: &&Wish| it.asked > volume.last_sent;
    let mut later = truth.wishes[volume.workload].iter().filter(is_later);
    let removal = later.clone().find(|it| it.count.is_none());
    removal.is_some_and(|it| it.change == Change::Remove) || later.any(|it| names(it, id))
}

impl Rule for Data {
    fn name(&self) -> &'static str {
        "data"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        let Event::VolumeDeleted(_, id) = event else {
            return None;
        };
        let volume = truth.volumes.get(id).filter(|it| it.has_data)?;
        truth
            .violates("data", !may_be_deleted(id, volume, truth), &[])
            .then(|| format!("{id} had data, and was deleted unasked"))
    }

    fn unmet(&self, expectation: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        if expectation.despite.is_some() {
            return None;
        }
        let volumes = truth.volumes.iter();
        volumes
            .filter(|(_, it)| it.has_data && !it.is_deleted)
            .find_map(|(id, volume)| {
                let is_due = must_be_deleted(id, volume, truth);
                let limits = [(is_due && volume.is_on_gone_agent, Limit::GivenUp)];
                if truth.violates("data", is_due, &limits) {
                    return Some(format!("{id} is not deleted, as was asked"));
                }
                let is_left = truth.count(volume.workload).is_none()
                    || truth.plan.is_consumer(volume.workload)
                    || volume.is_given_up
                    || volume.is_on_gone_agent
                    || truth.is_old_copy(id);
                let mut users = truth.tasks.values().filter(|it| it.launch.mounts(id));
                let is_used = users.clone().any(Task::runs);
                let is_listed = report.volumes.to_string().contains(id);
                let is_forgotten = users.all(|it| truth.is_forgotten(it));
                let limits = [(is_forgotten && volume.is_on_gone_agent, Limit::GivenUp)];
                (is_left && !is_used && !is_listed && truth.violates("data", true, &limits))
                    .then(|| format!("{id} was left, and is not in {}", report.volumes))
            })
    }
}
