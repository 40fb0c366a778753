//! Keeps instances of services running, distributed across agents. An instance that ends is
//! restarted, with growing pauses if it keeps ending.

mod rollout;

use std::collections::BTreeMap;
use std::time::Duration;

use daemon::flags::{Flag, FlagError, Flags, Program};
use messages::v1::TaskState;
use scheduler_core::Timestamp;
use scheduler_core::plan::{Progress, delay_after_end};
use scheduler_core::spec::{self, MAX_INSTANCES};
use scheduler_core::state::Delay;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tracing::{info, warn};

use crate::ended::Ended;
use crate::flags::COMMON;
use crate::plan::{Needs, Plan, Run, program};
use crate::tasks::{Task, Tasks};

use rollout::Rollout;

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

/// The services, and the restart pauses of those that keep ending.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Services {
    services: BTreeMap<String, Service>,
    #[serde(rename = "trouble")]
    backoffs: BTreeMap<String, Backoff>,
    /// Services whose definition has changed, with the number of the last task of the old one.
    /// `None` until the next tick.
    #[serde(default)]
    changed: BTreeMap<String, Option<u64>>,
    /// The changed services whose new definition has not proved good.
    #[serde(default)]
    rollouts: BTreeMap<String, Rollout>,
    #[serde(skip)]
    ticked: Ticked,
}

/// The time of the latest tick. It is no part of the stored state, so all values are equal.
#[derive(Debug, Clone, Default)]
struct Ticked(Duration);

impl PartialEq for Ticked {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// Restart pause of a service whose instances end early.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Backoff {
    /// Number of consecutive early ends.
    ends: u32,
    /// Time of the next start, since 1970.
    until: Duration,
    /// Reason of the last end.
    last: String,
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
    /// are replaced one after another, each once its successor runs. If the new ones keep failing, the former definition returns.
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
        for (name, service) in &services {
            let is_same = |old: &Service| {
                old.command == service.command && old.resources == service.resources
            };
            if let Some(old) = self.services.get(name).filter(|old| !is_same(old)) {
                let rollout = self.rollouts.entry(name.clone());
                rollout
                    .or_insert_with(|| Rollout::new(old.clone()))
                    .restart();
                self.changed.insert(name.clone(), None);
                self.backoffs.remove(name);
            }
        }
        self.rollouts.retain(|name, _| services.contains_key(name));
        self.changed.retain(|name, _| services.contains_key(name));
        self.backoffs.retain(|name, _| services.contains_key(name));
        self.services = services;
        Ok(())
    }

    /// Has the old instances of the changed services stop before their successors start. Changes that
    /// have failed in the other order are tried again.
    fn stop_first(&mut self) {
        for (name, rollout) in &mut self.rollouts {
            if rollout.stop_first() {
                self.changed.insert(name.clone(), None);
                self.backoffs.remove(name);
            }
        }
    }

    fn is_paused(&self, name: &str, now: Duration) -> bool {
        self.backoffs.get(name).is_some_and(|it| now < it.until)
    }
}

impl Plan for Services {
    const PROGRAM: Program = program("mesos-services", &[FLAGS, COMMON]);

    fn update(&mut self, flags: &Flags) -> Result<(), Box<dyn std::error::Error>> {
        let services = flags.read_json("services")?;
        let services = services.ok_or(FlagError::Required("services"))?;
        let stops_first: bool = flags.get("stop_first")?;
        self.set(services)?;
        if stops_first {
            self.stop_first();
        }
        Ok(())
    }

