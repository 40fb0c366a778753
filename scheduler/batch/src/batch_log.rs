//! The log of a batch: a table with tabs, which has a line for each command with a result.
//!
//! Its last columns lead to the command's sandbox, so `mesos logs` and `mesos why` need no help from the
//! master's memory of ended tasks.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use extensions::ends::{Details, Exit};
use jiff::Timestamp;
use messages::v1::{AgentId, ExecutorId, FrameworkId, Task, TaskId, TaskState, TaskStatus};
use serde::{Deserialize, Serialize};

/// The start of a log of any version.
pub const MARK: &str = "# mesos run, log format ";

/// The first two lines: the version and the columns.
pub const HEAD: &str = "# mesos run, log format 1\n\
    name\tresult\texit\thost\tstart\tseconds\tattempts\trepeats\tcommand\tmessage\t\
    task\tframework\tagent\texecutor\n";

/// Stands for a value that is missing.
const NONE: &str = "-";

/// The result of a command. It is displayed as its line of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub(crate) name: String,
    pub(crate) finished: bool,
    pub(crate) host: String,
    pub(crate) attempts: u32,
    /// Number of runs that cost no attempt.
    pub(crate) repeats: u32,
    pub(crate) command: String,
    /// The reason of a failure.
    pub(crate) message: String,
    pub(crate) exit_code: Option<u8>,
    /// `None` if the task was lost, or an earlier release has run it.
    pub(crate) run: Option<LastRun>,
}

/// The IDs and times of a command's last task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    /// The task's ID.
    pub task: String,
    /// The ID of its framework.
    pub framework: String,
    /// The ID of its agent.
    pub agent: String,
    /// The executor that it has shared.
    pub executor: Option<String>,
    /// Time of the launch, since 1970.
    pub start_millis: u64,
    /// Time from the launch to the end.
    pub millis: u64,
}

/// Returns the result of the command with this name or number. `None` if the log has none.
///
/// # Errors
///
/// If the file can't be read, or is no log of this format.
pub fn find(path: &Path, name: &str) -> io::Result<Option<Record>> {
    let mut file = BufReader::new(File::open(path)?);
    let mut head = Vec::new();
    let length = HEAD.len() as u64;
    file.by_ref().take(length).read_to_end(&mut head)?;
    if head != HEAD.as_bytes() {
        return Err(io::Error::other(match head.starts_with(MARK.as_bytes()) {
            true => "it has the format of another release, or was edited",
            false => "it is no --log of `mesos run`",
        }));
    }
    for (line, number) in file.lines().zip(3u64..) {
        let line = line?;
        let own = line.split('\t').next().unwrap_or_default();
        if own == name || own.rsplit('-').next() == Some(name) {
            let damaged = || io::Error::other(format!("line {number} is damaged"));
            return Record::parse(&line).map(Some).ok_or_else(damaged);
        }
    }
    Ok(None)
}

/// Parses a whole log. A last line without its end is left out.
///
/// # Errors
///
/// If the log has another format, or a damaged line.
pub fn parse(log: &str) -> io::Result<Vec<Record>> {
    let lines = (log.strip_prefix(HEAD))
        .ok_or_else(|| io::Error::other("the log has the format of another release"))?;
    let whole = lines
        .split_inclusive('\n')
        .filter_map(|line| line.strip_suffix('\n'));
    let records: Option<_> = whole.map(Record::parse).collect();
    records.ok_or_else(|| io::Error::other("the log is damaged"))
}

impl Record {
    /// Returns the command's name, such as `build-7`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns its last task, unless that was lost or an earlier release has run it.
    pub const fn run(&self) -> Option<&LastRun> {
        self.run.as_ref()
    }

    /// Returns whether the command has used up its attempts.
    pub const fn has_failed(&self) -> bool {
        !self.finished
    }

    /// Returns the command's last task, as far as needed to find its files and explain its end.
    pub fn task(&self) -> Option<Task> {
        let run = self.run.clone()?;
        let state = match self.finished {
            true => TaskState::TaskFinished,
            false => TaskState::TaskFailed,
        };
        let task_id = TaskId { value: run.task };
        let mut labels = None;
        let details = Details {
            exit: self.exit_code.map(Exit::Status),
            ..Details::default()
        };
        details.add_to(&mut labels);
        let status = TaskStatus {
            labels,
            task_id: task_id.clone(),
            state: state.into(),
            message: Some(self.message.clone()),
            executor_id: run.executor.map(|value| ExecutorId { value }),
            ..TaskStatus::default()
        };
        Some(Task {
            name: self.name.clone(),
            task_id,
            framework_id: FrameworkId {
                value: run.framework,
            },
            agent_id: AgentId { value: run.agent },
            state: state.into(),
            statuses: vec![status],
            ..Task::default()
        })
    }

