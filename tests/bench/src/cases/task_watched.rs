//! Measures what it costs the master of `task.rate` that people and Prometheus watch it.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use super::task_rate::{run_tasks, subscribe};
use crate::Result;
use crate::http::{Connection, PEER_TIMEOUT};
use crate::master::{Master, Side};
use crate::report::Figures;

/// Enough tasks for several requests of most watchers.
const TASKS: usize = 200_000;

/// The path that each watcher reads, and its pause in seconds.
const WATCHERS: [(&str, u64); 6] = [
    // The page of actors.
    ("/__actors__/data", 1),
    ("/__actors__/traces", 1),
    // The overview, and the page of tasks.
    ("/", 2),
    ("/ui/tasks", 2),
    // `mesos top --watch`.
    ("/master/usage?sort=mem&limit=20", 5),
    // Prometheus, as in `packaging/monitoring/prometheus.yml`.
    ("/metrics", 15),
];

pub fn run(side: Side<'_>) -> Result<Figures> {
    let mut figures = Figures::new();
    let (alone, watched) = (measure(side, &[])?, measure(side, &WATCHERS)?);
    for ((name, alone), watched) in alone.into_iter().zip(watched.into_values()) {
        figures.insert(format!("{name}, alone"), alone);
        figures.insert(format!("{name}, watched"), watched);
        figures.insert(format!("{name}, watched / alone"), watched / alone);
    }
    Ok(figures)
}

fn measure(side: Side<'_>, watchers: &[(&'static str, u64)]) -> Result<Figures> {
    let master = Master::start(side)?;
    let (address, scheduler) = (master.address, subscribe(&master)?);
    let start = |&(path, seconds)| {
        let (stop, stopped) = channel();
        let pause = Duration::from_secs(seconds);
        let watcher = thread::spawn(move || watch(address, path, pause, &stopped));
        (stop, watcher)
    };
    let watchers: Vec<_> = watchers.iter().map(start).collect();
    let figures = run_tasks(&master, scheduler, TASKS)?;
    for (stop, watcher) in watchers {
        drop(stop);
        watcher.join().map_err(|_| "a watcher has panicked")??;
    }
    Ok(figures)
}

/// Reads a path again and again, until the sender of `stopped` is dropped.
fn watch(
    master: SocketAddr,
    path: &str,
    pause: Duration,
    stopped: &Receiver<()>,
) -> io::Result<()> {
    // Browsers and Prometheus ask for compression, which takes the master time.
    let request = format!("GET {path} HTTP/1.1\r\nHost: {master}\r\nAccept-Encoding: gzip\r\n\r\n");
    loop {
        let mut connection = Connection::open(master, PEER_TIMEOUT)?;
        connection.send(request.as_bytes())?;
        connection.response("200", &mut Vec::new())?;
        if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            return Ok(());
        }
    }
}
