//! The jobs of a user.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::units::{DurationText, parse_duration};
use scheduler_core::Timestamp;
use scheduler_core::spec::{self, Kind, Repeat, Schedule, Spec, Trigger};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use thiserror::Error;

use crate::Needs;
use crate::workloads::{definition, task};

/// Minimum time between two runs of a job.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Pause before a failed job runs again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "WrittenJob")]
pub struct Job {
    /// Shell command, which should end on its own.
    pub command: String,
    /// Condition for its runs.
    #[serde(flatten)]
    pub when: When,
    /// Maximum number of times to repeat a failed run.
    pub retries: u32,
    /// Resources of a run.
    pub resources: Needs,
}

impl Job {
    /// Returns the job in the terms of the scheduler's core.
    pub(super) fn to_core(&self) -> Spec {
        let trigger = match &self.when {
            When::Every(Every(period)) => {
                let expression =
                    format!("R//PT{}.{:03}S", period.as_secs(), period.subsec_millis());
                Trigger::Schedule(Schedule::Repeat(Repeat {
                    expression,
                    zone: None,
                }))
            }
            When::After(others) => {
                Trigger::Parents(others.iter().filter_map(|it| it.parse().ok()).collect())
            }
        };
        let job = spec::Job {
            trigger,
            retries: self.retries,
            retry_delay: RETRY_DELAY,
            ..spec::Job::default()
        };
        definition(task(&self.command, &self.resources), Kind::Job(job))
    }

    /// Returns the jobs that it runs after.
    pub(super) fn parents(&self) -> &[String] {
        match &self.when {
            When::After(others) => others,
            When::Every(_) => &[],
        }
    }
}

/// A job as users write it. With `flatten`, serde would lose the place of an error.
#[derive(Deserialize)]
struct WrittenJob {
    command: String,
    every: Option<Every>,
    after: Option<Vec<String>>,
    #[serde(default)]
    retries: u32,
    #[serde(default)]
    resources: Needs,
}

/// Returns a warning for each key of written jobs that has no effect.
pub(super) fn ignored_keys(jobs: &serde_json::Value) -> Vec<String> {
    const KEYS: [&str; 5] = ["command", "every", "after", "retries", "resources"];
    let mut warnings = Vec::new();
    for (name, job) in jobs.as_object().into_iter().flatten() {
        let keys = job.as_object().into_iter().flat_map(|it| it.keys());
        for key in keys.filter(|key| !KEYS.contains(&key.as_str())) {
            let known = KEYS.join(", ");
            warnings.push(format!(
                "ignoring '{key}' of job '{name}'; its keys are {known}"
            ));
        }
        let has = |key| job.get(key).is_some_and(|it| !it.is_null());
        if has("every") && has("after") {
            warnings.push(format!(
                "ignoring 'every' of job '{name}', which has 'after'"
            ));
        }
    }
    warnings
}

impl TryFrom<WrittenJob> for Job {
    type Error = &'static str;

    fn try_from(job: WrittenJob) -> Result<Self, Self::Error> {
        let when = match (job.every, job.after) {
            (Some(every), None) => When::Every(every),
            (_, Some(others)) => When::After(others),
            (None, None) => {
                return Err("a job needs either 'every', such as \"10mins\", or 'after'");
            }
        };
        Ok(Self {
            command: job.command,
            when,
            retries: job.retries,
            resources: job.resources,
        })
    }
}

/// Condition for the runs of a job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum When {
    /// The job runs periodically.
    Every(Every),
    /// The job runs after all of these jobs have succeeded since its last run.
    After(Vec<String>),
}

/// Period of a job, such as `10mins`. The first run is due immediately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Every(Duration);

impl Every {
    /// Returns the number of the period at `now`. Period 0 begins at `start`.
    pub(super) fn period_at(self, now: Timestamp, start: Timestamp) -> u64 {
        now.0.saturating_sub(start.0) / Timestamp::from(self.0).0
    }

    /// Returns the start of the period with this number.
    pub(super) fn start_of(self, number: u64, start: Timestamp) -> Timestamp {
        start + Duration::from_millis(Timestamp::from(self.0).0.saturating_mul(number))
    }
}

impl Serialize for Every {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&DurationText(self.0))
    }
}

impl<'de> Deserialize<'de> for Every {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let time = parse_duration(&text).map_err(de::Error::custom)?;
        if time < MIN_INTERVAL {
            return Err(de::Error::custom(format!(
                "a job cannot run every {text}: the least is {}",
                DurationText(MIN_INTERVAL)
            )));
        }
        Ok(Self(time))
    }
}

