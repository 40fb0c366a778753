//! The client of the daemons' HTTP APIs, for commands and for the daemons themselves.
//!
//! [`http_client`] has the [`Client`](http_client::Client) for single requests, and the sessions on which the drivers of
//! frameworks and executors are built. [`cluster`] and [`agent_client`] are the operator APIs on top of it. [`probe`]
//! checks the health of tasks, whose responses need not be strict HTTP. [`detector`] finds the leading master,
//! and [`scheduler`] the leading scheduler.

pub mod agent_client;
pub mod cluster;
pub mod detector;
pub mod gateway;
pub mod http_client;
pub mod local_cluster;
pub mod login;
pub mod probe;
pub mod reachability;
pub mod scheduler;
pub mod settings;
pub mod teams;
pub mod volume_client;
