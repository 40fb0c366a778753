//! Submits services to the core, and finds the order in which their instances can be replaced.
//!
//! A file does not say whether two instances can run side by side. So a change starts the new
//! instance first, and is submitted again in the other order once that proves impossible.

use std::time::Duration;

use extensions::ends::Exit;
use scheduler_core::request::{Change, Refusal};
use scheduler_core::spec::{self, Constraint, Count, KillOrder, Kind, Operator, Rollout, Spec};
use scheduler_core::state::{Deployment, Failure, Outcome, Phase, Workload};
use scheduler_core::{Name, Timestamp, Version};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use super::Services;
use crate::workloads::{definition, needs, put, task};

/// Time for which a new instance waits for room beside the old ones.
const ROOM_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for which a trial must run. It is well above the 3 seconds within which the new instances
/// have failed.
const TRIAL_UPTIME: Duration = Duration::from_secs(10);

/// Time after which a trial ends without a result, for example for lack of room.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a change of a service's command or resources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// Each new instance starts before an old one stops.
    StartFirst,
    /// The same, and the user was told that it finds no room.
    Stalled,
    /// Each old instance stops before its successor starts.
    StopFirst,
    /// New instances have failed beside an old one, for this reason. A further task of the former
    /// definition runs there. If that fails too, the old instance is in the way, as with a fixed port.
    Trial(String),
    /// The change has failed, and the former definition stays.
    Reverted { has_stopped_first: bool },
}

/// The framework's connection to a master.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Connection {
    /// The caller has never said that there is none.
    #[default]
    Assumed,
    Missing,
    /// Made at this time since 1970.
    Since(Duration),
}

impl Connection {
    const fn since(self) -> Option<Duration> {
        match self {
            Self::Assumed => Some(Duration::ZERO),
            Self::Missing => None,
            Self::Since(time) => Some(time),
        }
    }
}

impl Stage {
    pub(super) fn stops_first(&self) -> bool {
        match self {
            Self::Reverted { has_stopped_first } => *has_stopped_first,
            stage => *stage == Self::StopFirst,
        }
    }

    pub(super) fn is_rolling_out(&self) -> bool {
        matches!(self, Self::StartFirst | Self::Stalled | Self::StopFirst)
    }
}

impl Services {
    /// Gives the core a service as the file and its stage have it.
    pub(super) fn submit(&mut self, name: &str) -> Result<(), Refusal> {
        let stage = self.stages.get(name).cloned();
        if !matches!(stage, Some(Stage::Trial(_))) {
            self.remove(&trial_name(name))?;
        }
        let (Some(service), Ok(parsed)) = (self.services.get(name), name.parse::<Name>()) else {
            return self.remove(name);
        };
        let new = task(&service.command, &service.resources);
        let former = stage.as_ref().and(self.core.get(name)).and_then(former);
        let former = former.unwrap_or(&new).clone();
        let stops_first = stage.as_ref().is_some_and(Stage::stops_first);
        // The former definition comes first, so that a revert keeps the file's number of instances.
        let settled = settled(service.instances, stops_first);
        let spec = definition(former, Kind::Service(settled.clone()));
        self.core.deploy(vec![put(parsed.clone(), spec)])?;
        self.core.scheduler.mark_stable(&parsed);
        if stage.is_some_and(|it| it.is_rolling_out()) {
            let spec = definition(new, Kind::Service(on_probation(settled)));
            self.core.deploy(vec![put(parsed, spec)])?;
        }
        Ok(())
    }

    /// Moves a change to its next stage, by what the core has made of it.
    pub(super) fn review(&mut self, name: &str) {
        let (Some(stage), Some(workload)) = (self.stages.get(name), self.core.get(name)) else {
            return;
        };
        let next = match stage {
            Stage::Reverted { .. } => return,
            Stage::Trial(reason) => match self.core.get(&trial_name(name)) {
                Some(trial) if trial.deployment.is_some() => return,
                Some(trial) if trial.rollout_failures > 0 && could_conflict(trial).is_some() => {
                    warn!("'{name}' can't run twice on one host, so each old instance stops first");
                    Stage::StopFirst
                }
                _ => reverted(name, reason, false),
            },
            _ if !is_on_probation(workload) => self.after_failure(name),
            _ if workload.deployment.is_none() => {
                info!("all instances of '{name}' are up to date");
                self.stages.remove(name);
                return;
            }
            _ if self.room_deadline(name).is_none_or(|it| it > self.core.now) => return,
            _ if fits_into_former(workload) => {
                warn!("'{name}' finds no room for a further instance, so each old one stops first");
                Stage::StopFirst
            }
            _ => {
                warn!(
                    "'{name}' finds no room for a new instance. To give it that of an old one, use --stop_first"
                );
                self.stages.insert(name.to_owned(), Stage::Stalled);
                return;
            }
        };
        self.stages.insert(name.to_owned(), next);
        self.unsent.insert(name.to_owned());
    }

