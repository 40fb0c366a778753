//! Summaries for people. The scheduler's own API sends them, and commands and pages show them.

mod addresses;
mod changes;
mod deployment;
mod edits;
mod enums;
mod evacuation;
mod failure;
mod history;
mod instances;
mod network_faults;
mod port_faults;
mod reasons;
mod runs;
mod summaries;
pub(crate) mod volume_moves;
mod volumes;
pub(crate) mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::FrameworkId;
use scheduler_core::proxy::Protocol;
use scheduler_core::spec::{Command, Count, PodContainer, Task};
use scheduler_core::state::{
    Availability, Obstacle, Phase, PortFault, State, VolumeName, Workload,
};
use scheduler_core::{DeploymentId, Timestamp, shell_word};
use serde::{Deserialize, Serialize};

pub use addresses::{InstanceAddresses, PortAddress};
pub use changes::{OneOff, Receipt, RunInputs};
pub use deployment::DeploymentStatus;
pub use edits::{Edit, EditEffect};
pub use enums::{InstanceState, Remedy, RunOutcome};
pub use evacuation::Evacuation;
pub use failure::FailureStatus;
pub use history::{VersionResult, VersionStatus};
pub use instances::InstanceStatus;
pub use reasons::Demand;
pub use runs::RunStatus;
pub use volume_moves::MoveStatus;
pub use volumes::{CopyAtStake, VolumeStatus};

use failure::failure;
use instances::{finished_instance, tasks};
use runs::{result_word, run, trigger};
use summaries::{advice, job_summary, obstacle_summary, service_summary, waiting_summary};

