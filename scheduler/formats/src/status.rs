//! Summaries for people. The scheduler's own API sends them, and commands and pages show them.

mod addresses;
mod edits;
mod enums;
mod evacuation;
mod history;
mod network_faults;
mod port_faults;
mod reasons;
mod summaries;
pub(crate) mod volume_moves;
mod volumes;
pub(crate) mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{AgentId, FrameworkId, TaskId};
use scheduler_core::proxy::Protocol;
use scheduler_core::spec::{Command, Count, Job, PodContainer, Task, Trigger};
use scheduler_core::state::{
    Availability, ContainerTask, Deployment, FinishedInstance, FinishedRun, Instance, Obstacle,
    Outcome, Phase, PortFault, RunResult, Stage, State, VolumeName, Workload,
};
use scheduler_core::{DeploymentId, Name, Timestamp, shell_word};
use serde::{Deserialize, Serialize};
use task_names::shown_in;

pub use addresses::{InstanceAddresses, PortAddress};
pub use edits::{Edit, EditEffect};
pub use enums::{InstanceState, Remedy, RunOutcome};
pub use evacuation::Evacuation;
pub use history::{VersionResult, VersionStatus};
pub use reasons::Demand;
pub use volume_moves::MoveStatus;
pub use volumes::{CopyAtStake, VolumeStatus};

use crate::chronos::schedule_of;
use crate::shown::HIDDEN;
use summaries::{advice, job_summary, obstacle_summary, service_summary, waiting_summary};

/// The label of a job that runs a detached batch.
pub const BATCH_LABEL: &str = model::batch::LABEL;

/// The state of a service or job.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// Its name.
    pub name: String,
    /// Whether it is a job.
    pub is_job: bool,
    /// The value of a job's [`BATCH_LABEL`].
    pub batch: Option<String>,
    /// The numbers of a job's runs that are due or in progress.
    pub active_runs: Vec<u64>,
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
    /// The number of a service's instances that have finished.
    pub finished: usize,
    /// A published port that can't be opened or may not work, with the cause.
    pub port_fault: Option<String>,
    /// The reason why connections in its private network may fail.
    pub network_fault: Option<String>,
    /// A sentence for each `VOLUME` of its image without a volume, and one for the exposed ports to which nothing leads.
    pub image_warnings: Vec<String>,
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
    /// The number of each version that is kept, by its time. Only in the status of a single workload.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub version_numbers: BTreeMap<String, u32>,
    /// Its image and command.
    pub command: String,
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

/// A task that has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureStatus {
    /// Its ID.
    pub task_id: TaskId,
    /// Its name, such as `shop/web@1a2b3c4d`. Earlier releases don't send it.
    #[serde(default)]
    pub name: Option<String>,
    /// Its service or job. Earlier releases don't send it.
    pub workload: Option<String>,
    /// Its agent. Earlier releases don't send it.
    pub agent_id: Option<AgentId>,
    /// The version that it ran.
    pub version: String,
    /// Time of its end.
    pub time: String,
    /// Its host and the reason.
    pub message: String,
}

/// The state of an instance, or of one container of a pod's instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstanceStatus {
    /// ID of its task.
    pub task_id: TaskId,
    /// `host:port` for each port, or only the host.
    pub addresses: Vec<String>,
    /// The name of its machine, or else its host. Earlier releases don't send it.
    pub machine: Option<String>,
    /// Its state.
    pub state: InstanceState,
    /// Why its latest health check has failed, unless it is healthy.
    pub problem: Option<String>,
    /// The version that it runs.
    pub version: String,
    /// Time since its launch.
    pub age: String,
}

