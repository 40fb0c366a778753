//! Keeps instances of services running, distributed across agents. An instance that ends is
//! restarted, with growing pauses if it keeps ending. The scheduler's core decides all that.

mod rollout;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use daemon::flags::{Flag, Flags, Program};
use messages::v1::Offer;
use scheduler_core::request::Refusal;
use scheduler_core::spec::MAX_INSTANCES;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tracing::warn;

use crate::Ended;
use crate::flags::{COMMON, definitions};
use crate::plan::{Plan, program};
use crate::workloads::{Workloads, task_id};
use crate::{Needs, Run};
use crate::{Task, Tasks};

use rollout::{Connection, Stage};
use stored::Stored;

/// A service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Service {
    /// Shell command, which should run indefinitely.
    pub command: String,
    /// Number of instances to keep running.
    #[serde(default = "one")]
    pub instances: u32,
    /// Resources of each instance.
    #[serde(default)]
    pub resources: Needs,
}

fn one() -> u32 {
    1
}

impl Service {
    fn has_same_tasks(&self, other: &Self) -> bool {
        self.command == other.command && self.resources == other.resources
    }

    fn has_ports(&self) -> bool {
        let mut resources = self.resources.resources().iter();
        resources.any(|it| it.name() == "ports")
    }
}

/// The services, and the state of their instances and changes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Services {
    services: BTreeMap<String, Service>,
    /// The services whose changes the core has yet to learn. That needs the time and the tasks, so
    /// it waits for a tick.
    unsent: BTreeSet<String>,
    /// The changed services whose new definition has not proved good.
    stages: BTreeMap<String, Stage>,
    core: Workloads,
    connection: Connection,
}

/// The reason why a service is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BadService {
    /// The name cannot be part of task IDs.
    #[error("a service cannot be named '{0}': use letters, digits, '-' and '_'")]
    Name(String),
    /// The number of instances is too large.
    #[error("service '{0}' has more than {MAX_INSTANCES} instances")]
    TooMany(String),
}

impl Services {
    /// Replaces the services. If the command or resources of a service have changed, its instances
    /// are replaced one after another, if possible each once its successor runs. If the new ones keep
    /// failing, the former definition returns.
    ///
    /// # Errors
    ///
    /// [`BadService`] if a service is invalid.
    pub fn set(&mut self, services: BTreeMap<String, Service>) -> Result<(), BadService> {
        for (name, service) in &services {
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            if name.is_empty() || name.len() > 200 || !name.bytes().all(is_plain) {
                return Err(BadService::Name(name.clone()));
            }
            if service.instances > MAX_INSTANCES {
                return Err(BadService::TooMany(name.clone()));
            }
        }
        for name in services.keys().chain(self.services.keys()) {
            let (old, new) = (self.services.get(name), services.get(name));
            if old != new {
                self.unsent.insert(name.clone());
            }
            if let Some((_, new)) = old.zip(new).filter(|(old, new)| !old.has_same_tasks(new)) {
                let stage = match new.has_ports() {
                    true => Stage::StopFirst,
                    false => Stage::StartFirst,
                };
                self.stages.insert(name.clone(), stage);
            }
        }
        self.stages.retain(|name, _| services.contains_key(name));
        self.services = services;
        Ok(())
    }

    /// Has the old instances of the changed services stop before their successors start. Changes that
    /// have failed in the other order are tried again.
    fn stop_first(&mut self) {
        for (name, stage) in self.stages.iter_mut().filter(|it| !it.1.stops_first()) {
            *stage = Stage::StopFirst;
            self.unsent.insert(name.clone());
        }
    }

    /// Brings the core up to date. Returns its refusals of definitions.
    fn advance(&mut self, tasks: &Tasks, now: Duration) -> Vec<Refusal> {
        self.core.adopt_all(tasks, now);
        let unsent = std::mem::take(&mut self.unsent).into_iter();
        let refusals = unsent.filter_map(|it| self.submit(&it).err()).collect();
        self.core.advance(tasks, now);
        refusals
    }

    /// Returns the plan as it would be after a tick, which the caller may have left out.
    fn preview(&self, tasks: &Tasks, now: Duration) -> Self {
        let mut plan = self.clone();
        let _ = plan.advance(tasks, now);
        plan
    }
}

impl Plan for Services {
    const PROGRAM: Program = program("mesos-services", &[FLAGS, COMMON]);

    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn std::error::Error>> {
        let services = definitions(flags, "services")?;
        let stops_first: bool = flags.get("stop_first")?;
        self.set(services)?;
        if stops_first {
            self.stop_first();
        }
        Ok(())
    }

    fn set_connected(&mut self, is_connected: bool, now: Duration) {
        self.connection = match (is_connected, self.connection) {
            (false, _) => Connection::Missing,
            (true, Connection::Missing) => Connection::Since(now),
            (true, unchanged) => unchanged,
        };
    }

    fn tick(&mut self, tasks: &Tasks, now: Duration) {
        loop {
            for error in self.advance(tasks, now) {
                warn!(%error, "ignoring a service");
            }
            for name in Vec::from_iter(self.stages.keys().cloned()) {
                self.review(&name);
            }
            if self.unsent.is_empty() {
                return;
            }
        }
    }

    fn wanted(&self, tasks: &Tasks, now: Duration) -> Vec<Run> {
        self.preview(tasks, now).core.wanted()
    }

    fn place(
        &mut self,
        tasks: &Tasks,
        offers: &[Offer],
        now: Duration,
        take: impl FnMut(&Run, usize) -> bool,
    ) -> Option<Vec<Run>> {
        self.tick(tasks, now);
        Some(self.core.place(offers, take))
    }

    fn take_questions(&mut self) -> Vec<String> {
        self.core.take_questions()
    }

    fn unwanted(&self, tasks: &Tasks) -> Vec<String> {
        self.preview(tasks, self.core.now).core.unwanted(tasks)
    }

    fn needs(&self) -> Vec<&Needs> {
        self.services.values().map(|it| &it.resources).collect()
    }

    fn is_leaving(&self, task: &Task) -> bool {
        let instance = self.core.instance(&task.name, &task_id(task));
        let both = self.core.get(&task.name).zip(instance);
        both.is_some_and(|(workload, instance)| instance.config != workload.current.config)
    }

    fn ended(&mut self, task: &Task, end: &Ended, now: Duration) {
        if self.core.get(&task.name).is_none() && self.unsent.contains(&task.name) {
            self.core.now = now;
            if self.submit(&task.name).is_ok() {
                self.unsent.remove(&task.name);
            }
        }
        self.core.ended(task, end, now);
    }

    fn next(&self, tasks: &Tasks, now: Duration) -> Option<Duration> {
        let plan = self.preview(tasks, now);
        let rooms = plan.stages.keys().filter_map(|it| plan.room_deadline(it));
        rooms.chain(plan.core.next()).filter(|it| *it > now).min()
    }
}

const FLAGS: &[Flag] = &[
    Flag::json(
        "services",
        "The services, as JSON or the path of a file that holds it:\n\
         {\"web\": {\"command\": \"python3 -m http.server\", \"instances\": 2,\n\
         \x20         \"resources\": \"cpus:0.5;mem:64\"}}\n\
         Started again with others, those that are left out are ended.\n\
         This program is frozen. For new services, use `mesos deploy`.",
    )
    .required(),
    Flag::bool(
        "stop_first",
        "Stop each instance of a changed service before its successor starts. By default\n\
         that happens only if the successor can't run beside it.",
    )
    .default("false"),
];