/// The state of a service or job.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// Its name.
    pub name: String,
    /// Whether it is a job.
    pub is_job: bool,
    /// The numbers of a job's runs that are due or in progress.
    pub active_runs: Vec<u64>,
    /// Whether it is a job none of whose runs has a task.
    pub is_idle: bool,
    /// Its state, such as `2/3, failing, next try in 8 s`.
    pub summary: String,
    /// The same without countdowns and ages, if it has any. See [`Self::steady_summary`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary_without_times: Option<String>,
    /// Whether the summary names something that its launches wait for.
    pub is_blocked: bool,
    /// Whether it needs attention.
    pub is_troubled: bool,
    /// The time since which its launches wait.
    pub waiting_since: Option<String>,
    /// Whether its launches have waited for room for a minute.
    pub is_starved: bool,
    /// The way in which a service is unevenly spread.
    pub imbalance: Option<String>,
    /// Whether instances are being moved to spread them evenly.
    pub is_rebalancing: bool,
    /// The numbers of a service's instances.
    pub availability: Option<Availability>,
    /// The number of its instances that have ended early in a row, while that is a crash loop.
    pub crashes: Option<u32>,
    /// Whether it is a service with an instance on each agent.
    pub is_per_agent: bool,
    /// Whether it is a service that is scaled to 0.
    pub is_stopped: bool,
    /// Whether `mesos stop` has done that, so that it starts with its next deployment.
    pub remembers_count: bool,
    /// Whether it is a job that `mesos stop` has disabled.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_stopped_job: bool,
    /// The number of a service's instances that have finished.
    pub finished: usize,
    /// A published port that can't be opened or may not work, with the cause.
    pub port_fault: Option<String>,
    /// The reason why connections in its private network may fail.
    pub network_fault: Option<String>,
    /// A sentence for each `VOLUME` of its image without a volume, and one for the exposed ports to which nothing leads.
    pub image_warnings: Vec<String>,
    /// Whether `mesos stop` of its group covers it.
    pub stops_with_group: bool,
    /// The paths of `VOLUME` for which its current version is the first to have a volume.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub added_volumes: Vec<String>,
    /// A sentence for each volume whose relative `host` nothing provides.
    pub volume_warnings: Vec<String>,
    /// The offer that its launches wait for.
    pub demand: Option<Demand>,
    /// The services and jobs that it waits for.
    pub waits_for: Vec<String>,
    /// Why no agent could ever run it.
    pub never_fits: Option<String>,
    /// The command that ends its wait, if only a human can decide that, with the condition for it.
    pub advice: Option<String>,
    /// The kind of that advice.
    pub remedy: Option<Remedy>,
    /// The ID of its deployment in progress.
    pub deployment: Option<DeploymentId>,
    /// Whether it has persistent volumes.
    pub has_volumes: bool,
    /// Whether all of these belong to its group, and so stay when it is removed.
    pub has_only_group_volumes: bool,
    /// The full names of its group's volumes that it names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub group_volumes: Vec<String>,
    /// The services and jobs that it uses, or starts after.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// Whether it is a volume of a group that nothing names any more.
    pub is_volume: bool,
    /// Its current version.
    pub version: String,
    /// The earlier versions whose instances run the current definition, as after `mesos scale`. Only in the status of a single workload.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub equivalent_versions: BTreeSet<String>,
    /// The number of each version that is kept, by its time. Only in the status of a single workload.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub version_numbers: BTreeMap<String, u32>,
    /// Its image and command.
    pub command: String,
    /// The same without concealed values, if it has any. See [`Self::shown_command`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concealed_command: Option<String>,
    /// The digest of the image that all its instances run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_digest: Option<String>,
    /// The TCP ports on which every agent offers it.
    pub published: Vec<u16>,
    /// The UDP ports on which every agent offers it.
    pub published_udp: Vec<u16>,
    /// Its ports with `loopback` or `mode: host`, with their machines, such as `127.0.0.1:5432 on node1`.
    pub loopback: Vec<String>,
    /// The groups whose networks it joins as a guest, each with its name there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub further_networks: BTreeMap<String, String>,
    /// A job's schedule or parents.
    pub trigger: Option<String>,
    /// The time of a job's next run.
    pub next_run: Option<String>,
    /// The latest task that has failed.
    pub last_failure: Option<FailureStatus>,
    /// Its tasks. Only in the status of a single workload, as are the following lists.
    pub instances: Vec<InstanceStatus>,
    /// Each reason for which it waits, as a sentence.
    pub reasons: Vec<String>,
    /// Its persistent volumes.
    pub volumes: Vec<VolumeStatus>,
    /// The versions that are kept, the latest first.
    pub versions: Vec<String>,
    /// A job's runs that have ended, the latest first.
    pub runs: Vec<RunStatus>,
    /// The scheduler's framework, under which agents keep the sandboxes. Only in the status of a single workload.
    pub framework_id: Option<FrameworkId>,
}