/// A run that has ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunStatus {
    /// Its number, from 1.
    pub number: u64,
    /// The time for which it was due.
    pub due: String,
    /// Duration of its last attempt.
    pub took: String,
    /// Number of attempts.
    pub attempts: u32,
    /// The task of its last attempt.
    pub task_id: Option<TaskId>,
    /// The agent that has that task's sandbox. Earlier releases send neither this nor the next three.
    pub agent_id: Option<AgentId>,
    /// The host name of that agent.
    pub host: Option<String>,
    /// Time of its end.
    pub ended: Option<Timestamp>,
    /// The task and the agent of the attempt before the last one.
    pub previous: Option<(TaskId, AgentId)>,
    /// Whether it has succeeded.
    pub has_succeeded: bool,
    /// The outcome. Earlier releases don't send it.
    pub outcome: Option<RunOutcome>,
    /// The outcome in words.
    pub result: String,
}

/// The state of a deployment.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeploymentStatus {
    /// Its ID.
    pub id: DeploymentId,
    /// Its version, which is the time of its start.
    pub version: String,
    /// The names of its services and jobs.
    pub names: Vec<String>,
    /// The state of those in its current step, and in the later ones.
    pub services: Vec<Status>,
    /// The service or job whose failure has ended it. Earlier releases don't send it.
    #[serde(default)]
    pub failed: Option<String>,
    /// A task of its version that has failed.
    pub failure: Option<FailureStatus>,
    /// The services whose canaries are available, once nothing else is left to do without a user.
    #[serde(default)]
    pub canaries: Vec<String>,
    /// The outcome. `None` while it is in progress.
    pub outcome: Option<Outcome>,
}

/// The answer to a change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Receipt {
    /// The ID of the deployment that it has started.
    pub deployment: Option<DeploymentId>,
    /// The number of the run that it has made due.
    pub run: Option<u64>,
    /// Its changes, as lines of text.
    pub changes: Vec<String>,
    /// The path and the text of each warning. The first lines of `changes` repeat them, for earlier commands.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<(String, String)>,
    /// The effect on each definition that the request had. The last lines of `changes` word them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub edits: Vec<Edit>,
    /// Whether the scheduler knows the parameter `conceal`, and has left those values out.
    pub conceals: bool,
}

/// The answer to a request for a one-off container.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OneOff {
    /// The job whose run is that container. The client triggers it, and removes it.
    pub job: Name,
    /// The paths of the volumes that it lacks.
    pub left_out: Vec<String>,
}

