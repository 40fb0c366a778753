//! The framework actor. It feeds the decision core, stores what has changed, and only then acts.
//!
//! One batch is stored at a time. The inputs that arrive meanwhile form the next one, so the number
//! of writes falls as the load rises.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actors::scheduler_driver::{CallError, Refusal, SchedulerActor, SchedulerDriver};
use http::HeaderValue;
use messages::v1::offer::Operation;
use messages::v1::{
    AgentId, Filters, FrameworkId, InverseOffer, Offer, OfferId, TaskId, TaskState, TaskStatus,
};
use runtime::{Actor, Context, Declaration, Instant, Timer};
use scheduler_core::backend::Reply;
use scheduler_core::event::Event;
use scheduler_core::request::Request;
use scheduler_core::state::{Outcome, State};
use scheduler_core::{CheckId, Effect, Input, ProbeRequest, Scheduler, TaskRef, Timestamp};
use tokio::sync::Semaphore;
use tracing::{debug, info, warn};

use super::backend::Shared;
use super::options::authority;
use super::store::{Store, StoreError};
use super::{Options, agents, probe};

/// Time for which the master holds back what was declined, and the interval of its inverse offers.
const REFUSE_SECONDS: f64 = 20.0;

/// Longest time between ticks. The core notices a step of the wall clock at its next input.
const MAX_TICK_INTERVAL: Duration = Duration::from_secs(10);

/// Time without a master after which the leader makes way for another scheduler, if there is one.
const MASTER_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of health and readiness checks in progress. Further ones wait.
const MAX_PROBES: usize = 512;

pub(super) struct Leader {
    core: Scheduler,
    driver: SchedulerDriver,
    store: Arc<dyn Store>,
    shared: Arc<Shared>,
    authorization: Option<HeaderValue>,
    /// The effects of the inputs since the last batch.
    effects: Vec<Effect>,
    /// The requests that wait for their answers, by their numbers.
    replies: BTreeMap<u64, Reply>,
    requests: u64,
    is_storing: bool,
    /// Start of the latest write that the store has confirmed.
    confirmed: Instant,
    timer: Option<Timer>,
    probes: Arc<Semaphore>,
    has_listed_agents: bool,
    /// Runs while there is no master.
    master_timer: Option<Timer>,
}

impl Leader {
    /// Creates the actor of a scheduler at `url` that has just taken over the store.
    pub(super) fn new(
        options: &Options,
        url: String,
        state: State,
        store: Arc<dyn Store>,
        shared: Arc<Shared>,
        context: &Context<'_, impl Actor>,
    ) -> Self {
        Self {
            driver: SchedulerDriver::new(
                options.driver(state.framework_id.as_ref().map(ToString::to_string), url),
            ),
            core: Scheduler::new(options.core.clone(), state, context.wall_time().into()),
            store,
            shared,
            authorization: options.operator_login.clone(),
            effects: Vec::new(),
            replies: BTreeMap::new(),
            requests: 0,
            is_storing: false,
            confirmed: context.now(),
            timer: None,
            probes: Arc::new(Semaphore::new(MAX_PROBES)),
            has_listed_agents: true,
            master_timer: None,
        }
    }

    pub(super) fn submit(
        &mut self,
        request: Request,
        reply: Reply,
        context: &mut Context<'_, Self>,
    ) {
        self.requests += 1;
        self.replies.insert(self.requests, reply);
        self.feed(Input::Request(self.requests, request), context);
    }

    fn feed(&mut self, input: Input, context: &mut Context<'_, Self>) {
        context.with_env(|env| self.core.handle(input, env, &mut self.effects));
    }

    /// Ends the batch, and stores it if it has changed anything.
    fn end_batch(&mut self, context: &mut Context<'_, Self>) {
        self.feed(Input::Tick, context);
        let (writes, effects) = (self.core.take_writes(), std::mem::take(&mut self.effects));
        let state = Arc::new(self.core.state().clone());
        let (started, lease) = (context.now(), self.store.lease());
        let must_renew = lease.is_some_and(|lease| started >= self.confirmed + lease / 3);
        // A leader that was replaced without noticing would kill its successor's tasks as unknown.
        let kills = effects.iter().any(|it| matches!(it, Effect::Kill(_)));
        if writes.is_empty() && !must_renew && !kills {
            self.act(state, effects, context);
            return self.set_timer(context);
        }
        self.is_storing = true;
        context
            .metrics()
            .counter("scheduler/records_written")
            .add(writes.len() as u64);
        let (commit, deadline) = (
            self.store.commit(writes),
            lease.map(|it| self.confirmed + it),
        );
        let commit = async move {
            match deadline {
                Some(deadline) => tokio::time::timeout_at(deadline, commit)
                    .await
                    .unwrap_or(Err(StoreError::LeaseExpired)),
                None => commit.await,
            }
        };
        context.run(commit, move |leader, result, context| match result {
            Ok(()) => {
                leader.is_storing = false;
                leader.confirmed = started;
                leader.act(state, effects, context);
            }
            Err(error) => leader.fail(format!("can't store the state: {error}"), context),
        });
    }

