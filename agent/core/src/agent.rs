//! The agent: its state, and the dispatch of inputs to their handlers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use extensions::launches::Memory;
use messages::protocol::{ExecutorToAgent, MasterToAgent};
use messages::{internal, v1};
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId};
use model::resources::Resources;
use runtime_core::{Env, Pid};

use crate::checkpoint::{HostRecord, Written};
use crate::config::Config;
use crate::disk_reserve::DiskReserve;
use crate::effect::{CallId, Effect};
use crate::gc::Gc;
use crate::handle::disk_space::Cleanup;
use crate::handle::machine_shutdown::MachineShutdown;
use crate::handle::operation_queue::OperationQueue;
use crate::handle::recovery::Recovery;
use crate::handle::registration::Unanswered;
use crate::handle::sharing::Sharing;
use crate::handle::successes::Successes;
use crate::handle::volume_files::VolumeFiles;
use crate::input::Input;
use crate::limits::{CLEANUP_TIMEOUT, TOTAL_PING_TIMEOUT};
use crate::metrics::Counters;
use crate::report;
use crate::results::KeptResults;
use crate::state::{Executor, Framework, Phase, State};
use crate::streams::StatusStreams;
use crate::support::Warnings;
use crate::timer::Timer;
use crate::turn::Turn;

/// An agent, as a state machine. Pass inputs to [`Agent::handle`] one at a time, and carry out the
/// effects.
#[derive(Debug)]
pub struct Agent {
    pub(crate) config: Arc<Config>,
    /// The part of `config` that is checkpointed for comparison by the next agent.
    pub(crate) host: Arc<HostRecord>,
    pub(crate) state: State,
    /// Status updates that the master has not acknowledged.
    pub(crate) streams: StatusStreams<internal::StatusUpdate>,
    /// Status updates of operations that the master has not acknowledged.
    pub(crate) operation_streams: StatusStreams<internal::UpdateOperationStatusMessage>,
    /// Operations that are not completed.
    pub(crate) queue: OperationQueue,
    /// The total resources in the last registration message.
    pub(crate) registered_total: Resources,
    /// The volumes that are readable in each container's sandbox.
    pub(crate) volume_files: BTreeMap<ContainerId, VolumeFiles>,
    /// Sandbox folders to remove.
    pub(crate) gc: Gc,
    /// Sandboxes that are not removed when they are due.
    pub(crate) results: KeptResults,
    pub(crate) successes: Successes,
    /// The launches that a restored scheduler asks for.
    pub(crate) launches: Memory,
    pub(crate) reserve: DiskReserve,
    pub(crate) cleanup: Cleanup,
    /// Upper bound of the random delay before the next registration attempt.
    pub(crate) backoff: Duration,
    /// Number of registration attempts since the master was detected, or last unreachable.
    pub(crate) attempts: u32,
    /// Whether a request has shown that the master has yet to read the last registration attempt.
    pub(crate) awaits_response: bool,
    /// The reregistrations that the agent has sent since the master's last response.
    pub(crate) unanswered: Unanswered,
    /// Whether an operation has failed, or was dropped or ignored, while the master assumes that it has succeeded. No launch
    /// runs then, since it may use the operation's result.
    pub(crate) has_skipped_operation: bool,
    /// Time of the last log line about an unreachable master. `None` while it can be reached.
    pub(crate) unreachable_logged: Option<Duration>,
    /// Time without pings after which the master is detected again. The master can set it.
    pub(crate) ping_timeout: Duration,
    /// Containers that have not ended, with the framework and executor that each belongs to.
    pub(crate) containers: BTreeMap<ContainerId, (FrameworkId, ExecutorId)>,
    /// Containers of connected executors, by event stream.
    pub(crate) streams_by_call: BTreeMap<CallId, ContainerId>,
    /// Executors that ended since the last registration attempt. The master may still list them as
    /// running.
    pub(crate) exited_executors: VecDeque<internal::ExitedExecutorMessage>,
    /// Executors with tasks that ended during this input. The resources of their containers are
    /// updated once, after the input, because that requires a look at all remaining tasks.
    pub(crate) to_grant: BTreeSet<(FrameworkId, ExecutorId)>,
    pub(crate) sharing: Sharing,
    /// Whether [`Timer::TeamMemory`] is set, or its measurement is under way.
    pub(crate) measures_teams: bool,
    /// Set once the machine has begun to shut down.
    pub(crate) machine_shutdown: Option<MachineShutdown>,
    pub(crate) warnings: Warnings,
    /// The state that a restarted agent would find.
    pub(crate) written: Written,
    pub(crate) recovery: Recovery,
    /// Whether the machine was restarted since the former agent ran.
    pub(crate) is_rebooted: bool,
}

