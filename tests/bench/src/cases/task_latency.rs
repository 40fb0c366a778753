//! Measures the time until tasks run: one at a time, and a hundred at once on different offers.

use std::time::Instant;

use messages::v1::TaskState;

use crate::Result;
use crate::agents;
use crate::master::{Master, Side};
use crate::report::{Figures, percentile, processor_time};
use crate::scheduler::Scheduler;

const AGENTS: usize = 100;

pub fn run(side: Side<'_>) -> Result<Figures> {
    let master = Master::start(side)?;
    let (singles, bursts) = if side.reference.is_none() {
        (2_000, 200)
    } else {
        (100, 10)
    };
    agents::join(&master, AGENTS, 0)?;
    let mut scheduler = Scheduler::subscribe(master.address, "task.latency")?;
    let mut figures = Figures::new();
    for (name, tasks, waves) in [("one", 1, singles), ("100", AGENTS, bursts)] {
        let mut times = Vec::new();
        let all = || (0..waves).try_for_each(|_| wave(&mut scheduler, tasks, &mut times));
        let ((), used) = master.process()?.during(all)?;
        let (unit, micros) = processor_time(used, waves * tasks, "task");
        figures.insert(format!("{name} {unit}"), micros);
        figures.insert(format!("{name} p50 ms"), percentile(&times, 50.0));
        figures.insert(format!("{name} p99 ms"), percentile(&times, 99.0));
    }
    Ok(figures)
}

/// Launches each task on a different offer and waits until all have finished. Appends the time
/// until each was running, in milliseconds.
fn wave(scheduler: &mut Scheduler, tasks: usize, times: &mut Vec<f64>) -> Result<()> {
    while scheduler.offers.len() < tasks {
        scheduler.event()?;
    }
    let started = Instant::now();
    for offer in scheduler.offers.split_off(scheduler.offers.len() - tasks) {
        scheduler.launch(offer, 1, "true")?;
    }
    let mut finished = 0;
    while finished < tasks {
        match scheduler.event()? {
            Some(TaskState::TaskRunning) => times.push(started.elapsed().as_secs_f64() * 1e3),
            Some(TaskState::TaskFinished) => finished += 1,
            _ => {}
        }
    }
    Ok(())
}
