//! Tests with real processes. They share one program, so that it is linked once, and so that a test
//! runs while others wait.

mod authentication;
mod authorization;
mod certificate_checks;
mod docker;
mod docs;
mod domain_socket;
mod encryption;
mod failover;
mod frameworks;
mod inside_containers;
mod isolation;
mod java;
mod kit;
mod limits;
mod long_run;
mod lost_tasks;
mod mesos;
mod networks;
mod packages;
mod pages;
mod programs;
mod published_clients;
mod reads;
mod reconfiguration;
mod recovery;
mod refusals;
mod refused_tasks;
mod registry;
mod release;
mod scheduler_api;
mod shortages;
mod soak;
mod tasks;
mod teams;
mod volumes;
