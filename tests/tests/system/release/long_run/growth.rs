//! Checks that the daemons' memory and open files stay flat.

use std::collections::BTreeMap;
use std::fs;

use super::site::{LongRunCluster, Role};

/// Growth that is allowed beyond the peak of the warm-up, for allocators' pools and the like.
const SLACK_KILOBYTES: usize = 16 * 1024;
const SLACK_FILES: usize = 64;

/// The peaks of each program: kilobytes of anonymous memory, and open files.
#[derive(Default)]
pub(super) struct Growth {
    warm_up: BTreeMap<&'static str, [usize; 2]>,
    later: BTreeMap<&'static str, [usize; 2]>,
}

/// Measures a process. Returns `None` if it has ended.
fn measure(pid: u32) -> Option<[usize; 2]> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let memory = status.lines().find_map(|it| it.strip_prefix("RssAnon:"))?;
    let memory = memory.trim_end_matches("kB").trim().parse().ok()?;
    Some([
        memory,
        fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count(),
    ])
}

impl Growth {
    /// Measures the daemons of a cluster that has settled.
    pub(super) fn check(&mut self, site: &LongRunCluster, is_warm_up: bool) {
        let replicas = site.replicas.iter().map(|it| match it.role {
            Role::Master => ("master", it.process.id()),
            Role::Scheduler => ("scheduler", it.process.id()),
        });
        let agents = site.machines.iter().map(|it| ("agent", it.agent.id()));
        let peaks = if is_warm_up {
            &mut self.warm_up
        } else {
            &mut self.later
        };
        for (name, pid) in replicas.chain(agents) {
            let [memory, files] = measure(pid).unwrap_or_default();
            let peak = peaks.entry(name).or_default();
            *peak = [peak[0].max(memory), peak[1].max(files)];
        }
        for (name, [memory, files]) in &self.later {
            let [first_memory, first_files] = self.warm_up[name];
            assert!(
                *memory <= first_memory + SLACK_KILOBYTES,
                "the {name} has grown from {first_memory} to {memory} kB"
            );
            assert!(
                *files <= first_files + SLACK_FILES,
                "the {name} has {files} open files instead of {first_files}"
            );
        }
    }

    pub(super) fn print(&self) {
        for (name, [memory, files]) in &self.later {
            let [first_memory, first_files] = self.warm_up[name];
            println!(
                "{name}: {first_memory} kB and {first_files} files at first, later {memory} kB and {files} files"
            );
        }
    }
}