/// An immutable snapshot of the agent's state, for readers.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// The agent's settings.
    pub config: Arc<Config>,
    /// The agent's state.
    pub state: State,
    /// Number of folders that are scheduled for removal or being removed.
    pub pending_removals: usize,
    /// Number of launches in its memory.
    pub(crate) remembered_launches: usize,
}

impl Agent {
    /// Creates an agent. Its first input must be [`Input::Start`].
    pub fn new(config: Config, env: &mut Env<'_>) -> Self {
        let state = State {
            phase: Phase::Disconnected,
            id: None,
            info: Arc::new(report::agent_info(&config)),
            master: None,
            start_time: env.time,
            recovery_time: None,
            total: config.resources.clone(),
            oversubscribed: Resources::new(),
            operations: imbl::OrdMap::new(),
            drain: None,
            resource_version: env.uuid(),
            frameworks: imbl::OrdMap::new(),
            nested: imbl::OrdMap::new(),
            completed_frameworks: imbl::Vector::new(),
            earlier_tasks: imbl::Vector::new(),
            sandbox_max_age: config.gc_delay,
            has_disk_pressure: false,
            counters: Counters::default(),
        };
        Self {
            backoff: config.registration_backoff_factor,
            attempts: 0,
            awaits_response: false,
            unanswered: Unanswered::None,
            has_skipped_operation: false,
            unreachable_logged: None,
            host: Arc::new(HostRecord::of(&config)),
            queue: OperationQueue::new(config.resources.clone()),
            registered_total: config.resources.clone(),
            reserve: DiskReserve::new(config.disk_reserve_bytes),
            cleanup: Cleanup::default(),
            config: Arc::new(config),
            state,
            streams: StatusStreams::default(),
            operation_streams: StatusStreams::default(),
            volume_files: BTreeMap::new(),
            gc: Gc::default(),
            results: KeptResults::default(),
            successes: Successes::default(),
            launches: Memory::default(),
            ping_timeout: TOTAL_PING_TIMEOUT,
            containers: BTreeMap::new(),
            streams_by_call: BTreeMap::new(),
            exited_executors: VecDeque::new(),
            to_grant: BTreeSet::new(),
            sharing: Sharing::default(),
            measures_teams: false,
            machine_shutdown: None,
            warnings: Warnings::default(),
            written: Written::default(),
            recovery: Recovery::FindingContainers,
            is_rebooted: false,
        }
    }

