//! The frameworks with which the scheduler shares its cluster.

use std::time::Duration;

use actors::framework::{Room, TaskSpec};
use actors::scheduler_driver::{SchedulerActor, SchedulerConfig, SchedulerDriver};
use client::detector::FixedDetector;
use daemon::store::{MemoryStore, StoreError};
use messages::v1::framework_info::{Capability, capability};
use messages::v1::{FrameworkInfo, Offer, TaskInfo, TaskStatus};
use model::claims::make_preemptible;
use model::{Role, TaskId};
use run::commands::Commands;
use run::{Framework, Settings};
use runtime::{Actor, Context, Declaration, Node, Placement};
use scheduler_batch::definition;
use serde_json::json;
use tokio::time::sleep;

use super::facts::Fact;
use super::plan::Plan;
use crate::events::Event;
use crate::hosts::Scene;
use crate::observer::{Mode, Observer};

/// The beginning of the names of their hosts and tasks.
const PREFIX: &str = "rival";

/// The beginning of the names of detached batches and their tasks.
pub const DETACHED_PREFIX: &str = "detached";

/// The roles of the teams that compete by batches.
pub const TEAMS: [&str; 3] = ["teams/lab", "teams/shop", "teams/blog"];

/// Time by which a command's time limit exceeds its duration.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
pub struct Rival {
    pub manner: Manner,
    /// Whether it has the scheduler's role, and so shares its quota.
    pub shares_quota: bool,
    /// Its index in [`TEAMS`].
    pub team: Option<usize>,
    pub task_time: Duration,
    pub starts: Duration,
    /// The time at which its process stands still, as in a laptop, and for how long.
    pub sleep: Option<(Duration, Duration)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    /// The framework of `mesos run`.
    Batch { cpus: u32, count: usize },
    /// Launches a task with all CPUs of each offer, until the faults are over.
    Greedy { is_preemptible: bool },
    /// Never answers an offer.
    Hoarder,
}

impl Rival {
    /// Returns whether it is a batch whose commands have a time limit.
    pub const fn has_timeout(&self) -> bool {
        matches!(self.manner, Manner::Batch { count, .. } if count.is_multiple_of(4))
    }

    fn role(&self) -> Role {
        let without_team = if self.shares_quota { "scheduler" } else { "*" };
        Role::parse(self.team.map_or(without_team, |it| TEAMS[it])).expect("this is a role")
    }
}

pub fn host(number: usize) -> String {
    format!("{PREFIX}{number}")
}

/// Returns the number of the rival that has launched a task.
pub fn number_of(task: &str) -> Option<usize> {
    task.strip_prefix(PREFIX)?.split('-').next()?.parse().ok()
}

/// Returns the index of the team whose batch has launched a task.
pub fn team_of(task: &TaskId, plan: &Plan) -> Option<usize> {
    plan.rivals.get(number_of(task.as_str())?)?.team
}

pub fn is_rival(task: &str) -> bool {
    task.starts_with(PREFIX)
}

/// Returns the time that a task takes, if it is a rival's or a detached batch's. Its command is the number of seconds.
pub fn task_time(task: &TaskInfo) -> Option<Duration> {
    let command = task.command.as_ref().filter(|_| {
        is_rival(&task.task_id.value) || task.task_id.value.starts_with(DETACHED_PREFIX)
    })?;
    command.value().parse().ok().map(Duration::from_secs)
}

pub async fn run(number: usize, rival: Rival, scene: Scene) -> turmoil::Result {
    let nap = async {
        if let Some((at, lasts)) = rival.sleep {
            sleep(at).await;
            scene.timing.pause(&host(number), at + lasts);
        }
    };
    let process = async {
        sleep(rival.starts).await;
        loop {
            match compete(host(number), rival, &scene).await {
                // A batch gives up if it finds no master at first. Its user starts it again.
                Err(error) if error.to_string().starts_with("no master accepted") => {}
                result => return result,
            }
        }
    };
    tokio::join!(nap, scene.timing.clone().run(host(number), process)).1
}

