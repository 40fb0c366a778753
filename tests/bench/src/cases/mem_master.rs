//! Measures the memory that a master needs for its agents and their tasks.

use std::thread::sleep;
use std::time::Duration;

use super::{TASKS_PER_AGENT, at_sizes};
use crate::Result;
use crate::agents;
use crate::master::Side;
use crate::report::Figures;

/// Time for the master to free the memory that it only needed to accept the agents.
const SETTLE_TIME: Duration = Duration::from_secs(3);

pub fn run(side: Side<'_>) -> Result<Figures> {
    at_sizes(side, |master, size| {
        let before = master.process()?.resident_bytes()?;
        agents::join(master, size, TASKS_PER_AGENT)?;
        sleep(SETTLE_TIME);
        let megabytes = (master.process()?.resident_bytes()? - before) / 1e6;
        Ok(Figures::from([("MB".to_owned(), megabytes)]))
    })
}
