//! Counts the instructions of a unit of work in user space, which depend far less on the machine than times do.
//!
//! Each program runs under Valgrind twice, with little work and with more. The difference leaves out its start and end.

use std::fs;
use std::path::Path;

use super::run_batch::{self, PROGRAM};
use super::{TASKS_PER_AGENT, messages, task_rate};
use crate::master::{Master, Side};
use crate::report::Figures;
use crate::{Result, agents};

/// The counts of a release build. To accept new ones, edit this file.
const STORED: &str = include_str!("../../instructions.json");

/// The factor by which a count may exceed the stored one.
const MAX_GROWTH: f64 = 1.1;

/// Does some units of work, with its programs under a wrapper. Returns the exact number of units.
type Work = fn(Side<'_>, usize) -> Result<usize>;

/// The name, the work, and its two sizes.
const COUNTS: [(&str, Work, [usize; 2]); 4] = [
    ("a task in the master", tasks, [2_000, 10_000]),
    ("a command in agent and executor", commands, [200, 1_200]),
    (
        "a request between actors",
        messages::requests,
        [1_000, 4_000],
    ),
    ("a returning agent", returning_agents, [500, 2_500]),
];

fn tasks(side: Side<'_>, count: usize) -> Result<usize> {
    let master = Master::start(side)?;
    task_rate::run_tasks(&master, task_rate::subscribe(&master)?, count).map(|_| count)
}

fn commands(side: Side<'_>, count: usize) -> Result<usize> {
    let master = Master::start(Side {
        wrapper: &[],
        ..side
    })?;
    let _agent = master.start_agent_under(side.wrapper, side.folder, &[])?;
    run_batch::output(&mut run_batch::batch(side.folder, &master, count, 2)?)?;
    // An executor writes its count when it exits.
    master.wait_for("master/frameworks_active", 0)?;
    master.wait_for("master/cpus_used", 0).map(|()| count)
}

fn returning_agents(side: Side<'_>, count: usize) -> Result<usize> {
    agents::join(&Master::start(side)?, count, TASKS_PER_AGENT).map(|_| count)
}

pub fn run(side: Side<'_>) -> Result<Figures> {
    let stored: Figures = serde_json::from_str(STORED)?;
    let mut figures = Figures::new();
    let mut grown = Vec::new();
    for (name, work, [little, more]) in COUNTS {
        let (units_before, instructions_before) = measure(side, work, little)?;
        let (units, instructions) = measure(side, work, more)?;
        let count = (instructions - instructions_before) / (units - units_before);
        let ratio = count / stored.get(name).ok_or("a count is not stored")?;
        if !(0.0..=MAX_GROWTH).contains(&ratio) {
            grown.push(format!(
                "{name} takes {count:.0} instructions, {ratio:.2} times the stored count"
            ));
        }
        figures.insert(name.to_owned(), count);
        figures.insert(format!("{name}, ratio to the stored count"), ratio);
    }
    if grown.is_empty() {
        return Ok(figures);
    }
    Err(format!(
        "{}. Find the cause, or edit tests/bench/instructions.json",
        grown.join("; ")
    )
    .into())
}

/// Returns the units of work, and the instructions of all processes under the wrapper.
fn measure(side: Side<'_>, work: Work, size: usize) -> Result<(f64, f64)> {
    let counts = tempfile::tempdir_in(side.folder)?;
    let wrapper = [
        "valgrind".to_owned(),
        "--tool=cachegrind".to_owned(),
        "--cache-sim=no".to_owned(),
        "--quiet".to_owned(),
        "--trace-children=yes".to_owned(),
        format!("--trace-children-skip={PROGRAM},*/sh"),
        format!("--cachegrind-out-file={}/%p", counts.path().display()),
    ];
    let units = work(
        Side {
            wrapper: &wrapper,
            ..side
        },
        size,
    )?;
    let files = fs::read_dir(counts.path())?;
    let instructions: Result<f64> = files.map(|file| total(&file?.path())).sum();
    Ok((units as f64, instructions?))
}

fn total(file: &Path) -> Result<f64> {
    let text = fs::read_to_string(file)?;
    let summary = text.lines().find_map(|line| line.strip_prefix("summary: "));
    Ok(summary.ok_or("Valgrind has written no summary")?.parse()?)
}