    fn set_timer(&mut self, context: &mut Context<'_, Self>) {
        let now = Timestamp::from(context.wall_time());
        let tick = self.core.next_tick().map(|time| time.since(now));
        let renewal = self
            .store
            .lease()
            .map(|lease| (self.confirmed + lease / 3) - context.now());
        let effects = (!self.effects.is_empty()).then_some(Duration::ZERO);
        let delay = [tick, renewal, effects]
            .into_iter()
            .flatten()
            .fold(MAX_TICK_INTERVAL, Duration::min);
        // Each event is followed by a flush.
        if let Some(timer) = self.timer.replace(context.after(delay, |_, _| {})) {
            context.cancel(timer);
        }
    }

    /// Publishes a stored state, and carries out the effects that led to it.
    fn act(&mut self, state: Arc<State>, effects: Vec<Effect>, context: &mut Context<'_, Self>) {
        self.shared.snapshot.store(Arc::clone(&state));
        let mut events = Vec::new();
        for effect in effects {
            if let Err(error) = self.carry_out(effect, &state, &mut events, context) {
                // The core repeats kills, and each subscription reconciles and revives.
                debug!(%error, "a call was not sent");
            }
        }
        if !events.is_empty() {
            events.iter().for_each(log);
            self.shared.publish(&events, &state);
        }
    }

    fn carry_out(
        &mut self,
        effect: Effect,
        state: &Arc<State>,
        events: &mut Vec<Event>,
        context: &mut Context<'_, Self>,
    ) -> Result<(), CallError> {
        match effect {
            Effect::Answer(number, answer) => {
                if let Some(reply) = self.replies.remove(&number) {
                    reply(answer, state);
                }
            }
            Effect::Publish(event) => events.push(event),
            Effect::Accept(offer, operations) => self.accept(offer, operations, context),
            Effect::Decline(offers) => self.decline(offers),
            Effect::AnswerInverse(offer, true) => {
                self.driver.accept_inverse_offers(vec![offer], filters())?;
            }
            Effect::AnswerInverse(offer, false) => {
                self.driver.decline_inverse_offers(vec![offer], filters())?;
            }
            Effect::Revive => _ = self.driver.revive(Vec::new())?,
            Effect::Suppress => _ = self.driver.suppress(Vec::new())?,
            Effect::Kill(task) => {
                let (task, agent) = ids(task);
                self.driver.kill(task, agent, None)?;
            }
            Effect::Reconcile(tasks) => {
                _ = self
                    .driver
                    .reconcile(tasks.into_iter().map(ids).collect())?
            }
            Effect::Acknowledge(status) => _ = self.driver.acknowledge(&status)?,
            Effect::ListAgents => self.list_agents(context),
            Effect::Probe(check, request) => self.probe(check, request, context),
        }
        Ok(())
    }

    fn accept(
        &mut self,
        offer: OfferId,
        operations: Vec<Operation>,
        context: &mut Context<'_, Self>,
    ) {
        let launches = operations.iter().flat_map(|it| &it.launch);
        let groups = operations.iter().flat_map(|it| &it.launch_group);
        let tasks: Vec<_> = launches
            .flat_map(|it| &it.task_infos)
            .chain(groups.flat_map(|it| &it.task_group.tasks))
            .map(|it| it.task_id.clone())
            .collect();
        // The offer may have been rescinded while its tasks were stored.
        let Err(error) = self
            .driver
            .accept(vec![offer.clone()], operations, filters())
        else {
            return;
        };
        self.decline(vec![offer]);
        for task_id in tasks {
            let (state, message) = (TaskState::TaskDropped.into(), Some(error.to_string()));
            let status = TaskStatus {
                task_id,
                state,
                message,
                ..TaskStatus::default()
            };
            self.feed(Input::Update(Box::new(status)), context);
        }
    }

    fn decline(&mut self, offers: Vec<OfferId>) {
        // One rescinded offer fails the whole call.
        if self.driver.decline(offers.clone(), filters()).is_err() {
            for offer in offers {
                let _ = self.driver.decline(vec![offer], filters());
            }
        }
    }

    /// Returns the `host:port` of the master.
    fn master(&self) -> Option<String> {
        let address = self.driver.master()?.address.as_ref()?;
        Some(authority(
            address.ip.as_ref().or(address.hostname.as_ref())?,
            address.port,
        ))
    }

    fn list_agents(&mut self, context: &mut Context<'_, Self>) {
        let (node, master) = (context.node().clone(), self.master().unwrap_or_default());
        let authorization = self.authorization.clone();
        let list = async move {
            let agents = agents::list(&node, &master, authorization).await;
            agents.map_err(|error| error.to_string())
        };
        context.run(list, |leader, agents, context| {
            if let (Err(error), true) = (&agents, leader.has_listed_agents) {
                warn!(
                    error,
                    "can't list the agents, so services that can never fit are not reported"
                );
            }
            leader.has_listed_agents = agents.is_ok();
            leader.feed(Input::Agents(agents.ok()), context);
        });
    }

