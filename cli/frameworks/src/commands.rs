//! Runs commands until they end, as many in parallel as the cluster has room for.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use daemon::flags::{Flag, Flags, Program, Secret};
use messages::v1::container_info::{self, DockerInfo, MesosInfo};
use messages::v1::environment::Variable;
use messages::v1::{ContainerInfo, Environment, Image, Label, TaskInfo, TaskState, image};
use model::image_rules::ImageRules;
use model::sandbox::SHARE_EXECUTOR_LABEL;
use model::task_state::TaskStateExt as _;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::ended::Ended;
use crate::flags::COMMON;
use crate::plan::{Needs, Plan, Run, Tally, program};
use crate::shell;
use crate::tasks::{Task, Tasks};

/// Number of commands above which they share executors by default.
const LARGE_BATCH: usize = 100;
/// Number of a framework's ended tasks that a master remembers by default.
const REMEMBERED_TASKS: usize = 1000;

/// The commands and their results.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Commands {
    /// Beginning of the names of the tasks.
    #[serde(default = "default_prefix")]
    prefix: String,
    needs: Needs,
    /// Maximum number of runs of a command.
    attempts: u32,
    /// Maximum number of commands that run at the same time. `None` for as many as there is room for.
    at_most: Option<usize>,
    jobs: Vec<Job>,
    /// Indexes in `jobs` of the commands without a result.
    waiting: VecDeque<usize>,
    /// Number of commands with a result.
    done: usize,
    /// Number of those that have failed. [`Self::set`] counts those of a stored state.
    #[serde(skip)]
    failed: usize,
    /// The Docker image in which the commands run.
    #[serde(skip)]
    image: Option<String>,
    /// The words that replace the image's command, as with `docker run`. `None` for shell commands.
    #[serde(skip)]
    arguments: Option<Vec<String>>,
    /// The commands' variables. They may be secret, so they are not stored.
    #[serde(skip)]
    env: BTreeMap<String, String>,
    /// Whether the tasks ask to share executors.
    #[serde(skip)]
    shares_executors: bool,
}

/// A command.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Job {
    command: String,
    failures: u32,
    /// Host of the last run.
    host: Option<String>,
    result: Option<JobResult>,
}

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct JobResult {
    finished: bool,
    message: String,
}

/// The error that the stored state belongs to other commands.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("--state belongs to {stored} different commands; use another file for these {given}")]
pub struct OtherCommands {
    stored: usize,
    given: usize,
}

impl Commands {
    /// Sets the commands of a new plan. An existing plan must have the same ones.
    ///
    /// # Errors
    ///
    /// [`OtherCommands`] if an existing plan has different commands.
    pub fn set(
        &mut self,
        commands: Vec<String>,
        needs: Needs,
        attempts: u32,
    ) -> Result<(), OtherCommands> {
        self.needs = needs;
        self.attempts = attempts;
        let results = self.jobs.iter().flat_map(|job| &job.result);
        self.failed = results.filter(|result| !result.finished).count();
        if self.jobs.is_empty() {
            self.waiting = (0..commands.len()).collect();
            let job = |command| Job {
                command,
                failures: 0,
                host: None,
                result: None,
            };
            self.jobs = commands.into_iter().map(job).collect();
            return Ok(());
        }
        let known = self.jobs.iter().map(|job| &job.command);
        if known.eq(commands.iter()) {
            return Ok(());
        }
        Err(OtherCommands {
            stored: self.jobs.len(),
            given: commands.len(),
        })
    }

    /// Returns whether every command has succeeded.
    pub fn succeeded(&self) -> bool {
        let succeeded = |job: &Job| job.result.as_ref().is_some_and(|result| result.finished);
        self.jobs.iter().all(succeeded)
    }

