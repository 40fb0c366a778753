//! Chronos' JSON, of its versions 2 and 3.

mod container;
mod update;
mod zone;

use std::collections::BTreeMap;
use std::time::Duration;

use scheduler_core::Timestamp;
use scheduler_core::spec::{
    Command, Cron, EnvValue, Fetch, Job, Kind, Repeat, Resources, Schedule, Spec, Task, Trigger,
};
use scheduler_core::state::Workload;
use serde_json::{Value, json};

pub use update::update;

use crate::field::Field;
use crate::marathon::container::{artifact, fetch};
use crate::marathon::without_nulls;
use crate::marathon::write_app::{self, extended};
use crate::{Definitions, Finding, Settings, constraints, written};

/// The keys of an exported job that describe its state.
const STATE_KEYS: &[&str] = &[
    "errorCount",
    "errorsSinceLastSuccess",
    "lastError",
    "lastSuccess",
    "successCount",
];

/// The texts that are only stored and shown.
const NOTES: [&str; 3] = ["description", "owner", "ownerName"];

/// Chronos' delay before a retry.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The schedule that Chronos gives a job with neither one nor parents.
const ONCE: &str = "R1//PT24H";

/// Reads a job.
///
/// # Errors
///
/// Returns the mistakes.
pub fn read_job(value: &Value) -> Result<Definitions, Vec<Finding>> {
    Settings::default().read_job(value)
}

impl Settings {
    /// Reads a job as [`read_job`] does, with these settings.
    ///
    /// # Errors
    ///
    /// Returns the mistakes.
    pub fn read_job(&self, value: &Value) -> Result<Definitions, Vec<Finding>> {
        self.collect(value, add_job)
    }
}

pub(crate) fn add_job(job: &Field<'_>, found: &mut Definitions) {
    let name = job.get("name").required().gives("name").name();
    job.skip(STATE_KEYS);
    job.get("async")
        .only_echo_flag("a run ends when its command does");
    for key in ["executor", "executorFlags", "taskInfoData"] {
        job.get(key).forbid("custom executors are not supported");
    }
    job.get("dataProcessingJobType")
        .only_echo_flag("processed elements are not counted");
    let limit = |key| {
        let field = job.get(key);
        (!field.is_blank())
            .then(|| field.duration())?
            .filter(|it| !it.is_zero())
    };
    job.get("epsilon").echo_text();
    let task = task(job);
    // Chronos appends them to a shell command, without semicolons.
    let arguments = job.get("arguments").texts().join(" ").replace(';', "");
    let is_shell = matches!(task.command, Command::Shell(_));
    let settings = Job {
        is_one_off: false,
        stopped: false,
        arguments: Some(arguments).filter(|it| is_shell && !it.trim().is_empty()),
        trigger: trigger(job),
        retries: job.get("retries").gives("retries").whole().unwrap_or(2),
        retry_delay: RETRY_DELAY,
        time_limit: limit("maxCompletionTime"),
        max_lateness: limit("epsilon"),
        concurrent: job.get("concurrent").is_on(),
        resume: false,
        disabled: job.get("disabled").is_on(),
        soft_error: job.get("softError").is_on(),
        high_priority: job.get("highPriority").is_on(),
    };
    let notes = NOTES
        .iter()
        .filter_map(|key| Some((key.to_string(), job.get(key).filled()?)));
    let spec = Spec {
        task,
        kind: Kind::Job(settings),
        notes: notes.collect(),
        concealed: [].into(),
    };
    found.add(job, name, spec, definition);
}

/// Returns a repeat of ISO 8601 if the expression looks like one, and else a cron schedule.
pub(crate) fn schedule(expression: &str, zone: Option<String>) -> Schedule {
    let expression = expression.trim().to_owned();
    match expression.starts_with('R')
        || !expression.contains([' ', '@']) && expression.contains('/')
    {
        true => Schedule::Repeat(Repeat { expression, zone }),
        false => Schedule::Cron(Cron { expression, zone }),
    }
}

