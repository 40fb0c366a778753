//! Makes the task of a command.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use messages::v1::command_info::Uri;
use messages::v1::environment::Variable;
use messages::v1::{DurationInfo, Environment, KillPolicy, Label, TaskInfo, TaskState};
use model::claims::make_preemptible;
use model::image_container::{any_container, mesos_container};
use model::image_rules::{ImageRules, USER_LABEL};
use model::sandbox::{SHARE_EXECUTOR_LABEL, TASK_FILES_URI};
use serde_json::json;

use super::ImageLookup;
use super::job::Job;
use crate::definition::{Script, Settings};
use crate::ended::{Cause, Circumstances, Ended};
use crate::shell;
use crate::template::{DECIMAL_VARIABLE, INPUT_VARIABLE, PLACEHOLDER};

/// The variable with the command's number, from 1.
const NUMBER_VARIABLE: &str = "MESOS_COMMAND_NUMBER";

/// Exit status of a command that can't enter `--workdir`, as with systemd.
const NO_WORKDIR: u8 = 200;

/// The name of a script in its sandbox. Its own could be that of the output.
const SCRIPT_FILE: &str = "script";

/// The settings of all tasks. They are not stored, since variables may be secret.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Launch {
    pub(super) settings: Settings,
    /// The shell command of all tasks, if they differ only in their input.
    pub(super) template: Option<String>,
    /// Whether the tasks ask to share executors.
    pub(super) shares_executors: bool,
}

impl Launch {
    /// Returns the text that the shell gets for a command.
    pub(super) fn script(&self, job: &Job) -> String {
        let (settings, command) = (
            &self.settings,
            self.template.as_ref().unwrap_or(&job.command),
        );
        let script = format!("\"$MESOS_SANDBOX/{SCRIPT_FILE}\"");
        let command = match (
            settings.shell.as_deref().map(shell::argument),
            &settings.script,
        ) {
            (Some(shell), Some(_)) => format!("exec {shell} {script} {command}"),
            (None, Some(_)) => format!("exec {script} {command}"),
            (Some(shell), None) => format!("exec {shell} -c {}", shell::argument(command)),
            (None, None) => command.clone(),
        };
        match settings.workdir.as_deref().map(shell::argument) {
            Some(workdir) => format!("cd {workdir} || exit {NO_WORKDIR}; {command}"),
            None if !settings.uses_sandbox() => command,
            None if settings.image.is_some() => format!("cd \"$MESOS_SANDBOX\" || exit; {command}"),
            // A shared executor starts this form without a shell.
            None if is_one_call(&command) => format!("exec {command}"),
            None => command,
        }
    }

    /// Adds all settings to the task of the command with this number.
    pub(super) fn complete(
        &self,
        task: &mut TaskInfo,
        number: usize,
        job: &Job,
        lookup: &ImageLookup,
    ) {
        let variable = |(name, value): (&str, &String)| Variable {
            name: name.to_owned(),
            value: Some(value.clone()),
            ..Variable::default()
        };
        let (settings, number) = (&self.settings, number.to_string());
        let home = settings
            .home
            .iter()
            .filter(|_| !settings.env.0.contains_key("HOME"));
        let given = settings
            .env
            .0
            .iter()
            .map(|(name, value)| (name.as_str(), value));
        let given = home.map(|it| ("HOME", it)).chain(given);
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
            .extend(settings.upload.as_ref().map(|it| it.uri()));
        command.user.clone_from(&settings.user);
        if let Some(script) = &settings.script {
            command.uris.push(Uri {
                value: TASK_FILES_URI.to_owned(),
                ..Uri::default()
            });
            task.data = Some(script_file(script).into());
        }
        if let Some(words) = &settings.arguments {
            let filled = words.iter().map(|word| match &job.input {
                Some(input) => word.replace(PLACEHOLDER, input),
                None => word.clone(),
            });
            (command.shell, command.value) = (Some(false), None);
            command.arguments = filled.collect();
        }
        if let Some(written) = &settings.image {
            let image = &lookup.name(written);
            if lookup.is_pending() {
                extensions::task::mark_lookup(&mut task.labels);
            }
            if settings.is_confined {
                task.container = Some(mesos_container(image));
                add_label(task, USER_LABEL, "");
            } else {
                task.container = Some(any_container(image));
            }
            ImageRules::Docker.mark(task);
        }
        let duration = |time: Duration| DurationInfo {
            nanoseconds: time.as_nanos().try_into().unwrap_or(i64::MAX),
        };
        task.max_completion_time = settings.timeout.map(duration);
        task.kill_policy = settings.grace.map(|time| KillPolicy {
            grace_period: Some(duration(time)),
        });
        extensions::results::mark_command(&mut task.labels);
        if self.shares_executors && job.may_share() {
            add_label(task, SHARE_EXECUTOR_LABEL, "true");
        }
        if !settings.forbids_preemption {
            make_preemptible(task);
        }
    }
}

/// Returns the task's data from which the agent's fetcher writes a script.
fn script_file(script: &Script) -> Vec<u8> {
    let base64 = BASE64_STANDARD.encode(&script.text);
    let file = json!({"path": SCRIPT_FILE, "mode": 0o755, "base64": base64, "has_secret": false});
    json!({"files": [file]}).to_string().into_bytes()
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
        (Ended::Failed { .. }, Some(workdir)) if details.exit_code == Some(NO_WORKDIR) => (
            failed(format!("Can't enter --workdir '{workdir}'")),
            Cause::Launch,
        ),
        _ => (end.clone(), details.cause),
    }
}