async fn compete(name: String, rival: Rival, scene: &Scene) -> turmoil::Result {
    let info = FrameworkInfo {
        user: "sim".to_owned(),
        name: name.clone(),
        role: (!rival.role().is_any()).then(|| rival.role().to_string()),
        failover_timeout: Some(1e7),
        checkpoint: Some(true),
        capabilities: vec![Capability {
            r#type: Some(capability::Type::PartitionAware.into()),
        }],
        ..FrameworkInfo::default()
    };
    let config = SchedulerConfig {
        detector: scene.detector(&name),
        ..SchedulerConfig::new(FixedDetector::at("master-0:5050")?, info)
    };
    let (node, observer) = (Node::offline(scene.world(&name)), scene.observer.clone());
    if let Manner::Batch { cpus, count } = rival.manner {
        let settings = Settings {
            scheduler: config,
            role: rival.role(),
            unreachable_timeout: Duration::from_secs(60),
            teardown: false,
        };
        let (batch, over) = Framework::new::<StoreError>(
            settings,
            MemoryStore::default(),
            |plan: &mut Commands| {
                let mut stored = json!(plan);
                stored["prefix"] = json!(name);
                *plan = serde_json::from_value(stored).expect("this is a plan");
                let needs = format!("cpus:{cpus};mem:32")
                    .try_into()
                    .expect("these are resources");
                let commands = vec![rival.task_time.as_secs().to_string(); count];
                plan.set(commands, Clone::clone(&needs), 1)
                    .expect("the plan is new");
                // With time limits, short commands borrow the room that is held for large ones.
                if rival.has_timeout() {
                    plan.configure(definition::Settings {
                        needs,
                        attempts: 1,
                        timeout: Some(rival.task_time + TIMEOUT_MARGIN),
                        ..definition::Settings::default()
                    });
                }
                Ok(())
            },
        )?;
        node.spawn("framework", batch, Placement::Here)?;
        let table = over.await??.plan.table();
        let failed = table
            .lines()
            .filter_map(|it| Some(it.split_once("  failed  ")?.0.to_owned()));
        observer.note(Event::Fact(Fact::BatchEnded(failed.collect())));
    } else {
        let driver = SchedulerDriver::new(config);
        node.spawn(
            "framework",
            Selfish {
                driver,
                rival,
                observer,
                launches: 0,
            },
            Placement::Here,
        )?;
    }
    std::future::pending().await
}

/// A framework that knows nothing of claims.
struct Selfish {
    driver: SchedulerDriver,
    rival: Rival,
    observer: Observer,
    launches: u32,
}

impl Actor for Selfish {
    const KIND: &'static str = "framework";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl SchedulerActor for Selfish {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn offers(&mut self, offers: Vec<Offer>, _: &mut Context<'_, Self>) {
        let Manner::Greedy { is_preemptible } = self.rival.manner else {
            return;
        };
        if self.observer.mode() != Mode::Working {
            return self.driver.deactivate();
        }
        for offer in offers {
            let mut room = Room::of(&offer, &self.rival.role());
            let cpus = room.left().filter(|it| it.name() == "cpus");
            self.launches += 1;
            let id = format!("{}-{}", self.driver.framework_info().name, self.launches);
            let spec =
                TaskSpec::new(cpus.into()).command(&self.rival.task_time.as_secs().to_string());
            if let Some(mut task) = spec
                .place(&id, &mut room)
                .filter(|it| !it.resources.is_empty())
            {
                if is_preemptible {
                    make_preemptible(&mut task);
                }
                let _ = self.driver.launch(vec![offer.id], vec![task], None);
            }
        }
        let _ = self.driver.decline_held(None);
    }

    fn update(&mut self, _: TaskStatus, _: &mut Context<'_, Self>) {}
}
