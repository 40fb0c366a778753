//! The master's state, and the dispatch of inputs to their handlers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;
use messages::protocol::AgentToMaster;
use messages::v1;
use model::Role;
use model::ids::{AgentId, FrameworkId, OfferId};
use runtime_core::{Env, Time};

use crate::agents::Agents;
use crate::claims::{Claimant, Holds, Starvation};
use crate::config::Config;
use crate::confinement::TaskLogins;
use crate::connection::{Connection, Outcome};
use crate::effect::Effect;
use crate::frameworks::Frameworks;
use crate::handle::WaitingChange;
use crate::input::{Input, Timer};
use crate::inverse_offers::InverseOffers;
use crate::logins::Logins;
use crate::maintenance::Maintenance;
use crate::metrics::Metrics;
use crate::offers::Offers;
use crate::operations::Operations;
use crate::operators::Operators;
use crate::pings::Pings;
use crate::quotas::Quotas;
use crate::removals::Removals;
use crate::report::TaskDecoder;
use crate::snapshot::Snapshot;
use crate::turn::Turn;
use crate::writes::Writes;

/// The state of a leading master. A new one is created for each election.
#[derive(Debug)]
pub struct Master {
    pub(crate) info: Arc<v1::MasterInfo>,
    pub(crate) config: Config,
    pub(crate) started: Time,
    pub(crate) elected: Option<Time>,
    /// Number of agents in the registry when this master was elected.
    pub(crate) recovered_agents: usize,
    pub(crate) agents: Agents,
    pub(crate) frameworks: Frameworks,
    pub(crate) offers: Offers,
    pub(crate) inverse_offers: InverseOffers,
    pub(crate) claimants: BTreeMap<FrameworkId, Claimant>,
    pub(crate) starvation: Starvation,
    /// Number of the claims of all claimants.
    pub(crate) open_claims: usize,
    pub(crate) holds: Holds,
    pub(crate) sweeps: Sweeps,
    pub(crate) operations: Operations,
    pub(crate) maintenance: Arc<Maintenance>,
    pub(crate) quotas: Quotas,
    pub(crate) weights: OrdMap<Role, f64>,
    pub(crate) allowed_roles: Option<Arc<BTreeSet<Role>>>,
    pub(crate) writes: Writes,
    pub(crate) waiting_changes: VecDeque<WaitingChange>,
    pub(crate) logins: Logins,
    pub(crate) task_logins: TaskLogins,
    pub(crate) pings: Pings,
    pub(crate) removals: Removals,
    pub(crate) operators: Operators,
    pub(crate) task_decoder: TaskDecoder,
    /// The connections of frameworks whose reconciliation pauses, as after [`Input::StreamBusy`].
    pub(crate) busy: BTreeSet<Connection>,
    pub(crate) metrics: Arc<Metrics>,
    ids: Ids,
}

/// Whether the timer of each sweep is set. A sweep runs only while it has something to watch.
#[derive(Debug, Default)]
pub(crate) struct Sweeps {
    pub(crate) of_offers: bool,
    pub(crate) of_places: bool,
    /// The frameworks that have lately lost an idle offer, each with the latest such time.
    pub(crate) idle_frameworks: BTreeMap<FrameworkId, Duration>,
}

/// The numbers of the next IDs.
#[derive(Debug, Default)]
struct Ids {
    framework: u64,
    agent: u64,
    offer: u64,
}

impl Master {
    /// Creates a master that was just elected and waits for [`Input::Recovered`]. `started` is the
    /// start time of the process.
    pub fn new(info: v1::MasterInfo, config: Config, started: Time) -> Self {
        Self {
            info: Arc::new(info),
            started,
            elected: None,
            recovered_agents: 0,
            agents: Agents::default(),
            frameworks: Frameworks::new(config.max_completed_frameworks),
            offers: Offers::default(),
            inverse_offers: InverseOffers::default(),
            claimants: BTreeMap::new(),
            starvation: Starvation::default(),
            open_claims: 0,
            holds: Holds::default(),
            sweeps: Sweeps::default(),
            operations: Operations::default(),
            maintenance: Arc::default(),
            quotas: Quotas::new(),
            weights: OrdMap::new(),
            allowed_roles: config.roles.clone().map(Arc::new),
            writes: Writes::default(),
            waiting_changes: VecDeque::new(),
            logins: Logins::default(),
            task_logins: TaskLogins::default(),
            pings: Pings::default(),
            removals: Removals::default(),
            operators: Operators::default(),
            task_decoder: TaskDecoder::default(),
            busy: BTreeSet::new(),
            metrics: Arc::default(),
            ids: Ids::default(),
            config,
        }
    }

