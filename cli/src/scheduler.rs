//! Queries that several commands make of the schedulers.

pub(crate) mod by_name;
pub(crate) mod evacuate;
pub(crate) mod launches;
pub(crate) mod owners;
pub(crate) mod recorded;
pub(crate) mod survey;
pub(crate) mod teams;
pub(crate) mod volumes;
mod workloads;

pub(crate) use client::scheduler::{CHOICE, Scheduler, SchedulerError, id, named_address};
pub(crate) use workloads::{Selection, Workloads};
