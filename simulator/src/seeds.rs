//! Runs a test with many seeds, and reports the one that fails.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{env, thread};

use crate::cluster::Cluster;
use crate::parts::{panics, start_logging};

/// Calls `test` once for each seed, with a new cluster that has a master and no agents.
///
/// The variable `SIM_SEED` replaces the seeds by one, such as `7`, or by a range, such as `0..1000`.
/// `SIM_LOG=info` prints the logs of all actors.
///
/// # Panics
///
/// If the test or an actor panics. The message has the tasks that have not finished, the last faults, launches and
/// updates, and the command that repeats the seed.
#[track_caller]
pub fn simulate(seeds: Range<u64>, mut test: impl FnMut(&mut Cluster)) {
    start_logging();
    let seeds = match env::var("SIM_SEED") {
        Ok(text) => parse(&text).unwrap_or_else(|| {
            panic!("SIM_SEED is '{text}': write a seed, or a range such as 0..1000")
        }),
        Err(_) => seeds,
    };
    assert!(!seeds.is_empty(), "{seeds:?} has no seeds");
    for seed in seeds {
        panics::watch();
        let mut cluster = Cluster::new(seed);
        let result = catch_unwind(AssertUnwindSafe(|| test(&mut cluster)));
        if let Err(panic) = result {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let reason = text.or_else(|| panic.downcast_ref::<&str>().copied());
            let (now, events) = (cluster.now(), cluster.journal.text());
            let tasks = cluster.journal.unusual_tasks();
            drop(cluster);
            panic!(
                "seed {seed} failed after {now:?}: {}\n\n{tasks}\nThe last events:\n{events}\nTo repeat it:\n    {}\n",
                reason.unwrap_or("a panic"),
                command(seed)
            );
        }
    }
}

fn parse(text: &str) -> Option<Range<u64>> {
    if let Some((first, end)) = text.split_once("..") {
        return Some(first.parse().ok()?..end.parse().ok()?);
    }
    let seed: u64 = text.parse().ok()?;
    Some(seed..seed.checked_add(1)?)
}

/// Returns the command that runs the present test with one seed.
fn command(seed: u64) -> String {
    let mut command = format!("SIM_SEED={seed} cargo test --all-targets");
    if let Ok(package) = env::var("CARGO_PKG_NAME") {
        command += &format!(" -p {package}");
    }
    // The harness names the thread of a test after the test, unless it runs them all on its main thread.
    if let Some(test) = thread::current().name().filter(|name| *name != "main") {
        command += &format!(" -- --exact {test}");
    }
    command
}
