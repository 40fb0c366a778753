//! The processes that an agent starts and watches: those of containers, and the programs that set containers up.

pub mod blocking;
pub mod process;
pub mod process_table;
pub mod programs;