    /// Handles one input. Updates the state and appends the resulting effects.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        self.handle_from(None, input, env, effects);
    }

    /// Handles an input that came from the address `client`. A framework that subscribes counts towards the share of
    /// that address.
    pub fn handle_from(
        &mut self,
        client: Option<IpAddr>,
        input: Input,
        env: &mut Env<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let before = effects.len();
        let turn = &mut Turn {
            env,
            effects,
            client,
        };
        if self.elected.is_some() || !self.refuse(turn, &input) {
            self.dispatch(turn, input);
        }
        self.count_events(effects.get(before..).unwrap_or_default());
    }

    /// Returns a snapshot of the state. Cheap enough to take one after each batch of inputs.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            info: Arc::clone(&self.info),
            started: self.started,
            elected: self.elected,
            agents: self.agents.view().clone(),
            frameworks: self.frameworks.view().clone(),
            offers: self.offers.view(),
            inverse_offers: self.inverse_offers.clone(),
            operations: self.operations.clone(),
            maintenance: Arc::clone(&self.maintenance),
            quotas: self.quotas.clone(),
            weights: self.weights.clone(),
            allowed_roles: self.allowed_roles.clone(),
            hidden_roles: BTreeSet::new(),
            acls: Arc::clone(&self.config.acls),
            team_frameworks: self.config.team_frameworks,
            team_shares: self.config.team_shares,
            task_logins: self.task_logins.clone(),
            operator_streams: self.operators.len(),
            waiting_changes: self.waiting_changes.len(),
            open_claims: self.open_claims,
            framework_bytes: self.frameworks.shares().total().bytes,
            interned_bytes: self.task_decoder.bytes(),
            metrics: Arc::clone(&self.metrics),
            publish_per_framework_metrics: self.config.publish_per_framework_metrics,
        }
    }

    fn dispatch(&mut self, turn: &mut Turn<'_, '_>, input: Input) {
        match input {
            Input::Recovered(registry) => self.recovered(turn, *registry),
            Input::AclsChanged(acls) => self.acls_changed(turn, acls),
            Input::Written { ticket, result } => self.written(turn, ticket, result),
            Input::SchedulerCall {
                token,
                stream,
                principal,
                call,
            } => {
                self.scheduler_call(turn, token, stream, principal, call);
            }
            Input::StreamClosed(stream) => self.stream_closed(turn, stream),
            Input::DriverCall { from, force, call } => {
                self.driver_call(turn, &from, force, call);
            }
            Input::DriverDeactivate { from, framework } => {
                self.driver_deactivate(turn, &from, &framework);
            }
            Input::Login {
                from,
                peer,
                message,
            } => self.login(turn, from, peer, message),
            Input::SecretChecked {
                login,
                peer,
                principal,
            } => self.secret_checked(turn, *login, peer, principal),
            Input::Agent { from, message } => self.agent_message(turn, &from, *message),
            Input::Reregistration { from, message } => self.reregister_agent(turn, &from, *message),
            Input::Exited(pid) => self.exited(turn, &pid),
            Input::HostAnswered { agent, answer } => self.host_answered(turn, &agent, answer),
            Input::Offers(offers) => self.make_offers(turn, offers),
            Input::Timer(timer) => self.timer(turn, timer),
            Input::Reconcile { framework, rest } => self.answer_some(turn, &framework, rest),
            Input::OperatorCall {
                token,
                principal,
                call,
            } => self.operator_call(turn, token, principal, call),
            Input::StreamBusy(stream) => _ = self.busy.insert(Connection::Http(stream)),
            Input::StreamReady(stream) => _ = self.busy.remove(&Connection::Http(stream)),
            Input::DriverBusy(pid) => _ = self.busy.insert(Connection::Pid(pid)),
            Input::DriverReady(pid) => _ = self.busy.remove(&Connection::Pid(pid)),
            Input::OperatorClosed(stream) => self.operators.remove(stream),
        }
    }

    fn agent_message(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &runtime_core::Pid,
        message: AgentToMaster,
    ) {
        match message {
            AgentToMaster::Register(_) if !self.may_register(from) => {}
            AgentToMaster::Register(message) => self.register_agent(turn, from, message),
            AgentToMaster::Reregister(message) => self.reregister_agent(turn, from, message.into()),
            AgentToMaster::Unregister(message) => self.unregister_agent(turn, from, &message),
            AgentToMaster::Update(message) => self.update_agent(turn, message),
            AgentToMaster::StatusUpdate(message) => self.status_update(turn, message),
            AgentToMaster::ExitedExecutor(message) => self.executor_exited(turn, &message),
            AgentToMaster::ExecutorToFramework(message) => {
                self.executor_message(turn, message);
            }
            AgentToMaster::OperationStatus(message) => self.operation_status(turn, message),
            AgentToMaster::Pong(_) => self.pong(from),
        }
    }

    fn timer(&mut self, turn: &mut Turn<'_, '_>, timer: Timer) {
        match timer {
            Timer::Pings => self.send_pings(turn),
            Timer::AgentReturn { agent, epoch } => self.agent_stayed_away(turn, &agent, epoch),
            Timer::AgentRemoval { agent } => self.remove_in_turn(turn, &agent),
            Timer::RecoveredAgents => self.recovered_agents_stayed_away(turn),
            Timer::RegistryGc => self.clean_registry(turn),
            Timer::FrameworkFailover { framework, epoch } => {
                self.framework_stayed_away(turn, &framework, epoch);
            }
            Timer::FirstCall { framework } => self.first_call_due(turn, &framework),
            Timer::Heartbeat { framework, stream } => self.heartbeat(turn, &framework, stream),
            Timer::OperatorHeartbeat { stream } => self.operator_heartbeat(turn, stream),
            Timer::Offer { offer } => self.rescind(turn, &offer),
            Timer::IdleOffers => self.sweep_idle_offers(turn),
            Timer::KeptPlaces => self.sweep_places(turn),
            Timer::ClaimReport { framework } => self.report_claims(turn, &framework),
            Timer::ClaimExpiry { framework, renewed } => {
                self.expire_claims(turn, &framework, renewed)
            }
            Timer::InverseOffer { offer } => self.inverse_offer_expired(turn, &offer),
            Timer::InverseOfferFilter { agent } => self.make_inverse_offers(turn, &[agent]),
        }
    }

    /// Refuses an input that needs the registry before it is recovered: responds to a request with
    /// 503, and drops anything else. Returns whether the input needs the registry.
    fn refuse(&mut self, turn: &mut Turn<'_, '_>, input: &Input) -> bool {
        let later = || Outcome::Unavailable("Master has not finished recovery".to_owned());
        match input {
            Input::SchedulerCall { token, .. } | Input::OperatorCall { token, .. } => {
                turn.answer(*token, later());
            }
            Input::Agent { .. }
            | Input::Reregistration { .. }
            | Input::DriverCall { .. }
            | Input::DriverDeactivate { .. } => {
                self.metrics_mut().dropped_messages += 1;
            }
            Input::Written { .. }
            | Input::StreamClosed(_)
            | Input::StreamBusy(_)
            | Input::StreamReady(_)
            | Input::DriverBusy(_)
            | Input::DriverReady(_)
            | Input::HostAnswered { .. }
            | Input::Offers(_)
            | Input::Timer(_)
            | Input::Reconcile { .. }
            | Input::OperatorClosed(_) => {}
            Input::Recovered(_)
            | Input::AclsChanged(_)
            | Input::Login { .. }
            | Input::SecretChecked { .. }
            | Input::Exited(_) => return false,
        }
        true
    }

    fn count_events(&mut self, effects: &[Effect]) {
        for effect in effects {
            if let Effect::Framework(to) = effect
                && let Some(framework) = &to.framework
                && let Some(framework) = self.frameworks.get_mut(framework)
            {
                framework.metrics_mut().sent(&to.event);
            }
        }
    }

    /// Returns the counters to change them. Copies them first if a snapshot still uses them.
    pub(crate) fn metrics_mut(&mut self) -> &mut Metrics {
        Arc::make_mut(&mut self.metrics)
    }

    /// Returns the ID of a new framework. That of a confined one has its seal.
    pub(crate) fn next_framework_id(&mut self, seal: Option<&str>) -> FrameworkId {
        let seal = seal.map(|it| format!("-{it}")).unwrap_or_default();
        loop {
            let number = next(&mut self.ids.framework);
            let id = FrameworkId::from(format!("{}{seal}-{number:04}", self.info.id));
            // A framework can subscribe with an ID that it has made up.
            if self.frameworks.get(&id).is_none() {
                return id;
            }
        }
    }

    /// Returns the ID of a new agent. With certificates it has the agent's address, so that no later master gives it
    /// to another machine.
    pub(crate) fn next_agent_id(&mut self, address: std::net::IpAddr) -> AgentId {
        let (master, number) = (&self.info.id, next(&mut self.ids.agent));
        AgentId::from(match self.config.certifies_agents && address.is_ipv4() {
            true => format!("{master}-{address}-S{number}"),
            false => format!("{master}-S{number}"),
        })
    }

    pub(crate) fn next_offer_id(&mut self) -> OfferId {
        let number = next(&mut self.ids.offer);
        OfferId::from(format!("{}-O{number}", self.info.id))
    }
}

fn next(number: &mut u64) -> u64 {
    let this = *number;
    *number += 1;
    this
}
