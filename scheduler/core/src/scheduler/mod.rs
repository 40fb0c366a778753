//! The scheduler's decision core: [`Input`]s in, [`Effect`]s out.
//!
//! [`Scheduler`] owns the `parts` of the state, and lends each handler in `handle` those that it needs. A handler only
//! changes parts, and the parts record what has changed. [`Input::Tick`] ends a batch: `planning.rs` then plans the
//! workloads that the changes affect. The caller stores [`Scheduler::take_writes`] before it carries out the effects.

mod admission;
mod changes;
mod clock;
mod dispatch;
mod handle;
mod interface;
mod needs;
mod parts;
mod planning;
mod situation;
mod turn;
mod update;

use std::collections::BTreeSet;
use std::mem;

use model::Role;
use runtime_core::Env;

use crate::Timestamp;
use crate::records::Write;
use crate::state::State;
use changes::Changed;
use clock::{Clock, ClockStep};
use parts::{
    Agents, Descriptions, Failures, ImageRequests, LaunchQueue, OpenClaims, PlanQueue, Ports,
    Recovery, Routers, Session, Volumes,
};
use turn::{Timer, Timers, Turn};

pub use handle::definitions::MAX_REVISIONS;
pub use handle::probes::{CheckId, CheckRef, ProbeRequest, ProbeResult};
pub use interface::{Effect, Input, MissingAgents, TaskRef};
pub use parts::RecoveryState;
pub use parts::settings::{Config, Groups};
pub use parts::store::{MAX_GIVEN_UP_TASKS, MAX_PAST_DEPLOYMENTS};
pub(crate) use parts::{Settings, Store};

/// The decision core. A new leader rebuilds all of it from the stored [`State`].
#[derive(Debug, Clone)]
pub struct Scheduler {
    settings: Settings,
    store: Store,
    session: Session,
    agents: Agents,
    failures: Failures,
    volumes: Volumes,
    descriptions: Descriptions,
    recovery: Recovery,
    unknown_tasks: handle::UnknownTasks,
    images: ImageRequests,
    ports: Ports,
    routers: Routers,
    plan_queue: PlanQueue,
    launch_queue: LaunchQueue,
    claims: OpenClaims,
    clock: Clock,
    timers: Timers,
}

impl Scheduler {
    /// Continues with a stored state.
    pub fn new(config: Config, state: State, now: Timestamp) -> Self {
        let (mut timers, mut volumes) = (Timers::default(), Volumes::default());
        timers.set(Timer::ReconcileAll, now + handle::reconciliation::INTERVAL);
        for workload in state.workloads.values() {
            volumes.index(workload);
            for instance in workload.tasks().filter(|it| it.started.is_some()) {
                handle::probes::start(&mut timers, instance, now);
            }
        }
        for moving in state.volumes.values().filter_map(|it| it.moving.as_ref()) {
            handle::volume_moves::renew_lease(&mut timers, &moving.id, now);
        }
        let (mut store, mut ports) = (Store::new(state, now), Ports::new());
        let agents = Agents::new(handle::migrations::need_agents(&store));
        handle::restore::begin_if_marked(&mut store);
        handle::proxies::record_running(&store, &agents, &mut ports, now);
        let may_have_volumes = config.roles(&store).iter().any(|it| !it.is_any());
        let mut scheduler = Self {
            descriptions: Descriptions::new(&config.name, &store, may_have_volumes),
            recovery: Recovery::new(&store),
            unknown_tasks: handle::UnknownTasks::default(),
            settings: Settings::new(config, &store),
            routers: Routers::new(&store),
            store,
            session: Session::new(now),
            agents,
            failures: Failures::default(),
            volumes,
            images: ImageRequests::default(),
            ports,
            plan_queue: PlanQueue::default(),
            launch_queue: LaunchQueue::default(),
            claims: OpenClaims::default(),
            clock: Clock::default(),
            timers,
        };
        scheduler.network_handler().resume(now);
        scheduler
    }

    /// Handles an input.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        let mut turn = Turn {
            now: env.time.into(),
            env,
            effects,
            timers: mem::take(&mut self.timers),
            author: None,
        };
        self.read_clock(&mut turn);
        self.dispatch(input, &mut turn);
        self.timers = turn.timers;
    }

    /// Returns the state, including changes that are not stored yet.
    pub fn state(&self) -> &State {
        &self.store
    }

    /// Returns the time at which the core needs a tick even without another input.
    pub fn next_tick(&self) -> Option<Timestamp> {
        self.timers.next_due()
    }

    /// Returns the records that have changed since the previous call.
    pub fn take_writes(&mut self) -> Vec<Write> {
        self.store.take_writes()
    }

    /// Returns the tasks that have not ended.
    pub fn tasks(&self) -> Vec<TaskRef> {
        self.store.task_refs()
    }

    /// Returns the framework's roles.
    pub const fn roles(&self) -> &BTreeSet<Role> {
        self.settings.roles()
    }
}
