//! Copies the output of a task to its log files. [`task::output`] explains why it doesn't write to them itself.
//!
//! Any user can open `/dev/stdout` and `/dev/stderr`. `/proc/1/fd/1` opens only for the user with which the task starts.
//! If the agent authenticates executors, a task outside of a group also needs the capability `SYS_PTRACE` for that.

use std::fs::File;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::Arc;
use std::{env, io, panic};

use rustix::process::{Signal, getpid};
use rustix::stdio::{dup2_stderr, dup2_stdout, stderr, stdout};
use task::output::{Log, log_pipe};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

/// The standard output and the standard error of a task.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) stdout: Stream,
    pub(crate) stderr: Stream,
}

/// A pipe to a log. It is copied until this and all processes have closed it.
#[derive(Debug)]
pub(crate) struct Stream {
    writer: OwnedFd,
    relay: Arc<Relay>,
}

#[derive(Debug)]
struct Relay {
    pipe: Receiver,
    log: Log,
    /// Signals that the log has lost output.
    failed: Notify,
}

impl Output {
    /// Creates pipes to these files of a sandbox, which are open for appending.
    pub(crate) fn new(stdout: OwnedFd, stderr: OwnedFd, sandbox: Option<File>) -> io::Result<Self> {
        let [stdout, stderr] = Log::pair(stdout, stderr, sandbox.map(OwnedFd::from));
        Ok(Self {
            stdout: Stream::new(stdout)?,
            stderr: Stream::new(stderr)?,
        })
    }

    /// Creates pipes to the executor's own output.
    ///
    /// Images write to `/proc/1/fd/1` to reach their log. So as process 1, the executor puts the pipes there.
    pub(crate) fn of_executor() -> io::Result<Self> {
        // With a handler, a log that has reached RLIMIT_FSIZE is like a full disk, and doesn't kill the executor.
        drop(signal(SignalKind::from_raw(Signal::XFSZ.as_raw()))?);
        // In an image, the working directory is another one. Without an image, the path may be closed to the user.
        let sandbox = File::open(env::var_os("MESOS_SANDBOX").unwrap_or_default());
        let output = Self::new(
            stdout().try_clone_to_owned()?,
            stderr().try_clone_to_owned()?,
            sandbox.or_else(|_| File::open(".")).ok(),
        )?;
        if getpid().is_init() {
            // Nobody would copy the message of a panic.
            let (log, print) = (stderr().try_clone_to_owned()?, panic::take_hook());
            panic::set_hook(Box::new(move |panic| {
                let _ = dup2_stderr(&log);
                print(panic);
            }));
            dup2_stdout(&output.stdout.writer)?;
            dup2_stderr(&output.stderr.writer)?;
        }
        Ok(output)
    }

    /// Copies all that has been written so far. Doesn't wait for processes that still have the pipes.
    pub(crate) fn flush(&self) {
        for Stream { relay, .. } in [&self.stdout, &self.stderr] {
            // The pipe may be empty.
            let _ = relay.copy();
        }
    }

    /// Returns the number of the error by which a log has lost output.
    pub(crate) fn errno(&self) -> Option<i32> {
        self.stdout
            .relay
            .log
            .errno()
            .or(self.stderr.relay.log.errno())
    }

    /// Waits until a log has lost output.
    pub(crate) async fn failed(&self) {
        tokio::select! {
            () = self.stdout.relay.failed.notified() => {}
            () = self.stderr.relay.failed.notified() => {}
        }
    }
}

impl Stream {
    fn new(log: Log) -> io::Result<Self> {
        let (reader, writer) = log_pipe()?;
        let relay = Arc::new(Relay {
            pipe: Receiver::from_owned_fd_unchecked(reader)?,
            log,
            failed: Notify::new(),
        });
        tokio::spawn(Arc::clone(&relay).run());
        Ok(Self { writer, relay })
    }

    /// Returns the end of the pipe for a new process.
    pub(crate) fn writer(&self) -> io::Result<OwnedFd> {
        self.writer.try_clone()
    }
}

impl Relay {
    fn copy(&self) -> io::Result<usize> {
        let copied = self.log.copy_from(self.pipe.as_fd());
        if self.log.errno().is_some() {
            self.failed.notify_one();
        }
        copied
    }

    async fn run(self: Arc<Self>) {
        while self.pipe.readable().await.is_ok() {
            match self.pipe.try_io(|| self.copy()) {
                // A task that never stops writing must not delay its checks or its kill.
                Ok(1..) => tokio::task::yield_now().await,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Ok(0) | Err(_) => return,
            }
        }
    }
}