    fn tick(&mut self, tasks: &Tasks, now: Duration) {
        for (name, last) in &mut self.changed {
            let last = *last.get_or_insert(tasks.launched());
            if let Some(rollout) = self.rollouts.get_mut(name) {
                rollout.begin(last, now);
            }
        }
        for name in self.changed.keys().cloned().collect::<Vec<_>>() {
            match self.plan(&name, tasks, now).progress {
                Progress::Ongoing => self.watch_room(&name, tasks, now),
                Progress::Done if self.is_reverted(&name) => {}
                Progress::Done => {
                    info!("all instances of '{name}' are up to date");
                    self.changed.remove(&name);
                    self.rollouts.remove(&name);
                }
                Progress::Failed(reason) => {
                    warn!(
                        "'{name}' returns to its former definition until the file changes: {reason}"
                    );
                    if !self.rollouts.get(&name).is_some_and(Rollout::stops_first) {
                        warn!(
                            "if it needs the port or the room of an old instance, use --stop_first"
                        );
                    }
                    self.backoffs.remove(&name);
                    self.changed.insert(name.clone(), Some(tasks.launched()));
                    self.rollouts.entry(name).and_modify(Rollout::revert);
                }
            }
        }
        self.ticked = Ticked(now);
    }

    fn wanted(&self, tasks: &Tasks, now: Duration) -> Vec<Run> {
        let mut runs = Vec::new();
        for (name, service) in &self.services {
            if self.is_paused(name, now) {
                continue;
            }
            let former = self.rollouts.get(name).and_then(Rollout::reverted_to);
            let Service {
                command, resources, ..
            } = former.unwrap_or(service);
            let run = Run {
                name: name.clone(),
                command: command.clone(),
                needs: resources.clone(),
            };
            runs.extend(vec![run; self.plan(name, tasks, now).launch.len()]);
        }
        runs
    }

    fn needs(&self) -> Vec<&Needs> {
        self.services.values().map(|it| &it.resources).collect()
    }

    fn unwanted(&self, tasks: &Tasks) -> Vec<String> {
        let removed = tasks
            .iter()
            .filter(|(_, task)| !self.services.contains_key(&task.name));
        let stopped = self
            .services
            .keys()
            .flat_map(|name| self.plan(name, tasks, self.ticked.0).stop);
        removed.map(|(id, _)| id.clone()).chain(stopped).collect()
    }

    fn is_leaving(&self, task: &Task) -> bool {
        self.is_outdated(task)
    }

    fn ended(&mut self, task: &Task, end: &Ended, now: Duration) {
        let last = match end {
            Ended::Finished => "finished".to_owned(),
            // The service did not cause these.
            Ended::Lost { .. } => return,
            Ended::Failed { state, .. } if *state == TaskState::TaskKilled => return,
            Ended::Failed { message, .. } => message.clone(),
        };
        if !self.services.contains_key(&task.name) || self.is_outdated(task) {
            return;
        }
        if let Some(rollout) = self.rollouts.get_mut(&task.name) {
            rollout.failures += 1;
        }
        let before = self.backoffs.remove(&task.name);
        let before = before.map(|it| Delay {
            failures: it.ends,
            until: it.until.into(),
        });
        let uptime = now.saturating_sub(task.launched);
        if let Some(delay) = delay_after_end(before, spec::Backoff::default(), uptime, now.into()) {
            let backoff = Backoff {
                ends: delay.failures,
                until: delay.until.since(Timestamp(0)),
                last,
            };
            self.backoffs.insert(task.name.clone(), backoff);
        }
    }

    fn next(&self, tasks: &Tasks, now: Duration) -> Option<Duration> {
        let pauses = self.backoffs.values().map(|backoff| backoff.until);
        let wakes = self
            .changed
            .keys()
            .filter_map(|name| self.plan(name, tasks, now).wake);
        pauses
            .chain(self.rollouts.values().filter_map(Rollout::room_deadline))
            .chain(wakes.map(|time| time.since(Timestamp(0))))
            .filter(|time| *time > now)
            .min()
    }
}

const FLAGS: &[Flag] = &[
    Flag::json(
        "services",
        "The services, as JSON or the path of a file that holds it:\n\
         {\"web\": {\"command\": \"python3 -m http.server\", \"instances\": 2,\n\
         \x20         \"resources\": \"cpus:0.5;mem:64\"}}\n\
         Started again with others, those that are left out are ended.",
    )
    .required(),
    Flag::bool(
        "stop_first",
        "Stop each instance of a changed service before its successor starts. Commands\n\
         that listen on a fixed port need that.",
    )
    .default("false"),
];

