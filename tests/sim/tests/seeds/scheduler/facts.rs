//! The events that only a cluster with schedulers has, and how they are read from messages.

use std::collections::BTreeMap;
use std::time::Duration;

use extensions::ends::Cause;
use extensions::image_settings::{self, ImageSettings};
use extensions::images::FilesId;
use extensions::networks::{GroupName, List};
use messages::v1::{Resource, TaskInfo};
use model::Resources;
use model::ids::{AgentId, TaskId};
use scheduler_core::plan::StopReason;
use scheduler_core::proxy::PublishedPort;
use scheduler_core::spec::PLACEHOLDER_PATH;

use super::workloads::{PERIOD, Program, Settings};
use crate::faults;

/// The number of an agent, and a port there or the [`bridge_number`] of a container.
pub type Address = (usize, u16);

#[derive(Debug, Clone)]
#[allow(dead_code)] // Some fields are only for the trace.
pub enum Fact {
    /// The operator sends a request that changes these workloads.
    Asked(Vec<(usize, Change)>),
    /// The scheduler has answered the operator's last request, or may have carried it out.
    Answered {
        /// The name of the operator's action.
        action: &'static str,
        is_accepted: bool,
        /// The number of the run that it has made due.
        run: Option<u64>,
    },
    /// The operator sends its last request again, which may have had its effect already.
    Repeated,
    /// The operator sends the promotion of a service's canaries.
    Promoting(usize),
    /// The scheduler has stored that a version with this program has succeeded.
    Established(Program),
    /// A version without instances has succeeded, although its program has never worked.
    Untried(Program),
    /// The operator asks for a service to be spread anew.
    Rebalancing(usize),
    /// The operator wants the instances off an agent.
    Draining(usize),
    /// The scheduler has answered that no instance is left to move off an agent.
    Evacuated(usize),
    /// The operator asks for the stop of the instance with this volume, in order to move it, or has had the answer.
    StopAsked(String),
    /// The operator begins to copy the first volume to the second.
    Copying(String, String),
    /// An agent has given the volume with the first ID the data of an archive, which was made from the second.
    Filled(String, String),
    /// The operator has agreed to go on without the copy with this ID.
    GivenUp(String),
    /// The operator has asked for the copy with this ID.
    Chosen(String),
    /// The scheduler has confirmed the move to this copy.
    Moved(String),
    /// The scheduler has stored a version with another program.
    Defined(Program),
    /// The scheduler writes that it launches a task on an agent. The launch may never reach the master.
    Assigned(TaskId, AgentId),
    /// The scheduler writes a launch that the coming restore will lose.
    Forgotten(TaskId),
    /// The master has passed a launch on.
    Sent(Launch),
    /// The scheduler has decided to end a task. It may never store that.
    Stopping(Stop),
    /// The master has passed the first kill of a task on.
    KillSent(TaskId),
    /// An agent has reported that it received a task that has not started.
    Arrived(TaskId),
    /// An agent has reported the end of a task that has not started.
    NeverStarts(TaskId),
    /// The master gives up waiting for an agent.
    Unreachable(AgentId),
    MarkedGone(AgentId),
    /// A task has begun to serve its clients.
    Serves(TaskId),
    /// The scheduler has checked a task.
    Probed(TaskId),
    /// A task that serves has failed one check.
    FailedCheck(TaskId),
    /// A task fails all further checks.
    Sickened(TaskId),
    /// A task has failed because its agent is broken.
    FailedLaunch(TaskId),
    /// A write has ended the leading scheduler.
    FailedWrite,
    /// A write has held up the leading scheduler for this long.
    SlowWrite(Duration),
    /// An agent's machine has lost its power.
    PowerLost(usize),
    /// An agent's disk has all that was written before this time.
    Synced(usize, Duration),
    /// An agent's machine stands still.
    Frozen(usize),
    /// All launches fail on an agent for a time.
    Broken(usize, Duration),
    /// The wall clock of a scheduler has stepped.
    ClockStepped,
    /// A proxy has started on an agent.
    ProxyStarted(TaskId, usize),
    ProxyEnded(TaskId),
    /// A proxy has taken new lists.
    Routed(TaskId, BTreeMap<PublishedPort, Vec<Address>>),
    /// An agent has taken a group's list, or has dropped it.
    Listed(usize, GroupName, Option<List>),
    /// A limit of a team has refused this number of instances.
    LimitReached(u32),
    /// The operator has copied the scheduler's state.
    Exported,
    /// The operator has stopped the schedulers, and has put that copy in the place of their state.
    Restored,
    /// This agent has told a scheduler the launches that it remembers.
    Recalled(usize),
    /// The master has passed on the launch of a rival's task, which is preemptible or not.
    RivalSent(TaskId, AgentId, bool),
    /// The master has sent a kill for such a task.
    RivalKilled(TaskId),
    /// An agent has reported that such a task has ended without success. It may report that again.
    RivalFailed(TaskId, Cause),
    /// The master has changed the holds on an agent. Tells whether one of them is urgent.
    Held(AgentId, bool),
    /// A batch has ended. These commands have failed.
    BatchEnded(Vec<String>),
    /// The user of the detached batch with this number does or sees something.
    Batch(usize, BatchFact),
    /// An agent has reported the success of a task.
    SuccessReported(TaskId),
    /// A scheduler has let an agent delete the results of this batch.
    Released(extensions::results::BatchId),
    /// A daemon may not know what happens.
    Disturbed,
}