/// The reason why a job is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BadJob {
    /// The name cannot be part of task IDs.
    #[error("a job cannot be named '{0}': use letters, digits, '-' and '_'")]
    Name(String),
    /// The job runs after a job that does not exist.
    #[error("job '{job}' is to run after '{other}', which is not there")]
    Unknown {
        /// Name of the job.
        job: String,
        /// Name of the missing job.
        other: String,
    },
    /// The list of jobs to run after is empty, so the job would never run.
    #[error("job '{0}' runs after nothing: name other jobs, or give it 'every'")]
    AfterNothing(String),
    /// The jobs wait for each other, so they would never run.
    #[error("these jobs wait for each other: {}", .0.join(", "))]
    Circle(Vec<String>),
}

/// Checks the jobs.
///
/// # Errors
///
/// [`BadJob`] if a job has an invalid name or would never run.
pub fn check(jobs: &BTreeMap<String, Job>) -> Result<(), BadJob> {
    for (name, job) in jobs {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if name.is_empty() || name.len() > 200 || !name.bytes().all(is_plain) {
            return Err(BadJob::Name(name.clone()));
        }
        let When::After(others) = &job.when else {
            continue;
        };
        if others.is_empty() {
            return Err(BadJob::AfterNothing(name.clone()));
        }
        if let Some(other) = others.iter().find(|other| !jobs.contains_key(*other)) {
            return Err(BadJob::Unknown {
                job: name.clone(),
                other: other.clone(),
            });
        }
    }
    // Remove the jobs that can run, until none are left or only those that wait for each other.
    let mut open: BTreeSet<&String> = jobs.keys().collect();
    loop {
        let will_run = |name: &&&String| match jobs.get(**name).map(|job| &job.when) {
            Some(When::After(others)) => !others.iter().any(|other| open.contains(other)),
            _ => true,
        };
        let found: Vec<_> = open.iter().filter(will_run).copied().collect();
        if found.is_empty() {
            break;
        }
        open.retain(|name| !found.contains(name));
    }
    match open.is_empty() {
        true => Ok(()),
        false => Err(BadJob::Circle(open.into_iter().cloned().collect())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> Result<(), String> {
        let jobs = serde_json::from_str(text).map_err(|error| error.to_string())?;
        check(&jobs).map_err(|error| error.to_string())
    }

    #[test]
    fn jobs_that_would_never_run_are_refused() {
        assert_eq!(
            checked(
                r#"{"a": {"command": "", "after": ["b"]}, "b": {"command": "", "after": ["a"]},
                    "c": {"command": "", "every": "1mins"}}"#
            ),
            Err("these jobs wait for each other: a, b".to_owned())
        );
        assert!(checked(r#"{"a": {"command": "", "after": ["b"]}}"#).is_err());
        assert!(checked(r#"{"a": {"command": "", "after": []}}"#).is_err());
        assert!(checked(r#"{"a b": {"command": "", "every": "1mins"}}"#).is_err());
        assert!(checked(r#"{"a": {"command": "", "every": "1ms"}}"#).is_err());
        assert!(checked(r#"{"a": {"command": ""}}"#).is_err());
        assert!(checked(r#"{"a": {"command": "", "every": "1mins", "after": ["a"]}}"#).is_err());
    }

    #[test]
    fn keys_without_effect_cause_warnings() {
        let text = r#"{"a": {"command": "", "every": "1mins", "retry": 1},
                       "b": {"command": "", "every": "1mins", "after": ["a"]}}"#;
        let jobs: BTreeMap<String, Job> = serde_json::from_str(text).unwrap();
        assert_eq!(jobs["b"].parents(), ["a"]);
        let warnings = ignored_keys(&serde_json::from_str(text).unwrap());
        assert!(warnings[0].starts_with("ignoring 'retry' of job 'a'"));
        assert!(warnings[1].starts_with("ignoring 'every' of job 'b'"));
        assert_eq!(warnings.len(), 2);
    }

    #[test]
    fn periods_are_counted_from_the_start() {
        let every: Every = serde_json::from_str("\"10secs\"").unwrap();
        let second = |seconds: u64| Timestamp(seconds * 1000);
        assert_eq!(every.period_at(second(119), second(100)), 1);
        assert_eq!(every.start_of(2, second(100)), second(120));
        assert_eq!(serde_json::to_string(&every).unwrap(), "\"10secs\"");
    }
}
