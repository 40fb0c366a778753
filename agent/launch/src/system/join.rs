//! The namespaces of another container, which a nested one enters.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;

use nix::sched::CloneFlags;
use rustix::thread::{CapabilitySet, LinkNameSpaceType, capabilities, move_into_link_name_space};

/// Enters the namespaces of a process that this one doesn't share, except `skipped`. Returns whether one is for
/// processes.
pub(super) fn join(pid: i32, start: Option<u64>, skipped: CloneFlags) -> io::Result<bool> {
    // The mount namespace last, since it can hide `/proc`.
    const KINDS: [(&str, LinkNameSpaceType); 5] = [
        ("ipc", LinkNameSpaceType::InterProcessCommunication),
        ("uts", LinkNameSpaceType::HostNameAndNISDomainName),
        ("net", LinkNameSpaceType::Network),
        ("pid", LinkNameSpaceType::ProcessID),
        ("mnt", LinkNameSpaceType::Mount),
    ];
    let check_start = || match start.is_some() && start_time(pid)? != start {
        true => Err(io::Error::other("its process has ended")),
        false => Ok(()),
    };
    // Such an agent has created no namespaces, and may not look at those of an executor that hides its token.
    if !capabilities(None)?
        .effective
        .contains(CapabilitySet::SYS_ADMIN)
    {
        return check_start().map(|()| false);
    }
    let link = |pid: &str, name| fs::read_link(format!("/proc/{pid}/ns/{name}"));
    let target = pid.to_string();
    let mut others = Vec::new();
    for (name, kind) in KINDS {
        let is_skipped = skipped.contains(CloneFlags::from_bits_truncate(kind as i32));
        if !is_skipped && link(&target, name)? != link("self", name)? {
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
    check_start()?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_another_start_time_is_not_joined() {
        let own = nix::unistd::Pid::this().as_raw();
        let start = start_time(own).unwrap().unwrap();
        assert!(!join(own, Some(start), CloneFlags::empty()).unwrap());
        join(own, Some(start - 1), CloneFlags::empty()).unwrap_err();
    }
}
