//! The agent's actor. It passes events to the core, publishes snapshots of the state, and carries
//! out the core's effects after each batch of events.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actors::executor_driver::notes::Note;
use agent_core::checkpoint::Changes;
use agent_core::nested::ContainerCall;
use agent_core::{Agent as Core, Answer, CallId, Effect, Input, Snapshot};
use daemon::v1_api::{Calls, Media};
use daemon::{Batch, BatchActor};
use extensions::launches::Recall;
use files::FileRoots;
use messages::protocol::{AuthenticatorToClient, ExecutorToAgent, MasterToAgent};
use messages::v1;
use runtime::http::Responder;
use runtime::{Context, Pid, actor, local_message};
use runtime_core::libprocess::Peer;
use tokio::sync::oneshot;
use tracing::error;

use crate::api::About;
use crate::daemon::Ended;
use crate::effects::Streams;
use crate::inspection::{InspectExecutor, Inspections};
use crate::launch_trace::LaunchTrace;
use crate::leader;
use crate::login::Login;
use crate::nested::DecisionSender;
use crate::ports::Ports;
use crate::results::{Record, Reviewed};
use crate::storage::ListKept;

/// Delay before a failed write of the agent's state is repeated.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The name of such a write in introspection and traces.
const WRITE_NAME: &str = "write checkpoint";

/// The latest snapshot. All threads that serve HTTP read it.
pub(crate) type SharedSnapshot = daemon::SharedSnapshot<Snapshot>;

/// A valid call of the executor API.
pub(crate) struct ExecutorCall(pub(crate) Waiting, pub(crate) Box<v1::executor::Call>);

/// A call for a nested container, and the sender of the core's decision.
pub(crate) struct NestedCall(pub(crate) Box<ContainerCall>, pub(crate) DecisionSender);

/// The launch or end of a nested container.
pub(crate) struct NestedReport(pub(crate) Input);

local_message!(
    ExecutorCall = "agent.ExecutorCall",
    NestedCall = "agent.NestedCall",
    NestedReport = "agent.NestedReport",
);

/// Asks the agent to shut down its executors and to leave the cluster.
pub(crate) struct Leave;

/// Asks the agent to kill its tasks and to exit, because its machine shuts down.
pub(crate) struct MachineShutdown;

/// Asks the agent to signal when all changes of its state are written.
pub(crate) struct AwaitWrites(pub(crate) oneshot::Sender<()>);

local_message!(
    Leave = "agent.Leave",
    MachineShutdown = "agent.MachineShutdown",
    AwaitWrites = "agent.AwaitWrites",
);

/// The actor `slave(1)`.
pub(crate) struct Agent {
    pub(crate) core: Core,
    pub(crate) work_dir: PathBuf,
    batch: Batch<Effect, Snapshot>,
    /// Calls with status updates that were accepted in this batch.
    accepted_updates: Vec<CallId>,
    /// Sender that fires when all changes of the agent's state are written.
    written: Option<oneshot::Sender<()>>,
    pub(crate) launch_trace: LaunchTrace,
    pub(crate) ports: Ports,
    pub(crate) files: FileRoots,
    pub(crate) calls: Calls<Waiting>,
    pub(crate) container_calls: Calls<DecisionSender>,
    pub(crate) streams: Streams,
    pub(crate) inspections: Inspections,
    pub(crate) timers: BTreeMap<agent_core::Timer, runtime::Timer>,
    pub(crate) login: Login,
    pub(crate) about: About,
    /// Number of detections that were started. Only the result of the latest one counts.
    detections: u64,
    /// Dropping it ends the latest detection, which may keep asking the masters.
    detection_guard: Option<oneshot::Sender<()>>,
    /// Sender for the reason of the agent's end.
    pub(crate) ended: Option<oneshot::Sender<Ended>>,
}

/// An executor's call that waits for its response.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) responder: Responder,
    /// Media type of the events, if the response is a stream.
    pub(crate) media: Media,
    /// The note that came with the call. Only [`Note::Hello`] is kept until the response.
    pub(crate) note: Option<Note>,
}

impl Agent {
    /// Creates an agent that publishes the snapshots of `core` in `published`. It reports its end
    /// to `ended`.
    pub(crate) fn new(
        core: Core,
        published: SharedSnapshot,
        ports: Ports,
        files: FileRoots,
        login: Login,
        about: About,
        ended: oneshot::Sender<Ended>,
    ) -> Self {
        Self {
            work_dir: core.snapshot().config.work_dir.clone(),
            core,
            batch: Batch::new(published),
            accepted_updates: Vec::new(),
            written: None,
            launch_trace: LaunchTrace::new(Arc::clone(&ports.containerizer)),
            ports,
            files,
            calls: Calls::default(),
            container_calls: Calls::default(),
            streams: Streams::default(),
            inspections: Inspections::default(),
            timers: BTreeMap::new(),
            login,
            about,
            detections: 0,
            detection_guard: None,
            ended: Some(ended),
        }
    }

