//! The master's actor. It passes events to the core, and after each batch publishes a snapshot and
//! carries out the core's effects.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use daemon::v1_api::SharedEvent;
use daemon::{Batch, BatchActor, CredentialsFile};
use master_core::allocator::messages::Offers;
use master_core::registry::Registry;
use master_core::{Effect, Input, Master as Core, Reregistration, Snapshot, Token};
use messages::internal::FrameworkErrorMessage;
use messages::protocol::{AgentToMaster, ClientToAuthenticator, FrameworkToMaster};
use messages::v1;
use model::acls::Acls;
use runtime::{Context, Pid, actor, local_message};
use tokio::sync::Semaphore;
use tracing::{error, info, warn};

use crate::api::election::CheckZooKeeper;
use crate::api::pages::masters::ListMasters;
use crate::api::{self, About};
use crate::busy_frameworks::BusyFrameworks;
use crate::calls::{Calls, OperatorCall, SchedulerCall};
use crate::election::{Election, Leader};
use crate::host_probe::MAX_HOST_PROBES;
use crate::launch_trace;
use crate::rate_limits::{Admission, Throttle};
use crate::registrar::messages::{Applied, Failed, Recovered};
use crate::streams::Streams;

/// Number of effects after which a batch ends early.
const MAX_WAITING_EFFECTS: usize = 1000;

/// The latest snapshot, read by every thread that serves HTTP.
pub(crate) type SharedSnapshot = daemon::SharedSnapshot<Snapshot>;

/// The file of `--acls` has new rules.
pub(crate) struct AclsChanged(pub(crate) Arc<Acls>);

local_message!(AclsChanged = "master.AclsChanged");

/// The actor `master`.
pub(crate) struct Master {
    core: Core,
    batch: Batch<Effect, Snapshot>,
    pub(crate) calls: Calls,
    pub(crate) streams: Streams,
    pub(crate) busy: BusyFrameworks,
    /// The last event sent to operators in this batch. Kept so that it is encoded only once.
    pub(crate) operator_event: Option<SharedEvent<v1::master::Event>>,
    pub(crate) allocator: Pid,
    pub(crate) registrar: Pid,
    pub(crate) info: v1::MasterInfo,
    /// The election, or `None` for a single master.
    pub(crate) election: Option<Election>,
    pub(crate) leader: Leader,
    /// Whether this master has been elected.
    pub(crate) is_leading: bool,
    /// The secrets with which agents and drivers log in.
    pub(crate) credentials: Option<CredentialsFile>,
    /// The permits for [`MAX_HOST_PROBES`] attempts to connect to silent agents.
    pub(crate) host_probes: Arc<Semaphore>,
    throttle: Throttle<Input>,
    about: About,
    /// Receives the reason when the master can't continue.
    pub(crate) ended: Option<tokio::sync::oneshot::Sender<String>>,
}

/// The actors that a master works with.
#[derive(Debug, Clone)]
pub(crate) struct Peers {
    /// Allocates resources to frameworks.
    pub(crate) allocator: Pid,
    /// Stores the registry.
    pub(crate) registrar: Pid,
}

impl Master {
    /// Creates a master around `core`. It publishes snapshots in `published`, and sends a reason to
    /// `ended` when it can't continue.
    pub(crate) fn new(
        core: Core,
        info: v1::MasterInfo,
        (election, leader): (Option<Election>, Leader),
        published: SharedSnapshot,
        peers: Peers,
        about: About,
        ended: tokio::sync::oneshot::Sender<String>,
    ) -> Self {
        Self {
            core,
            batch: Batch::new(published),
            calls: Calls::default(),
            streams: Streams::default(),
            busy: BusyFrameworks::default(),
            operator_event: None,
            allocator: peers.allocator,
            registrar: peers.registrar,
            info,
            election,
            leader,
            is_leading: false,
            credentials: None,
            host_probes: Arc::new(Semaphore::new(MAX_HOST_PROBES)),
            throttle: Throttle::unlimited(),
            about,
            ended: Some(ended),
        }
    }

    /// Lets agents and frameworks log in with these credentials.
    pub(crate) fn trusting(self, credentials: Option<CredentialsFile>) -> Self {
        Self {
            credentials,
            ..self
        }
    }

    /// Delays messages of frameworks that send too many.
    pub(crate) fn throttled(self, throttle: Throttle<Input>) -> Self {
        Self { throttle, ..self }
    }

