//! Measures the time until all agents have reregistered with a new master.

use super::{TASKS_PER_AGENT, at_sizes};
use crate::Result;
use crate::agents;
use crate::master::Side;
use crate::report::Figures;

pub fn run(side: Side<'_>) -> Result<Figures> {
    at_sizes(side, |master, size| {
        agents::join(master, size, TASKS_PER_AGENT)
    })
}
