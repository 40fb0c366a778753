//! The actor of the scheduler that leads. It passes users' requests and the master's events to the core. At the end of
//! a batch it stores what has changed, and only then acts (`effects.rs`).

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use actors::scheduler_driver::{CallId, Refusal, SchedulerActor, SchedulerDriver};
use client::http_client::Authorization;
use daemon::{Batch, BatchActor};
use extensions::descriptions::{self, Described};
use extensions::images::{Released, Resolved};
use extensions::launches::Recalled;
use messages::v1::scheduler::call::UpdateFramework;
use messages::v1::{AgentId, FrameworkId, InverseOffer, Offer, TaskId, TaskStatus};
use model::Role;
use model::claims::ClaimReport;
use runtime::metrics::{Counter, Gauge};
use runtime::{Actor, Context, Declaration, ExitReason, Instant, Pid, Timer, local_message};
use scheduler_api::{Abdicate, EventStreams, Follow, Stored, Submit};
use scheduler_core::records::Write;
use scheduler_core::request::{self, Change, Request};
use scheduler_core::state::State;
use scheduler_core::{Effect, Input, Scheduler, Timestamp};
use tokio::sync::{Semaphore, oneshot};
use tracing::{debug, warn};

use super::Options;
use super::batches::LostLaunch;
use super::candidate::{Failed, GroupsChanged};
use super::effects::ids;
use super::options::{Auditor, authority, set_roles, url};
use super::proxies::{Introduced, ListProxies, Proxies, Reported};
use super::store::{Store, StoreError};
use super::teams::{self, AfterTable, TeamsChanged};
use super::view::View;

/// The name of the actor.
pub(super) const NAME: &str = "framework";

/// The name of a write in introspection and traces.
const WRITE_NAME: &str = "store records";

/// Longest time between ticks. The core notices a step of the wall clock at its next input.
const MAX_TICK_INTERVAL: Duration = Duration::from_secs(10);

/// Time without a master after which the leader makes way for another scheduler, if there is one.
const MASTER_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of health and readiness checks in progress. Further ones wait.
const MAX_PROBES: usize = 512;

/// Size of the state from which requests must not add to it. Its log and its copy are larger than the
/// state, and can't be read beyond 4 GB.
const MAX_STATE_BYTES: u64 = 2_000_000_000;

/// Whether other schedulers stand for election.
pub(super) struct Rivals(pub(super) bool);

local_message!(Rivals = "scheduler.Rivals");

pub(super) struct Leader {
    pub(super) core: Scheduler,
    auditor: Auditor,
    batch: Batch<Effect, State>,
    store: Arc<dyn Store>,
    /// Start of the latest write that the store has confirmed.
    confirmed: Instant,
    records_written: Counter,
    state_bytes: Gauge,
    pub(super) view: Arc<View>,
    /// The actor that ends the process if this one fails.
    candidate: Pid,
    has_failed: bool,
    has_rivals: bool,
    /// Whether the master has yet to hear of the core's roles.
    has_new_roles: bool,
    pub(super) driver: SchedulerDriver,
    /// The unanswered calls that acknowledge a `TASK_RUNNING`, with their tasks.
    pub(super) acknowledging: BTreeMap<CallId, model::TaskId>,
    /// The credentials for the master's operator API.
    pub(super) authorization: Option<Authorization>,
    /// The requests that wait for their answers, by their numbers.
    pub(super) replies: BTreeMap<u64, oneshot::Sender<Stored>>,
    requests: u64,
    pub(super) event_streams: EventStreams,
    pub(super) proxies: Proxies,
    /// The permits for [`MAX_PROBES`] checks.
    pub(super) probes: Arc<Semaphore>,
    pub(super) probes_made: Counter,
    /// Whether the latest request for the agents has succeeded. Only the first failure is logged.
    pub(super) has_listed_agents: bool,
    tick_timer: Option<Timer>,
    /// Runs while there is no master.
    master_timer: Option<Timer>,
}

