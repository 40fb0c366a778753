//! The other machines of a network, as settings for `wg`, and the judgement of their handshakes. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use agent_network::NetworkId;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use extensions::networks::{List, Machine};
use sha2::{Digest as _, Sha256};

use super::rules::joined;

/// Interval of packets on an idle tunnel. They cause the handshakes by which it is judged.
const KEEPALIVE_SECONDS: u32 = 10;
/// Time for which WireGuard uses the keys of a handshake. It makes a new one after two minutes.
const SESSION_LIFETIME: Duration = Duration::from_secs(180);

/// Machines by their addresses.
pub(crate) type Peers<'a> = BTreeMap<IpAddr, &'a Machine>;

/// Returns the machines with members, but for the one that has the containers `local`. Returns `None` if the list has
/// none of those, so that it doesn't tell which machine is this one.
pub(crate) fn of<'a>(list: &'a List, local: &BTreeSet<Ipv4Addr>) -> Option<Peers<'a>> {
    let machines = list.machines.iter().filter(|it| !it.1.members.is_empty());
    let (own, others): (Peers<'_>, Peers<'_>) = machines
        .map(|(address, it)| (*address, it))
        .partition(|it| it.1.members.values().any(|it| local.contains(it)));
    (!own.is_empty()).then_some(others)
}

/// Returns the settings of a tunnel after its private key, see wg(8). The first line has the port.
pub(crate) fn settings(id: &NetworkId, port: u16, peers: &Peers<'_>) -> String {
    // All tunnels of a machine have the same key. This one is no secret: it only makes a handshake fail that somebody
    // has redirected to the port of another group.
    let preshared = STANDARD.encode(Sha256::digest(id.text()));
    let peer = |(address, machine): (&IpAddr, &&Machine)| {
        Some(format!(
            "[Peer]\nPublicKey = {}\nPresharedKey = {preshared}\nEndpoint = {}\n\
             PersistentKeepalive = {KEEPALIVE_SECONDS}\nAllowedIPs = {}\n",
            machine.key.as_ref()?,
            SocketAddr::new(*address, port),
            joined(machine.members.values().map(|it| format!("{it}/32"))),
        ))
    };
    let peers: String = peers.iter().filter_map(peer).collect();
    format!("ListenPort = {port}\n{peers}")
}

/// Returns the peers without a valid handshake in the output of `wg show … latest-handshakes`. `now` is a Unix time.
pub(crate) fn unanswered(peers: &Peers<'_>, handshakes: &str, now: Duration) -> BTreeSet<IpAddr> {
    let is_valid = |time: &str| {
        let age = time
            .parse()
            .map(|it| now.saturating_sub(Duration::from_secs(it)));
        age.is_ok_and(|it| it < SESSION_LIFETIME)
    };
    let rows = handshakes.lines().filter_map(|it| it.split_once('\t'));
    let answered: BTreeSet<_> = rows.filter(|it| is_valid(it.1)).map(|it| it.0).collect();
    let has_answered = |it: &Machine| {
        it.key
            .as_ref()
            .is_some_and(|it| answered.contains(it.as_str()))
    };
    peers
        .iter()
        .filter(|it| !has_answered(it.1))
        .map(|it| *it.0)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{id, list};

    const LOCAL: Ipv4Addr = Ipv4Addr::new(10, 232, 1, 1);

    #[test]
    fn a_peer_may_use_only_its_members_addresses_and_only_in_its_group() {
        let list = list();
        let of = |id| settings(&id, list.port, &of(&list, &[LOCAL].into()).unwrap());
        let shop = of(id("f", "shop"));
        assert_eq!(shop.matches("[Peer]").count(), 1, "{shop}");
        assert!(shop.contains("Endpoint = 10.0.0.2:61001\n"), "{shop}");
        assert!(shop.ends_with("= 10.232.1.2/32, 10.232.1.3/32\n"), "{shop}");
        assert!(shop != of(id("f", "blog")) && shop != of(id("g", "shop")));
    }

    #[test]
    fn a_peer_is_unanswered_without_a_handshake_or_with_an_expired_one() {
        let list = list();
        assert_eq!(of(&list, &BTreeSet::new()), None);
        let peers = of(&list, &[LOCAL].into()).unwrap();
        for (time, count) in [(0, 1), (800, 1), (900, 0), (2000, 0)] {
            let output = format!("{}=\t{time}\n", "E".repeat(43));
            assert_eq!(
                unanswered(&peers, &output, Duration::from_secs(1000)).len(),
                count
            );
        }
    }
}