#[cfg(test)]
mod tests {
    use messages::v1::{Offer, TaskId, TaskStatus};

    use super::*;

    const NOW: Duration = Duration::from_secs(1_000_000);

    fn services(instances: u32) -> Services {
        let service = Service {
            command: "serve".to_owned(),
            instances,
            resources: Needs::default(),
        };
        let mut services = Services::default();
        services
            .set(BTreeMap::from([("web".to_owned(), service)]))
            .unwrap();
        services
    }

    fn failed() -> Ended {
        Ended::Failed {
            state: TaskState::TaskFailed,
            message: "no such file".to_owned(),
        }
    }

    #[test]
    fn missing_instances_are_started_and_surplus_ones_killed() {
        let mut plan = services(3);
        let mut tasks = Tasks::default();
        assert_eq!(plan.wanted(&tasks, NOW).len(), 3);
        let first = tasks.add("web", &Offer::default(), NOW);
        let second = tasks.add("web", &Offer::default(), NOW);
        assert_eq!(plan.wanted(&tasks, NOW).len(), 1);
        let one = services(1).services;
        plan.set(one).unwrap();
        assert_eq!(plan.unwanted(&tasks), std::slice::from_ref(&second));
        plan.set(BTreeMap::new()).unwrap();
        assert_eq!(plan.unwanted(&tasks), [first, second]);
        assert_eq!(plan.wanted(&tasks, NOW), []);
    }

    /// Launches the wanted tasks, which run at once. Returns their commands.
    fn launch(plan: &Services, tasks: &mut Tasks, now: Duration) -> Vec<String> {
        let runs = plan.wanted(tasks, now);
        for run in &runs {
            let running = TaskStatus {
                task_id: TaskId {
                    value: tasks.add(&run.name, &Offer::default(), now),
                },
                state: TaskState::TaskRunning.into(),
                ..TaskStatus::default()
            };
            tasks.update(&running, now);
        }
        runs.into_iter().map(|run| run.command).collect()
    }

    /// Returns a service whose two instances have run for long, and whose command has just changed.
    fn changed() -> (Services, Tasks) {
        let (mut plan, mut tasks) = (services(2), Tasks::default());
        launch(&plan, &mut tasks, NOW / 2);
        let mut changed = plan.services.clone();
        changed.get_mut("web").unwrap().command = "serve better".to_owned();
        plan.set(changed).unwrap();
        (plan, tasks)
    }

    #[test]
    fn an_old_instance_stops_once_its_successor_has_run_for_some_seconds() {
        let (mut plan, mut tasks) = changed();
        let mut now = NOW;
        plan.tick(&tasks, now);
        for old in ["web.1", "web.2"] {
            assert_eq!(launch(&plan, &mut tasks, now), ["serve better"]);
            assert_eq!(plan.unwanted(&tasks), [""; 0]);
            now = plan.next(&tasks, now).unwrap();
            plan.tick(&tasks, now);
            assert_eq!(plan.unwanted(&tasks), [old]);
            tasks.remove(old);
        }
        plan.tick(&tasks, now);
        assert!(plan.changed.is_empty());
    }

    #[test]
    fn instances_stop_first_on_request() {
        let (mut plan, mut tasks) = changed();
        plan.stop_first();
        let mut now = NOW;
        for old in ["web.1", "web.2"] {
            plan.tick(&tasks, now);
            assert_eq!(plan.unwanted(&tasks), [old]);
            tasks.remove(old);
            assert_eq!(launch(&plan, &mut tasks, now), ["serve better"]);
            // The next one is replaced when the new one has run for some seconds.
            assert_eq!(plan.unwanted(&tasks), [""; 0]);
            now = plan.next(&tasks, now).unwrap();
        }
        plan.set(plan.services.clone()).unwrap();
        plan.tick(&tasks, now);
        assert_eq!(plan.unwanted(&tasks), [""; 0]);
        assert!(plan.changed.is_empty());
    }