impl Leader {
    /// Creates the actor of a scheduler at `url` that has just taken over the store. `context` is the candidate's.
    pub(super) fn new(
        options: &Options,
        url: String,
        state: State,
        store: Arc<dyn Store>,
        view: Arc<View>,
        context: &Context<'_, impl Actor>,
    ) -> Self {
        Self {
            driver: SchedulerDriver::new(options.driver(&state, url)),
            core: Scheduler::new(options.core.clone(), state, context.wall_time().into()),
            auditor: Arc::clone(&options.auditor),
            batch: Batch::new(Arc::clone(&view.snapshot)),
            store,
            confirmed: context.now(),
            records_written: context.metrics().counter("scheduler/records_written"),
            state_bytes: context.metrics().gauge("scheduler/state_bytes"),
            view,
            candidate: context.me().clone(),
            has_failed: false,
            has_rivals: false,
            has_new_roles: false,
            authorization: options.login.authorization.clone(),
            acknowledging: BTreeMap::new(),
            replies: BTreeMap::new(),
            requests: 0,
            event_streams: EventStreams::new(context.metrics()),
            proxies: Proxies::default(),
            probes: Arc::new(Semaphore::new(MAX_PROBES)),
            probes_made: context.metrics().counter("scheduler/probes"),
            has_listed_agents: true,
            tick_timer: None,
            master_timer: None,
        }
    }

    /// Passes an input to the core. Its effects wait for the end of the batch.
    pub(super) fn feed(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.batch.feed(context, |env, effects| {
            self.core.handle(input, env, effects)
        });
    }

    /// Takes a user's request. One that a team's limit may refuse first waits for a new table.
    fn receive(&mut self, submit: Submit, context: &mut Context<'_, Self>) {
        let is_limited = matches!(
            submit.request,
            Request::Deploy { .. } | Request::Trigger { .. } | Request::Import(_)
        );
        let is_team = |role: &Role| model::teams::of_role(role.as_str()).is_some();
        if is_limited && self.core.roles().iter().any(is_team) {
            context.send_local(&context.node().pid(teams::NAME), submit);
        } else {
            self.submit(submit, context);
        }
    }

    fn submit(
        &mut self,
        Submit {
            request,
            client,
            reply,
        }: Submit,
        context: &mut Context<'_, Self>,
    ) {
        if self.store.size() > MAX_STATE_BYTES && adds_data(&request) {
            let gigabytes = MAX_STATE_BYTES / 1_000_000_000;
            let answer = Err(request::Refusal::Limit(format!(
                "the scheduler's state has reached {gigabytes} GB: first remove services, jobs or secrets"
            )));
            let state = self.view.snapshot.load_full();
            // The client may have left.
            let _ = reply.send(Stored { answer, state });
            return;
        }
        let evicted = self.view.evicted_uploads.load_full();
        self.feed(Input::EvictedUploads(evicted), context);
        self.requests += 1;
        self.replies.insert(self.requests, reply);
        self.feed(
            Input::ClientRequest(self.requests, request, client),
            context,
        );
    }

    /// Tells the master of changed roles. Without a master, the next subscription does.
    fn announce_roles(&mut self) {
        if self.has_new_roles {
            let mut update = UpdateFramework {
                framework_info: self.driver.framework_info().clone(),
                ..UpdateFramework::default()
            };
            set_roles(&mut update.framework_info, self.core.roles());
            self.has_new_roles = self.driver.update_framework(update).is_err();
        }
    }

    /// Returns the time from which a batch must renew the lease, even if it has no writes.
    fn renewal_time(&self) -> Option<Instant> {
        self.store.lease().map(|lease| self.confirmed + lease / 3)
    }

    fn lease_end(&self) -> Option<Instant> {
        self.store.lease().map(|lease| self.confirmed + lease)
    }

    fn publish_lease(&self) {
        self.view.lease_end.store(self.lease_end().map(Arc::new));
    }

    /// Schedules the next batch, for the case that no event causes one before.
    fn set_tick_timer(&mut self, context: &mut Context<'_, Self>) {
        let now = Timestamp::from(context.wall_time());
        let tick = self.core.next_tick().map(|time| time.since(now));
        let renewal = self.renewal_time().map(|time| time - context.now());
        let effects = (!self.batch.effects().is_empty()).then_some(Duration::ZERO);
        let delay = [tick, renewal, effects]
            .into_iter()
            .flatten()
            .fold(MAX_TICK_INTERVAL, Duration::min);
        // Each event is followed by a flush.
        let timer = context.after_as("tick", delay, |_, _| {});
        if let Some(timer) = self.tick_timer.replace(timer) {
            context.cancel(timer);
        }
    }

    /// Returns the `host:port` of the master.
    pub(super) fn master(&self) -> Option<String> {
        let address = self.driver.master()?.address.as_ref()?;
        Some(authority(
            address.ip.as_ref().or(address.hostname.as_ref())?,
            address.port,
        ))
    }

