//! The limits on accepted and on outgoing connections, and the choice of the one that is closed when
//! a limit is reached.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use crate::machine::metrics::registry::{Counter, Registry};
use crate::machine::sync::lock;

/// A client can lose connections only while it has more than this fraction of the places.
const FAIR_FRACTION: usize = 10;

/// The address of the other side. `None` stands for all clients of a domain socket, and for all
/// outgoing connections that are no links: anybody can name their addresses.
type Client = Option<IpAddr>;

/// The use of a connection. A client loses its connections in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    /// No request has arrived, or an outgoing connection is no link.
    Silent,
    /// The first request only reads.
    Reads,
    /// It carries the messages or calls of agents and schedulers.
    Calls,
}

/// The position of a connection in the order in which its client loses them.
type Rank = (Use, u64);

/// Returns the rank of the connection with a serial number. The oldest go first, except among those that bring
/// calls: long-lived links are the last thing to give up.
const fn rank(purpose: Use, number: u64) -> Rank {
    match purpose {
        Use::Silent | Use::Reads => (purpose, number),
        Use::Calls => (purpose, u64::MAX - number),
    }
}

/// The open connections of a node in one direction.
pub(crate) struct Places {
    table: Mutex<Table>,
    limit: usize,
    evicted: Counter,
    refused: Counter,
}

#[derive(Default)]
struct Table {
    /// Dropping a sender closes its connection.
    clients: BTreeMap<Client, BTreeMap<Rank, oneshot::Sender<()>>>,
    /// The clients, ordered by their number of connections.
    sizes: BTreeSet<(usize, Client)>,
    open: usize,
    next_number: u64,
}

impl Table {
    /// Changes the connections of a client, and keeps the sums right.
    fn change<T>(
        &mut self,
        client: Client,
        change: impl FnOnce(&mut BTreeMap<Rank, oneshot::Sender<()>>) -> T,
    ) -> T {
        let connections = self.clients.entry(client).or_default();
        let before = connections.len();
        let result = change(connections);
        let after = connections.len();
        self.open = self.open + after - before;
        self.sizes.remove(&(before, client));
        if after == 0 {
            self.clients.remove(&client);
        } else {
            self.sizes.insert((after, client));
        }
        result
    }
}

impl Places {
    /// Creates the places for accepted connections.
    pub(crate) fn new(limit: usize, metrics: &dyn Registry) -> Arc<Self> {
        let places = Arc::new(Self {
            table: Mutex::default(),
            limit,
            evicted: metrics.counter("runtime/connections_evicted"),
            refused: metrics.counter("runtime/connections_refused"),
        });
        let counted = Arc::clone(&places);
        metrics.gauge(
            "runtime/connections",
            Box::new(move || lock(&counted.table).open as f64),
        );
        places
    }

    /// Creates the places for outgoing connections.
    pub(crate) fn outgoing(limit: usize, metrics: &dyn Registry) -> Arc<Self> {
        Arc::new(Self {
            table: Mutex::default(),
            limit,
            evicted: metrics.counter("runtime/peer_connections_evicted"),
            refused: Counter::default(),
        })
    }

    pub(crate) const fn limit(&self) -> usize {
        self.limit
    }

    pub(crate) fn is_full(&self) -> bool {
        lock(&self.table).open >= self.limit
    }

    /// Takes a place for a new connection, if necessary from the client that has the most. The receiver is ready when
    /// this connection loses its place in turn. Returns `None` if no client has more than its share.
    pub(crate) fn take(self: &Arc<Self>, client: Client) -> Option<(Place, oneshot::Receiver<()>)> {
        let mut table = lock(&self.table);
        if !self.make_room(&mut table) {
            self.refused.increment();
            return None;
        }
        Some(self.add(&mut table, client))
    }

    /// Like [`Self::take`], but exceeds the limit if no client has more than its share.
    pub(crate) fn take_anyway(self: &Arc<Self>, client: Client) -> (Place, oneshot::Receiver<()>) {
        let mut table = lock(&self.table);
        self.make_room(&mut table);
        self.add(&mut table, client)
    }

    /// Closes a connection of the largest client if all places are taken. Returns false if it has
    /// no more than its share.
    fn make_room(&self, table: &mut Table) -> bool {
        if table.open < self.limit {
            return true;
        }
        let largest = table.sizes.last().copied();
        let share = (self.limit / FAIR_FRACTION).max(1);
        let Some((_, greedy)) = largest.filter(|(size, _)| *size > share) else {
            return false;
        };
        table.change(greedy, BTreeMap::pop_first);
        self.evicted.increment();
        true
    }

