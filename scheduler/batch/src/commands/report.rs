//! The text that ends a batch.

use std::fmt::Write as _;

use super::job::Job;
use super::{Commands, Phase};
use crate::shell;

/// Number of a framework's ended tasks that a master remembers by default.
const REMEMBERED_TASKS: usize = 1000;

/// The flags that a suggested command needs to find the batch.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Hints {
    /// The value of `--master`.
    pub master: Option<String>,
    /// The value of `--log`.
    pub log: Option<String>,
}

impl Hints {
    /// Returns a command of `mesos` for the task or batch with this name.
    pub fn command(&self, verb: &str, name: &str) -> String {
        let master = self.master.as_ref().map(|it| format!("--master={it}"));
        let log = self.log.as_ref().map(|it| format!("--log={it}"));
        let words = ["mesos".to_owned()].into_iter().chain(master);
        let words = words.chain([verb.to_owned(), name.to_owned()]).chain(log);
        shell::quote(&Vec::from_iter(words))
    }
}

impl Commands {
    /// Returns a line for each command with its result, host and text. The failed ones come last, where
    /// a terminal still shows them.
    pub fn table(&self) -> String {
        let mut text = String::new();
        let mut jobs = Vec::from_iter(self.jobs.iter().enumerate());
        jobs.sort_by_key(|(_, job)| (job.has_failed(), job.result.is_none()));
        for (index, job) in jobs {
            let end = match &job.result {
                Some(result) if result.finished => "finished",
                Some(_) => "failed",
                None => "not done",
            };
            let host = job.host.as_deref().unwrap_or("-");
            let _ = writeln!(text, "{}  {end}  {host}  {}", self.name(index), job.command);
            if let Some(result) = job.result.as_ref().filter(|result| !result.finished) {
                let _ = writeln!(text, "  {}", result.message);
            }
        }
        for line in self.summary() {
            let _ = writeln!(text, "{line}");
        }
        text
    }

    fn summary(&self) -> Vec<String> {
        let total = self.jobs.len();
        let finished = self.jobs.iter().filter(|job| job.has_finished()).count();
        let mut lines = vec![format!("{finished} of {total} commands finished")];
        let left = total.saturating_sub(self.done);
        if let Some(reason) = self.stop().filter(|_| left > 0) {
            lines.push(format!("Stopped with {left} not done: {reason}."));
        }
        let repeats: u64 = self.jobs.iter().map(|job| u64::from(job.repeats)).sum();
        if repeats > 0 && self.phase != Phase::Refused {
            lines.push(format!("Runs that were repeated at no cost: {repeats}."));
        }
        if let Some(preemptions) = self.preemptions() {
            lines.push(format!(
                "Runs that were preempted and repeated: {preemptions}."
            ));
        }
        // The master remembers the later ones.
        if let Some(index) = self.jobs.iter().rposition(Job::has_failed) {
            let command = self.hints.command("why", &self.name(index));
            lines.push(format!("`{command}` shows why a command failed."));
        } else if let Some(index) = self.jobs.iter().rposition(Job::has_finished) {
            let command = self.hints.command("logs", &self.name(index));
            lines.push(format!("`{command}` shows the output of a command."));
        }
        if total > REMEMBERED_TASKS && self.hints.log.is_none() {
            lines.push(format!(
                "Without --log, that works only for the last {REMEMBERED_TASKS} commands. The output \
                 of the others is on their hosts: run `find WORK_DIR -name 'NAME.*'` there."
            ));
        }
        lines
    }
}
