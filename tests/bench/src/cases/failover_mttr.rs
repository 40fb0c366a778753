//! Measures the time without offers after the leading master has stopped or crashed.

use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tests::zookeeper::ZooKeeperServer;

use crate::Result;
use crate::http::PEER_TIMEOUT;
use crate::master::{Daemon, Side, start_agent, start_candidate};
use crate::report::Figures;
use crate::scheduler::Scheduler;

const MASTERS: usize = 3;
/// Default of `--zk_session_timeout`, in seconds. ZooKeeper notices a crash after this time.
const SESSION_TIMEOUT: f64 = 10.0;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub fn run(side: Side<'_>) -> Result<Figures> {
    let zookeeper = ZooKeeperServer::start();
    let url = zookeeper.url("/mesos");
    let mut masters = Vec::new();
    for _ in 0..MASTERS {
        masters.push(start_candidate(side.folder, &url)?);
    }
    let _agent = start_agent(side.folder, &url)?;
    let mut figures = Figures::from([("session timeout, seconds".to_owned(), SESSION_TIMEOUT)]);
    for (name, signal) in [("stopped", Signal::TERM), ("killed", Signal::KILL)] {
        let leader = wait_for_offer(&masters)?;
        let (_, daemon) = masters.remove(leader);
        let started = Instant::now();
        daemon.signal(signal)?;
        wait_for_offer(&masters)?;
        let seconds = started.elapsed().as_secs_f64();
        figures.insert(format!("{name}, seconds"), seconds);
    }
    Ok(figures)
}

/// Subscribes a framework with the leading master and waits for an offer. Returns the master's
/// position.
fn wait_for_offer(masters: &[(SocketAddr, Daemon)]) -> Result<usize> {
    let started = Instant::now();
    while started.elapsed() < PEER_TIMEOUT {
        for (position, (address, _)) in masters.iter().enumerate() {
            // The other masters redirect, or respond with an error.
            let Ok(mut scheduler) = Scheduler::subscribe(*address, "failover.mttr") else {
                continue;
            };
            while scheduler.offers.is_empty() {
                scheduler.event()?;
            }
            return Ok(position);
        }
        sleep(POLL_INTERVAL);
    }
    Err("no master leads".into())
}
