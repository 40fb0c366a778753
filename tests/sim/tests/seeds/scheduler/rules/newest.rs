//! Nothing starts on empty or older data, unless the operator has named the copy that is left behind or chosen. Losing a
//! machine is no such request, nor is a restore. `places.rs` also judges the empty volumes of new instances.

use super::Rule;
use super::data::may_be_deleted;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::truth::{Truth, Volume};

pub struct Newest;

/// Returns a copy of the same volume that has later data than the one with this ID.
fn later_copy<'a>(id: &str, truth: &'a Truth) -> Option<&'a String> {
    let own = &truth.volumes[id];
    let is_empty = !own.has_data && !truth.filled.contains(id);
    let is_later = |other: &Volume| {
        is_empty || other.first_sent > own.first_sent.max(own.chosen.unwrap_or_default())
    };
    let mut others = truth
        .volumes
        .iter()
        .filter(|(other, it)| *other != id && it.name == own.name);
    let found = others.find(|(other, it)| {
        it.has_data
            && is_later(it)
            && !it.is_given_up
            && !truth.is_superseded(other)
            && !may_be_deleted(other, it, truth)
    });
    found.map(|(id, _)| id)
}

impl Rule for Newest {
    fn name(&self) -> &'static str {
        "newest"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        let Event::Fact(Fact::Sent(launch)) = event else {
            return None;
        };
        launch.volumes().find_map(|id| {
            truth.count_judged("newest");
            let later = later_copy(id, truth)?;
            Some(format!(
                "{} gets {id}, although {later} has later data",
                launch.task
            ))
        })
    }
}
