//! Finds what an agent's containers have left on the machine.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::process::EVENT_TIMEOUT;

/// Returns the paths of a folder's entries. A missing folder has none.
pub fn entries(folder: &Path) -> Vec<String> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    entries.map(|it| it.path().display().to_string()).collect()
}

/// Returns the ID and the variables of each process that has a variable with these words.
pub fn processes_with(words: &str) -> Vec<(u32, Vec<String>)> {
    let read = |entry: fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let bytes = fs::read(entry.path().join("environ")).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let variables = || text.split('\0').map(str::to_owned).collect();
        text.contains(words).then(|| (pid, variables()))
    };
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes.filter_map(read).collect()
}

/// Returns the records, network namespaces, mounts and processes of the containers of the agent with this work
/// directory.
pub fn of_agent(work_dir: &Path) -> Vec<String> {
    let mut left = entries(&work_dir.join("run"));
    left.extend(entries(&work_dir.join("isolators/network/cni")));
    let inside = format!("{}/", work_dir.display());
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
    let mounts = mounts.lines().filter(|it| it.contains(&inside));
    left.extend(mounts.map(str::to_owned));
    let processes = processes_with(&inside).into_iter();
    left.extend(processes.map(|(pid, _)| format!("process {pid}")));
    left
}

/// Waits until `find` returns nothing.
#[track_caller]
pub fn wait_for_none(find: impl Fn() -> Vec<String>) {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let left = find();
        if left.is_empty() {
            return;
        }
        assert!(Instant::now() < deadline, "these are left: {left:#?}");
        thread::sleep(Duration::from_millis(100));
    }
}
