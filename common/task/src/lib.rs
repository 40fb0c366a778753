//! The surroundings of a task's process. The command executor starts a single task, and the agent those of a group.
//! Both use this code, so a program can't tell the difference.

pub mod library_path;
pub mod output;
pub mod times;
pub mod users;
