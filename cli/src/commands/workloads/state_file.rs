//! `mesos state convert`: makes a service file of the `--state` of `mesos services` or `mesos jobs`, which releases up
//! to 1.15 had.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{self, Write as _};
use std::fs;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use runtime::units::parse_duration;
use scheduler_batch::Needs;
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
struct StateFile {
    /// The framework's ID, unless it was torn down.
    id: Option<String>,
    plan: Plan,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "it has neither services nor jobs")]
enum Plan {
    Services {
        services: BTreeMap<String, Service>,
        #[serde(default)]
        rollouts: BTreeMap<String, Rollout>,
    },
    Jobs {
        jobs: BTreeMap<String, Job>,
        progress: BTreeMap<String, Progress>,
    },
}

#[derive(Deserialize)]
struct Service {
    command: String,
    instances: u32,
    resources: Needs,
}

/// A change of a service that has not proved good.
#[derive(Deserialize)]
struct Rollout {
    former: Service,
    is_reverted: bool,
}

#[derive(Deserialize)]
struct Job {
    command: String,
    every: Option<String>,
    after: Option<Vec<String>>,
    retries: u32,
    resources: Needs,
}

#[derive(Deserialize)]
struct Progress {
    /// The start of the job's first period, since 1970.
    met: Duration,
    /// The number of the last period for which it became due.
    time: Option<u32>,
    /// Whether the run of that period has not ended.
    due: bool,
    successes: u64,
    losses: u64,
    /// The result of the last attempt.
    last: Option<String>,
}

/// Returns the service file. Its comments have what no key can say.
pub(super) fn convert(path: &Path) -> Result<String, Box<dyn Error>> {
    let read = || Ok::<_, Box<dyn Error>>(serde_json::from_slice(&fs::read(path)?)?);
    let state = read().map_err(|error| format!("Can't read '{}': {error}", path.display()))?;
    service_file(&state)
}

fn service_file(state: &StateFile) -> Result<String, Box<dyn Error>> {
    let mut text = String::new();
    if let Some(id) = &state.id {
        writeln!(
            text,
            "# Its tasks run until you end them: mesos teardown {id}"
        )?;
    }
    match &state.plan {
        Plan::Services { services, rollouts } => {
            for (name, service) in services {
                write_service(&mut text, name, service, rollouts.get(name))?;
            }
        }
        Plan::Jobs { jobs, progress } => {
            for (name, job) in jobs {
                write_job(&mut text, name, job, progress.get(name))?;
            }
        }
    }
    Ok(text)
}

fn write_service(
    text: &mut String,
    name: &str,
    service: &Service,
    rollout: Option<&Rollout>,
) -> fmt::Result {
    writeln!(text, "---\nservice: {}", json!(name))?;
    let mut running = service;
    if let Some(rollout) = rollout.filter(|rollout| rollout.is_reverted) {
        let command = json!(service.command);
        let resources = service.resources.text();
        writeln!(text, "# A change to {command} with {resources} has failed.")?;
        running = &rollout.former;
    }
    writeln!(text, "instances: {}", service.instances)?;
    write_task(text, &running.command, &running.resources)
}

fn write_job(
    text: &mut String,
    name: &str,
    job: &Job,
    progress: Option<&Progress>,
) -> Result<(), Box<dyn Error>> {
    writeln!(text, "---\njob: {}", json!(name))?;
    if let Some(progress) = progress {
        let successes = progress.successes;
        let losses = progress.losses;
        let last = json!(progress.last);
        writeln!(
            text,
            "# Successes: {successes}. Failures: {losses}. Last result: {last}"
        )?;
    }
    if let Some(parents) = &job.after {
        writeln!(text, "after: {}", json!(parents))?;
    } else if let Some(every) = &job.every {
        let period = parse_duration(every)?;
        let start = progress
            .map(|progress| progress.next_run(period))
            .transpose()?;
        let start = start.map(|time| format!("{time:.0}")).unwrap_or_default();
        writeln!(text, "schedule: R/{start}/PT{}S", period.as_secs_f64())?;
    }
    writeln!(text, "retries: {}\nretry_delay: 1", job.retries)?;
    Ok(write_task(text, &job.command, &job.resources)?)
}

/// Writes the command and its resources. One that a service file lacks gets a key that `mesos deploy` refuses.
fn write_task(text: &mut String, command: &str, needs: &Needs) -> fmt::Result {
    writeln!(text, "command: {}", json!(command.replace("${{", "$${{")))?;
    let mut ports = Vec::new();
    for resource in needs.resources().to_proto() {
        if resource.name == "ports" {
            let ranges = resource.ranges.into_iter().flat_map(|ranges| ranges.range);
            let numbers = ranges.flat_map(|range| range.begin..=range.end.min(u16::MAX.into()));
            ports.extend(numbers.map(|host| json!({"host": host})));
        } else {
            let amount = resource.scalar.map(|scalar| scalar.value);
            writeln!(text, "{}: {}", resource.name, json!(amount))?;
        }
    }
    writeln!(text, "ports: {}", json!(ports))
}

impl Progress {
    /// Returns the time of the first run that has not ended.
    fn next_run(&self, period: Duration) -> Result<Timestamp, jiff::Error> {
        let periods = (self.time).map_or(0, |last| last.saturating_add(u32::from(!self.due)));
        Timestamp::UNIX_EPOCH.checked_add(self.met.saturating_add(period.saturating_mul(periods)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reverted_service_keeps_the_definition_that_runs() {
        let service = |command| json!({"command": command, "instances": 2, "resources": "cpus:1;ports:[80-81]"});
        let rollouts = json!({"web": {"former": service("good\n#"), "is_reverted": true}});
        let state = json!({"plan": {"services": {"web": service("bad\n")}, "rollouts": rollouts}});
        assert_eq!(
            service_file(&serde_json::from_value(state).unwrap()).unwrap(),
            r#"---
service: "web"
# A change to "bad\n" with cpus:1;ports:[80-81] has failed.
instances: 2
command: "good\n#"
cpus: 1.0
ports: [{"host":80},{"host":81}]
"#
        );
    }

    #[test]
    fn a_job_goes_on_with_its_first_run_that_has_not_ended() {
        for (time, due, hour) in [(None, false, 0), (Some(2), true, 2), (Some(2), false, 3)] {
            let progress = Progress {
                met: Duration::from_secs(60),
                time,
                due,
                successes: 0,
                losses: 0,
                last: None,
            };
            let next = progress.next_run(Duration::from_hours(1)).unwrap();
            assert_eq!(next.as_second(), 60 + 3600 * hour);
        }
    }
}