/// The arguments and variables of a run on request.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RunInputs {
    /// Words that follow the job's command.
    pub arguments: Vec<String>,
    /// Variables, which override the job's.
    pub env: BTreeMap<String, String>,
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
        Self {
            waiting_since: waiting.map(|it| it.since.to_string()),
            is_starved,
            imbalance: imbalance.cloned(),
            is_rebalancing: workload.rebalance.is_some(),
            name: workload.name.to_string(),
            is_job: spec.job().is_some(),
            batch: spec.job().and(spec.task.labels.get(BATCH_LABEL)).cloned(),
            active_runs: workload.runs.active.iter().map(|it| it.number).collect(),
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
                .chain(warnings::of_left_volumes(workload))
                .chain(warnings::of_image(workload))
                .collect(),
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
            command: command(&spec.task, &spec.concealed),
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

/// Returns whether a service was scaled beside its canaries, and lacks instances of the version that serves.
fn is_scaling_up(workload: &Workload, now: Timestamp) -> bool {
    let canary = &workload.current;
    let serving = workload.tasks().filter(|it| it.config != canary.config);
    let available = serving.filter(|it| workload.is_available(it, now));
    canary.config != canary.version && available.count() < workload.count() as usize
}

/// Describes a task's image and command, or those of a pod's containers.
fn command(task: &Task, concealed: &BTreeSet<String>) -> String {
    if task.pod.is_some() {
        let describe =
            |it: &PodContainer| format!("{} ({})", it.name, command(&it.task, concealed));
        return Vec::from_iter(task.containers().iter().map(describe)).join(", ");
    }
    let text = match &task.command {
        Command::OfImage => None,
        _ if concealed.contains("command") || concealed.contains("entrypoint") => {
            Some(HIDDEN.to_owned())
        }
        Command::Shell(text) | Command::Program { program: text, .. } => Some(text.clone()),
        Command::Arguments(words) => Some(words.join(" ")),
    };
    let image = task.image().map(|it| {
        if concealed.contains("image") {
            HIDDEN
        } else {
            it
        }
    });
    Vec::from_iter(image.into_iter().chain(text.as_deref())).join(": ")
}

/// Describes a workload's last failure.
fn failure(workload: &Workload) -> Option<FailureStatus> {
    let failure = workload.last_failure.as_ref()?;
    Some(FailureStatus {
        name: Some(shown_in(workload.name.as_str(), failure.task_id.as_str())),
        workload: Some(workload.name.to_string()),
        task_id: failure.task_id.clone(),
        agent_id: Some(failure.agent_id.clone()),
        version: failure.version.to_string(),
        time: failure.time.to_string(),
        message: format!(
            "on {}: {}",
            failure.host,
            failure.message.replace('\n', " ")
        ),
    })
}

fn trigger(job: &Job) -> String {
    match (&job.trigger, schedule_of(job)) {
        (_, Some((expression, Some(zone)))) => format!("{expression} ({zone})"),
        (_, Some((expression, None))) => expression.to_owned(),
        (Trigger::Parents(parents), _) => {
            let names: Vec<_> = parents.iter().map(|it| it.as_str()).collect();
            format!("after {}", names.join(", "))
        }
        (Trigger::Deploy(_), _) => "on deployment".to_owned(),
        _ => "on request".to_owned(),
    }
}

/// Describes an instance, or each container of a pod's instance.
fn tasks(workload: &Workload, whole: &Instance, now: Timestamp) -> Vec<InstanceStatus> {
    let answers = !port_faults::is_unanswered(workload, whole);
    if whole.containers.is_empty() {
        return vec![instance(whole, answers, now)];
    }
    let describe = |(container, task): (&PodContainer, &ContainerTask)| {
        let ports = container.ports.iter().filter_map(|it| whole.ports.get(*it));
        let health = container.health_check.and_then(|it| whole.health.get(it));
        let part = Instance {
            task_id: task.task_id.clone(),
            phase: match whole.phase {
                Phase::Staging | Phase::Starting => task.phase,
                phase => phase,
            },
            ports: ports.copied().collect(),
            health: health.into_iter().cloned().collect(),
            agent: whole.agent.clone(),
            version: whole.version,
            staged: whole.staged,
            ..Instance::default()
        };
        let mut status = instance(&part, answers, now);
        if task.end.is_some() && whole.phase != Phase::Idle {
            status.state = InstanceState::ended(task.is_broken());
        }
        status
    };
    let containers = workload.spec_of(whole).task.containers().iter();
    containers.zip(&whole.containers).map(describe).collect()
}

/// Describes a task. `answers` is whether the proxies can connect to it.
fn instance(instance: &Instance, answers: bool, now: Timestamp) -> InstanceStatus {
    let state = match (instance.phase, instance.is_healthy()) {
        (Phase::Running, Some(true)) if answers => InstanceState::Healthy,
        (Phase::Running, Some(true)) => InstanceState::Running,
        (Phase::Running, Some(false)) => InstanceState::Unhealthy,
        (Phase::Running, None) if instance.health.is_empty() => InstanceState::Running,
        (Phase::Staging | Phase::Starting | Phase::Running, _) => InstanceState::Starting,
        (Phase::Killing, _) => InstanceState::Stopping,
        (Phase::Unreachable, _) => InstanceState::Unreachable,
        (Phase::Idle, _) => InstanceState::Stopped,
    };
    let (host, ports) = (&instance.agent.host, instance.ports.iter().flatten());
    let mut addresses: Vec<_> = ports.map(|port| format!("{host}:{port}")).collect();
    if addresses.is_empty() {
        addresses.push(host.clone());
    }
    let mut failing = instance.health.iter().filter(|it| it.alive != Some(true));
    InstanceStatus {
        task_id: instance.task_id.clone(),
        addresses,
        machine: Some(
            (instance
                .agent
                .attributes
                .get(task_names::machine::ATTRIBUTE))
            .unwrap_or(host)
            .clone(),
        ),
        state,
        problem: failing.find_map(|it| it.last_failure_cause.clone()),
        version: instance.version.to_string(),
        age: rough(now.since(instance.staged)),
    }
}

fn finished_instance(instance: &FinishedInstance, now: Timestamp) -> InstanceStatus {
    InstanceStatus {
        task_id: instance.task_id.clone(),
        addresses: vec![instance.host.clone()],
        machine: Some(instance.host.clone()),
        state: InstanceState::ended(instance.has_failed),
        problem: None,
        version: instance.version.to_string(),
        age: rough(now.since(instance.staged)),
    }
}

fn result_word(result: &RunResult) -> &'static str {
    match result {
        RunResult::Succeeded => "succeeded",
        RunResult::Failed(_) => "failed",
        RunResult::Killed => "was killed",
        RunResult::Skipped => "was skipped",
    }
}

