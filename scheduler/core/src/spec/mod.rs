//! Definitions of services and jobs.

mod after;
mod amounts;
mod checks;
mod disk;
mod file;
mod fingerprint;
mod image_settings;
mod job;
mod one_off;
mod pod;
mod private_network;
mod publish;
pub mod references;
mod resolved_image;
mod schedule;
mod service;
mod task;
pub mod units;
mod update;
mod validate;
mod values;
mod volume;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::Name;

pub use checks::{Checker, HealthCheck, PortRef, Probe, ReadinessCheck};
pub use disk::{DiskChoice, DiskKind};
pub use extensions::image_settings::{ExtraHost, Tmpfs};
pub use file::{File, FileChanges, FileContent, MAX_FILES, MAX_FILES_BYTES};
pub(crate) use fingerprint::{is_fingerprint, stable_hash};
pub use image_settings::{ImageSettings, Ulimit};
pub use job::{After, Job, Trigger};
pub use model::image_rules::ImageRules;
pub use pod::{Mount, Pod, PodContainer};
pub use private_network::PrivateNetwork;
pub use publish::FIRST_UNPRIVILEGED_PORT;
pub(crate) use publish::variable_prefix;
pub use resolved_image::{ImageCheck, ResolvedImage, is_scratch};
pub use schedule::{Cron, Repeat, Schedule, Times};
pub use service::{Backoff, Count, KillOrder, Restart, Rollout, Service, Unreachable};
pub use task::{
    Command, Constraint, Container, Engine, EnvValue, Fetch, HostPort, Network, Operator, Port,
    Resources, Task,
};
pub use task::{IpcMode, Linux, NamedNetwork};
pub use update::Edition;
pub(crate) use update::SERVICE_PORTS;
pub use validate::{MAX_INSTANCES, Problem};
pub use volume::{
    GroupVolume, PLACEHOLDER_PATH, TIME_ZONE_FILES, UNSIZED_MEGABYTES, Volume, VolumeSource,
};

/// The definition of a workload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Spec {
    /// The task that each instance or run launches.
    pub task: Task,
    /// When and how often it runs.
    pub kind: Kind,
    /// Texts that are stored and shown, but decide nothing, such as a job's `description`. A job's
    /// tasks get `owner` as `CHRONOS_JOB_OWNER`. A key that starts with `/` has a field as it was written.
    pub notes: BTreeMap<String, String>,
    /// The keys of the parameter `conceal`, which a Compose project sends. See [`Self::conceals_values`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub concealed: BTreeSet<String>,
}

/// The kinds of workloads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Kind {
    /// Instances that are kept running.
    Service(Service),
    /// Runs that end by themselves.
    Job(Job),
}

impl Spec {
    /// Returns the jobs after which a job runs.
    pub(crate) fn parents(&self) -> &[Name] {
        match self.job().map(|job| &job.trigger) {
            Some(Trigger::Parents(parents)) => parents,
            _ => &[],
        }
    }

    /// Returns the settings of a service, or `None` for a job.
    pub fn service(&self) -> Option<&Service> {
        match &self.kind {
            Kind::Service(service) => Some(service),
            Kind::Job(_) => None,
        }
    }

    /// Returns the settings of a job, or `None` for a service.
    pub fn job(&self) -> Option<&Job> {
        match &self.kind {
            Kind::Job(job) => Some(job),
            Kind::Service(_) => None,
        }
    }

    /// Returns whether it is a job whose interrupted runs go on.
    pub fn resumes(&self) -> bool {
        self.job().is_some_and(|job| job.resume)
    }

    /// Returns whether it is a service that asks for its old instances to serve until the new ones are available.
    pub fn starts_first(&self) -> bool {
        self.service()
            .is_some_and(|service| service.rollout.starts_first)
    }

    /// Returns whether it is a service whose instances are groups of containers.
    pub fn is_pod(&self) -> bool {
        self.task.pod.is_some()
    }

    /// Returns whether instances of `other` can stay when this definition replaces it.
    pub fn has_same_instances(&self, other: &Self) -> bool {
        let mut task = other.task.clone();
        if let Some(container) = &mut task.container
            && self.task.engine() == Engine::Any
        {
            container.engine = Engine::Any;
        }
        if let Some((own, others)) = self.task.resolved_image().zip(other.task.resolved_image())
            && own.is_same_image(others)
        {
            task.take_image(own);
        }
        task.take_rules(&self.task);
        task.expands_addresses = self.task.expands_addresses;
        task.external_volumes
            .clone_from(&self.task.external_volumes);
        let (own, others) = (self.health_checks(), other.health_checks());
        self.task.can_keep(&task)
            && own.len() == others.len()
            && own
                .iter()
                .zip(others)
                .all(|(one, other)| one.is_like(other))
    }

    /// Keeps the rules of `old` for its image and for the address of its checks, unless its instances are replaced anyway.
    /// Earlier releases have stored the short form with other rules, and only a rollout can find out whether it runs with today's.
    pub fn keep_rules(&mut self, old: &Self) {
        if self.has_same_instances(old) {
            self.task.take_rules(&old.task);
            if let Kind::Service(service) = &mut self.kind {
                for (check, before) in service.health_checks.iter_mut().zip(old.health_checks()) {
                    check.dials_like_proxy = before.dials_like_proxy;
                }
            }
        }
    }

    /// Returns the health checks of a service. A job has none.
    pub fn health_checks(&self) -> &[HealthCheck] {
        self.service().map_or(&[], |it| &it.health_checks)
    }
}