    #[test]
    fn a_bad_command_is_reverted_and_stops_no_instance() {
        let (mut plan, mut tasks) = changed();
        let mut now = NOW;
        plan.tick(&tasks, now);
        for id in ["web.3", "web.4", "web.5"] {
            assert_eq!(launch(&plan, &mut tasks, now), ["serve better"]);
            assert_eq!(plan.unwanted(&tasks), [""; 0]);
            plan.ended(&tasks.remove(id).unwrap(), &failed(), now);
            now = plan.next(&tasks, now).unwrap();
            plan.tick(&tasks, now);
        }
        assert!(plan.is_reverted("web"));
        assert_eq!(launch(&plan, &mut tasks, now), [""; 0]);
        plan.set(plan.services.clone()).unwrap();
        plan.tick(&tasks, now * 2);
        assert_eq!(plan.unwanted(&tasks), [""; 0]);

        // The warning suggests this, in case the command needs the port of its predecessor.
        plan.stop_first();
        plan.tick(&tasks, now * 2);
        assert_eq!(plan.unwanted(&tasks), ["web.1"]);
        tasks.remove("web.1");
        assert_eq!(launch(&plan, &mut tasks, now * 2), ["serve better"]);
    }

    #[test]
    fn in_a_full_cluster_an_old_instance_stops_first_if_the_new_one_fits_into_its_room() {
        for (needs, stopped) in [("cpus:0.1;mem:32", 1), ("cpus:64", 0)] {
            let (mut plan, tasks) = changed();
            let mut services = plan.services.clone();
            services.get_mut("web").unwrap().resources = needs.to_owned().try_into().unwrap();
            plan.set(services).unwrap();
            plan.tick(&tasks, NOW);
            assert_eq!(plan.unwanted(&tasks), [""; 0]);
            let later = plan.next(&tasks, NOW).unwrap();
            assert_eq!((later - NOW).as_secs(), 10);
            plan.tick(&tasks, later);
            assert_eq!(plan.unwanted(&tasks).len(), stopped, "{needs}");
        }
    }

    #[test]
    fn restart_pauses_grow() {
        let mut plan = services(1);
        let mut now = NOW;
        let mut pauses = Vec::new();
        for _ in 0..8 {
            let mut tasks = Tasks::default();
            tasks.add("web", &Offer::default(), now);
            plan.ended(&tasks.clear()[0], &failed(), now);
            assert_eq!(plan.wanted(&tasks, now), []);
            let until = plan.next(&tasks, now).unwrap();
            pauses.push((until - now).as_secs());
            now = until;
            assert_eq!(plan.wanted(&tasks, now).len(), 1);
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
        let minute = Duration::from_secs(60);
        let mut tasks = Tasks::default();
        tasks.add("web", &Offer::default(), now);
        plan.ended(&tasks.clear()[0], &failed(), now + minute);
        assert_eq!(plan.wanted(&tasks, now + minute).len(), 1);
    }

    #[test]
    fn lost_instances_are_restarted_immediately() {
        let mut plan = services(1);
        let mut tasks = Tasks::default();
        tasks.add("web", &Offer::default(), NOW);
        let lost = Ended::Lost {
            state: TaskState::TaskGone,
            message: String::new(),
        };
        plan.ended(&tasks.clear()[0], &lost, NOW);
        assert_eq!(plan.wanted(&tasks, NOW).len(), 1);
    }

    #[test]
    fn names_must_be_valid_in_task_ids() {
        let mut plan = services(1);
        let service = plan.services["web"].clone();
        for name in ["", "a/b", "a.b", "ä"] {
            let services = BTreeMap::from([(name.to_owned(), service.clone())]);
            assert_eq!(plan.set(services), Err(BadService::Name(name.to_owned())));
        }
    }
}