    fn probe(&self, check: CheckId, request: ProbeRequest, context: &mut Context<'_, Self>) {
        let (node, probes) = (context.node().clone(), Arc::clone(&self.probes));
        context.metrics().counter("scheduler/probes").increment();
        let probe = async move {
            let _permit = probes.acquire().await;
            probe::probe(&node, &request).await
        };
        context.run(probe, |leader, outcome, context| {
            let input = match outcome {
                probe::Outcome::Probed(result) => Input::Probed(check, result),
                probe::Outcome::NotReached(reason) => Input::NotReached(check, reason),
            };
            leader.feed(input, context);
        });
    }

    /// Tells the core that there is no master, and limits the time for which this scheduler leads
    /// without one.
    fn lose_master(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.shared.master_url.store(None);
        self.feed(input, context);
        if self.master_timer.is_none() {
            self.master_timer = Some(context.after(MASTER_TIMEOUT, Self::miss_master));
        }
    }

    fn miss_master(&mut self, context: &mut Context<'_, Self>) {
        if self.shared.has_rivals.load(Ordering::Relaxed) {
            let seconds = MASTER_TIMEOUT.as_secs();
            let reason =
                format!("no master for {seconds} seconds: making way for another scheduler");
            return self.fail(reason, context);
        }
        self.master_timer = Some(context.after(MASTER_TIMEOUT, Self::miss_master));
    }

    fn fail(&mut self, reason: String, context: &mut Context<'_, Self>) {
        self.driver.stop();
        self.shared.fail(reason);
        // No further batch may begin.
        self.is_storing = true;
        context.stop();
    }
}

impl Actor for Leader {
    const KIND: &'static str = "framework";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.driver.start(context);
        self.lose_master(Input::Disconnected, context);
        self.end_batch(context);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        if !self.is_storing {
            self.end_batch(context);
        }
    }
}

impl SchedulerActor for Leader {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, id: &FrameworkId, context: &mut Context<'_, Self>) {
        let scheme = if context.node().is_encrypted() {
            "https"
        } else {
            "http"
        };
        let url = self
            .master()
            .map(|master| Arc::new(format!("{scheme}://{master}/")));
        self.shared.master_url.store(url);
        if let Some(timer) = self.master_timer.take() {
            context.cancel(timer);
        }
        self.feed(Input::Subscribed(id.into()), context);
    }

    fn tasks(&self) -> Vec<(TaskId, Option<AgentId>)> {
        self.core.tasks().into_iter().map(ids).collect()
    }

    fn disconnected(&mut self, reason: &str, context: &mut Context<'_, Self>) {
        warn!(reason, "not connected to a master; trying again");
        self.lose_master(Input::Disconnected, context);
    }

    fn offers(&mut self, offers: Vec<Offer>, context: &mut Context<'_, Self>) {
        self.feed(Input::Offers(offers), context);
    }

    fn inverse_offers(&mut self, offers: Vec<InverseOffer>, context: &mut Context<'_, Self>) {
        self.feed(Input::InverseOffers(offers), context);
    }

    fn update(&mut self, status: TaskStatus, context: &mut Context<'_, Self>) {
        self.feed(Input::Update(Box::new(status)), context);
    }

    fn refused(&mut self, refusal: &Refusal, context: &mut Context<'_, Self>) {
        if !refusal.is_removed() {
            return self.fail(
                format!("the master refuses the scheduler: {refusal}"),
                context,
            );
        }
        warn!("the master has removed the framework with its tasks; starting them again");
        self.lose_master(Input::FrameworkRemoved, context);
        self.driver.start_anew(context);
    }
}

fn filters() -> Option<Filters> {
    Some(Filters {
        refuse_seconds: Some(REFUSE_SECONDS),
    })
}

fn ids(task: TaskRef) -> (TaskId, Option<AgentId>) {
    (
        task.task_id.to_proto(),
        task.agent_id.map(|id| id.to_proto()),
    )
}

fn log(event: &Event) {
    match event {
        Event::Defined(name, revision) => info!(%name, version = %revision.version, "new version"),
        Event::Terminated(name) => info!(%name, "removed"),
        Event::TaskChanged {
            instance,
            state,
            message,
            ..
        } => {
            let (task, host) = (&instance.task_id, &instance.agent.host);
            let reason = Some(message).filter(|it| !it.is_empty());
            info!(%task, host, reason, "{}", state.as_str_name());
        }
        Event::KilledUnhealthy(_, instance) => {
            warn!(task = %instance.task_id, "killing an unhealthy task")
        }
        Event::DeploymentEnded(deployment) => match &deployment.end {
            Some((_, Outcome::Failed { reason, .. })) => {
                warn!(id = %deployment.id, reason, "a deployment has failed")
            }
            end => {
                info!(id = %deployment.id, outcome = ?end.as_ref().map(|it| &it.1), "a deployment has ended")
            }
        },
        Event::RunEnded(name, run) => {
            info!(%name, run = run.number, result = ?run.result, "a run has ended")
        }
        _ => {}
    }
}