    /// Passes an input to the core. Its effects are carried out at the end of the batch, so that
    /// their receivers find the change in the published snapshot.
    pub(crate) fn input(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.input_from(context.peer(), input, context);
    }

    fn input_from(
        &mut self,
        client: Option<IpAddr>,
        input: Input,
        context: &mut Context<'_, Self>,
    ) {
        launch_trace::input(&input, &mut context.trace());
        let added = self.batch.feed(context, |env, effects| {
            self.core.handle_from(client, input, env, effects);
        });
        let is_subscription = |effect: &Effect| matches!(effect, Effect::OperatorSubscribed { .. });
        // An operator's stream starts with the current state, so the batch must end here.
        if added.iter().any(is_subscription) {
            self.end_batch(context);
        }
    }

    /// Passes an external input to the core. Carries out the effects early if there are many, to
    /// limit the memory for those of several large requests.
    pub(crate) fn receive(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.receive_from(context.peer(), input, context);
    }

    fn receive_from(
        &mut self,
        client: Option<IpAddr>,
        input: Input,
        context: &mut Context<'_, Self>,
    ) {
        self.input_from(client, input, context);
        if self.batch.effects().len() >= MAX_WAITING_EFFECTS {
            self.flush(context);
        }
    }

    /// Returns the message that is being handled, unless the core refuses its sender.
    fn admit(&mut self, input: Input, context: &Context<'_, Self>) -> Option<Input> {
        let admit = |effects: &mut _| self.core.admit(input, context.peer(), effects);
        self.batch.collect(admit)
    }

    fn receive_from_agent(&mut self, input: Input, context: &mut Context<'_, Self>) {
        if let Some(input) = self.admit(input, context) {
            self.receive(input, context);
        }
    }

    /// Passes a driver's message to the core, after a delay if the framework sends too many.
    fn receive_from_driver(&mut self, from: &Pid, input: Input, context: &mut Context<'_, Self>) {
        let principal = self.core.principal_of(&input).map(str::to_owned);
        let now = context.with_env(|env| env.now);
        match self.throttle.admit(principal.as_deref(), input, now) {
            Admission::Now(input) => self.receive(input, context),
            Admission::After(delay) => {
                context.after_as("rate limit", delay, move |master, context| {
                    if let Some(input) = master.throttle.next(principal.as_deref()) {
                        master.receive(input, context);
                    }
                });
            }
            Admission::Refuse { capacity } => {
                warn!(framework = %from, principal, "refusing a message above --rate_limits");
                let message = format!("Message dropped: capacity({capacity}) exceeded");
                context.send(from, FrameworkErrorMessage { message });
            }
        }
    }
}

#[actor]
impl Master {
    #[on_any]
    fn log_in(
        &mut self,
        from: &Pid,
        message: ClientToAuthenticator,
        context: &mut Context<'_, Self>,
    ) {
        let (from, peer) = (from.clone(), context.peer());
        self.receive(
            Input::Login {
                from,
                peer,
                message,
            },
            context,
        );
    }

    #[on_any]
    fn agent_message(
        &mut self,
        from: &Pid,
        message: AgentToMaster,
        context: &mut Context<'_, Self>,
    ) {
        let (from, message) = (from.clone(), Box::new(message));
        self.receive_from_agent(Input::Agent { from, message }, context);
    }

    /// Registers an agent that has an ID, with its tasks and executors.
    // Overrides `agent_message` for `ReregisterSlaveMessage`, so it must come after it. Agents are always on other
    // nodes, so the message arrives encoded.
    #[on]
    fn reregistration(
        &mut self,
        from: &Pid,
        message: Reregistration,
        context: &mut Context<'_, Self>,
    ) {
        let (from, message) = (from.clone(), Box::new(message));
        self.receive_from_agent(Input::Reregistration { from, message }, context);
    }

    #[on_any]
    fn driver_message(
        &mut self,
        from: &Pid,
        message: FrameworkToMaster,
        context: &mut Context<'_, Self>,
    ) {
        if let Some(input) = self.admit(crate::driver::input_of(from, message), context) {
            self.receive_from_driver(from, input, context);
        }
    }

    /// Lists the stores of uploads.
    #[on]
    fn find_stores(&self, from: &Pid, _: uploads::FindStores, context: &Context<'_, Self>) {
        context.send(
            from,
            crate::upload_stores::find(&self.batch.published().load()),
        );
    }

