//! `/scheduler` and `/v1/scheduler`: Chronos' API.

use runtime::http::Response;
use scheduler_core::request::{Change, Expect, Request};
use scheduler_core::spec::Trigger;
use scheduler_core::state::{FinishedRun, RunResult, State, Workload};
use scheduler_core::{Name, Timestamp};
use scheduler_formats::chronos;
use serde_json::{Value, json};

use crate::call::{Call, Handled, ok};
use crate::error::Error;
use crate::submission::Reply;

/// Chronos' names of quantiles.
const QUANTILES: [(&str, f64); 5] = [
    ("median", 0.5),
    ("75thPercentile", 0.75),
    ("95thPercentile", 0.95),
    ("98thPercentile", 0.98),
    ("99thPercentile", 0.99),
];

pub(crate) fn serve(call: &Call<'_>, path: &[&str]) -> Handled {
    let state = call.state;
    let name = |path| find(state, path).map(|job| job.name.clone());
    let text = |text: String| Ok(Reply::Now(Response::text(200, text)));
    match (call.method(), path) {
        ("POST" | "PUT", [route @ ("iso8601" | "dependency")]) => store(call, route),
        ("GET", ["jobs"]) => ok(&Value::from_iter(state.jobs().map(chronos::job))),
        ("GET", ["leader"]) => ok(&json!({"leader": call.backend.info().leader})),
        ("GET", ["jobs", "search"]) => search(call),
        ("GET", ["jobs", "summary"]) => {
            ok(&json!({"jobs": Value::from_iter(state.jobs().map(summary))}))
        }
        ("GET", ["job", "stat", path @ ..]) if !path.is_empty() => {
            let job = find(state, path)?;
            let history = job
                .runs
                .history
                .iter()
                .rev()
                .map(|run| run_statistics(job, run));
            ok(&json!({"histogram": histogram(job), "taskStatHistory": Value::from_iter(history)}))
        }
        ("GET", ["job", path @ ..]) => ok(&chronos::job(find(state, path)?)),
        ("PUT", ["job", "success", path @ ..]) if !path.is_empty() => {
            Ok(Reply::after(Request::MarkSuccess(name(path)?), |_, _| {
                Response::json(&"marked as successful")
            }))
        }
        ("PUT", ["job", path @ ..]) => {
            let arguments = call.parameter("arguments")?;
            Ok(Reply::empty_after(Request::Trigger {
                env: Default::default(),
                name: name(path)?,
                arguments,
            }))
        }
        ("DELETE", ["job", path @ ..]) => Ok(Reply::empty_after(
            call.deploy(vec![Change::Remove(name(path)?)])?,
        )),
        ("DELETE", ["task", "kill", path @ ..]) => {
            Ok(Reply::empty_after(Request::KillRuns(name(path)?)))
        }
        ("GET", ["stats", figure])
            if *figure == "mean" || QUANTILES.iter().any(|it| it.0 == *figure) =>
        {
            // Unlike a job's histogram, this list is in seconds.
            let seconds = |job: &Workload| Some(histogram(job).get(figure)?.as_f64()? / 1000.0);
            let entry = |job: &Workload| json!({"time": seconds(job), "jobNameLabel": job.name});
            ok(&Value::from_iter(state.jobs().map(entry)))
        }
        ("GET", ["graph", "csv"]) => {
            let nodes = state
                .jobs()
                .map(|it| format!("node,{},{},{}\n", it.name, status(it), activity(it)));
            text(
                nodes
                    .chain(links(state).map(|(from, to)| format!("link,{from},{to}\n")))
                    .collect(),
            )
        }
        ("GET", ["graph", "dot"]) => {
            let nodes = state.jobs().map(|it| format!("  \"{}\";\n", it.name));
            let links = links(state).map(|(from, to)| format!("  \"{from}\" -> \"{to}\";\n"));
            text(format!(
                "digraph G {{\n{}}}\n",
                String::from_iter(nodes.chain(links))
            ))
        }
        _ => call.unknown(),
    }
}

