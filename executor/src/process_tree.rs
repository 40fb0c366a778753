//! Finds the descendants of a process through `/proc`.

use std::collections::BTreeSet;
use std::fs;
use std::io;

/// A process. Process IDs are reused, so it is identified by its ID and start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// Process ID.
    pub pid: u32,
    /// Process ID of the parent.
    pub parent: u32,
    /// Process group.
    pub group: u32,
    /// Start time in clock ticks since the system booted.
    pub started: u64,
}

impl Process {
    /// Returns the ID and the start time, which never change.
    pub(crate) fn identity(&self) -> (u32, u64) {
        (self.pid, self.started)
    }
}

/// Parses the text of `/proc/<pid>/stat`. Returns `None` if it is invalid.
pub fn parse_stat(text: &str) -> Option<Process> {
    // The program's name is in parentheses and may contain any character.
    let (pid, rest) = text.split_once(" (")?;
    let (_, rest) = rest.rsplit_once(") ")?;
    let mut fields = rest.split(' ');
    // After the name come the state, the parent, the group, 16 other fields and the start time.
    let parent = fields.nth(1)?.parse().ok()?;
    let group = fields.next()?.parse().ok()?;
    let started = fields.nth(16)?.parse().ok()?;
    Some(Process {
        pid: pid.parse().ok()?,
        parent,
        group,
        started,
    })
}

/// Returns the descendants of `root`, without itself, parents first.
pub fn descendants(root: u32, all: &[Process]) -> Vec<Process> {
    children_of(vec![root], all)
}

/// Returns the processes of a group with their descendants, parents first.
pub fn of_group(leader: u32, all: &[Process]) -> Vec<Process> {
    let mut found: Vec<Process> = all
        .iter()
        .copied()
        .filter(|it| it.group == leader)
        .collect();
    let parents = found.iter().map(|it| it.pid).collect();
    found.extend(children_of(parents, all));
    found
}

fn children_of(mut parents: Vec<u32>, all: &[Process]) -> Vec<Process> {
    let mut found: Vec<Process> = Vec::new();
    let mut known: BTreeSet<u32> = parents.iter().copied().collect();
    while !parents.is_empty() {
        let is_child = |process: &&Process| parents.contains(&process.parent);
        let children: Vec<Process> = all
            .iter()
            .filter(is_child)
            .filter(|child| known.insert(child.pid))
            .copied()
            .collect();
        parents = children.iter().map(|child| child.pid).collect();
        found.extend(children);
    }
    found
}

/// Returns the process with this ID, or `None` if there is none.
pub fn process(pid: u32) -> Option<Process> {
    parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Returns all visible processes of the machine.
///
/// # Errors
///
/// Fails if `/proc` cannot be read.
pub fn all() -> io::Result<Vec<Process>> {
    let mut processes = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let pid = entry?
            .file_name()
            .to_str()
            .and_then(|name| name.parse().ok());
        // Skip processes that have ended in the meantime.
        processes.extend(pid.and_then(process));
    }
    Ok(processes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_name_may_contain_any_character() {
        let numbers = "1 7 7 0 -1 4194560 90 0 0 0 0 0 0 0 20 0 1 0 4242 2465792 200";
        let text = format!("42 (a) b (c) S {numbers}\n");
        assert_eq!(
            parse_stat(&text),
            Some(Process {
                pid: 42,
                parent: 1,
                group: 7,
                started: 4242
            })
        );
        assert_eq!(parse_stat("42 (a"), None);
        assert_eq!(parse_stat("42 (a) S 1 7"), None);
    }

    #[test]
    fn descendants_are_found_at_any_depth_and_once() {
        let process = |pid, parent| Process {
            pid,
            parent,
            group: 0,
            started: 0,
        };
        let all = [
            process(5, 4),
            process(2, 1),
            process(4, 2),
            process(3, 1),
            process(9, 8),
        ];
        let found: Vec<u32> = descendants(1, &all)
            .iter()
            .map(|process| process.pid)
            .collect();
        assert_eq!(found, [2, 3, 4, 5]);
        // Process IDs may be reused while `/proc` is read, so the tree may appear to have a cycle.
        let circle = [process(2, 3), process(3, 2)];
        assert_eq!(descendants(2, &circle), [process(3, 2)]);
    }

    #[test]
    fn this_process_is_among_all() {
        let me = process(std::process::id()).unwrap();
        assert!(all().unwrap().contains(&me));
    }
}
