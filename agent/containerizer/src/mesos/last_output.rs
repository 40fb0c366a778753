//! The output that is still in a container's pipes when it is killed.
//!
//! Process 1 of an image copies the task's output from pipes to the logs. The kernel or the agent may kill it together
//! with the task, so the agent holds these pipes open, too, and copies the rest.

use std::fs;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::time::Duration;

use rustix::fs::{Mode, OFlags, open};
use task::output::Log;
use tokio::time::sleep;

use crate::process::Process;
use crate::process_table::inner_process;
use crate::sandbox::Output;

/// Time between looks at process 1, which creates the pipes when it starts.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Number of looks after which it is evidently an executor without such pipes.
const MAX_POLLS: usize = 500;

/// The logs of a container, with the pipes to them once they exist.
pub(super) struct LastOutput {
    logs: Output,
    pipes: Option<(OwnedFd, OwnedFd)>,
}

impl LastOutput {
    pub(super) const fn new(logs: Output) -> Self {
        Self { logs, pipes: None }
    }

    /// Opens the pipes as soon as they exist. `first` is the container's first process.
    pub(super) async fn hold(&mut self, first: &Process) {
        let find = || {
            let pid = inner_process(first.id()).ok()?.pid;
            open_pipe(pid, 1).zip(open_pipe(pid, 2))
        };
        for _ in 0..MAX_POLLS {
            self.pipes = find();
            if self.pipes.is_some() {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Copies what the pipes of an ended container hold. Blocks.
    pub(super) fn copy(self) {
        if let Some((stdout, stderr)) = self.pipes {
            for (log, pipe) in [(self.logs.stdout, stdout), (self.logs.stderr, stderr)] {
                // Mostly the pipe is empty.
                let _ = Log::new(log).copy_from(pipe);
            }
        }
    }
}

/// Opens a file of a process for reading, if it is a pipe without a name. The task could put any other file there.
fn open_pipe(pid: i32, number: u8) -> Option<OwnedFd> {
    let open = |path: &str, flags| open(path, flags | OFlags::CLOEXEC, Mode::empty()).ok();
    let place = open(&format!("/proc/{pid}/fd/{number}"), OFlags::PATH)?;
    let path = format!("/proc/self/fd/{}", place.as_raw_fd());
    let is_pipe = fs::read_link(&path).ok()?.to_str()?.starts_with("pipe:");
    is_pipe.then(|| open(&path, OFlags::RDONLY | OFlags::NONBLOCK))?
}
