//! Runs a test with many seeds, and reports the one that fails.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use runtime::simulation::seeds::{chosen, command, reason};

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
    for seed in chosen(seeds) {
        panics::watch();
        let mut cluster = Cluster::new(seed);
        let result = catch_unwind(AssertUnwindSafe(|| test(&mut cluster)));
        if let Err(panic) = result {
            let (now, events) = (cluster.now(), cluster.journal.text());
            let tasks = cluster.journal.unusual_tasks();
            drop(cluster);
            panic!(
                "seed {seed} failed after {now:?}: {}\n\n{tasks}\nThe last events:\n{events}\nTo repeat it:\n    {}\n",
                reason(&*panic),
                command(seed)
            );
        }
    }
}
