//! Measures how long a restarted agent takes to find its containers again.

use std::time::Instant;

use messages::v1::TaskState;

use crate::Result;
use crate::master::{Master, Side};
use crate::report::{Figures, processor_time};
use crate::scheduler::Scheduler;

const TASKS: usize = 1000;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let master = Master::start(side)?;
    let mut agent = master.start_agent(side.folder, &[])?;
    let mut scheduler = Scheduler::subscribe(master.address, "agent.recover")?;
    let (mut launched, mut running) = (0, 0);
    while running < TASKS {
        if launched < TASKS
            && let Some(offer) = scheduler.offers.pop()
        {
            launched += scheduler.launch(offer, TASKS - launched, "sleep 1000")?;
        }
        if scheduler.event()? == Some(TaskState::TaskRunning) {
            running += 1;
        }
    }
    agent.kill()?;
    master.wait_for("master/slaves_active", 0)?;
    let started = Instant::now();
    agent.restart()?;
    // It registers when all executors are back.
    master.wait_for("master/slaves_active", 1)?;
    let seconds = started.elapsed().as_secs_f64();
    let used = processor_time(agent.process().seconds()?, TASKS, "container");
    master.wait_for("master/tasks_running", TASKS)?;
    let time = (format!("{TASKS} containers, seconds"), seconds);
    Ok(Figures::from([time, used]))
}
