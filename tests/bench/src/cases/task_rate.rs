//! Measures the throughput of short tasks, with both status updates acknowledged.

use std::time::Instant;

use messages::v1::TaskState;

use crate::Result;
use crate::agents;
use crate::master::{Master, Side};
use crate::report::{Figures, processor_time};
use crate::scheduler::Scheduler;

const AGENTS: usize = 200;
pub(super) const TASKS: usize = 40_000;
const TASKS_PER_OFFER: usize = 20;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let master = Master::start(side)?;
    run_tasks(&master, subscribe(&master)?, TASKS)
}

/// Adds the agents, and returns a scheduler that has its first offers.
pub(super) fn subscribe(master: &Master) -> Result<Scheduler> {
    agents::join(master, AGENTS, 0)?;
    let mut scheduler = Scheduler::subscribe(master.peer(), "task.rate")?;
    while scheduler.offers.is_empty() {
        scheduler.event()?;
    }
    Ok(scheduler)
}

/// Runs tasks to their ends. Returns their rate, and the master's processor time for each.
pub(super) fn run_tasks(
    master: &Master,
    mut scheduler: Scheduler,
    tasks: usize,
) -> Result<Figures> {
    let process = master.process()?;
    let (started, used_before) = (Instant::now(), process.seconds()?);
    let (mut launched, mut finished) = (0, 0);
    while finished < tasks {
        while launched < tasks
            && let Some(offer) = scheduler.offers.pop()
        {
            launched += scheduler.launch(offer, TASKS_PER_OFFER.min(tasks - launched), "true")?;
        }
        if scheduler.event()? == Some(TaskState::TaskFinished) {
            finished += 1;
        }
    }
    let rate = tasks as f64 / started.elapsed().as_secs_f64();
    Ok(Figures::from([
        ("tasks/s".to_owned(), rate),
        processor_time(process.seconds()? - used_before, tasks, "task"),
    ]))
}