    fn add(self: &Arc<Self>, table: &mut Table, client: Client) -> (Place, oneshot::Receiver<()>) {
        let place = Place {
            places: Arc::clone(self),
            client,
            number: table.next_number,
            purpose: Use::Silent,
        };
        table.next_number += 1;
        let (keep, evicted) = oneshot::channel();
        table.change(client, |connections| connections.insert(place.rank(), keep));
        (place, evicted)
    }
}

/// The place of one connection. Dropping it frees the place.
pub(crate) struct Place {
    places: Arc<Places>,
    client: Client,
    number: u64,
    purpose: Use,
}

impl Place {
    const fn rank(&self) -> Rank {
        rank(self.purpose, self.number)
    }

    /// Notes what the connection is used for, unless a more important use is known.
    pub(crate) fn note(&mut self, purpose: Use) {
        self.assign(self.client, purpose);
    }

    /// Like [`Self::note`], and counts the connection for `client` from now on.
    pub(crate) fn assign(&mut self, client: Client, purpose: Use) {
        if purpose > self.purpose {
            self.move_to(client, purpose);
        }
    }

    /// Makes an outgoing connection one of the first to be closed, as if it were no link.
    pub(crate) fn demote(&mut self) {
        self.move_to(None, Use::Silent);
    }

    fn move_to(&mut self, client: Client, purpose: Use) {
        let mut table = lock(&self.places.table);
        let keep = table.change(self.client, |connections| connections.remove(&self.rank()));
        (self.client, self.purpose) = (client, purpose);
        if let Some(keep) = keep {
            table.change(client, |connections| connections.insert(self.rank(), keep));
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        lock(&self.places.table)
            .change(self.client, |connections| connections.remove(&self.rank()));
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;
    use crate::machine::metrics::registry::Unpublished;

    type Taken = (Place, oneshot::Receiver<()>);

    fn take(places: &Arc<Places>, host: u8, purpose: Use) -> Option<Taken> {
        let (mut place, evicted) = places.take(Some([10, 0, 0, host].into()))?;
        place.note(purpose);
        Some((place, evicted))
    }

    fn evicted(taken: &mut [Taken]) -> Vec<bool> {
        let is_evicted = |it: &mut Taken| it.1.try_recv() == Err(TryRecvError::Closed);
        taken.iter_mut().map(is_evicted).collect()
    }

    #[test]
    fn the_largest_client_loses_its_least_used_connections() {
        let places = Places::new(5, &Unpublished);
        let uses = [Use::Calls, Use::Calls, Use::Reads, Use::Silent];
        let mut greedy = uses.map(|purpose| take(&places, 1, purpose).unwrap());
        let mut others = vec![take(&places, 2, Use::Silent).unwrap()];
        for (host, lost) in [
            (3, [false, false, false, true]),
            (4, [false, false, true, true]),
            (5, [false, true, true, true]),
        ] {
            others.push(take(&places, host, Use::Silent).unwrap());
            assert_eq!(evicted(&mut greedy), lost);
        }
        assert!(take(&places, 6, Use::Calls).is_none(), "each has only one");
        assert_eq!(evicted(&mut others), [false; 4]);

        drop((greedy, others));
        let table = lock(&places.table);
        assert_eq!(
            (table.open, table.clients.len(), table.sizes.len()),
            (0, 0, 0)
        );
    }

    #[test]
    fn replaced_links_are_closed_before_their_successor() {
        let places = Places::outgoing(3, &Unpublished);
        let link = || {
            let (mut place, evicted) = places.take_anyway(None);
            place.assign(Some([10, 0, 0, 1].into()), Use::Calls);
            (place, evicted)
        };
        let mut links = [link(), link(), link()];
        links[..2].iter_mut().for_each(|it| it.0.demote());
        let _other = places.take_anyway(None);
        assert_eq!(evicted(&mut links), [true, false, false]);
    }

    #[test]
    fn links_to_many_machines_exceed_the_limit_and_outlast_a_flood() {
        let places = Places::outgoing(3, &Unpublished);
        let link = |host: u8| {
            let (mut place, evicted) = places.take_anyway(None);
            place.assign(Some([10, 0, 0, host].into()), Use::Calls);
            (place, evicted)
        };
        let mut links = [1, 2, 3, 4, 5].map(link);
        let mut flood = [(); 4].map(|()| places.take_anyway(None));
        assert_eq!(evicted(&mut links), [false; 5]);
        assert_eq!(evicted(&mut flood), [true, true, false, false]);
    }
}