    /// Returns the time since 1970 until which a new instance waits for room beside the old ones.
    pub(super) fn room_deadline(&self, name: &str) -> Option<Duration> {
        let workload = self.core.get(name)?;
        let current = &workload.current;
        if self.stages.get(name) != Some(&Stage::StartFirst)
            || workload.tasks().all(|it| it.config == current.config)
        {
            return None;
        }
        let since = workload.waiting.as_ref()?.since.max(current.version);
        let since = workload.delay.map_or(since, |it| since.max(it.until));
        // Without a master there are no offers, however much room there is.
        let since = since.max(self.connection.since()?.into());
        Some((since + ROOM_TIMEOUT).since(Timestamp(0)))
    }

    /// Returns the stage of a change that the core has reverted, and starts its trial if it needs one.
    fn after_failure(&mut self, name: &str) -> Stage {
        let mut past = self.core.scheduler.state().past_deployments.iter().rev();
        let failed = past.find_map(|it| Some((it.version, failure_of(it, name)?)));
        let reason = failed
            .map_or("the new one has failed", |it| it.1)
            .to_owned();
        let has_stopped_first = self.stages.get(name).is_some_and(Stage::stops_first);
        let trial = self.core.get(name).zip(failed);
        let trial = trial.and_then(|(workload, (version, _))| self::trial(workload, version));
        let trial = trial.zip(trial_name(name).parse().ok());
        if let Some((spec, trial)) = trial.filter(|_| !has_stopped_first)
            && self.core.deploy(vec![put(trial, spec)]).is_ok()
        {
            info!("'{name}' fails beside an old instance; trying its former definition there");
            return Stage::Trial(reason);
        }
        reverted(name, &reason, has_stopped_first)
    }

    fn remove(&mut self, name: &str) -> Result<(), Refusal> {
        match self.core.get(name).map(|it| it.name.clone()) {
            Some(name) => self.core.deploy(vec![Change::Remove(name)]),
            None => Ok(()),
        }
    }
}

/// Returns a service that replaces one instance at a time, and keeps trying.
pub(super) fn settled(instances: u32, stops_first: bool) -> spec::Service {
    let may_miss = f64::from(u8::from(stops_first));
    spec::Service {
        count: Count::Fixed(instances),
        rollout: Rollout {
            min_healthy: 1.0 - may_miss / f64::from(instances.max(1)),
            max_over: 0.0,
            max_failures: None,
            progress_timeout: None,
            ..Rollout::default()
        },
        // The framework gives tasks up after `--unreachable_timeout`.
        unreachable: None,
        ..spec::Service::default()
    }
}

/// Returns a service whose rollout can fail, and is then reverted.
fn on_probation(mut service: spec::Service) -> spec::Service {
    let usual = Rollout::default();
    service.rollout.max_failures = usual.max_failures;
    service.rollout.progress_timeout = usual.progress_timeout;
    service.kill_order = KillOrder::OldestFirst;
    service
}

fn is_on_probation(workload: &Workload) -> bool {
    let service = workload.spec().service();
    service.is_some_and(|it| it.rollout.max_failures.is_some())
}

pub(super) fn former(workload: &Workload) -> Option<&spec::Task> {
    Some(&workload.revisions.get(&workload.stable?)?.spec.task)
}

/// Returns whether a new instance is certain to fit into the room of an old one.
fn fits_into_former(workload: &Workload) -> bool {
    let both = former(workload).and_then(needs);
    let both = both.zip(needs(&workload.spec().task));
    both.is_some_and(|(old, new)| old.resources().contains(new.resources()))
}

/// Returns the name of a service's trial. No service can have it.
fn trial_name(name: &str) -> String {
    format!("{name}.trial")
}

/// Returns the trial for a reverted service, if its new version has failed beside another instance.
fn trial(workload: &Workload, new: Version) -> Option<Spec> {
    let failure = could_conflict(workload).filter(|it| it.version >= new)?;
    let mut running = workload.tasks().filter(|it| it.phase == Phase::Running);
    if !running.any(|it| it.agent.host == failure.host) {
        return None;
    }
    let mut task = former(workload)?.clone();
    task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Is(failure.host.clone()),
    });
    let mut service = settled(1, false);
    service.rollout = Rollout {
        min_uptime: TRIAL_UPTIME,
        max_failures: Some(1),
        progress_timeout: Some(TRIAL_TIMEOUT),
        auto_revert: false,
        ..service.rollout
    };
    Some(definition(task, Kind::Service(service)))
}

/// Returns the last failure, unless the shell could not find or start the program.
fn could_conflict(workload: &Workload) -> Option<&Failure> {
    let failure = workload.last_failure.as_ref();
    failure.filter(|failure| !matches!(failure.details().exit, Some(Exit::Status(126 | 127))))
}

/// Returns the reason why a deployment has failed, if it has failed for this service.
fn failure_of<'a>(deployment: &'a Deployment, name: &str) -> Option<&'a str> {
    let Some((_, Outcome::Failed { reason, .. })) = &deployment.end else {
        return None;
    };
    reason.strip_prefix(name)?.strip_prefix(": ")
}

fn reverted(name: &str, reason: &str, has_stopped_first: bool) -> Stage {
    warn!("'{name}' returns to its former definition until the file changes: {reason}");
    if !has_stopped_first {
        warn!("if it needs the port or the room of an old instance, use --stop_first");
    }
    Stage::Reverted { has_stopped_first }
}