    /// Returns a line for each command with its result, host and text.
    pub fn table(&self) -> String {
        let mut text = String::new();
        for (index, job) in self.jobs.iter().enumerate() {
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
        let finished = self
            .jobs
            .iter()
            .filter(|job| job.result.as_ref().is_some_and(|result| result.finished))
            .count();
        let _ = writeln!(text, "{finished} of {} commands finished", self.jobs.len());
        let _ = match finished == self.jobs.len() {
            true => writeln!(text, "`mesos logs NAME` shows the output of a command."),
            false => writeln!(text, "`mesos why NAME` shows why a command failed."),
        };
        if self.jobs.len() > REMEMBERED_TASKS {
            let _ = writeln!(
                text,
                "By default, the master remembers only the last {REMEMBERED_TASKS} commands. The output \
                 of the others is on their hosts: run `find WORK_DIR -name 'NAME.*'` there."
            );
        }
        text
    }

    /// Returns the command in the arguments: a program with its arguments if several words follow `--`, and
    /// otherwise the words of a shell command.
    fn command_of(&self, words: &[String], flags: &Flags) -> String {
        let (joined, quoted) = (words.join(" "), shell::quote(words));
        match self.jobs.first().map(|job| &job.command) {
            // The state of an earlier version must still match its command line.
            Some(stored) if [&joined, &quoted].contains(&stored) => stored.clone(),
            _ if flags.is_rest_verbatim() && words.len() > 1 => quoted,
            _ => joined,
        }
    }

    /// Returns the name of a command's tasks.
    fn name(&self, index: usize) -> String {
        format!("{}-{}", self.prefix, index + 1)
    }

    fn index(&self, task: &Task) -> Option<usize> {
        let number = task.name.strip_prefix(self.prefix.as_str())?;
        let number: usize = number.strip_prefix('-')?.parse().ok()?;
        number.checked_sub(1)
    }
}

/// Parses `NAME=VALUE`, or a JSON object of names and values.
fn parse_env(text: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let env = match text.trim_start().starts_with('{') {
        true => serde_json::from_str(text).ok(),
        false => text
            .split_once('=')
            .map(|(name, value)| BTreeMap::from([(name.to_owned(), value.to_owned())])),
    };
    env.filter(|env| !env.contains_key(""))
        .ok_or(r#"Invalid --env: write NAME=VALUE, or {"A": "1", "B": "2"} for several"#)
}

/// Returns a container that runs in Docker, or in the Mesos containerizer on an agent without Docker.
fn container(name: &str) -> ContainerInfo {
    let image = Image {
        r#type: image::Type::Docker.into(),
        docker: Some(image::Docker {
            name: name.to_owned(),
            ..image::Docker::default()
        }),
        ..Image::default()
    };
    ContainerInfo {
        r#type: container_info::Type::Docker.into(),
        docker: Some(DockerInfo {
            image: name.to_owned(),
            ..DockerInfo::default()
        }),
        mesos: Some(MesosInfo { image: Some(image) }),
        ..ContainerInfo::default()
    }
}

fn default_prefix() -> String {
    "command".to_owned()
}

impl Plan for Commands {
    const PROGRAM: Program = Program {
        arguments: "[SHELL_COMMAND | -- PROGRAM [ARGUMENT...]]",
        ..program("mesos-run", &[FLAGS, COMMON])
    };
    const RUNS_FOREVER: bool = false;
    const IS_BATCH: bool = true;

    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn std::error::Error>> {
        self.image = flags.get("image")?;
        let commands = match (flags.get::<Option<PathBuf>>("commands")?, flags.rest()) {
            (Some(path), []) => shell::read(&path)
                .map_err(|error| format!("Can't read '{}': {error}", path.display()))?,
            (None, words)
                if self.image.is_some() && (words.is_empty() || flags.is_rest_verbatim()) =>
            {
                self.arguments = Some(words.to_vec());
                vec![self.command_of(words, flags)]
            }
            (None, words) if !words.is_empty() => vec![self.command_of(words, flags)],
            _ => return Err("Give either a command, or a file of --commands".into()),
        };
        let resources: String = flags.get("resources")?;
        let attempts: u32 = flags.get("attempts")?;
        self.at_most = flags.get("at_most")?;
        if self.at_most == Some(0) {
            return Err("--at_most=0 would run nothing: give 1 or more, or leave it out".into());
        }
        let env: Option<String> = flags.get("env")?;
        self.env = env
            .as_deref()
            .map(parse_env)
            .transpose()?
            .unwrap_or_default();
        let shares: Option<bool> = flags.get("share_executors")?;
        self.shares_executors =
            commands.len() > 1 && shares.unwrap_or(commands.len() > LARGE_BATCH);
        let name: Option<String> = flags.get("name")?;
        self.prefix = name.unwrap_or_else(default_prefix);
        Ok(self.set(commands, resources.try_into()?, attempts)?)
    }

    fn report(&self) -> (String, bool) {
        (self.table(), self.succeeded())
    }

    fn tally(&self, tasks: &Tasks) -> Option<Tally> {
        (self.jobs.len() > 1).then_some(Tally {
            total: self.jobs.len(),
            done: self.done,
            failed: self.failed,
            running: tasks.len(),
        })
    }

    fn shows_output(&self) -> bool {
        self.jobs.len() == 1
    }

    fn complete(&self, task: &mut TaskInfo) {
        let variable = |(name, value): (&String, &String)| Variable {
            name: name.clone(),
            value: Some(value.clone()),
            ..Variable::default()
        };
        if let Some(command) = task.command.as_mut().filter(|_| !self.env.is_empty()) {
            command.environment = Some(Environment {
                variables: self.env.iter().map(variable).collect(),
            });
        }
        if let Some(image) = &self.image {
            task.container = Some(container(image));
            ImageRules::Docker.mark(task);
        }
        if let Some((command, words)) = task.command.as_mut().zip(self.arguments.clone()) {
            (command.shell, command.value, command.arguments) = (Some(false), None, words);
        }
        if self.shares_executors {
            task.labels.get_or_insert_default().labels.push(Label {
                key: SHARE_EXECUTOR_LABEL.to_owned(),
                value: Some("true".to_owned()),
            });
        }
    }

    fn wanted(&self, tasks: &Tasks, now: Duration) -> Vec<Run> {
        self.each_wanted(tasks, now).collect()
    }

    fn each_wanted(&self, tasks: &Tasks, _now: Duration) -> impl Iterator<Item = Run> {
        let run = |index: &usize| {
            let job = self.jobs.get(*index)?;
            let name = self.name(*index);
            let is_running = tasks.of(&name).next().is_some();
            (!is_running).then(|| Run {
                name,
                command: job.command.clone(),
                needs: self.needs.clone(),
            })
        };
        let running = tasks.len();
        let room = self
            .at_most
            .map_or(usize::MAX, |most| most.saturating_sub(running));
        // Unless a command waits for another attempt, the running ones are exactly the first ones.
        let is_idle = |index: &usize| tasks.of(&self.name(*index)).next().is_none();
        let start = match self.waiting.get(running).is_some_and(is_idle) {
            true => running,
            false => 0,
        };
        let order = self
            .waiting
            .range(start..)
            .chain(self.waiting.range(..start));
        let idle = self.waiting.len().saturating_sub(running);
        order.filter_map(run).take(room.min(idle))
    }

    fn needs(&self) -> Vec<&Needs> {
        self.jobs.first().map(|_| &self.needs).into_iter().collect()
    }

    fn ended(&mut self, task: &Task, end: &Ended, _now: Duration) {
        let attempts = self.attempts;
        let Some(index) = self.index(task) else {
            return;
        };
        let Some(job) = self.jobs.get_mut(index) else {
            return;
        };
        job.host = Some(task.host.clone());
        let result = match end {
            Ended::Finished => JobResult {
                finished: true,
                message: String::new(),
            },
            Ended::Failed { state, message } => {
                job.failures += 1;
                if job.failures < attempts {
                    return;
                }
                JobResult {
                    finished: false,
                    message: match state {
                        TaskState::TaskFailed => message.clone(),
                        _ => format!("{}: {message}", state.name()),
                    },
                }
            }
            // The command runs again. A lost task does not count as a failure.
            Ended::Lost { .. } => return,
        };
        let has_failed = !result.finished;
        if job.result.replace(result).is_none() {
            self.done += 1;
            self.failed += usize::from(has_failed);
        }
        // The running commands are near the front.
        if let Ok(position) = self.waiting.binary_search(&index) {
            self.waiting.remove(position);
        }
    }

    fn is_over(&self, tasks: &Tasks) -> bool {
        self.done == self.jobs.len() && tasks.is_empty()
    }
}

const FLAGS: &[Flag] = &[
    Flag::path(
        "commands",
        "File with one shell command per line, to run instead of the arguments. Empty\n\
         lines and lines that start with '#' are ignored. A backslash at the end\n\
         continues a line.",
    ),
    Flag::text(
        "image",
        "Image in which to run the commands, with Docker if the agent has it. As with\n\
         docker run, the words after -- replace the image's command. A shell command\n\
         needs /bin/sh in the image.",
    ),
    Flag::text(
        "env",
        "Variable for the commands, as NAME=VALUE, or several as a JSON object.",
    )
    .secret(Secret::All),
    Flag::text("resources", "Resources of each command.").default("cpus:0.1;mem:32"),
    Flag::integer("attempts", "Maximum number of attempts for each command.").default("1"),
    Flag::integer(
        "at_most",
        "Maximum number of commands to run at the same time. By default, as many as the\n\
         cluster can hold.",
    ),
    Flag::bool(
        "share_executors",
        "Run many commands in one container where the agent does not isolate them, which\n\
         is much faster for short ones. By default, for more than 100 commands.",
    ),
];

#[cfg(test)]
mod tests {
    use messages::v1::Offer;

    use super::*;

    const NOW: Duration = Duration::ZERO;

    fn commands(attempts: u32) -> Commands {
        let mut commands = Commands::default();
        let texts = ["a", "b"].map(str::to_owned).to_vec();
        commands.set(texts, Needs::default(), attempts).unwrap();
        commands
    }

    fn failed() -> Ended {
        Ended::Failed {
            state: TaskState::TaskFailed,
            message: "Command exited with status 1".to_owned(),
        }
    }

    /// Launches all wanted tasks and returns them.
    fn launch(commands: &Commands, tasks: &mut Tasks) -> Vec<Task> {
        let wanted = commands.wanted(tasks, NOW);
        for run in wanted {
            tasks.add(&run.name, &Offer::default(), NOW);
        }
        assert_eq!(commands.wanted(tasks, NOW), [], "each is launched once");
        tasks.clear()
    }

    #[test]
    fn each_command_runs_until_it_ends() {
        let mut commands = commands(1);
        let mut tasks = Tasks::default();
        let [a, b] = &launch(&commands, &mut tasks)[..] else {
            panic!()
        };
        commands.ended(a, &Ended::Finished, NOW);
        assert!(!commands.is_over(&tasks));
        commands.ended(b, &failed(), NOW);
        assert!(commands.is_over(&tasks) && !commands.succeeded());
        let report = commands.table();
        assert!(report.contains("  Command exited with status 1"));
        assert!(report.contains("1 of 2 commands finished\n"));
    }

    #[test]
    fn only_failures_count_as_attempts() {
        let mut commands = commands(2);
        let mut tasks = Tasks::default();
        let lost = Ended::Lost {
            state: TaskState::TaskGone,
            message: String::new(),
        };
        for end in [&lost, &lost, &failed(), &failed()] {
            let all = launch(&commands, &mut tasks);
            assert_eq!(all.len(), 2);
            all.iter().for_each(|task| commands.ended(task, end, NOW));
        }
        assert!(commands.is_over(&tasks));
    }

    #[test]
    fn a_state_belongs_to_its_commands() {
        let mut commands = commands(1);
        let mut set = |texts: &[&str]| {
            let texts = texts.iter().map(|&text| text.to_owned()).collect();
            commands.set(texts, Needs::default(), 1)
        };
        assert_eq!(set(&["a", "b"]), Ok(()));
        assert!(set(&["a", "c"]).is_err());
    }
}
