//! This server's knowledge of the other servers.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use crate::protocol::GossipResponse;
use crate::roster::Roster;

/// Maximum number of unanswered requests to one server. It is left out of further rounds meanwhile.
const MAX_OPEN_REQUESTS: usize = 8;

/// Another server, as of its latest response.
#[derive(Debug, Default)]
pub(super) struct Peer {
    open_requests: usize,
    /// Whether this server has merged its roster.
    is_merged: bool,
    /// The latest round in which it has responded.
    pub(super) round: u64,
    pub(super) restarts_zookeeper: bool,
    pub(super) has_expired_zookeeper: bool,
}

#[derive(Debug)]
pub(super) struct Peers {
    own_address: Ipv4Addr,
    peers: BTreeMap<Ipv4Addr, Peer>,
    is_in_minority: bool,
}

impl Peers {
    pub(super) const fn new(own_address: Ipv4Addr) -> Self {
        Self {
            own_address,
            peers: BTreeMap::new(),
            is_in_minority: false,
        }
    }

    /// Returns the servers to ask in a new round. Each must be followed by [`end_request`](Self::end_request).
    pub(super) fn begin_requests(&mut self, roster: &Roster) -> Vec<Ipv4Addr> {
        self.peers.retain(|it, _| roster.servers().contains(it));
        let mut asked = Vec::new();
        for address in roster
            .servers()
            .iter()
            .filter(|it| **it != self.own_address)
        {
            let peer = self.peers.entry(*address).or_default();
            if peer.open_requests < MAX_OPEN_REQUESTS {
                peer.open_requests += 1;
                asked.push(*address);
            }
        }
        asked
    }

    /// Notes a response, or that there is none. `has_compared` says whether the request had a digest.
    pub(super) fn end_request(
        &mut self,
        address: Ipv4Addr,
        round: u64,
        has_compared: bool,
        response: Option<&GossipResponse>,
    ) {
        let Some(peer) = self.peers.get_mut(&address) else {
            return;
        };
        peer.open_requests = peer.open_requests.saturating_sub(1);
        let Some(response) = response else { return };
        peer.is_merged |= has_compared;
        if round > peer.round {
            peer.round = round;
            peer.restarts_zookeeper = response.restarts_zookeeper;
            peer.has_expired_zookeeper = response.has_expired_zookeeper;
        }
    }

    /// Returns all other servers.
    pub(super) fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.peers.keys().copied()
    }

    /// Returns the servers that have responded in this round or a later one.
    pub(super) fn heard_since(&self, round: u64) -> impl Iterator<Item = (Ipv4Addr, &Peer)> {
        let all = self.peers.iter();
        all.filter_map(move |(address, it)| (it.round >= round).then_some((*address, it)))
    }

    /// Returns whether this server has merged enough rosters to have each change that the replaced one had confirmed.
    pub(super) fn has_merged_enough(&self, roster: &Roster) -> bool {
        let others = roster.joined_servers().filter(|it| *it != self.own_address);
        let needed = others.count().min(roster.majority());
        self.peers.values().filter(|it| it.is_merged).count() >= needed
    }

    /// Returns whether too few servers have responded in the latest round.
    pub(super) const fn is_in_minority(&self) -> bool {
        self.is_in_minority
    }

    pub(super) const fn set_in_minority(&mut self, is_in_minority: bool) {
        self.is_in_minority = is_in_minority;
    }
}