#[derive(Debug, Clone)]
pub enum BatchFact {
    Submitting,
    /// Her request for a retry is about to be sent, or has had its answer.
    Retrying,
    /// The scheduler didn't know the batch when she asked at this time.
    Missing(Duration),
    /// The time at which she asked, the summary, and each command's name, state and last task.
    Seen(
        Duration,
        String,
        Vec<(String, scheduler_batch::api::State, Option<String>)>,
    ),
}

/// A decision to end a task, with the scheduler's own account of it.
#[derive(Debug, Clone)]
pub struct Stop {
    pub task: TaskId,
    pub reason: StopReason,
    /// The programs that its workload should run: one, and another for canaries.
    pub wanted: Vec<Program>,
    pub is_canary: bool,
    /// The latest task of each instance of its workload that stays.
    pub staying: Vec<TaskId>,
}

/// The change that a request asks of one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A definition, and the program of the same request that it waits for.
    Define(Settings, Option<Program>),
    Scale(u32),
    Rollback,
    Trigger,
    Remove,
    Retire,
    /// The deletion of the volume with this ID.
    Destroy(String),
}

impl Change {
    /// Returns the program that it defines.
    pub const fn program(&self) -> Option<Program> {
        match self {
            Self::Define(settings, _) => Some(settings.program),
            _ => None,
        }
    }
}

/// The launch of an instance.
#[derive(Debug, Clone)]
pub struct Launch {
    /// Its task, or the first one of a pod.
    pub task: TaskId,
    pub sidecars: Vec<TaskId>,
    pub program: Program,
    pub agent: usize,
    pub agent_id: AgentId,
    pub port: Option<u16>,
    /// The number at which it reaches the service that it uses.
    pub used_port: Option<u16>,
    /// The volume in which it keeps data of its own.
    pub volume: Option<String>,
    /// The volumes of its group.
    pub shared: Vec<String>,
    /// Whether its CPUs and memory are reserved.
    pub is_reserved: bool,
    /// The memory of all its tasks.
    pub megabytes: f64,
    pub run: Option<Run>,
    /// The name of its image.
    pub image: Option<String>,
    /// The ID under which its changes to that image outlive it.
    pub files: Option<FilesId>,
}

/// A run of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run {
    /// The time on the wall clock for which it is due, in milliseconds.
    pub due: u64,
    pub number: u64,
}

impl Run {
    /// Returns whether it is due at a time of a schedule. One that was triggered rarely is.
    pub const fn is_scheduled(self) -> bool {
        self.due.is_multiple_of(PERIOD.as_secs() * 1000)
    }
}

