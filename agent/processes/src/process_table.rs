//! The processes of this machine, and those that belong to a container.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use procfs::process::Stat;
use procfs::{FromRead as _, ProcError};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// A process of this machine. Numbers of processes are reused, but not with the same start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessId {
    /// Its number in the agent's namespace.
    pub pid: i32,
    /// Start time in clock ticks since boot.
    pub start: u64,
}

/// A process at the time when the table was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its number in the agent's namespace.
    pub pid: i32,
    /// The number of its parent.
    pub parent: i32,
    /// The number of its session's leader.
    pub session: i32,
    /// Start time in clock ticks since boot.
    pub start: u64,
    /// Whether the process has ended, and its parent has not read its exit status yet.
    pub is_zombie: bool,
    /// Processor time in user mode in clock ticks, with that of ended children.
    pub user_ticks: u64,
    /// Processor time in the kernel in clock ticks, with that of ended children.
    pub system_ticks: u64,
    /// Its pages in memory.
    pub resident_pages: u64,
    /// The number of its threads.
    pub threads: u64,
}

impl Entry {
    /// Reads the entry of a process. Returns `None` if there is no such process.
    ///
    /// # Errors
    ///
    /// Fails if `/proc` can't be read.
    pub fn read(pid: i32) -> io::Result<Option<Self>> {
        let stat = match Stat::from_file(format!("/proc/{pid}/stat")) {
            Err(ProcError::NotFound(_)) => return Ok(None),
            // It has ended since the file was opened.
            Err(ProcError::Io(error, _))
                if error.raw_os_error() == Some(Errno::SRCH.raw_os_error()) =>
            {
                return Ok(None);
            }
            stat => stat.map_err(io::Error::other)?,
        };
        let ticks = |own: u64, children: i64| own + u64::try_from(children).unwrap_or(0);
        Ok(Some(Self {
            pid: stat.pid,
            parent: stat.ppid,
            session: stat.session,
            start: stat.starttime,
            // The state is that of the main thread, which can end before the others.
            is_zombie: matches!(stat.state, 'Z' | 'X' | 'x') && stat.num_threads <= 1,
            user_ticks: ticks(stat.utime, stat.cutime),
            system_ticks: ticks(stat.stime, stat.cstime),
            resident_pages: stat.rss,
            threads: u64::try_from(stat.num_threads).unwrap_or(0),
        }))
    }

    /// Returns its number with its start time.
    pub const fn id(&self) -> ProcessId {
        ProcessId {
            pid: self.pid,
            start: self.start,
        }
    }
}

/// All processes. They start and end while the table is read.
#[derive(Debug, Clone, Default)]
pub struct ProcessTable {
    entries: BTreeMap<i32, Entry>,
}

impl ProcessTable {
    /// Reads the processes of this machine.
    ///
    /// # Errors
    ///
    /// Fails if `/proc` can't be read.
    pub fn read() -> io::Result<Self> {
        let entries = pids()?.filter_map(|pid| Entry::read(pid).transpose());
        let entries = entries.map(|entry| entry.map(|entry| (entry.pid, entry)));
        Ok(Self {
            entries: entries.collect::<io::Result<_>>()?,
        })
    }

    /// Returns these processes, if they exist.
    pub fn find(&self, pids: &[i32]) -> Vec<&Entry> {
        let found = pids.iter().filter_map(|pid| self.entries.get(pid));
        found.collect()
    }

    /// Returns the processes of the container whose first process is or was `root`: that process, those
    /// in its session, their descendants, and those in the sessions that these lead. Adds the sessions
    /// to `sessions`, for a later call when their leaders may have ended.
    pub fn members(&self, root: ProcessId, sessions: &mut BTreeSet<i32>) -> Vec<&Entry> {
        let holder = self.entries.get(&root.pid);
        if holder.is_some_and(|entry| entry.start != root.start) {
            // Another process has the number. So nobody is left in the container's session.
            return Vec::new();
        }
        let mut members = BTreeSet::new();
        sessions.insert(root.pid);
        loop {
            let before = members.len();
            for entry in self.entries.values() {
                if entry.pid == root.pid
                    || sessions.contains(&entry.session)
                    || members.contains(&entry.parent)
                {
                    members.insert(entry.pid);
                    if entry.session == entry.pid {
                        sessions.insert(entry.pid);
                    }
                }
            }
            if members.len() == before {
                break;
            }
        }
        // The number of an empty session can be used again.
        sessions.retain(|session| {
            *session == root.pid
                || members
                    .iter()
                    .any(|pid| self.session_of(*pid) == Some(*session))
        });
        members
            .iter()
            .filter_map(|pid| self.entries.get(pid))
            .collect()
    }

