//! The processor time and the memory of a running process.

use std::fs;
use std::path::PathBuf;

use crate::Result;

/// Linux counts processor time in these parts of a second.
pub const TICKS_PER_SECOND: f64 = 100.0;

/// A process, as its folder in /proc.
#[derive(Debug, Clone)]
pub struct Process(PathBuf);

impl Process {
    /// Returns the process with this ID.
    pub fn with_id(id: u32) -> Self {
        Self(format!("/proc/{id}").into())
    }

    /// Returns the process that listens on a port. It may be the child of a script.
    pub fn listening_at(port: u16) -> Result<Self> {
        Ok(listener(port).ok_or_else(|| format!("no process listens at {port}"))?)
    }

    /// Returns the resident memory in bytes.
    pub fn resident_bytes(&self) -> Result<f64> {
        let status = fs::read_to_string(self.0.join("status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kilobytes = line.and_then(|line| line.split_whitespace().next());
        Ok(kilobytes.ok_or("no VmRSS")?.parse::<f64>()? * 1024.0)
    }

    /// Returns the processor time of its threads, also in the kernel.
    pub fn seconds(&self) -> Result<f64> {
        Ok(self.times()?.0)
    }

    /// Returns the processor time of the descendants that have ended.
    pub fn seconds_of_ended(&self) -> Result<f64> {
        Ok(self.times()?.1)
    }

    /// Returns the processor time of the process and all its descendants.
    pub fn seconds_of_tree(&self) -> Result<f64> {
        let (own, ended) = self.times()?;
        // Kernels without CONFIG_PROC_CHILDREN would seem to have none.
        fs::metadata("/proc/thread-self/children")?;
        let threads = fs::read_dir(self.0.join("task"))?.flatten();
        let lists = threads.flat_map(|it| fs::read_to_string(it.path().join("children")));
        let children = Vec::from_iter(lists).join(" ");
        let children = children.split_whitespace().flat_map(str::parse);
        // A child may end meanwhile.
        let living = children.flat_map(|id| Self::with_id(id).seconds_of_tree());
        Ok(own + ended + living.sum::<f64>())
    }

    /// Runs `work`. Returns its result, and the processor time that the process has used meanwhile.
    pub fn during<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
        let before = self.seconds()?;
        let result = work()?;
        Ok((result, self.seconds()? - before))
    }

    /// Returns `utime` plus `stime`, and `cutime` plus `cstime`.
    fn times(&self) -> Result<(f64, f64)> {
        let stat = fs::read_to_string(self.0.join("stat"))?;
        let (_, after_name) = stat.rsplit_once(')').ok_or("no name in stat")?;
        let ticks = after_name.split_whitespace().skip(11).take(4);
        let seconds = ticks.map(|it| Ok(it.parse::<f64>()? / TICKS_PER_SECOND));
        match seconds.collect::<Result<Vec<_>>>()?[..] {
            [utime, stime, cutime, cstime] => Ok((utime + stime, cutime + cstime)),
            _ => Err("no times in stat".into()),
        }
    }
}

fn listener(port: u16) -> Option<Process> {
    let sockets = fs::read_to_string("/proc/net/tcp").ok()?;
    let wanted = format!(":{port:04X}");
    let inode = sockets.lines().find_map(|line| {
        let fields: Vec<_> = line.split_whitespace().collect();
        let is_listening = fields.get(1)?.ends_with(&wanted) && *fields.get(3)? == "0A";
        is_listening.then(|| fields.get(9).copied())?
    })?;
    let socket = PathBuf::from(format!("socket:[{inode}]"));
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let has_socket = |process: &PathBuf| {
        let mut files = fs::read_dir(process.join("fd")).into_iter().flatten();
        files.any(|file| file.is_ok_and(|it| fs::read_link(it.path()).is_ok_and(|to| to == socket)))
    };
    processes.map(|it| it.path()).find(has_socket).map(Process)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_tree_has_the_time_of_living_and_ended_descendants() {
        // The grandchild ends when its own `utime` and `stime` add up to a few ticks.
        let busy =
            "(while read -a stat < /proc/self/stat && ((stat[13] + stat[14] < 3)); do :; done)";
        let script = format!("({busy}; echo; read) <&0; true");
        let mut command = Command::new("bash");
        command.args(["-c", &script]);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
        let process = Process::with_id(child.id());
        assert_eq!(process.seconds_of_ended().unwrap(), 0.0);
        assert!(process.seconds_of_tree().unwrap() >= 2.0 / TICKS_PER_SECOND);
        child.wait().unwrap();
    }
}
