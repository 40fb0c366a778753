//! The launches that a scheduler's state knows, without any clock.

use serde::{Deserialize, Serialize};

use super::Note;

/// Maximum number of leaders in a lineage. All launches up to the last one of a dropped leader count as known.
const MAX_LEADERS: usize = 16;

/// The random ID of a scheduler's time as the leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderId(pub u64);

/// The recent leaders of a state, each with the number of its last launch. Each leader counts on from the one before.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// All launches up to this number are known.
    pub root: u64,
    /// In the order of the numbers.
    leaders: Vec<(LeaderId, u64)>,
}

impl Lineage {
    /// Returns the highest number of a known launch.
    pub fn latest(&self) -> u64 {
        self.leaders
            .last()
            .map_or(self.root, |(_, last)| self.root.max(*last))
    }

    /// Returns the number of a leader's last known launch.
    pub fn last_of(&self, leader: LeaderId) -> Option<u64> {
        let (_, last) = self.leaders.iter().find(|(known, _)| *known == leader)?;
        Some(*last)
    }

    /// Returns whether a launch is known. Any other is from a state that this one has replaced.
    pub fn contains(&self, note: &Note) -> bool {
        note.number <= self.root || self.last_of(note.leader) >= Some(note.number)
    }

    /// Adds a leader's launches up to this number.
    pub fn add(&mut self, leader: LeaderId, number: u64) {
        let last = number.max(self.last_of(leader).unwrap_or(0));
        self.leaders.retain(|(known, _)| *known != leader);
        let place = self.leaders.partition_point(|(_, other)| *other <= last);
        self.leaders.insert(place, (leader, last));
        if self.leaders.len() > MAX_LEADERS {
            self.root = self.root.max(self.leaders.remove(0).1);
        }
    }

    /// Adds all launches of another lineage.
    pub fn merge(&mut self, other: &Self) {
        self.root = self.root.max(other.root);
        for (leader, last) in &other.leaders {
            self.add(*leader, *last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn knows(lineage: &Lineage, leader: u64, number: u64) -> bool {
        lineage.contains(&Note::new(LeaderId(leader), number))
    }

    #[test]
    fn a_lost_launch_stays_unknown_when_later_leaders_reach_its_number() {
        let mut lineage = Lineage::default();
        lineage.add(LeaderId(1), 40);
        lineage.add(LeaderId(3), 70);
        assert!(knows(&lineage, 1, 40) && knows(&lineage, 3, 55));
        assert!(!knows(&lineage, 1, 41) && !knows(&lineage, 2, 55));
    }

    #[test]
    fn the_launches_of_a_dropped_leader_stay_known() {
        let mut lineage = Lineage::default();
        for leader in 1..=100 {
            lineage.add(LeaderId(leader), leader * 10);
        }
        assert_eq!(
            (lineage.leaders.len(), lineage.latest()),
            (MAX_LEADERS, 1000)
        );
        assert!((1..=100).all(|leader| knows(&lineage, leader, leader * 10)));
        assert!(!knows(&lineage, 100, 1001));
    }
}
