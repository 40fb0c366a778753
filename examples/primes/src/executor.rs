//! The executor actor. It runs all tasks of the framework on its agent.

use std::collections::BTreeMap;
use std::time::Duration;

use actors::Bytes;
use actors::executor_driver::{ExecutorActor, ExecutorDriver, ShutdownReason};
use actors::messages::v1::{KillPolicy, TaskId, TaskInfo, TaskState, TaskStatus};
use actors::payload::Payload;
use actors::runtime::{self, Context, actor};

use crate::protocol::{Count, Counted, Progress, ReportProgress};

/// The work is done in steps, so that the actor stays responsive. The pauses make it slow enough to watch.
const STEP_NUMBERS: u64 = 100;
const STEP_PAUSE: Duration = Duration::from_millis(100);

pub struct Counter {
    driver: ExecutorDriver,
    /// The running tasks by their IDs.
    tasks: BTreeMap<String, Work>,
}

struct Work {
    below: u64,
    checked: u64,
    primes: u64,
}

impl Counter {
    pub fn new(driver: ExecutorDriver) -> Self {
        let tasks = BTreeMap::new();
        Self { driver, tasks }
    }

    fn step(&mut self, task: TaskId, context: &mut Context<'_, Self>) {
        // The task may have been killed.
        let Some(work) = self.tasks.get_mut(&task.value) else {
            return;
        };
        let end = work.below.min(work.checked + STEP_NUMBERS);
        work.primes += (work.checked..end).filter(|it| is_prime(*it)).count() as u64;
        work.checked = end;
        if end < work.below {
            context.after(STEP_PAUSE, |counter, context| counter.step(task, context));
            return;
        }
        let result = Payload::write(&Counted(work.primes)).ok();
        self.tasks.remove(&task.value);
        self.report(task, TaskState::TaskFinished, result, context);
    }

    fn report(
        &mut self,
        task_id: TaskId,
        state: TaskState,
        data: Option<Bytes>,
        context: &mut Context<'_, Self>,
    ) {
        let status = TaskStatus {
            task_id,
            state: state.into(),
            data,
            ..Default::default()
        };
        if let Err(error) = self.driver.update(status, context) {
            // The agent then reports the tasks as failed.
            eprintln!("{error}");
            context.stop();
        }
    }
}

fn is_prime(number: u64) -> bool {
    number >= 2 && (2..=number.isqrt()).all(|divisor| !number.is_multiple_of(divisor))
}

#[actor]
impl Counter {
    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
    }
}

impl ExecutorActor for Counter {
    fn driver(&mut self) -> &mut ExecutorDriver {
        &mut self.driver
    }

    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>) {
        let Ok(Count(below)) = Payload::decode(task.data()) else {
            return self.report(task.task_id, TaskState::TaskFailed, None, context);
        };
        let work = Work {
            below,
            checked: 0,
            primes: 0,
        };
        self.tasks.insert(task.task_id.value.clone(), work);
        self.report(task.task_id.clone(), TaskState::TaskRunning, None, context);
        self.step(task.task_id, context);
    }

    fn kill(&mut self, task: TaskId, _: Option<KillPolicy>, context: &mut Context<'_, Self>) {
        if self.tasks.remove(&task.value).is_some() {
            self.report(task, TaskState::TaskKilled, None, context);
        }
    }

    fn message(&mut self, data: Bytes, context: &mut Context<'_, Self>) {
        if let Err(error) = Payload::decode::<ReportProgress>(&data) {
            return eprintln!("ignored a message: {error}");
        }
        for (task, work) in &self.tasks {
            let progress = Progress {
                task: task.clone(),
                checked: work.checked,
            };
            if let Err(error) = self.driver.send(&progress, context) {
                eprintln!("{error}");
            }
        }
    }

    fn shutdown(&mut self, _: ShutdownReason, context: &mut Context<'_, Self>) {
        context.stop();
    }
}
