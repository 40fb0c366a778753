//! The services in a state file, and the migration of files from before the core.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use scheduler_core::spec::{Command, Kind};
use scheduler_core::state::{Delay, Failure, State, Workload};
use scheduler_core::{Timestamp, Version};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rollout::{Connection, Stage, former, settled};
use super::{Service, Services};
use crate::workloads::{Inherited, Workloads, definition, needs, revision, task};

/// The versions of migrated tasks: of a definition that the file lacks, of the last good one, and of
/// its replacement.
const UNKNOWN: Version = Timestamp(0);
const GOOD: Version = Timestamp(1);
const CHANGED: Version = Timestamp(2);

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    services: BTreeMap<String, Service>,
    /// A summary for those who read the state. It is only read in a migration.
    trouble: BTreeMap<String, Backoff>,
    #[serde(default)]
    unsent: BTreeSet<String>,
    #[serde(default)]
    stages: BTreeMap<String, Stage>,
    /// `None` in a file from before the core, which has the next two fields instead. Since then they are
    /// summaries, like `trouble`.
    core: Option<Workloads>,
    /// The number of the last outdated task of each changed service. `None` means all tasks.
    #[serde(default)]
    changed: BTreeMap<String, Option<u64>>,
    #[serde(default)]
    rollouts: BTreeMap<String, FormerRollout>,
}

/// The restart pause of a service whose instances end early.
#[derive(Serialize, Deserialize)]
struct Backoff {
    /// Number of consecutive early ends.
    ends: u32,
    /// Time of the next start, since 1970.
    until: Duration,
    /// Reason of the last end.
    last: String,
}

/// A change in a file from before the core.
#[derive(Serialize, Deserialize)]
struct FormerRollout {
    former: Service,
    /// The number of the last task with that definition. `None` means all tasks.
    last_former: Option<u64>,
    #[serde(default)]
    failures: u32,
    is_reverted: bool,
    /// `None` if a release wrote it in which instances always stopped first.
    order: Option<Value>,
}

impl From<Services> for Stored {
    fn from(plan: Services) -> Self {
        let backoff = |workload: &Workload| {
            let backoff = Backoff {
                ends: workload.delay?.failures,
                until: workload.delay?.until.since(Timestamp(0)),
                last: workload.last_failure.clone().unwrap_or_default().message,
            };
            Some((workload.name.to_string(), backoff))
        };
        let trouble = plan.core.scheduler.state().services().filter_map(backoff);
        let rollout = |(name, stage): (&String, &Stage)| {
            Some((name.clone(), FormerRollout::of(&plan, name, stage)?))
        };
        let changed = plan.stages.iter().filter(|it| it.1.is_rolling_out());
        Self {
            trouble: trouble.collect(),
            changed: changed.map(|(name, _)| (name.clone(), None)).collect(),
            rollouts: plan.stages.iter().filter_map(rollout).collect(),
            services: plan.services,
            unsent: plan.unsent,
            stages: plan.stages,
            core: Some(plan.core),
        }
    }
}

impl From<Stored> for Services {
    fn from(mut stored: Stored) -> Self {
        let core = stored.core.take().unwrap_or_else(|| stored.migrate());
        Self {
            services: stored.services,
            unsent: stored.unsent,
            stages: stored.stages,
            connection: Connection::default(),
            core,
        }
    }
}

impl Stored {
    /// Builds the core's state. It adopts the tasks at the next tick, and continues the changes.
    fn migrate(&mut self) -> Workloads {
        let (mut state, mut inherited) = (State::default(), Inherited::new());
        for (name, service) in &self.services {
            let Ok(parsed) = name.parse() else {
                continue;
            };
            let version = |version, of: &Service| {
                let kind = Kind::Service(settled(service.instances, false));
                revision(version, definition(task(&of.command, &of.resources), kind))
            };
            let rollout = self.rollouts.get(name);
            let good = rollout.map_or(service, |it| &it.former);
            let mut workload = Workload::new(parsed, version(GOOD, good));
            workload.stable = Some(GOOD);
            if rollout.is_some_and(|it| !it.is_reverted) && !good.has_same_tasks(service) {
                workload.current = version(CHANGED, service);
                let current = Arc::clone(&workload.current);
                workload.revisions.insert(CHANGED, current);
            }
            if let Some(backoff) = self.trouble.get(name) {
                workload.delay = Some(Delay {
                    failures: backoff.ends,
                    until: backoff.until.into(),
                });
                workload.last_failure = Some(Failure {
                    message: backoff.last.clone(),
                    ..Failure::default()
                });
            }
            if let Some(last) = self.changed.get(name) {
                let good = rollout.map(|it| (it.last_former.unwrap_or(u64::MAX), GOOD));
                let others = (last.unwrap_or(u64::MAX), UNKNOWN);
                inherited.insert(name.clone(), good.into_iter().chain([others]).collect());
                let stage = rollout.map_or(Stage::StopFirst, |it| it.stage(service));
                self.stages.insert(name.clone(), stage);
                self.unsent.insert(name.clone());
            }
            let name = workload.name.clone();
            state.workloads.insert(name, Arc::new(workload));
        }
        state.version = CHANGED;
        Workloads::new(state, inherited)
    }
}

impl FormerRollout {
    fn of(plan: &Services, name: &str, stage: &Stage) -> Option<Self> {
        let workload = plan.core.get(name)?;
        let task = former(workload)?;
        let Command::Shell(command) = &task.command else {
            return None;
        };
        Some(Self {
            former: Service {
                command: command.clone(),
                instances: plan.services.get(name)?.instances,
                resources: needs(task)?,
            },
            last_former: None,
            failures: workload.rollout_failures,
            is_reverted: matches!(stage, Stage::Reverted { .. }),
            order: None,
        })
    }

    fn stage(&self, service: &Service) -> Stage {
        let has_stopped_first =
            service.has_ports() || self.order.as_ref().is_none_or(|it| it == "StopFirst");
        match (self.is_reverted, has_stopped_first) {
            (true, _) => Stage::Reverted { has_stopped_first },
            (false, true) => Stage::StopFirst,
            (false, false) => Stage::StartFirst,
        }
    }
}
