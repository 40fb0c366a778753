//! Namespaces of the container.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;

use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, raise};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork};
use rustix::process::{Resource, Rlimit, setrlimit, setsid};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::{LaunchError, LaunchInfo, Namespaces, failed};

/// Moves this process into the namespaces of another container, or into new ones.
///
/// A PID namespace only applies to children. So with one, this process stays outside, and its child goes
/// on. Returns the child's ID then.
pub(crate) fn enter(info: &LaunchInfo) -> Result<Option<Pid>, LaunchError> {
    let needs_child = match info.joins {
        Some(pid) => join(pid, info.joined_start).map_err(failed("enter the container"))?,
        None => create(&info.namespaces)?,
    };
    if !needs_child {
        return Ok(None);
    }
    #[expect(
        unsafe_code,
        reason = "a fork is unsafe in a process with several threads"
    )]
    // SAFETY: this process has one thread.
    let forked = unsafe { fork() }.map_err(failed("start the first process of the namespace"))?;
    match forked {
        ForkResult::Parent { child } => Ok(Some(child)),
        ForkResult::Child => {
            setsid().map_err(failed("create a session in the namespace"))?;
            Ok(None)
        }
    }
}

/// Creates namespaces. Returns whether one is for processes.
fn create(namespaces: &Namespaces) -> Result<bool, LaunchError> {
    let mut flags = CloneFlags::empty();
    flags.set(CloneFlags::CLONE_NEWIPC, namespaces.ipc);
    flags.set(CloneFlags::CLONE_NEWPID, namespaces.pid);
    if !flags.is_empty() {
        unshare(flags).map_err(failed("create namespaces"))?;
    }
    Ok(namespaces.pid)
}

/// Enters the namespaces of a process that this one doesn't share. Returns whether one is for processes.
fn join(pid: i32, start: Option<u64>) -> io::Result<bool> {
    // The mount namespace last, since it can hide `/proc`.
    const KINDS: [(&str, LinkNameSpaceType); 5] = [
        ("ipc", LinkNameSpaceType::InterProcessCommunication),
        ("uts", LinkNameSpaceType::HostNameAndNISDomainName),
        ("net", LinkNameSpaceType::Network),
        ("pid", LinkNameSpaceType::ProcessID),
        ("mnt", LinkNameSpaceType::Mount),
    ];
    let link = |pid: &str, name| fs::read_link(format!("/proc/{pid}/ns/{name}"));
    let target = pid.to_string();
    let mut others = Vec::new();
    for (name, kind) in KINDS {
        if link(&target, name)? != link("self", name)? {
            others.push((File::open(format!("/proc/{target}/ns/{name}"))?, kind));
        }
    }
    // With a user namespace, any user can create the others, and mount own versions of `su` and `/etc/passwd`.
    // A process can't leave a user namespace. So if the target is still in ours, the task has not created
    // the namespaces that were opened above.
    if link(&target, "user")? != link("self", "user")? {
        return Err(io::Error::other("the task has a user namespace of its own"));
    }
    // Last, so that everything above was read from the right process.
    if start.is_some() && start_time(pid)? != start {
        return Err(io::Error::other("its process has ended"));
    }
    for (namespace, kind) in &others {
        move_into_link_name_space(namespace.as_fd(), Some(*kind))?;
    }
    Ok(others
        .iter()
        .any(|(_, kind)| *kind == LinkNameSpaceType::ProcessID))
}

/// Returns the start time of a process in clock ticks since boot, see proc_pid_stat(5).
fn start_time(pid: i32) -> io::Result<Option<u64>> {
    const FIELDS_AFTER_NAME: usize = 19;
    let stat = fs::read(format!("/proc/{pid}/stat"))?;
    let stat = String::from_utf8_lossy(&stat);
    // The name is in parentheses, and can contain anything.
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let start = fields.split_whitespace().nth(FIELDS_AFTER_NAME);
    Ok(start.and_then(|start| start.parse().ok()))
}

/// Waits for a child, and ends this process with the same status.
pub(crate) fn exit_with_status_of(child: Pid) -> ! {
    loop {
        match waitpid(child, None) {
            Ok(WaitStatus::Exited(_, status)) => std::process::exit(status),
            Ok(WaitStatus::Signaled(_, signal, _)) => end_by(signal),
            Err(nix::Error::ECHILD) => std::process::exit(1),
            _ => {}
        }
    }
}

fn end_by(signal: Signal) -> ! {
    // The child has left its core dump already.
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    let _ = setrlimit(Resource::Core, none);
    let _ = raise(signal);
    std::process::exit(128 + signal as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_another_start_time_is_not_joined() {
        let own = Pid::this().as_raw();
        let start = start_time(own).unwrap().unwrap();
        assert!(!join(own, Some(start)).unwrap());
        join(own, Some(start - 1)).unwrap_err();
    }
}