    /// Returns lines for people with the command, and the place and time of its last run.
    pub fn describe(&self) -> String {
        let (command, host) = (&self.command, &self.host);
        let when = self.run.as_ref().map_or_else(String::new, |run| {
            format!(" at {}, for {} seconds", run.start(), run.seconds())
        });
        let (attempts, repeats) = (self.attempts, self.repeats);
        format!(
            "Command: {command}\nLast run: on {host}{when}. Attempts: {attempts}, repeats: {repeats}\n"
        )
    }

    /// Returns the exit status, if the command has one.
    pub const fn exit(&self) -> Option<u8> {
        self.exit_code
    }

    fn parse(line: &str) -> Option<Self> {
        let fields: [&str; 14] = Vec::from_iter(line.split('\t')).try_into().ok()?;
        let [
            name,
            result,
            exit_code,
            host,
            start,
            seconds,
            attempts,
            repeats,
            rest @ ..,
        ] = fields;
        let [command, message, task, framework, agent, executor] = rest;
        let given = |text: &str| (text != NONE).then(|| text.to_owned());
        let run = || {
            let start = start.parse::<Timestamp>().ok()?.as_millisecond();
            Some(LastRun {
                task: given(task)?,
                framework: framework.to_owned(),
                agent: agent.to_owned(),
                executor: given(executor),
                start_millis: start.try_into().ok()?,
                millis: seconds.replace('.', "").parse().ok()?,
            })
        };
        Some(Self {
            name: name.to_owned(),
            finished: result == "finished",
            host: host.to_owned(),
            attempts: attempts.parse().ok()?,
            repeats: repeats.parse().ok()?,
            command: command.to_owned(),
            message: given(message).unwrap_or_default(),
            exit_code: exit_code.parse().ok(),
            run: run(),
        })
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of_run = |field: fn(&LastRun) -> String| self.run.as_ref().map(field);
        let result = if self.finished { "finished" } else { "failed" };
        let fields = [
            Some(self.name.clone()),
            Some(result.to_owned()),
            self.exit().map(|status| status.to_string()),
            Some(self.host.clone()),
            of_run(LastRun::start),
            of_run(LastRun::seconds),
            Some(self.attempts.to_string()),
            Some(self.repeats.to_string()),
            Some(self.command.clone()),
            Some(self.message.clone()),
            of_run(|run| run.task.clone()),
            of_run(|run| run.framework.clone()),
            of_run(|run| run.agent.clone()),
            self.run.as_ref().and_then(|run| run.executor.clone()),
        ];
        let fields = fields.map(|field| match field.filter(|text| !text.is_empty()) {
            Some(text) => text
                .replace('\t', r"\t")
                .replace('\n', r"\n")
                .replace('\r', r"\r"),
            None => NONE.to_owned(),
        });
        writeln!(f, "{}", fields.join("\t"))
    }
}

impl LastRun {
    fn start(&self) -> String {
        let millis = self.start_millis.try_into().unwrap_or_default();
        let start = Timestamp::from_millisecond(millis).unwrap_or_default();
        format!("{start:.3}")
    }

    fn seconds(&self) -> String {
        format!("{}.{:03}", self.millis / 1000, self.millis % 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_leads_to_the_sandbox_of_its_command() {
        let line = "a-b-7\tfailed\t3\thost\t2026-01-02T03:04:05.060Z\t1.050\t2\t1\texit 3\t\
                    Command exited with status 3\ta-b-7.9\tF\tS\tshared-1\n";
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("{HEAD}{line}a-b-8\tfini")).unwrap();
        let mut record = find(file.path(), "7").unwrap().unwrap();
        assert_eq!(record.to_string(), line);
        let text = std::fs::read_to_string(&file).unwrap();
        assert_eq!(parse(&text).unwrap(), [record.clone()]);
        assert_eq!(
            model::sandbox::path(&record.task().unwrap()),
            "/frameworks/F/executors/shared-1/runs/latest/tasks/a-b-7.9"
        );
        assert_eq!(find(file.path(), "a-b-70").unwrap(), None);
        assert!(find(file.path(), "a-b-8").is_err());

        (record.command, record.run) = ("a\tb\nc".to_owned(), None);
        let parsed = Record::parse(record.to_string().trim_end()).unwrap();
        assert_eq!((parsed.command.as_str(), parsed.run), (r"a\tb\nc", None));

        std::fs::write(&file, HEAD.replace("format 1", "format 2")).unwrap();
        let error = find(file.path(), "7").unwrap_err().to_string();
        assert!(error.contains("another release"), "{error}");
    }
}
