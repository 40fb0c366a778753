//! A scheduler for tests, which launches one task and records its updates.

use std::time::Duration;

use actors::framework::{Driver, Room, Scheduler, TaskSpec};
use messages::v1::{FrameworkInfo, Offer, TaskState, TaskStatus};
use model::Role;
use model::task_state::TaskStateExt as _;

pub const SECOND: Duration = Duration::from_secs(1);
pub const AGENT: &str = "cpus:1;mem:256";

pub fn info() -> FrameworkInfo {
    FrameworkInfo {
        name: "test".to_owned(),
        failover_timeout: Some(600.0),
        checkpoint: Some(true),
        ..FrameworkInfo::default()
    }
}

pub fn command() -> TaskSpec {
    TaskSpec::new("cpus:0.1;mem:32".parse().unwrap()).command("work")
}

/// Finishes when its task has ended.
#[derive(Debug)]
pub struct Recorder {
    unlaunched: Option<TaskSpec>,
    pub updates: Vec<TaskStatus>,
}

impl Recorder {
    pub fn new(task: TaskSpec) -> Self {
        Self {
            unlaunched: Some(task),
            updates: Vec::new(),
        }
    }

    pub fn last_state(&self) -> TaskState {
        self.updates.last().unwrap().state()
    }
}

impl Scheduler for Recorder {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        if let Some(task) = self.unlaunched.take() {
            let task = task.place("only", &mut Room::of(&offers[0], &Role::any()));
            let offer = offers[0].id.clone();
            driver
                .launch(vec![offer], vec![task.unwrap()], None)
                .unwrap();
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        self.updates.push(status.clone());
        if status.state().is_terminal() {
            driver.finish();
        }
    }
}