fn run(run: &FinishedRun) -> RunStatus {
    RunStatus {
        number: run.number,
        due: run.due.to_string(),
        took: rough(run.ended.since(run.started.unwrap_or(run.ended))),
        attempts: run.attempts,
        task_id: run.task_id.clone(),
        agent_id: run.agent_id.clone(),
        host: run.host.clone(),
        ended: Some(run.ended),
        previous: run.previous.clone(),
        outcome: Some((&run.result).into()),
        has_succeeded: run.result == RunResult::Succeeded,
        result: match &run.result {
            RunResult::Failed(reason) => format!("failed: {reason}"),
            result => result_word(result).to_owned(),
        },
    }
}

impl DeploymentStatus {
    /// Describes a deployment.
    pub fn new(deployment: &Deployment, state: &State, now: Timestamp) -> Self {
        let open = deployment.steps.iter().skip(deployment.step).flatten();
        let open = open.filter(|_| deployment.end.is_none());
        let services = open.filter_map(|it| state.workloads.get(&it.name));
        let is_at_rest = |it: &Workload| match &it.obstacle {
            Some(Obstacle::Promotion) => !is_scaling_up(it, now),
            Some(Obstacle::Dependency(other)) => {
                (state.workload(other)).is_some_and(|it| it.spec().is_deployed())
            }
            _ => it.stage == Stage::Done,
        };
        let is_paused = services.clone().all(|it| is_at_rest(it));
        let canaries = services
            .clone()
            .filter(|it| is_paused && awaits_promotion(it));
        let all = deployment
            .actions()
            .filter_map(|it| state.workloads.get(&it.name));
        // Those that have waited for the cause are in later steps.
        let cause = all.clone().find(|it| {
            matches!(
                it.outcomes.get(&deployment.version),
                Some(Outcome::Failed { .. })
            )
        });
        let candidates = all.filter(|it| cause.is_none_or(|cause| cause.name == it.name));
        let mut failed = candidates
            .filter(|it| (it.last_failure.iter()).any(|it| it.version == deployment.version));
        Self {
            failure: failed.find_map(|it| failure(it)),
            failed: cause.map(|it| it.name.to_string()),
            id: deployment.id.clone(),
            version: deployment.version.to_string(),
            names: deployment.actions().map(|it| it.name.to_string()).collect(),
            canaries: canaries.map(|it| it.name.to_string()).collect(),
            services: services.map(|it| Status::brief(it, state, now)).collect(),
            outcome: deployment.end.as_ref().map(|(_, outcome)| outcome.clone()),
        }
    }
}
