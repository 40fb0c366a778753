//! Measures how fast our agent launches real processes, compared to this program launching them
//! directly.

use std::process::{Command, Stdio};
use std::thread;
use std::time::Instant;

use messages::v1::TaskState;

use crate::Result;
use crate::master::{Master, Side};
use crate::report::{Figures, processor_time};
use crate::scheduler::Scheduler;

const TASKS: usize = 1000;
const AT_ONCE: usize = 128;
const SPAWNS: usize = 4000;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let (tasks, used) = launch_tasks(side)?;
    let spawns = spawns_per_second();
    Ok(Figures::from([
        ("tasks/s".to_owned(), tasks),
        processor_time(used, TASKS, "task"),
        ("posix_spawn/s".to_owned(), spawns),
        ("tasks/posix_spawn".to_owned(), tasks / spawns),
    ]))
}

/// Returns the tasks per second, and the processor time of the agent with its executors and tasks.
fn launch_tasks(side: Side<'_>) -> Result<(f64, f64)> {
    let master = Master::start(side)?;
    let agent = master.start_agent(side.folder, &[])?;
    let mut scheduler = Scheduler::subscribe(master.address, "agent.launch")?;
    while scheduler.offers.is_empty() {
        scheduler.event()?;
    }
    let (started, used_before) = (Instant::now(), agent.process().seconds_of_tree()?);
    let (mut launched, mut finished) = (0, 0);
    while finished < TASKS {
        let room = |launched: usize| (finished + AT_ONCE).min(TASKS) - launched;
        while room(launched) > 0
            && let Some(offer) = scheduler.offers.pop()
        {
            launched += scheduler.launch(offer, room(launched), "true")?;
        }
        if scheduler.event()? == Some(TaskState::TaskFinished) {
            finished += 1;
        }
    }
    let rate = TASKS as f64 / started.elapsed().as_secs_f64();
    Ok((rate, agent.process().seconds_of_tree()? - used_before))
}

/// Returns the number of processes per second that two threads can run.
fn spawns_per_second() -> f64 {
    let started = Instant::now();
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                for _ in 0..SPAWNS / 2 {
                    let _ = Command::new("/bin/true").stdin(Stdio::null()).status();
                }
            });
        }
    });
    SPAWNS as f64 / started.elapsed().as_secs_f64()
}