impl Fact {
    /// Returns the kind of fault or action, if this fact is one.
    pub const fn hardship(&self) -> Option<&'static str> {
        Some(match self {
            Self::Answered {
                action,
                is_accepted: true,
                ..
            } => action,
            Self::Unreachable(_) => "Unreachable",
            Self::FailedCheck(_) => "FailedCheck",
            Self::Sickened(_) => "Sickened",
            Self::FailedLaunch(_) => "FailedLaunch",
            Self::FailedWrite => "FailedWrite",
            Self::RivalKilled(_) => "RivalKilled",
            Self::BatchEnded(_) => "BatchEnded",
            _ => return None,
        })
    }
}

/// Returns a variable of a task.
pub fn variable<'a>(task: &'a TaskInfo, name: &str) -> Option<&'a str> {
    let variables = &task.command.as_ref()?.environment.as_ref()?.variables;
    Some(variables.iter().find(|it| it.name == name)?.value())
}

pub fn port(task: &TaskInfo) -> Option<u16> {
    variable(task, "PORT0")?.parse().ok()
}

/// Returns the last two bytes of a task's address on its agent's bridge.
pub fn bridge_number(task: &TaskId) -> u16 {
    let step = |hash: u16, byte: u8| hash.wrapping_mul(251).wrapping_add(byte.into());
    task.as_str().bytes().fold(0, step)
}

/// Returns the program of a task. A proxy has none.
pub fn program(task: &TaskInfo) -> Option<Program> {
    Program::find(task.command.as_ref()?.value())
}

fn image(task: &TaskInfo) -> Option<String> {
    let image = task.container.as_ref()?.mesos.as_ref()?.image.as_ref()?;
    Some(image.docker.as_ref()?.name.clone())
}

fn megabytes(task: &TaskInfo) -> f64 {
    Resources::from_proto_lossy(&task.resources).mem().to_f64()
}

/// Returns the ID of the volume that a resource is.
pub fn volume_id(resource: &Resource) -> Option<String> {
    Some(resource.disk.as_ref()?.persistence.as_ref()?.id.clone())
}

impl Launch {
    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        self.volume.iter().chain(&self.shared)
    }

    pub fn mounts(&self, volume: &str) -> bool {
        self.volumes().any(|it| it == volume)
    }

    /// Describes the launch of a task or a group of tasks.
    pub fn of(tasks: &[TaskInfo]) -> Option<Self> {
        let (task, sidecars) = tasks.split_first()?;
        let resources = Resources::from_proto_lossy(&task.resources);
        let mut needs = resources
            .iter()
            .filter(|it| ["cpus", "mem"].contains(&it.name()));
        let is_shared = |it: &&Resource| it.shared.is_some();
        let is_own = |it: &&Resource| {
            let mount = it.disk.as_ref().and_then(|it| it.volume.as_ref());
            !is_shared(it) && mount.is_some_and(|it| it.container_path != PLACEHOLDER_PATH)
        };
        let run = || {
            Some(Run {
                due: variable(task, "CHRONOS_JOB_RUN_TIME")?.parse().ok()?,
                number: task.task_id.value.rsplit(':').next()?.parse().ok()?,
            })
        };
        Some(Self {
            task: (&task.task_id).into(),
            sidecars: sidecars.iter().map(|it| (&it.task_id).into()).collect(),
            program: program(task)?,
            agent: faults::agent_number(variable(task, "HOST")?)?,
            agent_id: (&task.agent_id).into(),
            port: port(task),
            used_port: variable(task, "MAIN_PORT").and_then(|it| it.parse().ok()),
            volume: task.resources.iter().filter(is_own).find_map(volume_id),
            shared: task
                .resources
                .iter()
                .filter(is_shared)
                .filter_map(volume_id)
                .collect(),
            is_reserved: needs.all(|it| !it.is_unreserved()),
            megabytes: tasks.iter().map(megabytes).sum(),
            run: run(),
            image: image(task),
            files: image_settings::label(task.labels.as_ref())
                .and_then(|it| ImageSettings::parse(it).ok()?.lasting),
        })
    }
}