    /// Passes an input to the core. Its effects are carried out at the end of the batch, when the
    /// new state is published: whoever is told about a change can then also read it.
    pub(crate) fn input(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.launch_trace.input(&input, &mut context.trace());
        self.batch.feed(context, |env, effects| {
            self.core.handle(input, env, effects)
        });
    }

    /// Handles an executor's HTTP call.
    pub(crate) fn executor_call(
        &mut self,
        mut waiting: Waiting,
        call: Box<v1::executor::Call>,
        context: &mut Context<'_, Self>,
    ) {
        if let Some(update) = &call.update {
            let state = update.status.state();
            self.inspect_container(&call.framework_id, &call.executor_id, state, context);
        }
        match waiting.note.take_if(|it| !matches!(it, Note::Hello)) {
            Some(Note::View(view)) => self.executor_inspected(&call, &view, context),
            Some(Note::Trace(reply)) => self.launch_trace.reply(reply),
            _ => {}
        }
        let call_id = CallId(self.calls.add(waiting));
        let (is_update, before) = (call.update.is_some(), self.batch.effects().len());
        self.input(Input::ExecutorCall { call_id, call }, context);
        let accepts = |effect: &Effect| matches!(effect, Effect::Answer { answer, .. } if *answer == Answer::Accepted);
        if is_update && self.batch.effects().iter().skip(before).any(accepts) {
            self.accepted_updates.push(call_id);
        }
    }

    /// Waits until the leader is no longer `previous`, and then for all further changes.
    pub(crate) fn detect(&mut self, previous: Option<&Peer>, context: &mut Context<'_, Self>) {
        self.detections += 1;
        let detection = self.detections;
        let detected = self.ports.detector.detect(context.node(), previous);
        let node = context.node().clone();
        let (guard, superseded) = oneshot::channel();
        self.detection_guard = Some(guard);
        let resolved = async move {
            let leader = tokio::select! {
                biased;
                _ = superseded => None,
                leader = detected => leader,
            }?;
            let master = leader::resolve(leader.clone(), &node).await;
            Some((leader, master))
        };
        context.run(resolved, move |agent, found, context| {
            if agent.detections != detection {
                return;
            }
            agent.detect(found.as_ref().map(|(leader, _)| leader), context);
            let input = match found {
                Some((_, master)) => Input::MasterDetected(master),
                None => Input::MasterLost,
            };
            agent.input(input, context);
        });
    }

    /// Publishes the state without waiting for the end of the batch.
    pub(crate) fn publish_now(&self) {
        self.batch.published().store(Arc::new(self.core.snapshot()));
    }

    /// Sends the core's events to the index of results, ahead of the effects that tell others about them.
    fn record_results(&mut self, context: &Context<'_, Self>) {
        let events = self.core.take_result_events();
        if !events.is_empty() {
            let index = context.node().pid(extensions::results::ACTOR);
            context.send_local(&index, Record(events));
        }
    }

    /// Responds to status updates before they are written, so that an executor's next ones join the same write. As
    /// in Apache Mesos, only the acknowledgement promises that an update is stored.
    fn answer_updates(&mut self, context: &mut Context<'_, Self>) {
        if self.accepted_updates.is_empty() {
            return;
        }
        self.publish_now();
        for call in std::mem::take(&mut self.accepted_updates) {
            self.answer(call, Answer::Accepted, context);
        }
    }
}

impl BatchActor for Agent {
    type Effect = Effect;
    type Snapshot = Snapshot;
    type Writes = Changes;

    /// An executor's update is accepted before it is written, and must be visible by then.
    const PUBLISHES_EARLY: bool = true;

    fn batch(&mut self) -> &mut Batch<Effect, Snapshot> {
        &mut self.batch
    }

    fn snapshot(&self) -> Snapshot {
        self.core.snapshot()
    }

    fn take_writes(&mut self, context: &mut Context<'_, Self>) -> Option<Changes> {
        self.record_results(context);
        let changes = self.core.take_changes();
        if !changes.is_empty() {
            return Some(changes);
        }
        if let Some(written) = self.written.take() {
            let _ = written.send(());
        }
        None
    }

