//! The metrics of each service and job. Their label is `name`, since Prometheus has its own `job`.

use runtime::metrics::Description;
use scheduler_core::Timestamp;
use scheduler_core::state::{Availability, JobTrouble, State, Workload};

/// Maximum number of services and jobs that have metrics. Each has up to five series.
const MAX_WORKLOADS: usize = 5000;

pub(super) const DESCRIPTIONS: &[Description] = &[
    Description::gauge(
        "scheduler/service/wanted/{name:*}",
        "scheduler_service_instances_wanted",
        "Instances that a service should have.",
    ),
    Description::gauge(
        "scheduler/service/available/{name:*}",
        "scheduler_service_instances_available",
        "Instances of any version that pass their checks, or have reached their min_uptime.",
    ),
    Description::gauge(
        "scheduler/service/hosts/{name:*}",
        "scheduler_service_hosts",
        "Hosts with an available instance of a service.",
    ),
    Description::counter(
        "scheduler/service/restarts/{name:*}",
        "scheduler_service_restarts_total",
        "Instances that have ended unasked, or were killed for failing their health checks.",
    ),
    Description::counter(
        "scheduler/job/runs_{result:succeeded|failed}/{name:*}",
        "scheduler_job_runs_total",
        "Runs of a job that have succeeded, or have failed in all attempts.",
    ),
    Description::gauge(
        "scheduler/job/failing/{name:*}",
        "scheduler_job_failing",
        "1 if a run is held after a restore, or has failed, was skipped or has an unknown result since the job's last success.",
    ),
    Description::gauge(
        "scheduler/job/last_success_secs/{name:*}",
        "scheduler_job_last_success_timestamp_seconds",
        "Time of a job's last success. 0 if it has had none.",
    ),
    Description::gauge(
        "scheduler/job/due_secs/{name:*}",
        "scheduler_job_due_timestamp_seconds",
        "Time for which the next run that has not started is due. Missing if there is none.",
    ),
    Description::gauge(
        "scheduler/proxies_missing",
        "scheduler_proxies_missing",
        "Agents that should have a proxy, and have no available one.",
    ),
    Description::gauge(
        "scheduler/services_with_port_faults",
        "scheduler_services_with_port_faults",
        "Services with a published port that can't be opened, whose proxy is full, doesn't answer or can't reach an instance, or whose private network has a fault.",
    ),
    Description::gauge(
        "scheduler/unknown_tasks_and_volumes",
        "scheduler_unknown_tasks_and_volumes",
        "Tasks and volumes that a restored state doesn't know.",
    ),
    Description::gauge(
        "scheduler/workloads_without_metrics",
        "scheduler_workloads_without_metrics",
        "Services and jobs beyond the limit of those that have metrics.",
    ),
];

/// Returns the metrics by their keys. Jobs come first, since nobody notices their failures otherwise.
pub(super) fn collect(state: &State, now: Timestamp) -> Vec<(String, f64)> {
    let (mut workloads, mut metrics) = (state.jobs().chain(state.services()), Vec::new());
    for workload in workloads.by_ref().take(MAX_WORKLOADS) {
        let own = match Availability::of(workload, now) {
            Some(availability) => of_service(workload, availability),
            None => of_job(workload, now),
        };
        let named = |(key, value)| (format!("scheduler/{key}/{}", workload.name), value);
        metrics.extend(own.into_iter().map(named));
    }
    let left_out = workloads.count() as f64;
    metrics.push(("scheduler/workloads_without_metrics".to_owned(), left_out));
    let unknown = state
        .restored
        .as_ref()
        .map_or(0, |restored| restored.tasks.len() + restored.volumes.len());
    metrics.push((
        "scheduler/unknown_tasks_and_volumes".to_owned(),
        unknown as f64,
    ));
    let proxy = state.workloads.values().find(|it| it.is_proxy());
    let proxies = proxy
        .and_then(|it| Availability::of(it, now))
        .unwrap_or_default();
    let missing = proxies.wanted.saturating_sub(proxies.available);
    metrics.push(("scheduler/proxies_missing".to_owned(), missing as f64));
    let faults = state.services().filter(|it| it.port_fault.is_some());
    metrics.push((
        "scheduler/services_with_port_faults".to_owned(),
        faults.count() as f64,
    ));
    metrics
}

fn of_service(service: &Workload, availability: Availability) -> Vec<(&'static str, f64)> {
    vec![
        ("service/wanted", availability.wanted as f64),
        ("service/available", availability.available as f64),
        ("service/hosts", availability.hosts as f64),
        ("service/restarts", service.restarts as f64),
    ]
}

fn of_job(job: &Workload, now: Timestamp) -> Vec<(&'static str, f64)> {
    let runs = &job.runs;
    let seconds = |time: Timestamp| time.0 as f64 / 1000.0;
    let is_held = job.job_trouble(now) == Some(JobTrouble::Held);
    let mut metrics = vec![
        ("job/runs_succeeded", runs.successes as f64),
        ("job/runs_failed", runs.errors as f64),
        (
            "job/failing",
            f64::from(u8::from(is_held || runs.is_failing())),
        ),
        (
            "job/last_success_secs",
            runs.last_success.map_or(0.0, seconds),
        ),
    ];
    metrics.extend(job.next_due().map(|time| ("job/due_secs", seconds(time))));
    metrics
}