    fn session_of(&self, pid: i32) -> Option<i32> {
        self.entries.get(&pid).map(|entry| entry.session)
    }
}

/// Returns the process that is inside of a container whose first process is `first`: itself, or its child if the
/// container has its own process IDs.
///
/// # Errors
///
/// Fails if there is no such process.
pub fn inner_process(first: ProcessId) -> io::Result<ProcessId> {
    let pid = first.pid;
    let namespace = |name| fs::read_link(format!("/proc/{pid}/ns/{name}"));
    match namespace("pid") {
        // An agent that may not look at its containers has created no namespaces either.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(first),
        own => match own? == namespace("pid_for_children")? {
            true => Ok(first),
            false => first_child(pid),
        },
    }
}

/// Returns the oldest child of a process that has one thread.
///
/// # Errors
///
/// Fails if there is no such process.
pub fn first_child(pid: i32) -> io::Result<ProcessId> {
    let child = match fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")) {
        Ok(list) => {
            let first = list.split_whitespace().find_map(|it| it.parse().ok());
            first.map(Entry::read).transpose()?.flatten()
        }
        // Not every kernel has that file.
        Err(_) => {
            let entries = ProcessTable::read()?.entries.into_values();
            let children = entries.filter(|entry| entry.parent == pid);
            children.min_by_key(|entry| entry.start)
        }
    };
    let child = child.filter(|entry| entry.parent == pid);
    Ok(child.ok_or(io::ErrorKind::NotFound)?.id())
}

/// Returns the environment with which a process was started. It is empty if the process has ended.
pub fn environment(pid: i32) -> Vec<(String, String)> {
    let text = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let pairs = text.split('\0').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn pids() -> io::Result<impl Iterator<Item = i32>> {
    let folders = std::fs::read_dir(Path::new("/proc"))?;
    Ok(folders.filter_map(|folder| folder.ok()?.file_name().to_str()?.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: ProcessId = ProcessId { pid: 10, start: 0 };

    fn table(entries: &[(i32, i32, i32)]) -> ProcessTable {
        let entry = |&(pid, parent, session): &(i32, i32, i32)| Entry {
            pid,
            parent,
            session,
            start: 0,
            is_zombie: false,
            user_ticks: 0,
            system_ticks: 0,
            resident_pages: 0,
            threads: 1,
        };
        ProcessTable {
            entries: entries.iter().map(|e| (e.0, entry(e))).collect(),
        }
    }

    fn members(table: &ProcessTable, sessions: &mut BTreeSet<i32>) -> Vec<i32> {
        table
            .members(ROOT, sessions)
            .into_iter()
            .map(|entry| entry.pid)
            .collect()
    }

    #[test]
    fn a_container_is_its_session_its_descendants_and_their_sessions() {
        let table = table(&[
            (1, 0, 1),
            (5, 1, 5), // the agent
            (6, 5, 5), // another child of the agent
            (10, 5, 10),
            (11, 10, 10),
            (12, 11, 12), // a task in a session of its own
            (13, 12, 12),
            (14, 1, 12), // orphaned, in the task's session
            (15, 1, 10), // orphaned, in the first session
            (16, 14, 16),
            (20, 1, 20), // nothing to do with it
        ]);
        let mut sessions = BTreeSet::new();
        assert_eq!(members(&table, &mut sessions), [10, 11, 12, 13, 14, 15, 16]);
        assert_eq!(sessions, [10, 12, 16].into());
    }

    #[test]
    fn a_session_is_remembered_while_someone_is_left_in_it() {
        let mut sessions = BTreeSet::new();
        members(
            &table(&[(10, 5, 10), (12, 10, 12), (13, 12, 12)]),
            &mut sessions,
        );
        let left = table(&[(13, 1, 12)]);
        assert_eq!(members(&left, &mut sessions), [13]);
        assert_eq!(members(&table(&[]), &mut sessions), [0; 0]);
        let reused = table(&[(12, 1, 12)]);
        assert_eq!(members(&reused, &mut sessions), [0; 0]);
        let mut reused = table(&[(10, 1, 10), (11, 10, 10)]);
        reused.entries.get_mut(&10).unwrap().start = 7;
        assert_eq!(members(&reused, &mut sessions), [0; 0]);
    }

    #[test]
    fn this_process_is_in_the_table() {
        let own = i32::try_from(std::process::id()).unwrap();
        let table = ProcessTable::read().unwrap();
        let entry = &table.entries[&own];
        assert_eq!(entry.start, Entry::read(own).unwrap().unwrap().start);
        assert!(entry.threads > 0 && entry.resident_pages > 0 && !entry.is_zombie);
    }
}
