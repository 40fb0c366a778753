//! Signals for containers.

use std::io;

use rustix::process::{Pid, Signal, getpgid, kill_process, kill_process_group};

use super::Shared;
use crate::container::Container;
use crate::process_table::{self, ProcessTable};

impl Shared {
    /// Sends a signal to the command of a running container. SIGTERM reaches all processes of a nested one, as it
    /// does for a task that has its own executor. Blocks.
    pub(super) fn signal(&self, container: &Container, signal: Signal) {
        let command = container.inner_process();
        let Some(command) = command.and_then(|it| Pid::from_raw(it.pid)) else {
            return;
        };
        let is_supervised = container.record.get().is_supervised;
        if signal != Signal::TERM || !is_supervised || self.terminate(container, command).is_err() {
            // It may have ended, here and below.
            let _ = kill_process(command, signal);
        }
    }

    /// Sends SIGTERM once to each process of a container with a supervisor.
    fn terminate(&self, container: &Container, command: Pid) -> io::Result<()> {
        let first = container.process.get().ok_or(io::ErrorKind::NotFound)?.id();
        let (supervisor, table) = (process_table::inner_process(first)?, ProcessTable::read()?);
        let members = self.processes.members(&container.id, first, &table);
        let pids = members.iter().map(|entry| entry.pid);
        let pids = pids.filter(|pid| ![first.pid, supervisor.pid].contains(pid));
        let others = pids.filter_map(Pid::from_raw);
        let others: Vec<_> = others
            .filter(|it| getpgid(Some(*it)) != Ok(command))
            .collect();
        // First, so that it waits for all processes when the command ends.
        let supervisor = Pid::from_raw(supervisor.pid).ok_or(io::ErrorKind::NotFound)?;
        kill_process(supervisor, Signal::TERM)?;
        // A stopped process can't handle the signal.
        for signal in [Signal::TERM, Signal::CONT] {
            // This also reaches members that were started after the table was read.
            let _ = kill_process_group(command, signal);
            for pid in &others {
                let _ = kill_process(*pid, signal);
            }
        }
        Ok(())
    }
}