    /// A call of the scheduler API.
    #[on_local]
    fn scheduler_call(&mut self, call: SchedulerCall, context: &mut Context<'_, Self>) {
        let input = Input::SchedulerCall {
            token: call
                .waiting
                .map_or(Token::ANSWERED, |waiting| self.calls.add(waiting)),
            stream: call.stream,
            principal: call.principal,
            call: call.call,
        };
        self.receive_from(call.client, input, context);
    }

    /// A call of the operator API.
    #[on_local]
    fn operator_call(&mut self, call: OperatorCall, context: &mut Context<'_, Self>) {
        let client = call.waiting.responder.peer().map(|peer| peer.ip());
        let input = Input::OperatorCall {
            token: self.calls.add(call.waiting),
            principal: call.principal,
            call: call.call,
        };
        self.receive_from(client, input, context);
    }

    /// Checks the servers of ZooKeeper.
    #[on_local]
    fn check_zookeeper(&mut self, message: CheckZooKeeper, context: &mut Context<'_, Self>) {
        api::election::check(self, message, context);
    }

    /// Lists the other masters.
    #[on_local]
    fn list_masters(&mut self, message: ListMasters, context: &mut Context<'_, Self>) {
        api::pages::masters::list_others(self, message, context);
    }

    /// The registry was read.
    #[on_local]
    fn registry_recovered(&mut self, recovered: Recovered, context: &mut Context<'_, Self>) {
        let registry = Registry::from_proto(*recovered.registry);
        self.input(Input::Recovered(Box::new(registry)), context);
        self.end_batch(context);
        context.trace().offer(launch_trace::TOPIC);
        info!(id = self.info.id, "elected: the registry is recovered");
    }

    /// A change of the registry is durable.
    #[on_local]
    fn registry_written(&mut self, applied: Applied, context: &mut Context<'_, Self>) {
        let (ticket, result) = (applied.ticket, Ok(applied.changed));
        self.input(Input::Written { ticket, result }, context);
    }

    /// The registrar gave up.
    #[on_local]
    fn registrar_failed(&mut self, failed: Failed, context: &mut Context<'_, Self>) {
        self.exit(failed.reason, context);
    }

    /// The allocator found offers.
    #[on_local]
    fn offers_found(&mut self, offers: Offers, context: &mut Context<'_, Self>) {
        self.input(Input::Offers(offers), context);
    }

    /// The ACLs have changed.
    #[on_local]
    fn acls_changed(&mut self, AclsChanged(acls): AclsChanged, context: &mut Context<'_, Self>) {
        self.input(Input::AclsChanged(acls), context);
        self.end_batch(context);
        info!("the ACLs have changed");
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        api::publish(self.batch.published(), &self.about, context);
        self.stand_for_election(context);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        self.end_all_batches(context);
        self.operator_event = None;
    }

    fn exited(&mut self, peer: &Pid, context: &mut Context<'_, Self>) {
        self.input(Input::Exited(peer.clone()), context);
    }
}

impl BatchActor for Master {
    type Effect = Effect;
    type Snapshot = Snapshot;
    /// No batch waits for a write. The core asks the registrar by an effect, and only that change waits for the answer.
    type Writes = Infallible;

    fn batch(&mut self) -> &mut Batch<Effect, Snapshot> {
        &mut self.batch
    }

    fn snapshot(&self) -> Snapshot {
        self.core.snapshot()
    }

    fn take_writes(&mut self, _: &mut Context<'_, Self>) -> Option<Infallible> {
        None
    }

    fn store(&mut self, writes: Infallible, _: &mut Context<'_, Self>) {
        match writes {}
    }

    fn perform(
        &mut self,
        effect: Effect,
        snapshot: &Arc<Snapshot>,
        context: &mut Context<'_, Self>,
    ) {
        self.carry_out(effect, snapshot, context);
    }
}

impl Master {
    /// Reports the reason to the daemon and stops, since the master can't continue.
    pub(crate) fn exit(&mut self, reason: String, context: &mut Context<'_, Self>) {
        error!(reason, "the master can't continue");
        self.leader.store(None);
        if let Some(ended) = self.ended.take() {
            let _ = ended.send(reason);
        }
        context.stop();
    }
}