fn trigger(job: &Field<'_>) -> Trigger {
    let (field, parents) = (job.get("schedule").gives("trigger"), job.get("parents"));
    let zone = job.get("scheduleTimeZone");
    if let Some(expression) = field.filled() {
        parents.forbid("can't be combined with 'schedule'");
        let name = zone.echo_text().filled();
        let name = name.as_deref().map(zone::from_java);
        return Trigger::Schedule(schedule(&expression, name));
    }
    if zone.value != "null" {
        zone.ignore("the job has no schedule");
    }
    if !parents.is_blank() {
        return Trigger::Parents(
            parents
                .gives("trigger")
                .items()
                .filter_map(|it| it.name())
                .collect(),
        );
    }
    if !field.is_set() && parents.is_set() {
        parents.refuse("must name a job");
    }
    match field.is_set() {
        true => Trigger::Manual,
        false => Trigger::Schedule(schedule(ONCE, None)),
    }
}

/// Reads the command, and the file with it if it is an address.
fn command(job: &Field<'_>) -> (Command, Option<Fetch>) {
    let text = job.get("command").gives("command").echo_text().filled();
    let (shell, list) = (job.get("shell"), job.get("arguments"));
    shell.echo(shell.flag());
    list.echo(Some(list.texts()));
    let command = match (text, shell.flag().unwrap_or(true), list.texts()) {
        (Some(uri), ..) if is_address(&uri) => {
            let file = uri.rsplit('/').next().unwrap_or_default();
            let command = Command::Shell(format!("'./{}'", file.replace('\'', r"'\''")));
            let executable = true;
            return (
                command,
                Some(Fetch {
                    uri,
                    executable,
                    ..Fetch::default()
                }),
            );
        }
        (Some(text), true, _) => Command::Shell(text),
        (Some(program), false, arguments) => Command::Program { program, arguments },
        (None, _, arguments) if arguments.is_empty() => Command::OfImage,
        (None, _, arguments) => Command::Arguments(arguments),
    };
    (command, None)
}

fn is_address(command: &str) -> bool {
    let scheme = command.split_once("://").map(|it| it.0);
    matches!(scheme, Some("http" | "https" | "ftp" | "ftps"))
}

fn files(job: &Field<'_>) -> Vec<Fetch> {
    let (list, uris) = (job.get("fetch"), job.get("uris"));
    let mut shown = Vec::new();
    for item in list.items() {
        shown.push(write_file(&artifact(&item)));
        item.get("destPath").echo_text();
    }
    list.echo(Some(shown));
    uris.echo(Some(uris.texts()));
    fetch(job, |uri| Fetch {
        uri,
        extract: true,
        ..Fetch::default()
    })
}

fn variables(job: &Field<'_>) -> BTreeMap<String, EnvValue> {
    let read = |it: Field<'_>| {
        let (name, value) = (it.get("name").required().text(), it.get("value").text());
        Some((name?, value.unwrap_or_default()))
    };
    let list = job.get("environmentVariables").gives("env");
    let pairs = Vec::from_iter(list.items().filter_map(read));
    let written = pairs
        .iter()
        .map(|(name, value)| json!({"name": name, "value": value}));
    list.echo(Some(Value::from_iter(written)));
    let variable = |(name, value)| (name, EnvValue::Text(value));
    pairs.into_iter().map(variable).collect()
}

fn task(job: &Field<'_>) -> Task {
    // Chronos replaces 0 by its default.
    let amount = |key, default| {
        let field = job.get(key).gives(&format!("resources/{key}"));
        field.number().filter(|it| *it != 0.0).unwrap_or(default)
    };
    let (command, program) = command(job);
    Task {
        command,
        resources: Resources {
            cpus: amount("cpus", 0.1),
            mem: amount("mem", 128.0),
            disk: amount("disk", 256.0),
            gpus: job.get("gpus").whole().unwrap_or(0),
        },
        env: variables(job),
        user: job.get("runAsUser").filled(),
        fetch: files(job).into_iter().chain(program).collect(),
        constraints: constraints::read(job),
        ..container::read(&job.get("container"))
    }
}