    /// Writes the agent's state, and repeats that if it fails.
    fn store(&mut self, changes: Changes, context: &mut Context<'_, Self>) {
        let writing = self.ports.checkpoints.write(changes.clone());
        context.run_as(WRITE_NAME, writing, |agent, result, context| match result {
            Ok(()) => agent.stored(WRITE_NAME, context),
            Err(error) => {
                error!("cannot write the agent's state, trying again: {error}");
                context.after(WRITE_RETRY_DELAY, |agent, context| {
                    agent.store(changes, context)
                });
            }
        });
    }

    fn perform(&mut self, effect: Effect, _: &Arc<Snapshot>, context: &mut Context<'_, Self>) {
        self.carry_out(effect, context);
    }
}

#[actor]
impl Agent {
    #[on_any]
    fn login_message(
        &mut self,
        from: &Pid,
        message: AuthenticatorToClient,
        context: &Context<'_, Self>,
    ) {
        self.log_in(from, message, context);
    }

    #[on_any]
    fn master_message(
        &mut self,
        from: &Pid,
        message: MasterToAgent,
        context: &mut Context<'_, Self>,
    ) {
        let (from, message) = (from.clone(), Box::new(message));
        self.input(Input::Master { from, message }, context);
    }

    #[on_any]
    fn driver_message(
        &mut self,
        from: &Pid,
        message: ExecutorToAgent,
        context: &mut Context<'_, Self>,
    ) {
        if let ExecutorToAgent::StatusUpdate(message) = &message
            && let Some(executor_id) = &message.update.executor_id
        {
            let framework_id = &message.update.framework_id;
            let state = message.update.status.state();
            self.inspect_container(framework_id, executor_id, state, context);
        }
        let (from, message) = (from.clone(), Box::new(message));
        self.input(Input::Driver { from, message }, context);
    }

    /// A scheduler's request for the launches that the agent remembers.
    #[on]
    fn recall_launches(&mut self, from: &Pid, request: Recall, context: &mut Context<'_, Self>) {
        let from = from.clone();
        self.input(Input::Recall { from, request }, context);
    }

    /// A call of the executor API.
    #[on_local]
    fn executor_called(
        &mut self,
        ExecutorCall(waiting, call): ExecutorCall,
        context: &mut Context<'_, Self>,
    ) {
        self.executor_call(waiting, call, context);
    }

    /// Asks an executor for its actors.
    #[on_local]
    fn inspection_requested(&mut self, request: InspectExecutor, context: &mut Context<'_, Self>) {
        self.inspect_executor(request, context);
    }

    /// A call for a nested container.
    #[on_local]
    fn container_called(
        &mut self,
        NestedCall(call, decided): NestedCall,
        context: &mut Context<'_, Self>,
    ) {
        self.container_call(call, decided, context);
    }

    /// A nested container was launched, or has ended.
    #[on_local]
    fn container_reported(
        &mut self,
        NestedReport(input): NestedReport,
        context: &mut Context<'_, Self>,
    ) {
        self.nested_input(input, context);
    }

    /// Batches were collected or released.
    #[on_local]
    fn results_reviewed(&mut self, Reviewed(changes): Reviewed, context: &mut Context<'_, Self>) {
        self.input(Input::ResultsReviewed(changes), context);
    }

    /// Lists the sandboxes that are kept for batches.
    #[on_local]
    fn list_kept(&self, ListKept(reply): ListKept) {
        drop(reply.send(self.core.kept_sandboxes()));
    }

    /// Shuts down the executors, and leaves the cluster.
    #[on_local]
    fn leave_cluster(&mut self, _: Leave, context: &mut Context<'_, Self>) {
        self.input(Input::Unregister, context);
    }

    /// Kills the tasks, and exits.
    #[on_local]
    fn machine_shuts_down(&mut self, _: MachineShutdown, context: &mut Context<'_, Self>) {
        self.input(Input::MachineShutdown, context);
    }

    /// Signals when all changes are written.
    #[on_local]
    fn await_writes(&mut self, AwaitWrites(written): AwaitWrites) {
        self.written = Some(written);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        crate::api::publish(
            self.batch.published(),
            &self.about,
            &self.files,
            &self.ports,
            context,
        );
        self.inspections.publish_metrics(context.metrics());
        self.input(Input::Start, context);
        self.detect(None, context);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        self.record_results(context);
        self.answer_updates(context);
        self.end_all_batches(context);
    }

    fn exited(&mut self, peer: &Pid, context: &mut Context<'_, Self>) {
        self.input(Input::PeerExited(peer.clone()), context);
    }
}