    /// Tells the core that there is no master, and limits the time for which this scheduler leads
    /// without one.
    fn lose_master(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.view.master_url.store(None);
        self.feed(input, context);
        if self.master_timer.is_none() {
            self.master_timer = Some(context.after(MASTER_TIMEOUT, Self::miss_master));
        }
    }

    fn miss_master(&mut self, context: &mut Context<'_, Self>) {
        if self.has_rivals {
            let seconds = MASTER_TIMEOUT.as_secs();
            let reason =
                format!("no master for {seconds} seconds: making way for another scheduler");
            return self.fail(reason, context);
        }
        self.master_timer = Some(context.after(MASTER_TIMEOUT, Self::miss_master));
    }

    pub(super) fn fail(&mut self, reason: String, context: &mut Context<'_, Self>) {
        self.has_failed = true;
        self.driver.stop();
        context.send_local(&self.candidate, Failed(reason));
        context.stop();
    }
}

/// Returns whether a request may store a version or a secret.
fn adds_data(request: &Request) -> bool {
    let is_removal = |change: &Change| {
        matches!(
            change,
            Change::Remove(_)
                | Change::Retire(_)
                | Change::RemoveGroup(_)
                | Change::DestroyVolumes(_)
        )
    };
    match request {
        Request::Deploy { changes, .. } => !changes.iter().all(is_removal),
        request => matches!(request, Request::PutSecret(..)),
    }
}

impl Actor for Leader {
    const KIND: &'static str = "framework";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on_local(
                "A user's request for a change.",
                |leader, _, submit: Submit, context| leader.receive(submit, context),
            )
            .on_local(
                "Such a request, after the table of teams that it has waited for.",
                |leader, _, AfterTable(submit), context| leader.submit(submit, context),
            )
            .on_local(
                "A client's request for a stream of events.",
                |leader, _, follow: Follow, context| {
                    let closed = |leader: &mut Self, id| leader.event_streams.close(id);
                    leader.event_streams.open(follow, context, closed);
                },
            )
            .on_local(
                "A user's request to give up the leadership.",
                |leader, _, Abdicate, context| {
                    leader.fail("giving up the leadership on request".to_owned(), context);
                },
            )
            .on_local(
                "A task of a batch whose launch the state lacks.",
                |leader, _, LostLaunch(task), context| {
                    leader.feed(Input::LostLaunch(task), context)
                },
            )
            .on_local(
                "The ports on which a proxy listens.",
                |leader, _, Reported(task, report), context| {
                    leader.feed(Input::ProxyReported(task, report), context);
                },
            )
            .on(
                "The state of the private networks on an agent.",
                |leader, from, report: extensions::networks::Report, context| {
                    leader.feed(Input::NetworksReported(from.address, Some(report)), context);
                },
            )
            .on(
                "The copies of volumes on an agent.",
                |leader, from, described: Described, context| {
                    leader.feed(Input::Described(from.address, Some(described)), context);
                },
            )
            .on(
                "The launches that an agent remembers.",
                |leader, from, answer: Recalled, context| {
                    leader.feed(Input::Recalled(from.address, answer), context);
                },
            )
            .on(
                "The image that an agent has found or pulled.",
                |leader, from, answer: Resolved, context| {
                    leader.feed(Input::ImageResolved(from.address, answer), context);
                },
            )
            .on(
                "The files of containers that an agent has removed.",
                |leader, from, ids: Released, context| {
                    leader.feed(Input::FilesReleased(from.address, ids), context);
                },
            )
            .on_local(
                "The release of a proxy.",
                |leader, _, message: Introduced, _| leader.proxies.note_release(message),
            )
            .on_local(
                "A request for the proxies' releases.",
                |leader, _, request: ListProxies, _| leader.proxies.list(request),
            )
            .on_local(
                "Whether other schedulers stand for election.",
                |leader, _, Rivals(has_rivals), _| leader.has_rivals = has_rivals,
            )
            .on_local(
                "The limits of the teams, and their use.",
                |leader, _, TeamsChanged(teams), context| leader.feed(Input::Teams(teams), context),
            )
            .on_local(
                "The roles or users of the groups have changed.",
                |leader, _, GroupsChanged(groups), context| {
                    leader.feed(Input::Groups(groups), context);
                    leader.has_new_roles = true;
                    leader.announce_roles();
                },
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.publish_lease();
        self.driver.start(context);
        self.lose_master(Input::Disconnected, context);
    }

    fn exited_with(&mut self, peer: &Pid, reason: ExitReason, context: &mut Context<'_, Self>) {
        if reason == ExitReason::Unknown
            && *peer == Pid::new(extensions::networks::ACTOR, peer.address)
        {
            self.feed(Input::NetworksReported(peer.address, None), context);
        }
        if reason == ExitReason::Unknown && *peer == Pid::new(descriptions::ACTOR, peer.address) {
            self.feed(Input::Described(peer.address, None), context);
        }
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        if self.has_failed || self.batch.is_storing() {
            return;
        }
        self.state_bytes.set(self.store.size() as f64);
        self.feed(Input::Tick, context);
        (self.auditor)(&self.core, self.batch.effects(), context.wall_time().into());
        self.end_batch(context);
        if !self.batch.is_storing() {
            self.set_tick_timer(context);
        }
    }
}

