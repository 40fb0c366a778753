//! Counts of messages by sender and receiver.

use std::net::SocketAddr;

use runtime_core::libprocess::CALLER;

/// Maximum number of pairs of sender and receiver in one table. Further ones are counted as [`OTHERS`].
const MAX_FLOWS: usize = 32;
/// Maximum length of a name in a table.
const MAX_NAME_BYTES: usize = 64;
/// Length of a UUID with the hyphen before it.
const UUID_SUFFIX_BYTES: usize = 37;
/// The name of all senders and receivers for which a table has no room.
const OTHERS: &str = "others";

/// The place of the other side of a flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// An actor of this node.
    Here,
    /// Actors of one other node.
    Node(SocketAddr),
    /// Actors of several nodes, or clients that are no actors.
    Outside,
}

/// The messages between an actor of this node and one other side.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flow {
    /// The actor of this node. Empty in the table of one actor.
    pub own: String,
    /// The name of the other side.
    pub other: String,
    /// The place of the other side.
    pub place: Place,
    /// Number of messages.
    pub count: u64,
}

/// A table of flows. It is short, so a search is quicker than hashing.
#[derive(Debug, Default, Clone)]
pub struct Flows(pub Vec<Flow>);

impl Flows {
    /// Counts a message. Actors of other nodes are counted together if their names differ only by a number or a UUID.
    /// Returns the position of its flow, which never changes.
    pub(crate) fn count(&mut self, own: &str, other: &str, place: Place) -> usize {
        let place = match place {
            Place::Here if other == CALLER => Place::Outside,
            place => place,
        };
        let is_here = place == Place::Here;
        let other = clip(if is_here { other } else { family(other) });
        let is_it = |(_, flow): &(usize, &mut Flow)| {
            flow.other == other && flow.own == own && (flow.place == Place::Here) == is_here
        };
        if let Some((position, flow)) = self.0.iter_mut().enumerate().find(is_it) {
            flow.count += 1;
            if flow.place != place {
                flow.place = Place::Outside;
            }
            position
        } else if self.0.len() < MAX_FLOWS || (own, other, is_here) == ("", OTHERS, false) {
            self.0.push(Flow {
                own: own.to_owned(),
                other: other.to_owned(),
                place,
                count: 1,
            });
            self.0.len() - 1
        } else {
            self.count("", OTHERS, Place::Outside)
        }
    }
}

/// Removes the number from a name such as `slave(1)`, and the UUID from one such as `scheduler-UUID`.
fn family(name: &str) -> &str {
    let name = name.split('(').next().unwrap_or(name);
    let parts = name.split_at_checked(name.len().saturating_sub(UUID_SUFFIX_BYTES));
    match parts {
        Some((family, suffix)) if !family.is_empty() && is_uuid_suffix(suffix) => family,
        _ => name,
    }
}

fn is_uuid_suffix(suffix: &str) -> bool {
    let uuid = suffix.strip_prefix('-');
    uuid.is_some_and(|uuid| uuid::Uuid::try_parse(uuid).is_ok())
}

fn clip(name: &str) -> &str {
    let end = name.floor_char_boundary(MAX_NAME_BYTES);
    name.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(port: u16) -> Place {
        Place::Node(([127, 0, 0, 1], port).into())
    }

    #[test]
    fn actors_of_other_nodes_are_counted_by_family() {
        let mut flows = Flows::default();
        flows.count("a", "slave(1)", node(1));
        flows.count("a", "slave(2)", node(2));
        flows.count("a", "slave(1)", Place::Here);
        flows.count("a", CALLER, Place::Here);
        flows.count("a", "driver-67e55044-10b1-426f-9247-bb680e5fe0c8", node(3));
        let found = flows.0.iter().map(|it| (&*it.other, it.place, it.count));
        let expected = [
            ("slave", Place::Outside, 2),
            ("slave(1)", Place::Here, 1),
            (CALLER, Place::Outside, 1),
            ("driver", node(3), 1),
        ];
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_table_is_bounded_and_loses_no_count() {
        let mut flows = Flows::default();
        for number in 0..1000 {
            flows.count("a", &format!("{number}{}", "é".repeat(100)), node(1));
        }
        assert_eq!(flows.0.len(), MAX_FLOWS + 1);
        assert!(flows.0.iter().all(|it| it.other.len() <= MAX_NAME_BYTES));
        assert_eq!(flows.0.iter().map(|it| it.count).sum::<u64>(), 1000);
    }
}
