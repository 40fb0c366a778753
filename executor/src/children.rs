//! Child processes and their ends.

use std::collections::BTreeMap;
use std::io;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{WaitIdOptions, WaitOptions, WaitStatus, set_child_subreaper, wait, waitid};
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::{oneshot, watch};

use crate::exit::Exit;

/// Bit of a wait status that indicates a core dump.
const CORE_DUMPED: i32 = 0x80;

/// Time to report the end of a task before the executor follows it.
const LAST_UPDATE_TIME: Duration = Duration::from_secs(1);

/// The children of this process.
///
/// This process is a subreaper: all descendants of its children remain its descendants, even if they leave
/// their parent, process group or session.
#[derive(Debug, Clone, Default)]
pub(crate) struct Children {
    /// Receivers of exit statuses by process ID.
    waiting: Arc<Mutex<BTreeMap<u32, oneshot::Sender<Exit>>>>,
    /// Signals that children have ended.
    reaped: watch::Sender<()>,
    is_terminating: Arc<AtomicBool>,
}

impl Children {
    /// Makes this process the reaper of its descendants. There can be only one instance per process.
    ///
    /// # Errors
    ///
    /// Fails if the system refuses.
    pub(crate) fn new() -> io::Result<Self> {
        set_child_subreaper(Some(rustix::process::getpid()))?;
        let mut signals = unix::signal(SignalKind::child())?;
        let children = Self::default();
        let reaping = children.clone();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                reaping.reap();
                reaping.reaped.send_replace(());
            }
        });
        if rustix::process::getpid().is_init() {
            let request = unix::signal(SignalKind::terminate())?;
            tokio::spawn(children.clone().exit_after(request));
        }
        Ok(children)
    }

    /// Lets process 1 of a namespace end with its children when the machine shuts down. The kernel would ignore
    /// SIGTERM for it, and kill the children if it ended before them.
    async fn exit_after(self, mut request: unix::Signal) {
        request.recv().await;
        self.is_terminating.store(true, Ordering::Relaxed);
        loop {
            self.wait_until(|| !Self::exist()).await;
            let reaped = self.reaped.subscribe();
            tokio::time::sleep(LAST_UPDATE_TIME).await;
            // The signal may be from a task of a shared executor, and must not end the following ones.
            if !Self::exist() && !reaped.has_changed().unwrap_or(false) {
                std::process::exit(1);
            }
        }
    }

    /// Returns whether this process has got SIGTERM. Only process 1 survives that.
    pub(crate) fn is_terminating(&self) -> bool {
        self.is_terminating.load(Ordering::Relaxed)
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<u32, oneshot::Sender<Exit>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a child. Returns its process ID, and the receiver of its exit status.
    pub(crate) fn spawn(
        &self,
        command: &mut Command,
    ) -> io::Result<(u32, oneshot::Receiver<Exit>)> {
        // The lock keeps others from reaping it before it is listed.
        let mut waiting = self.waiting();
        let pid = command.spawn()?.id();
        let (sender, receiver) = oneshot::channel();
        waiting.insert(pid, sender);
        Ok((pid, receiver))
    }

    /// Returns the receiver of the exit status of a child that this process has had from its start.
    pub(crate) fn adopt(&self, pid: u32) -> oneshot::Receiver<Exit> {
        let (sender, receiver) = oneshot::channel();
        self.waiting().insert(pid, sender);
        receiver
    }

    /// Waits until a condition holds. It is tested whenever children have ended.
    pub(crate) async fn wait_until(&self, condition: impl Fn() -> bool) {
        // This can't fail, since `self` has the sender.
        let _ = self.reaped.subscribe().wait_for(|()| condition()).await;
    }

    fn reap(&self) {
        let mut waiting = self.waiting();
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((child, status))) => {
                    let pid = child.as_raw_nonzero().get().cast_unsigned();
                    if let (Some(sender), Some(exit)) = (waiting.remove(&pid), exit(status)) {
                        let _ = sender.send(exit);
                    }
                }
                Err(Errno::INTR) => {}
                Ok(None) | Err(_) => return,
            }
        }
    }

    /// Returns whether there are children, or orphans that have become children.
    pub(crate) fn exist() -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(
            waitid(rustix::process::WaitId::All, options),
            Err(Errno::CHILD)
        )
    }
}

fn exit(status: WaitStatus) -> Option<Exit> {
    match (status.exit_status(), status.terminating_signal()) {
        (Some(status), _) => Some(Exit::Status(status)),
        (None, Some(number)) => Some(Exit::Signal {
            number,
            core_dumped: status.as_raw() & CORE_DUMPED != 0,
        }),
        (None, None) => None,
    }
}
