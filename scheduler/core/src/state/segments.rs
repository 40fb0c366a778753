//! The parts of a private network whose members reach each other.

use std::collections::{BTreeMap, BTreeSet};

use model::TaskId;

use crate::spec::PrivateNetwork;

/// The members of one network, by what their definitions say about separation.
#[derive(Default)]
pub(crate) struct Segments {
    /// The tasks in each named segment. An internal task that names none is in that without a name.
    named: BTreeMap<String, BTreeSet<TaskId>>,
    internal: BTreeSet<TaskId>,
    guests: BTreeSet<TaskId>,
}

impl Segments {
    /// Notes a task of the network's own group.
    pub(crate) fn add(&mut self, task: &TaskId, network: &PrivateNetwork) {
        let unnamed = (network.is_internal && network.segments.is_empty()).then(String::new);
        for name in network.segments.iter().cloned().chain(unnamed) {
            self.named.entry(name).or_default().insert(task.clone());
        }
        self.internal
            .extend(network.is_internal.then(|| task.clone()));
    }

    /// Notes a task of another group.
    pub(crate) fn add_guest(&mut self, task: &TaskId) {
        self.guests.insert(task.clone());
    }

    /// Returns the sets of tasks that reach each other, or none if nothing is separated. Those among `all` that name no
    /// segment are in each. Guests reach all but the internal tasks.
    pub(crate) fn sets(&self, all: &BTreeSet<TaskId>) -> Vec<BTreeSet<TaskId>> {
        if self.named.is_empty() {
            return Vec::new();
        }
        let mut everywhere = all - &self.guests;
        for task in self.named.values().flatten() {
            everywhere.remove(task);
        }
        let mut sets = Vec::new();
        for segment in self.named.values() {
            let own = segment | &everywhere;
            if !self.guests.is_empty() {
                sets.push(&(&own - &self.internal) | &self.guests);
            }
            sets.push(own);
        }
        sets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_meet_in_a_shared_segment_and_guests_meet_all_but_internal_ones() {
        let mut segments = Segments::default();
        for (task, names, is_internal) in [
            ("web", &["front"][..], false),
            ("app", &["front", "back"], false),
            ("db", &["back"], true),
            ("cron", &["jobs"], false),
            ("plain", &[], false),
        ] {
            let network = PrivateNetwork {
                segments: names.iter().map(|name| (*name).to_owned()).collect(),
                is_internal,
                ..PrivateNetwork::default()
            };
            segments.add(&task.into(), &network);
        }
        segments.add_guest(&"guest".into());
        let names = ["web", "app", "db", "cron", "plain", "guest"];
        let sets = segments.sets(&names.map(TaskId::from).into());
        let reached_by = |one: &str| {
            let meets = |other: &&str| {
                sets.iter()
                    .any(|set| set.contains(one) && set.contains(*other))
            };
            names
                .into_iter()
                .filter(meets)
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(reached_by("web"), "web app plain guest");
        assert_eq!(reached_by("db"), "app db plain");
        assert_eq!(reached_by("cron"), "cron plain guest");
        assert_eq!(reached_by("guest"), "web app cron plain guest");
    }
}
