//! A run of `mesos-fetcher --image`.

use std::io::{self, BufReader};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::Options;
use crate::protocol::{self, Order, Report};

/// A running fetcher. Its methods block. Dropping it kills the fetcher and the programs that it has started.
pub(crate) struct Fetcher {
    child: Child,
    socket: Arc<UnixStream>,
    reports: BufReader<UnixStream>,
}

/// Ends a fetcher's work when it is dropped, from another thread.
pub(crate) struct CancelGuard(Arc<UnixStream>);

impl Fetcher {
    pub(crate) fn start(options: &Options) -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        let reports = BufReader::new(socket.try_clone()?);
        // Proxies, certificates and the settings of credential helpers are inherited, the agent's own are not.
        let inherited = std::env::vars_os().filter(|(name, _)| {
            let name = name.as_bytes();
            !name.starts_with(b"MESOS_") && !name.starts_with(b"LIBPROCESS_")
        });
        let child = Command::new(&options.fetcher)
            .arg(protocol::ARGUMENT)
            .env_clear()
            .envs(inherited)
            .envs(options.hadoop_home.iter().map(|it| ("HADOOP_HOME", it)))
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .process_group(0)
            .spawn();
        let child = child.map_err(|error| {
            let program = options.fetcher.display();
            io::Error::other(format!("cannot start '{program}': {error}"))
        })?;
        Ok(Self {
            child,
            socket: Arc::new(socket),
            reports,
        })
    }

    pub(crate) fn cancel_guard(&self) -> CancelGuard {
        CancelGuard(Arc::clone(&self.socket))
    }

    pub(crate) fn send(&self, order: &Order) {
        // If the fetcher has ended, `receive` says so.
        let _ = protocol::send(&*self.socket, order);
    }

    /// Returns the next report. Logs warnings, and turns a failure into an error.
    pub(crate) fn receive(&mut self) -> io::Result<Report> {
        loop {
            match protocol::receive(&mut self.reports)? {
                Some(Report::Warning(text)) => tracing::warn!("{text}"),
                Some(Report::Failed(reason)) => return Err(io::Error::other(reason)),
                Some(report) => return Ok(report),
                None => {
                    return Err(io::Error::other(
                        "mesos-fetcher ended unexpectedly: see the agent's standard error, and the kernel's log",
                    ));
                }
            }
        }
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        // The group keeps its number until the child is reaped.
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}

impl Drop for CancelGuard {
    fn drop(&mut self) {
        let _ = self.0.shutdown(Shutdown::Both);
    }
}