/// Formats a duration in one unit, such as `8 s` or `3 h`.
fn rough(time: Duration) -> String {
    match time.as_secs_f64().ceil() as u64 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

impl Status {
    /// Returns a summary that changes only with the state, and not with the time.
    pub fn steady_summary(&self) -> &str {
        self.summary_without_times.as_ref().unwrap_or(&self.summary)
    }

    /// Returns the image and command for tables and pages, which show no value of a variable unasked.
    pub fn shown_command(&self) -> &str {
        self.concealed_command.as_ref().unwrap_or(&self.command)
    }

    /// Returns the name that users know: for a group's volume, that of the volume.
    pub fn shown_name(&self) -> &str {
        let volume = self.name.rsplit_once('#').filter(|_| self.is_volume);
        volume.map_or(&self.name, |it| it.0)
    }

    /// Summarizes all services and jobs, and the volumes of groups that nothing names. Commands look for those in this
    /// list before they remove a group, and those of release 1.13 expect the name `GROUP/NAME#volume`.
    pub fn all(state: &State, now: Timestamp) -> Vec<Self> {
        let left = state.left_volumes().map(|it| Self {
            name: format!("{}#volume", it.name),
            summary: "left, keeps its data".to_owned(),
            has_volumes: true,
            is_volume: true,
            ..Self::default()
        });
        let workloads = state
            .workloads
            .values()
            .map(|it| Self::brief(it, state, now));
        let mut all: Vec<_> = workloads.chain(left).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    }

    /// Summarizes a workload, without the lists.
    pub fn brief(workload: &Workload, state: &State, now: Timestamp) -> Self {
        let spec = workload.spec();
        let (mut summary, is_failing) = match spec.job() {
            Some(job) => job_summary(workload, job, now),
            None => service_summary(workload, state, now),
        };
        let waiting = workload.waiting.as_ref();
        let obstacle = workload.obstacle.as_ref();
        let blocker = match obstacle {
            Some(obstacle) => Some(obstacle_summary(obstacle)),
            None => waiting.and_then(|it| waiting_summary(workload, it, now)),
        };
        let is_blocked = blocker.is_some();
        summary.extend(blocker);
        let fault = workload.port_fault.as_ref();
        summary.extend(fault.map(port_faults::summary));
        let advice = obstacle.and_then(|it| advice(workload, state, it));
        let misplaced =
            volume_moves::contradiction(workload, &spec.task).filter(|_| !workload.is_removed);
        if misplaced.is_some() {
            summary.push("its volume is against its constraints".to_owned());
        }
        let never_fits = waiting.and_then(|it| summaries::never_fits(it, now).cloned());
        let (is_starved, imbalance) = (
            summaries::is_starved(workload, now),
            summaries::imbalance(workload),
        );
        let rebalance = imbalance
            .filter(|_| workload.rebalance.is_none())
            .map(|it| {
                format!(
                    "It is unevenly spread: {it}. `mesos rebalance {}` moves the surplus.",
                    shell_word(workload.name.as_str())
                )
            });
        let needs_human = advice.as_ref().is_some_and(|it| it.0 != Remedy::Promote);
        let (remedy, advice) = advice
            .or_else(|| fault.map(|it| (Remedy::OpenPort, port_faults::advice(it))))
            .or_else(|| {
                volume_moves::interrupted(workload, state).map(|it| (Remedy::MoveVolumes, it))
            })
            .or(misplaced.map(|it| (Remedy::MoveVolumes, format!("Its constraints {it}."))))
            .or(rebalance.map(|it| (Remedy::Rebalance, it)))
            .unzip();
        let (summary, summary_without_times) = summary.into_texts();
        let whole_command = command(&spec.task, false);
        Self {
            waiting_since: waiting.map(|it| it.since.to_string()),
            is_starved,
            imbalance: imbalance.cloned(),
            is_rebalancing: workload.rebalance.is_some(),
            name: workload.name.to_string(),
            is_job: spec.job().is_some(),
            active_runs: workload.runs.active.iter().map(|it| it.number).collect(),
            is_idle: spec.job().is_some() && workload.tasks().next().is_none(),
            summary,
            summary_without_times,
            is_blocked,
            is_troubled: is_failing
                || is_starved
                || never_fits.is_some()
                || fault.is_some_and(|it| port_faults::needs_attention(workload, it, now))
                || needs_human,
            availability: Availability::of(workload, now),
            crashes: (workload.delay.filter(|it| it.is_crash_loop(now))).map(|it| it.failures),
            finished: workload.finished_count(),
            is_stopped: workload
                .spec()
                .service()
                .is_some_and(|it| it.count == Count::Fixed(0)),
            remembers_count: spec.service().is_some_and(|it| it.stopped.is_some()),
            is_stopped_job: spec.job().is_some_and(|job| job.stopped),
            image_digest: spec
                .task
                .resolved_image()
                .map(|it| it.image.digest().to_owned()),
            is_per_agent: spec.service().is_some_and(|it| it.count == Count::PerAgent),
            port_fault: fault.and_then(|fault| match fault {
                PortFault::Taken { port, reason } => Some(format!("port {port}: {reason}")),
                PortFault::Network(_) => None,
                _ => Some(port_faults::summary(fault)),
            }),
            network_fault: match fault {
                Some(PortFault::Network(fault)) => Some(network_faults::summary(fault)),
                _ => None,
            },
            image_warnings: warnings::of_unresolved_image(workload)
                .into_iter()
                .chain(warnings::of_stored_image(workload))
                .chain(warnings::of_left_volumes(workload))
                .chain(warnings::of_image(workload))
                .collect(),
            stops_with_group: spec.stops_with_group(),
            added_volumes: warnings::added_volumes(workload),
            volume_warnings: warnings::of_volumes(&spec.task),
            demand: reasons::demand(workload, now),
            waits_for: reasons::awaited(workload),
            never_fits,
            advice,
            remedy,
            deployment: workload.deployment.clone(),
            has_volumes: spec.task.has_persistent_volumes()
                || state.has_own_volumes(&workload.name),
            has_only_group_volumes: spec.task.needs_placeholder(),
            group_volumes: (spec.task.group_volumes())
                .filter_map(|it| {
                    Some(VolumeName::in_group_of(&workload.name, it.name)?.to_string())
                })
                .collect(),
            after: (spec
                .dependencies()
                .iter()
                .chain(spec.jobs_before())
                .chain(spec.uses()))
            .map(ToString::to_string)
            .collect(),
            version: workload.current.version.to_string(),
            concealed_command: Some(command(&spec.task, spec.conceals_values()))
                .filter(|it| *it != whole_command),
            command: whole_command,
            published: addresses::published(workload, Protocol::Tcp),
            published_udp: addresses::published(workload, Protocol::Udp),
            loopback: addresses::loopback(workload),
            further_networks: addresses::further_networks(workload),
            trigger: spec.job().map(trigger),
            next_run: workload.runs.next.map(|it| it.to_string()),
            last_failure: failure(workload),
            ..Self::default()
        }
    }

    /// Describes a workload with its instances, versions and runs.
    pub fn full(workload: &Workload, state: &State, now: Timestamp) -> Self {
        let later = reasons::awaited_later(workload, state);
        let mut brief = Self::brief(workload, state, now);
        let causes = later
            .iter()
            .copied()
            .chain(reasons::failed_jobs(workload, state));
        brief.waits_for.extend(causes.map(ToString::to_string));
        let finished: BTreeMap<_, _> = workload.finished_with(workload.serving().config).collect();
        Self {
            instances: workload
                .instances
                .values()
                .filter(|it| !brief.is_job || it.phase != Phase::Idle)
                .filter(|it| it.phase != Phase::Idle || !finished.contains_key(&it.id))
                .flat_map(|it| tasks(workload, it, now))
                .chain(finished.values().map(|it| finished_instance(it, now)))
                .collect(),
            reasons: reasons::all(workload, &later, now),
            volumes: VolumeStatus::of(workload, state),
            versions: workload
                .revisions
                .keys()
                .rev()
                .map(ToString::to_string)
                .collect(),
            equivalent_versions: (workload.instances.values())
                .filter(|instance| {
                    instance.config == workload.current.config
                        && instance.version != workload.current.version
                })
                .map(|instance| instance.version.to_string())
                .collect(),
            version_numbers: (workload.numbered_versions())
                .map(|(number, it)| (it.to_string(), number))
                .collect(),
            runs: workload.runs.history.iter().rev().map(run).collect(),
            framework_id: state.framework_id.clone(),
            ..brief
        }
    }
}

fn awaits_promotion(workload: &Workload) -> bool {
    workload.obstacle == Some(Obstacle::Promotion)
}

/// Describes a task's image and command, or those of a pod's containers.
fn command(task: &Task, conceals: bool) -> String {
    if task.pod.is_some() {
        let describe = |it: &PodContainer| format!("{} ({})", it.name, command(&it.task, conceals));
        return Vec::from_iter(task.containers().iter().map(describe)).join(", ");
    }
    let text = match &task.command {
        Command::OfImage => None,
        _ if conceals => None,
        Command::Shell(text) | Command::Program { program: text, .. } => Some(text.clone()),
        Command::Arguments(words) => Some(words.join(" ")),
    };
    Vec::from_iter(task.image().into_iter().chain(text.as_deref())).join(": ")
}
