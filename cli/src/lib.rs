//! The command-line programs: `mesos`, `mesos-execute` and `mesos-local`.

mod agent_name;
mod arguments;
mod ask_agents;
mod backoff;
mod batches;
pub mod commands;
pub mod execute;
pub mod find;
mod listed_masters;
pub mod local;
mod meaning;
mod outage;
mod output;
mod release;
mod roster;
mod scheduler;
mod suggest;
pub mod table;

use run::terminal;
