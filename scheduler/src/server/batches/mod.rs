//! The actor of the detached batches. It has a thread of its own, so that no batch delays a service.

mod framework;
pub(super) mod metrics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::cluster::Cluster;
use daemon::{Batch, BatchActor};
use extensions::results::{self, Found, Holdings};
use runtime::{Actor, Context, Declaration, Pid, Placement, Timer, local_message};
use scheduler_api::BatchCall;
use scheduler_batch::host::{
    Answer, BatchRequest, Call, Config, Effect, FrameworkEvent, Host, Input, PoolKey, Refusal,
    Request,
};
use scheduler_core::RecoveryState;
use scheduler_core::records::{Records, Write};
use tokio::sync::oneshot;
use tracing::debug;

use self::framework::{PoolCall, PoolEvent, PoolFramework, Settings};
use self::metrics::Gauges;
use super::Options;
use super::candidate::Failed;
use super::store::Store;
use super::teams::TeamsChanged;
use super::view::View;

/// The name of a write in introspection and traces.
const WRITE_NAME: &str = "store batches";

/// Size of the state from which no batch is added. The rest is for the results of the others, and for services.
const MAX_STATE_BYTES: u64 = 1_000_000_000;

/// The new state of the scheduler's recovery.
pub(super) struct RecoveryChanged(pub(super) RecoveryState);

/// A task of a batch whose launch the state lacks.
pub(super) struct LostLaunch(pub(super) model::TaskId);

local_message!(
    RecoveryChanged = "scheduler.RecoveryChanged",
    LostLaunch = "scheduler.LostLaunch"
);

pub(super) struct Batches {
    /// `None` until the actor's own thread has read the records.
    core: Option<Host>,
    /// The settings, the records, and whether those were restored, until then.
    unread: Option<(Config, Records, bool)>,
    batch: Batch<Effect, ()>,
    store: Arc<dyn Store>,
    view: Arc<View>,
    /// The actor that ends the process if this one fails.
    candidate: Pid,
    settings: Settings,
    /// The actor of each pool's framework. The events of a former one are ignored.
    frameworks: BTreeMap<PoolKey, Pid>,
    /// Number of these actors so far.
    spawned: u64,
    /// The `host:port` of the master that has last accepted one of them.
    master: String,
    /// The requests that wait for their answers, by their numbers.
    replies: BTreeMap<u64, oneshot::Sender<Answer>>,
    requests: u64,
    tick_timer: Option<Timer>,
    gauges: Gauges,
}

impl Batches {
    /// Creates the actor of a scheduler that has just taken over the store. `context` is the candidate's.
    pub(super) fn new(
        options: &Options,
        records: Records,
        is_restored: bool,
        store: Arc<dyn Store>,
        view: Arc<View>,
        context: &Context<'_, impl Actor>,
    ) -> Self {
        let config = Config {
            name: options.name.clone(),
            refuse_secrets: options.core.refuse_secrets.clone(),
        };
        Self {
            core: None,
            unread: Some((config, records, is_restored)),
            batch: Batch::new(Arc::default()),
            store,
            candidate: context.me().clone(),
            settings: Settings::new(options, &view, context.node()),
            view,
            frameworks: BTreeMap::new(),
            spawned: 0,
            master: String::new(),
            replies: BTreeMap::new(),
            requests: 0,
            tick_timer: None,
            gauges: Gauges::new(context.metrics()),
        }
    }

    /// Passes an input to the core. Its effects wait until its changes are stored.
    fn feed(&mut self, input: Input, context: &mut Context<'_, Self>) {
        if let Some(core) = &mut self.core {
            (self.batch).feed(context, |env, effects| core.handle(input, env, effects));
        }
    }

    fn serve(&mut self, _: &Pid, call: BatchCall, context: &mut Context<'_, Self>) {
        if matches!(call.request, Request::Submit(_)) && self.store.size() > MAX_STATE_BYTES {
            let text = "The scheduler's state is nearly full: first remove batches".to_owned();
            let _ = call.reply.send(Err(Refusal::Limit(text)));
            return;
        }
        self.requests += 1;
        self.replies.insert(self.requests, call.reply);
        let is_retry = matches!(call.request, Request::Batch(_, BatchRequest::Retry { .. }));
        let request = Input::Request(self.requests, call.request, call.rights);
        if is_retry {
            // The results of an agent that was removed a moment ago must count as lost.
            self.list_agents(Duration::ZERO, Some(request), context);
        } else {
            self.feed(request, context);
        }
    }

    fn pool_event(&mut self, from: &Pid, event: PoolEvent, context: &mut Context<'_, Self>) {
        let PoolEvent {
            pool,
            event,
            master,
        } = event;
        if self.frameworks.get(&pool) == Some(from) {
            self.master = master.unwrap_or(std::mem::take(&mut self.master));
            self.feed(Input::Framework(pool, event), context);
        }
    }

