//! The data that earlier releases have stored in ZooKeeper.

mod data;
mod mixed_schedulers;
mod scheduler_state;
