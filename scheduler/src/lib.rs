//! `mesos-scheduler`, the daemon for services and jobs.
//!
//! It is an ordinary framework on the kit in `actors`. [`scheduler_core`] decides, and
//! [`scheduler_api`] serves the HTTP routes and the pages.

pub mod proxy;
pub mod server;
