//! Makes the task of a command.

use std::collections::BTreeMap;
use std::time::Duration;

use messages::v1::environment::Variable;
use messages::v1::{DurationInfo, Environment, Label, TaskInfo, TaskState};
use model::claims::make_preemptible;
use model::image_container::{any_container, mesos_container};
use model::image_rules::{ImageRules, USER_LABEL};
use model::sandbox::SHARE_EXECUTOR_LABEL;

use super::Setup;
use super::job::Job;
use super::template::{DECIMAL_VARIABLE, INPUT_VARIABLE, PLACEHOLDER};
use crate::ended::{Cause, Circumstances, Ended, exit_status};
use crate::shell;

/// The variable with the command's number, from 1.
const NUMBER_VARIABLE: &str = "MESOS_COMMAND_NUMBER";

/// Exit status of a command that can't enter `--workdir`, as with systemd.
const NO_WORKDIR: u8 = 200;

/// The settings of all tasks. They are not stored, since variables may be secret.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Launch {
    /// The Docker image in which the commands run.
    pub(super) image: Option<String>,
    /// The words that replace the image's command, as with `docker run`. `None` for shell commands.
    pub(super) arguments: Option<Vec<String>>,
    /// The shell command of all tasks, if they differ only in their input.
    pub(super) template: Option<String>,
    /// The shell that runs the commands, unless that is `/bin/sh`.
    pub(super) shell: Option<String>,
    /// Whether the commands get files by `--file`.
    pub(super) has_files: bool,
    /// Whether the commands get or leave files, by `--file` or `--collect`.
    pub(super) uses_sandbox: bool,
    pub(super) env: BTreeMap<String, String>,
    pub(super) timeout: Option<Duration>,
    /// Whether the tasks ask to share executors.
    pub(super) shares_executors: bool,
    /// `--no-preemptible`.
    pub(super) forbids_preemption: bool,
}

impl Launch {
    /// Returns the text that the shell gets for a command.
    pub(super) fn script(&self, job: &Job, workdir: Option<&str>) -> String {
        let command = self.template.as_ref().unwrap_or(&job.command);
        let command = match self.shell.as_deref().map(shell::argument) {
            Some(shell) => format!("exec {shell} -c {}", shell::argument(command)),
            None => command.clone(),
        };
        match workdir.map(shell::argument) {
            Some(workdir) => format!("cd {workdir} || exit {NO_WORKDIR}; {command}"),
            None if !self.uses_sandbox => command,
            None if self.image.is_some() => format!("cd \"$MESOS_SANDBOX\" || exit; {command}"),
            // A shared executor starts this form without a shell.
            None if is_one_call(&command) => format!("exec {command}"),
            None => command,
        }
    }

    /// Adds all settings to the task of the command with this number.
    pub(super) fn complete(&self, task: &mut TaskInfo, number: usize, job: &Job, setup: &Setup) {
        let variable = |(name, value): (&str, &String)| Variable {
            name: name.to_owned(),
            value: Some(value.clone()),
            ..Variable::default()
        };
        let number = number.to_string();
        let given = self.env.iter().map(|(name, value)| (name.as_str(), value));
        let input = job.input.as_ref().map(|input| (INPUT_VARIABLE, input));
        let calculates = self
            .template
            .as_ref()
            .is_some_and(|it| it.contains(DECIMAL_VARIABLE));
        let decimal = job.input.as_ref().filter(|_| calculates);
        let decimal = decimal.and_then(|it| Some(it.trim().parse::<i64>().ok()?.to_string()));
        let decimal = decimal.as_ref().map(|it| (DECIMAL_VARIABLE, it));
        let variables = given
            .chain([(NUMBER_VARIABLE, &number)])
            .chain(input)
            .chain(decimal);
        let command = task.command.get_or_insert_default();
        command.environment = Some(Environment {
            variables: variables.map(variable).collect(),
        });
        command
            .uris
            .extend(setup.upload.as_ref().map(|it| it.uri()));
        if let Some(words) = &self.arguments {
            let filled = words.iter().map(|word| match &job.input {
                Some(input) => word.replace(PLACEHOLDER, input),
                None => word.clone(),
            });
            (command.shell, command.value) = (Some(false), None);
            command.arguments = filled.collect();
        }
        if let Some(image) = &self.image {
            if setup.is_confined {
                task.container = Some(mesos_container(image));
                add_label(task, USER_LABEL, "");
            } else {
                task.container = Some(any_container(image));
            }
            ImageRules::Docker.mark(task);
        }
        task.max_completion_time = self.timeout.map(|time| DurationInfo {
            nanoseconds: time.as_nanos().try_into().unwrap_or(i64::MAX),
        });
        if self.shares_executors && job.may_share() {
            add_label(task, SHARE_EXECUTOR_LABEL, "true");
        }
        if !self.forbids_preemption {
            make_preemptible(task);
        }
    }
}

pub(super) fn label(key: &str, value: &str) -> Label {
    Label {
        key: key.to_owned(),
        value: Some(value.to_owned()),
    }
}

fn add_label(task: &mut TaskInfo, key: &str, value: &str) {
    task.labels
        .get_or_insert_default()
        .labels
        .push(label(key, value));
}

/// Returns whether a shell command only starts a program of its folder.
fn is_one_call(command: &str) -> bool {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || " /._+=,:@%\"${}-".contains(it);
    command.starts_with("./") && command.chars().all(is_plain)
}

/// Returns an end and its cause in the light of the task's settings.
pub(super) fn interpret(
    end: &Ended,
    details: &Circumstances,
    workdir: Option<&str>,
) -> (Ended, Cause) {
    let failed = |message| Ended::Failed {
        state: TaskState::TaskFailed,
        message,
    };
    match (end, workdir) {
        (Ended::Failed { message, .. }, _) if details.is_out_of_time => (
            failed(format!("Reached --timeout: {message}")),
            details.cause,
        ),
        (Ended::Failed { message, .. }, Some(workdir))
            if exit_status(message) == Some(NO_WORKDIR) =>
        {
            (
                failed(format!("Can't enter --workdir '{workdir}'")),
                Cause::Launch,
            )
        }
        _ => (end.clone(), details.cause),
    }
}