impl BatchActor for Leader {
    type Effect = Effect;
    type Snapshot = State;
    type Writes = Vec<Write>;

    fn batch(&mut self) -> &mut Batch<Effect, State> {
        &mut self.batch
    }

    fn snapshot(&self) -> State {
        self.core.state().clone()
    }

    /// Returns an empty list if the store only has to confirm that this scheduler still leads.
    fn take_writes(&mut self, context: &mut Context<'_, Self>) -> Option<Vec<Write>> {
        let writes = self.core.take_writes();
        let must_renew = self.renewal_time().is_some_and(|it| context.now() >= it);
        // A leader that was replaced without noticing could kill tasks that its successor keeps, or take them out of
        // their networks.
        let may_harm = self.batch.effects().iter().any(|effect| match effect {
            Effect::UpdateNetworks(_, update) => !update.changes.is_empty(),
            effect => matches!(effect, Effect::Kill(_)),
        });
        (!writes.is_empty() || must_renew || may_harm).then_some(writes)
    }

    fn store(&mut self, writes: Vec<Write>, context: &mut Context<'_, Self>) {
        self.records_written.add(writes.len() as u64);
        let (started, commit) = (context.now(), self.store.commit(writes));
        let deadline = self.lease_end();
        let commit = async move {
            match deadline {
                Some(deadline) => tokio::time::timeout_at(deadline, commit)
                    .await
                    .unwrap_or(Err(StoreError::LeaseExpired)),
                None => commit.await,
            }
        };
        context.run_as(
            WRITE_NAME,
            commit,
            move |leader, result, context| match result {
                Ok(()) => {
                    leader.confirmed = started;
                    leader.publish_lease();
                    leader.stored(WRITE_NAME, context);
                }
                Err(error) => leader.fail(format!("can't store the state: {error}"), context),
            },
        );
    }

    fn perform(&mut self, effect: Effect, state: &Arc<State>, context: &mut Context<'_, Self>) {
        if let Err(error) = self.carry_out(effect, state, context) {
            // The core repeats kills, and each subscription reconciles and revives.
            debug!(%error, "a call was not sent");
        }
    }
}

impl SchedulerActor for Leader {
    fn driver(&mut self) -> &mut SchedulerDriver {
        &mut self.driver
    }

    fn subscribed(&mut self, id: &FrameworkId, context: &mut Context<'_, Self>) {
        let master_url = self.master().map(|it| url(&it, context.node()) + "/");
        self.view.master_url.store(master_url.map(Arc::new));
        if let Some(timer) = self.master_timer.take() {
            context.cancel(timer);
        }
        self.announce_roles();
        self.feed(Input::Subscribed(id.into()), context);
        self.check_user(id, context);
        // The calls of an earlier session get no answers, although they may have arrived.
        for task in mem::take(&mut self.acknowledging).into_values() {
            self.feed(Input::Acknowledged(task), context);
        }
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

    fn answered(&mut self, call: CallId, status: u16, text: &str, context: &mut Context<'_, Self>) {
        if !(200..300).contains(&status) {
            warn!(status, text, "the master refuses a call");
        }
        if let Some(task) = self.acknowledging.remove(&call) {
            self.feed(Input::Acknowledged(task), context);
        }
    }

    fn claims_reported(&mut self, report: ClaimReport, context: &mut Context<'_, Self>) {
        self.feed(Input::ClaimsReported(report), context);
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
