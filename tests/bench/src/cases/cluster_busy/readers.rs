//! Clients that poll the leading master.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::Leader;
use crate::Result;
use crate::http::{Connection, PEER_TIMEOUT};

/// The path that each reader gets, and the seconds between two of its requests.
const READERS: [(&str, u64); 10] = [
    // Monitoring.
    ("/metrics/snapshot", 10),
    ("/metrics", 15),
    // Service discovery.
    ("/state", 60),
    // An autoscaler.
    ("/slaves", 60),
    // Dashboards.
    ("/state-summary", 30),
    ("/roles", 30),
    ("/tasks", 30),
    ("/", 10),
    // Tools that wait for a deployment.
    ("/frameworks?framework_id=bench-0007", 5),
    ("/tasks?framework_id=bench-0008", 5),
];

/// The readers. Dropping it ends their threads.
pub struct Readers {
    stop: Vec<Sender<()>>,
    threads: Vec<JoinHandle<io::Result<Duration>>>,
}

impl Readers {
    pub fn start(leader: &Leader) -> Self {
        let start = |(position, (path, seconds))| {
            let ((stop, stopped), leader) = (channel(), leader.clone());
            let (delay, interval) = (Duration::from_secs(position), Duration::from_secs(seconds));
            let poll = move || poll(&leader, path, delay, interval, &stopped);
            (stop, thread::spawn(poll))
        };
        let (stop, threads) = (0..).zip(READERS).map(start).unzip();
        Self { stop, threads }
    }

    /// Returns the seconds that the slowest read took. Fails if a read from the leader has failed.
    pub fn stop(self) -> Result<f64> {
        drop(self.stop);
        let mut slowest = Duration::ZERO;
        for thread in self.threads {
            slowest = slowest.max(thread.join().map_err(|_| "a reader has panicked")??);
        }
        Ok(slowest.as_secs_f64())
    }
}

/// Reads a path regularly. Returns the time of the slowest read.
fn poll(
    leader: &Leader,
    path: &str,
    mut delay: Duration,
    interval: Duration,
    stopped: &Receiver<()>,
) -> io::Result<Duration> {
    let mut slowest = Duration::ZERO;
    while stopped.recv_timeout(delay) == Err(RecvTimeoutError::Timeout) {
        let started = Instant::now();
        if let Some(master) = leader.get() {
            match read(master, path) {
                Ok(()) => slowest = slowest.max(started.elapsed()),
                Err(error) if leader.get() == Some(master) => {
                    return Err(io::Error::other(format!("{path}: {error}")));
                }
                Err(_) => {}
            }
        }
        delay = interval.saturating_sub(started.elapsed());
    }
    Ok(slowest)
}

/// Reads a response without keeping it, since the state has about a gigabyte.
fn read(master: SocketAddr, path: &str) -> io::Result<()> {
    let mut connection = Connection::open(master, PEER_TIMEOUT)?;
    connection.send(format!("GET {path} HTTP/1.1\r\nHost: {master}\r\n\r\n").as_bytes())?;
    let status = connection.head()?.first_line;
    if status.split(' ').nth(1) != Some("200") {
        return Err(io::Error::other(status));
    }
    io::copy(&mut connection, &mut io::sink()).map(drop)
}