    /// Handles one input, and appends the resulting effects to `effects`. They may only be carried
    /// out once the [changes](Self::take_changes) are written, except for those of the inputs about
    /// nested containers, which depend on no write.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        let turn = &mut Turn { env, effects };
        match input {
            Input::Start => {
                // The ordinary sandboxes of a former process must be found and removed first.
                self.results.next_space_review = turn.env.now + CLEANUP_TIMEOUT;
                turn.push(Effect::CheckDisk);
                self.check_space(turn);
                turn.push(Effect::FindFormerAgents);
                self.begin_recovery(turn);
                self.update_oversubscribed(turn);
                self.check_load(turn);
                self.measure_teams(turn);
            }
            Input::Recall { from, request } => self.recall(turn, from, &request),
            Input::ContainersRecovered(running) => self.containers_recovered(turn, &running),
            Input::ContainerLimited {
                container_id,
                termination,
            } => self.container_limited(&container_id, *termination),
            Input::ContainerVacated(id) => self.container_vacated(&id),
            Input::MasterDetected(master) => self.master_detected(turn, master),
            Input::MasterLost => self.master_lost(turn),
            Input::Master { from, message } => self.master_message(turn, &from, *message),
            Input::Driver { from, message } => self.driver_message(turn, &from, *message),
            Input::PeerExited(pid) => self.peer_exited(turn, &pid),
            Input::ExecutorCall { call_id, call } => self.executor_call(turn, call_id, *call),
            Input::StreamClosed(stream) => self.stream_closed(turn, stream),
            Input::ContainerLaunched {
                container_id,
                status,
            } => {
                self.container_launched(turn, &container_id, *status);
            }
            Input::ContainerLaunchFailed {
                container_id,
                message,
            } => {
                self.container_launch_failed(turn, &container_id, &message);
            }
            Input::ContainerUpdated {
                container_id,
                sequence,
                result,
            } => {
                self.container_updated(turn, &container_id, sequence, result);
            }
            Input::ContainerExited {
                container_id,
                termination,
            } => {
                self.container_exited(turn, &container_id, Some(&termination));
            }
            // These return early, so that no effect that needs a write joins theirs.
            Input::ContainerCall { call_id, call } => {
                return self.container_call(turn, call_id, *call);
            }
            Input::NestedLaunched(id) => return self.nested_launched(turn, id),
            Input::SessionClosed(id) => return self.kill_nested(turn, id),
            Input::NestedEnded(id) => return self.nested_ended(turn, &id),
            Input::Timer(timer) => self.timer(turn, timer),
            Input::FormerAgents(found) => self.former_agents(turn, found),
            Input::Sandboxes(found) => self.sandboxes_found(turn, found),
            Input::FormerSandboxes(agent, found) => self.former_sandboxes_found(&agent, found),
            Input::ResultsReviewed(changes) => self.results_reviewed(turn, changes),
            Input::ResultsMeasured { sizes, space } => self.results_measured(turn, sizes, space),
            Input::ResultsSynced(result) => self.results_synced(turn, &result),
            Input::SuccessesNoted {
                container_id,
                notes,
            } => self.successes_noted(turn, &container_id, &notes),
            Input::DiskUsage(usage) => self.disk_usage(turn, usage),
            Input::DiskSpace(space) => self.space_checked(turn, space),
            Input::ContainersMeasured { footprints, space } => {
                self.containers_measured(turn, &footprints, space)
            }
            Input::ImagesPruned => self.cleanup.images_pruned(),
            Input::PathRemoved { path, result } => self.path_removed(turn, &path, result),
            Input::VolumesChanged(result) => self.volumes_changed(turn, result),
            Input::VolumesErased(result) => self.volumes_erased(turn, result),
            Input::Load(load) => self.load_measured(turn, load),
            Input::MemoryMeasured(used) => self.teams_measured(turn, &used),
            Input::Unregister => self.unregister(turn),
            Input::MachineShutdown => self.begin_machine_shutdown(turn),
        }
        for (framework, executor) in std::mem::take(&mut self.to_grant) {
            self.grant(turn, &framework, &executor);
        }
        self.begin_sync(turn);
        self.complete_recovery(turn);
        self.advance_operations(turn);
        self.advance_erasures(turn);
        self.complete_drain(turn);
        self.streams.arm(turn);
        self.operation_streams.arm(turn);
        self.gc.arm(turn);
        self.begin_removals(turn);
    }

    /// Returns a snapshot of the state. This is cheap, because the large parts are shared.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            config: Arc::clone(&self.config),
            state: self.state.clone(),
            pending_removals: self.gc.pending(),
            remembered_launches: self.launches.slot_count(),
        }
    }

    fn master_message(&mut self, turn: &mut Turn<'_, '_>, from: &Pid, message: MasterToAgent) {
        match message {
            MasterToAgent::Registered(message) => self.registered(turn, from, message),
            MasterToAgent::Reregistered(message) => self.reregistered(turn, from, message),
            MasterToAgent::Ping(message) => self.ping(turn, from, message.connected),
            MasterToAgent::RunTask(message) => self.run_task(turn, from, message),
            MasterToAgent::RunTaskGroup(message) => self.run_task_group(turn, from, message),
            MasterToAgent::KillTask(message) => self.kill_task(turn, from, &message),
            MasterToAgent::ShutdownExecutor(message) => {
                self.shutdown_executor(turn, from, &message)
            }
            MasterToAgent::ShutdownFramework(message) => {
                self.shutdown_framework_message(turn, from, &message);
            }
            MasterToAgent::FrameworkToExecutor(message) => {
                self.framework_to_executor(turn, message)
            }
            MasterToAgent::UpdateFramework(message) => {
                self.update_framework(turn, Arc::unwrap_or_clone(message))
            }
            MasterToAgent::Acknowledge(message) => {
                self.acknowledgement(turn, from, &message);
            }
            MasterToAgent::Shutdown(message) => self.shutdown_message(turn, from, &message),
            MasterToAgent::CheckpointResources(message) => {
                self.checkpoint_resources(turn, from, &message)
            }
            MasterToAgent::ApplyOperation(message) => self.apply_operation(turn, from, message),
            MasterToAgent::AcknowledgeOperation(message) => {
                self.acknowledge_operation(turn, from, &message);
            }
            MasterToAgent::ReconcileOperations(message) => {
                self.reconcile_operations(turn, from, message);
            }
            MasterToAgent::Drain(message) => self.drain(turn, from, &message),
        }
    }

    fn driver_message(&mut self, turn: &mut Turn<'_, '_>, from: &Pid, message: ExecutorToAgent) {
        match message {
            ExecutorToAgent::Register(message) => self.register_executor(turn, from, &message),
            ExecutorToAgent::Reregister(message) => self.reregister_executor(turn, from, message),
            ExecutorToAgent::StatusUpdate(message) => {
                self.driver_update(turn, from, message.update)
            }
            ExecutorToAgent::ExecutorToFramework(message) => self.executor_message(turn, message),
        }
    }

    fn timer(&mut self, turn: &mut Turn<'_, '_>, timer: Timer) {
        match timer {
            Timer::Registration => self.register(turn),
            Timer::Ping => self.ping_timeout(turn),
            Timer::ExecutorRegistration(id) => self.executor_registration_timeout(turn, &id),
            Timer::ExecutorReregistration => self.executor_reregistration_timeout(turn),
            Timer::ExecutorShutdown(id) => self.executor_shutdown_timeout(turn, &id),
            Timer::TaskKill(id) => self.task_kill_timeout(turn, &id),
            Timer::SharedTaskKill(id, task) => self.shared_kill_timeout(turn, id, task),
            Timer::ExecutorIdle(id) => self.executor_idle_timeout(turn, &id),
            Timer::ExecutorHeartbeat(id) => self.heartbeat(turn, &id),
            Timer::MachineShutdown => self.continue_machine_shutdown(turn),
            Timer::StatusRetry => self.retry_status_updates(turn),
            Timer::OperationRetry => self.retry_operation_updates(turn),
            Timer::Oversubscription => self.update_oversubscribed(turn),
            Timer::LoadCheck => self.check_load(turn),
            Timer::TeamMemory => self.measure_teams(turn),
            Timer::DiskWatch => turn.push(Effect::CheckDisk),
            Timer::SpaceCheck => self.check_space(turn),
            Timer::Gc => self.gc.remove_due(turn),
            Timer::LastResponse => self.response_timeout(turn),
            Timer::ErasureRetry => self.queue.erasures.retry(),
        }
    }

    /// Returns whether `from` is the leading master.
    pub(crate) fn is_master(&self, from: &Pid) -> bool {
        self.state
            .master
            .as_ref()
            .is_some_and(|master| master.pid == *from)
    }

    pub(crate) fn framework(&self, id: &FrameworkId) -> Option<&Framework> {
        self.state.frameworks.get(id).map(|framework| &**framework)
    }

    pub(crate) fn framework_mut(&mut self, id: &FrameworkId) -> Option<&mut Framework> {
        self.state.frameworks.get_mut(id).map(Arc::make_mut)
    }

    pub(crate) fn executor(
        &self,
        framework: &FrameworkId,
        executor: &ExecutorId,
    ) -> Option<&Executor> {
        self.state.executor(framework, executor)
    }

    pub(crate) fn executor_mut(
        &mut self,
        framework: &FrameworkId,
        executor: &ExecutorId,
    ) -> Option<&mut Executor> {
        self.framework_mut(framework)?
            .executors
            .get_mut(executor)
            .map(Arc::make_mut)
    }

    /// Returns the framework and executor that a container belongs to, unless it has ended.
    pub(crate) fn owner_of(&self, container: &ContainerId) -> Option<(FrameworkId, ExecutorId)> {
        self.containers.get(container).cloned()
    }

    /// Returns the container of an executor that has not ended.
    pub fn container_of(
        &self,
        framework: &FrameworkId,
        executor: &ExecutorId,
    ) -> Option<&ContainerId> {
        let executor = self.executor(framework, executor)?;
        let id = &executor.container_id;
        self.containers.contains_key(id).then_some(id)
    }

    /// Returns the agent's id for messages. It is empty before the first registration.
    pub(crate) fn agent_id(&self) -> v1::AgentId {
        let value = self
            .state
            .id
            .as_ref()
            .map(AgentId::to_string)
            .unwrap_or_default();
        v1::AgentId { value }
    }
}
