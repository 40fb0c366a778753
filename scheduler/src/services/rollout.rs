//! Puts a service of `mesos-services` into the terms of the scheduler's core, which plans it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use scheduler_core::Timestamp;
use scheduler_core::plan::{self, Situation};
use scheduler_core::spec::{self, Count, KillOrder, Kind, Spec};
use scheduler_core::state::{Failure, Instance, Phase, Revision, Workload};
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{Service, Services};
use crate::tasks::{Task, Tasks};

/// The core's versions for the two definitions that a service's tasks can have.
const OUTDATED: Timestamp = Timestamp(1);
const CURRENT: Timestamp = Timestamp(2);

/// Time for which a new instance waits for room beside the old ones.
const ROOM_TIMEOUT: Duration = Duration::from_secs(10);

/// The order in which an instance and its successor stop and start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Order {
    #[default]
    StartFirst,
    /// The successor starts first, and has waited for an offer since this time.
    Waiting(Duration),
    /// The successor starts first, and the user was told that it finds no room.
    Stalled,
    StopFirst,
}

/// The change of a service, from the last definition that was good.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Rollout {
    former: Service,
    /// The number of the last task that may have the former definition. `None` until the next tick.
    last_former: Option<u64>,
    /// Time of the latest change since 1970. `None` until the next tick.
    started: Option<Duration>,
    /// Number of new instances that have ended.
    pub(super) failures: u32,
    is_reverted: bool,
    #[serde(default)]
    order: Order,
}

impl Rollout {
    pub(super) fn new(former: Service) -> Self {
        Self {
            former,
            last_former: None,
            started: None,
            failures: 0,
            is_reverted: false,
            order: Order::StartFirst,
        }
    }

    /// Records a further change.
    pub(super) fn restart(&mut self) {
        (self.started, self.failures, self.is_reverted) = (None, 0, false);
        self.order = Order::StartFirst;
    }

    pub(super) fn begin(&mut self, last_task: u64, now: Duration) {
        self.last_former.get_or_insert(last_task);
        self.started.get_or_insert(now);
    }

    pub(super) fn revert(&mut self) {
        self.is_reverted = true;
    }

    pub(super) fn stops_first(&self) -> bool {
        self.order == Order::StopFirst
    }

    /// Has old instances stop first. Returns whether that restarts a rollout that failed in the other order.
    pub(super) fn stop_first(&mut self) -> bool {
        let retries = self.is_reverted && !self.stops_first();
        if retries {
            self.restart();
        }
        self.order = Order::StopFirst;
        retries
    }

    /// Returns the time until which a new instance waits for room.
    pub(super) fn room_deadline(&self) -> Option<Duration> {
        match self.order {
            Order::Waiting(since) => Some(since + ROOM_TIMEOUT),
            _ => None,
        }
    }

    /// Returns the former definition if the new one has failed.
    pub(super) fn reverted_to(&self) -> Option<&Service> {
        self.is_reverted.then_some(&self.former)
    }
}

impl Services {
    pub(super) fn is_reverted(&self, name: &str) -> bool {
        self.rollouts.get(name).is_some_and(|it| it.is_reverted)
    }

    pub(super) fn is_outdated(&self, task: &Task) -> bool {
        let reverted = self.rollouts.get(&task.name).filter(|it| it.is_reverted);
        let is_good = reverted
            .and_then(|it| it.last_former)
            .is_some_and(|last| task.number <= last);
        let last = self.changed.get(&task.name);
        !is_good && last.is_some_and(|last| last.is_none_or(|last| task.number <= last))
    }

    /// Notices a new instance that finds no room. If it is certain to fit into that of an old one, the
    /// old ones stop first from then on.
    pub(super) fn watch_room(&mut self, name: &str, tasks: &Tasks, now: Duration) {
        let is_waiting = !self.is_paused(name, now)
            && tasks.of(name).any(|(_, task)| self.is_outdated(task))
            && !self.plan(name, tasks, now).launch.is_empty();
        let (Some(service), Some(rollout)) = (self.services.get(name), self.rollouts.get_mut(name))
        else {
            return;
        };
        let is_late = rollout.room_deadline().is_some_and(|it| it <= now);
        let (old, new) = (&rollout.former.resources, &service.resources);
        rollout.order = match rollout.order {
            Order::StopFirst => Order::StopFirst,
            _ if !is_waiting || rollout.is_reverted => Order::StartFirst,
            Order::StartFirst => Order::Waiting(now),
            order if !is_late => order,
            _ if old.resources().contains(new.resources()) => {
                warn!("'{name}' finds no room for a further instance, so each old one stops first");
                Order::StopFirst
            }
            _ => {
                warn!(
                    "'{name}' finds no room for a new instance. To give it that of an old one, use --stop_first"
                );
                Order::Stalled
            }
        };
    }

    /// Returns what has to change about a service.
    pub(super) fn plan(&self, name: &str, tasks: &Tasks, now: Duration) -> plan::Plan {
        let (Some(service), Ok(parsed)) = (self.services.get(name), name.parse()) else {
            return plan::Plan::default();
        };
        let is_changing = tasks.of(name).any(|(_, task)| self.is_outdated(task));
        let has_ports = service
            .resources
            .resources()
            .iter()
            .any(|it| it.name() == "ports");
        // A change without a rollout was begun by a release in which instances always stopped first.
        let stops_first = has_ports || self.rollouts.get(name).is_none_or(Rollout::stops_first);
        let revision = Arc::new(revision(service.instances, is_changing, stops_first));
        let mut workload = Workload::new(parsed, Arc::clone(&revision));
        for (id, task) in tasks.of(name) {
            workload
                .instances
                .insert(id.clone(), Arc::new(self.instance(id, task)));
        }
        let rollout = self.rollouts.get(name).filter(|it| !it.is_reverted);
        workload.rollout_failures = rollout.map_or(0, |it| it.failures);
        let failure = self.backoffs.get(name).map(|it| it.last.clone());
        workload.last_failure = failure.map(|message| Failure {
            message,
            ..Failure::default()
        });
        let situation = Situation {
            target: Some(&revision),
            rollout_started: rollout.and_then(|it| it.started).map(Timestamp::from),
            agents: None,
            is_draining: &|_| false,
            now: now.into(),
        };
        plan::plan(&workload, &situation)
    }

    fn instance(&self, id: &str, task: &Task) -> Instance {
        Instance {
            id: id.to_owned(),
            config: if self.is_outdated(task) {
                OUTDATED
            } else {
                CURRENT
            },
            phase: if task.is_running() {
                Phase::Running
            } else {
                Phase::Staging
            },
            // Only the order matters, and tasks of one offer have the same time.
            staged: Timestamp(task.number),
            started: Some(task.started.unwrap_or(task.launched).into()),
            ..Instance::default()
        }
    }
}

/// Returns a service whose instances are replaced one at a time.
fn revision(instances: u32, is_changing: bool, stops_first: bool) -> Revision {
    let may_miss = f64::from(u8::from(stops_first));
    let service = spec::Service {
        count: Count::Fixed(instances),
        rollout: spec::Rollout {
            min_healthy: 1.0 - may_miss / f64::from(instances.max(1)),
            max_over: 0.0,
            ..spec::Rollout::default()
        },
        kill_order: if is_changing {
            KillOrder::OldestFirst
        } else {
            KillOrder::YoungestFirst
        },
        ..spec::Service::default()
    };
    let spec = Spec {
        task: spec::Task::default(),
        kind: Kind::Service(service),
        notes: BTreeMap::new(),
    };
    Revision {
        version: CURRENT,
        config: CURRENT,
        spec,
    }
}