/// Returns the expression and the zone of a job's schedule, if it has one.
pub(crate) fn schedule_of(job: &Job) -> Option<(&str, Option<&str>)> {
    match &job.trigger {
        Trigger::Schedule(
            Schedule::Cron(Cron { expression, zone })
            | Schedule::Repeat(Repeat { expression, zone }),
        ) => Some((expression, zone.as_deref())),
        Trigger::Manual | Trigger::Parents(_) | Trigger::Deploy(_) => None,
    }
}

/// Writes a job with its counts. Variables with secrets are left out, as Chronos has no form for them.
pub fn job(workload: &Workload) -> Value {
    let (spec, runs) = (workload.spec(), &workload.runs);
    let time = |time: Option<Timestamp>| time.map(|it| it.to_string()).unwrap_or_default();
    let mut state = json!({
        "name": workload.name,
        "successCount": runs.successes,
        "errorCount": runs.errors,
        "errorsSinceLastSuccess": runs.errors_since_success,
        "lastSuccess": time(runs.last_success),
        "lastError": time(runs.last_error),
        "disabled": (runs.remaining == Some(0) && runs.active.is_empty()).then_some(true),
    });
    if let Some(Trigger::Schedule(schedule)) = spec.job().map(|it| &it.trigger)
        && let Schedule::Repeat(rest) = runs.rest_of(schedule)
    {
        state = extended(state, json!({"schedule": rest.expression}));
    }
    extended(written::restore(definition(spec), spec), state)
}

/// Writes a job from its model alone.
pub(crate) fn definition(spec: &Spec) -> Value {
    let notes = NOTES.map(|key| (key, spec.notes.get(key).map_or("", String::as_str)));
    let value = extended(json!(BTreeMap::from(notes)), task_fields(&spec.task));
    let Some(job) = spec.job() else {
        return value;
    };
    let (expression, zone) = schedule_of(job).unwrap_or_default();
    let trigger = match &job.trigger {
        Trigger::Parents(parents) => json!({"parents": parents}),
        _ => json!({"schedule": expression, "scheduleTimeZone": zone.unwrap_or_default()}),
    };
    let settings = json!({
        "retries": job.retries,
        "maxCompletionTime": write_app::seconds(job.time_limit.unwrap_or_default()),
        "epsilon": job.max_lateness.map(|it| format!("PT{}S", it.as_secs_f64())),
        "concurrent": job.concurrent,
        "disabled": job.disabled,
        "softError": job.soft_error,
        "highPriority": job.high_priority,
        "async": false,
        "dataProcessingJobType": false,
        "executor": "",
        "executorFlags": "",
        "taskInfoData": "",
    });
    extended(extended(value, trigger), settings)
}

fn write_file(file: &Fetch) -> Value {
    without_nulls(json!({
        "uri": file.uri,
        "extract": file.extract,
        "executable": file.executable,
        "cache": file.cache,
        "output_file": file.destination,
    }))
}

fn task_fields(task: &Task) -> Value {
    let (command, arguments) = match &task.command {
        Command::OfImage => ("", &[][..]),
        Command::Shell(text) => (text.as_str(), &[][..]),
        Command::Arguments(arguments) => ("", &arguments[..]),
        Command::Program { program, arguments } => (program.as_str(), &arguments[..]),
    };
    let variables = task.env.iter().filter_map(|(name, value)| match value {
        EnvValue::Text(value) => Some(json!({"name": name, "value": value})),
        EnvValue::Secret(_) => None,
    });
    json!({
        "command": command,
        "shell": matches!(task.command, Command::Shell(_)),
        "arguments": arguments,
        "container": container::write(task),
        "cpus": task.resources.cpus,
        "mem": task.resources.mem,
        "disk": task.resources.disk,
        "gpus": (task.resources.gpus > 0).then_some(task.resources.gpus),
        "environmentVariables": variables.collect::<Value>(),
        "runAsUser": task.user.as_deref().unwrap_or_default(),
        "uris": [],
        "fetch": task.fetch.iter().map(write_file).collect::<Value>(),
        "constraints": constraints::write(&task.constraints, "EQUALS"),
    })
}