    fn call(&mut self, pool: PoolKey, call: Call, context: &mut Context<'_, Self>) {
        let Call::Subscribe(id, tasks) = call else {
            let is_last = matches!(call, Call::Teardown);
            if let Some(framework) = self.frameworks.get(&pool) {
                context.send_local(framework, PoolCall(call));
            }
            self.frameworks.retain(|key, _| !is_last || *key != pool);
            return;
        };
        self.spawned += 1;
        let framework = PoolFramework::new(
            &self.settings,
            pool.clone(),
            id,
            tasks,
            context.me().clone(),
        );
        match context.spawn(
            &*format!("batch-framework({})", self.spawned),
            framework,
            Placement::Here,
        ) {
            Ok(handle) => _ = self.frameworks.insert(pool, handle.pid().clone()),
            Err(error) => self.feed(
                Input::Framework(pool, FrameworkEvent::Refused(error.to_string())),
                context,
            ),
        }
    }

    /// Passes the master's list of agents to the core, and then the input `next`.
    fn list_agents(&self, max_age: Duration, next: Option<Input>, context: &mut Context<'_, Self>) {
        let cluster = Cluster::on(
            context.node().clone(),
            &self.master,
            self.settings.authorization(),
        );
        let (shared, now) = (self.view.agents.clone(), context.now());
        let list = async move { shared.get(&cluster, max_age, now).await };
        context.run(list, |batches, list, context| {
            let list = list.inspect_err(|error| debug!(%error, "can't list the agents"));
            batches.feed(Input::Agents(list.ok()), context);
            if let Some(next) = next {
                batches.feed(next, context);
            }
        });
    }

    /// Schedules the next flush, for the case that no event causes one before.
    fn set_tick_timer(&mut self, context: &mut Context<'_, Self>) {
        let delay = self.core.as_ref().and_then(Host::next_tick);
        let timer = delay.map(|it| context.after_as("tick", it, |_, _| {}));
        if let Some(timer) = std::mem::replace(&mut self.tick_timer, timer) {
            context.cancel(timer);
        }
    }
}

impl Actor for Batches {
    const KIND: &'static str = "batch-host";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on_local("A client's request about detached batches.", Self::serve)
            .on_local("An event of a role's framework.", Self::pool_event)
            .on_local(
                "The limits of the teams, and their use.",
                |batches, _, TeamsChanged(teams), context| {
                    batches.feed(Input::Teams(teams), context)
                },
            )
            .on_local(
                "The new state of the scheduler's recovery.",
                |batches, _, RecoveryChanged(state), context| {
                    batches.feed(Input::Recovery(state), context)
                },
            )
            .on(
                "The results that an agent keeps.",
                |batches, from, holdings: Holdings, context| {
                    batches.feed(Input::Holdings(from.address, holdings), context);
                },
            )
            .on(
                "The commands that an agent has run.",
                |batches, from, found: Found, context| {
                    batches.feed(Input::Found(from.address, found), context);
                },
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        if let Some((config, records, is_restored)) = self.unread.take() {
            self.core = Some(context.with_env(|env| Host::new(config, &records, is_restored, env)));
        }
        self.set_tick_timer(context);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        if self.batch.is_storing() {
            return;
        }
        self.feed(Input::Tick, context);
        if let Some(core) = &mut self.core {
            self.gauges.set(core.usage());
            if let Some(uploads) = core.take_uploads() {
                self.view.batch_uploads.store(Arc::new(uploads));
            }
        }
        self.end_all_batches(context);
        self.set_tick_timer(context);
    }
}

impl BatchActor for Batches {
    type Effect = Effect;
    /// Reads are requests, too. A copy of all commands after each change would cost more.
    type Snapshot = ();
    type Writes = Vec<Write>;

    fn batch(&mut self) -> &mut Batch<Effect, ()> {
        &mut self.batch
    }

    fn snapshot(&self) {}

    fn take_writes(&mut self, _: &mut Context<'_, Self>) -> Option<Vec<Write>> {
        let core = self.core.as_mut()?;
        Some(self.batch.collect(|effects| core.take_writes(effects))).filter(|it| !it.is_empty())
    }

    fn store(&mut self, writes: Vec<Write>, context: &mut Context<'_, Self>) {
        // The actor of services renews the lease, and ends the process if this commit holds that up.
        context.run_as(
            WRITE_NAME,
            self.store.commit(writes),
            |batches, result, context| match result {
                Ok(()) => batches.stored(WRITE_NAME, context),
                Err(error) => {
                    context.send_local(
                        &batches.candidate,
                        Failed(format!("can't store the state: {error}")),
                    );
                    context.stop();
                }
            },
        );
    }

    fn perform(&mut self, effect: Effect, _: &Arc<()>, context: &mut Context<'_, Self>) {
        match effect {
            // The client may have left.
            Effect::Answer(number, answer) => {
                _ = self.replies.remove(&number).map(|it| it.send(answer))
            }
            Effect::Call(pool, call) => self.call(pool, call, context),
            Effect::ListAgents { max_age } => self.list_agents(max_age, None, context),
            Effect::LostLaunch(task) => {
                context.send_local(&context.node().pid(super::leader::NAME), LostLaunch(task))
            }
            Effect::Review(agent, review) => context.send(&Pid::new(results::ACTOR, agent), review),
            Effect::Survey(agent, survey) => context.send(&Pid::new(results::ACTOR, agent), survey),
        }
    }
}