fn store(call: &Call<'_>, route: &str) -> Handled {
    let body = call.body()?;
    let mut found = call.settings().read_job(&body)?;
    let has = |key| body.get(key).is_some_and(|it| !it.is_null());
    if route == "dependency" && !has("parents") && !has("schedule") {
        return Err(Error::field("/parents", "is required"));
    }
    for posted in &mut found.workloads {
        if let Some(old) = call.state.workload(&posted.name) {
            chronos::update(old, &mut posted.spec, call.now);
        }
    }
    Ok(Reply::empty_after(call.deploy(found.changes(Expect::Anything))?).about(found))
}

fn find<'a>(state: &'a State, path: &[&str]) -> Result<&'a Workload, Error> {
    let name = path.join("/");
    let found = name.parse().ok().and_then(|name| state.workload(&name));
    let found = found.filter(|it| it.spec().job().is_some());
    found.ok_or_else(|| Error::new(404, format!("Job '{name}' not found")))
}

fn search(call: &Call<'_>) -> Handled {
    let has = |job: &Value, field, parameter| {
        let wanted = call
            .request
            .query(parameter)
            .unwrap_or_default()
            .to_lowercase();
        let text = job
            .get::<&str>(field)
            .and_then(Value::as_str)
            .unwrap_or_default();
        text.to_lowercase().contains(&wanted)
    };
    let matches = |job: &Value| {
        has(job, "name", "name")
            && has(job, "command", "command")
            && (has(job, "name", "any") || has(job, "command", "any"))
    };
    let (offset, limit) = (call.parameter("offset")?, call.parameter("limit")?);
    let jobs = call.state.jobs().map(chronos::job).filter(matches);
    ok(&Value::from_iter(
        jobs.skip(offset.unwrap_or(0)).take(limit.unwrap_or(10)),
    ))
}

fn parents(job: &Workload) -> &[Name] {
    match job.spec().job().map(|it| &it.trigger) {
        Some(Trigger::Parents(parents)) => parents,
        _ => &[],
    }
}

/// Iterates over the pairs of a parent and its child.
fn links(state: &State) -> impl Iterator<Item = (&Name, &Name)> {
    state
        .jobs()
        .flat_map(|job| parents(job).iter().map(|parent| (parent, &job.name)))
}

fn status(job: &Workload) -> &'static str {
    match (job.runs.errors_since_success, job.runs.successes) {
        (0, 0) => "fresh",
        (0, _) => "success",
        _ => "failure",
    }
}

fn activity(job: &Workload) -> String {
    match job.tasks().count() {
        0 if job.runs.active.is_empty() => "idle".to_owned(),
        0 => "queued".to_owned(),
        count => format!("{count} running"),
    }
}

fn summary(job: &Workload) -> Value {
    let whole = chronos::job(job);
    json!({
        "name": job.name,
        "status": status(job),
        "state": activity(job),
        "schedule": whole.get("schedule").unwrap_or(&json!("")),
        "parents": parents(job),
        "disabled": whole.get("disabled"),
    })
}

fn millis(run: &FinishedRun) -> Option<u64> {
    Some(Timestamp::from(run.ended.since(run.started?)).0)
}

/// Returns the quantiles of the durations of a job's latest runs, in milliseconds.
fn histogram(job: &Workload) -> Value {
    let mut times: Vec<_> = job.runs.history.iter().filter_map(millis).collect();
    times.sort_unstable();
    let count = times.len() as f64;
    let at = |quantile: f64| times.get(((count * quantile).ceil() as usize).saturating_sub(1));
    let quantiles = QUANTILES.map(|(name, quantile)| (name, json!(at(quantile).unwrap_or(&0))));
    let mean = times.iter().sum::<u64>() as f64 / count.max(1.0);
    quantiles
        .into_iter()
        .chain([("mean", json!(mean)), ("count", json!(times.len()))])
        .collect()
}

fn run_statistics(job: &Workload, run: &FinishedRun) -> Value {
    json!({
        "taskId": run.task_id,
        "jobName": job.name,
        "startTime": run.started.map(|it| it.to_string()),
        "endTime": run.ended.to_string(),
        "duration": millis(run),
        "status": if run.result == RunResult::Succeeded { "Success" } else { "Fail" },
    })
}
