//! Measures a group's network beside the same path made by hand: a plain bridge on one machine, and bare WireGuard
//! between two. It compares a member's way out with that of a container that has only the bridge.
//! Only the kernel and `wireguard-go` carry the traffic, so debug builds give the same figures for it.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use tests::cni::Networks;
use tests::groups::{GroupSite, address, in_group, within};
use tests::hosts::Network;

use crate::Result;
use crate::master::Side;
use crate::report::{Figures, add_peer, median};

/// Both paths are measured in turns, this often and for this time.
const TURNS: usize = 5;
const TURN_TIME: Duration = Duration::from_millis(400);
const STARTS: u8 = 15;
const CHUNK_BYTES: usize = 128 << 10;

/// The way from a client's namespace to a server's, which it reaches at an address.
struct Route {
    client: PathBuf,
    server: PathBuf,
    address: Ipv4Addr,
}

pub fn run(_: Side<'_>) -> Result<Figures> {
    let programs = std::env::current_exe()?.with_file_name("");
    let networks = Networks::create();
    networks.add_bridge("out", 1);
    let mut site = GroupSite::start(&programs, &[0, 1], &networks.flags());
    let starting: Vec<_> = (0..STARTS).map(|it| format!("start{it}")).collect();
    let mut members = vec![("client", 0, 11), ("near", 0, 12), ("far", 1, 13)];
    members.extend(
        starting
            .iter()
            .zip(20..)
            .map(|(id, last)| (id.as_str(), 0, last)),
    );
    site.send(
        "shop",
        &site.list(61001, &[("near", 2, &[12]), ("far", 3, &[13])], &members),
    );
    let both = [json!({"name": "out"}), in_group("shop")];
    let [client, near, far] =
        [(0, "client"), (0, "near"), (1, "far")].map(|(agent, id)| site.launch(agent, id, &both));
    let ours = |server: PathBuf, last| Route {
        client: client.namespace(),
        server,
        address: address(last),
    };

    let bridge = Network::create(2);
    let plain = Route {
        client: bridge.hosts[0].namespace_file(),
        server: bridge.hosts[1].namespace_file(),
        address: bridge.hosts[1].ip,
    };
    let mut figures = compare(
        "one machine",
        [ours(near.namespace(), 2), plain],
        "a bridge",
    )?;
    figures.extend(compare(
        "two machines",
        [ours(far.namespace(), 3), bare_tunnel(&site)],
        "WireGuard",
    )?);

    let alone = site.launch(0, "alone", &both[..1]);
    let to_outside = |client: PathBuf| Route {
        client,
        server: site.host(1).namespace_file(),
        address: site.host(1).ip,
    };
    let outward = [client.namespace(), alone.namespace()].map(to_outside);
    figures.extend(compare("the outside", outward, "a bridge alone")?);
    site.kill("alone");

    let mut start = |id: &str, networks| {
        let (offer, started) = (site.offer(0), Instant::now());
        site.launch_on(&offer, id, "exec sleep 1000", networks);
        let time = started.elapsed();
        site.kill(id);
        site.wait_for_containers(0, 2);
        time.as_secs_f64() * 1e3
    };
    let times = starting.iter().map(|id| {
        (
            start(id, &both[..]),
            start(&format!("{id}-alone"), &both[..1]),
        )
    });
    let (with, without): (Vec<_>, Vec<_>) = times.unzip();
    figures.insert("start: ms with a bridge alone".to_owned(), median(&without));
    figures.insert(
        "start: ms that the group adds".to_owned(),
        median(&with) - median(&without),
    );
    for id in ["client", "near", "far"] {
        site.kill(id);
    }
    (0..2).for_each(|agent| site.wait_for_containers(agent, 0));
    Ok(figures)
}

/// Links the agents' hosts with the same implementation as the agents do.
fn bare_tunnel(site: &GroupSite) -> Route {
    let keys = [0, 1].map(|it| {
        site.run(
            it,
            "umask 077; wg genkey | tee /run/wireguard/key | wg pubkey",
        )
    });
    for (own, other) in [(0, 1), (1, 0)] {
        let (key, ip) = (keys[other].trim(), site.host(other).ip);
        let script = format!(
            "ip link add bare type wireguard || wireguard-go bare > /dev/null 2>&1
             wg set bare private-key /run/wireguard/key listen-port 51820 peer {key} endpoint {ip}:51820 allowed-ips 10.78.0.0/24
             ip address add 10.78.0.1{own}/24 dev bare
             ip link set bare up"
        );
        site.run(own, &script);
    }
    Route {
        client: site.host(0).namespace_file(),
        server: site.host(1).namespace_file(),
        address: Ipv4Addr::new(10, 78, 0, 11),
    }
}

fn compare(title: &str, routes: [Route; 2], peer: &str) -> Result<Figures> {
    let mut sides = [Figures::new(), Figures::new()];
    for (name, bytes) in [("Mbit/s", CHUNK_BYTES), ("round trips/s", 1)] {
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..TURNS {
            for (rates, route) in rates.iter_mut().zip(&routes) {
                rates.push(route.rate(bytes)?);
            }
        }
        let unit = if bytes == 1 { 1.0 } else { bytes as f64 * 8e-6 };
        for (side, rates) in sides.iter_mut().zip(rates) {
            side.insert(format!("{title}: {name}"), median(&rates) * unit);
        }
    }
    let [mut ours, theirs] = sides;
    add_peer(&mut ours, peer, theirs);
    Ok(ours)
}

impl Route {
    /// Returns the messages of this size that arrive per second. A single byte is answered before the next is sent.
    fn rate(&self, bytes: usize) -> Result<f64> {
        let listener = within(&self.server, || TcpListener::bind("0.0.0.0:0"))?;
        let to = (self.address, listener.local_addr()?.port());
        let mut client = within(&self.client, || TcpStream::connect(to))?;
        let (mut server, _) = listener.accept()?;
        let serving = thread::spawn(move || {
            let mut message = vec![0; bytes];
            while server.read_exact(&mut message).is_ok()
                && (bytes > 1 || server.write_all(&message).is_ok())
            {}
        });
        let (mut message, mut count, started) = (vec![0; bytes], 0.0, Instant::now());
        while started.elapsed() < TURN_TIME {
            client.write_all(&message)?;
            if bytes == 1 {
                client.read_exact(&mut message)?;
            }
            count += 1.0;
        }
        drop(client);
        serving.join().map_err(|_| "the server has failed")?;
        Ok(count / started.elapsed().as_secs_f64())
    }
}
