//! The numbers by which monitoring judges a service.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Workload;
use crate::Timestamp;

/// The instances that a service should have, and those that it has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// Number of instances that should run.
    pub wanted: usize,
    /// Number of instances of any version that are [available](Workload::is_available).
    pub available: usize,
    /// Number of hosts of those.
    pub hosts: usize,
}

impl Availability {
    /// Counts the instances of a service. Returns `None` for a job, and for a removed service.
    pub fn of(workload: &Workload, now: Timestamp) -> Option<Self> {
        workload.spec().service().filter(|_| !workload.is_removed)?;
        let available = || workload.tasks().filter(|it| workload.is_available(it, now));
        Some(Self {
            wanted: workload.count() as usize,
            available: available().count(),
            hosts: BTreeSet::from_iter(available().map(|it| &it.agent.host)).len(),
        })
    }
}
