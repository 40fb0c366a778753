//! State that the actors share with the threads that serve HTTP.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};
use runtime::Handle;
use runtime::metrics::Metrics;
use scheduler_core::backend::{Backend, Info, Listener, Reply};
use scheduler_core::event::Event;
use scheduler_core::request::{Refusal, Request};
use scheduler_core::state::State;
use tokio::sync::mpsc;
use tracing::error;

use super::leader::Leader;

pub(super) struct Shared {
    info: Info,
    /// The latest stored state.
    pub(super) snapshot: ArcSwap<State>,
    /// The URL of the master, while the framework is subscribed.
    pub(super) master_url: ArcSwapOption<String>,
    /// Set once this scheduler leads. It then leads until the process ends.
    pub(super) leader: OnceLock<Handle<Leader>>,
    /// Whether other schedulers stand for election.
    pub(super) has_rivals: AtomicBool,
    listeners: Mutex<Vec<Listener>>,
    failed: mpsc::UnboundedSender<String>,
}

impl Shared {
    pub(super) fn new(
        info: Info,
        failed: mpsc::UnboundedSender<String>,
        metrics: &Metrics,
    ) -> Arc<Self> {
        let shared = Arc::new(Self {
            info,
            snapshot: ArcSwap::default(),
            master_url: ArcSwapOption::empty(),
            leader: OnceLock::new(),
            has_rivals: AtomicBool::new(false),
            listeners: Mutex::default(),
            failed,
        });
        daemon::metrics::describe(metrics, super::metrics::DESCRIPTIONS);
        let weak = Arc::downgrade(&shared);
        metrics.pull_many(move || weak.upgrade().map(|it| it.gauges()).unwrap_or_default());
        shared
    }

    /// Ends the process.
    pub(super) fn fail(&self, reason: String) {
        error!("{reason}");
        let _ = self.failed.send(reason);
    }

    /// Passes events to the listeners.
    pub(super) fn publish(&self, events: &[Event], state: &Arc<State>) {
        // Without the lock, so that a listener may add another.
        let mut listeners = std::mem::take(&mut *self.listeners());
        listeners.retain_mut(|listener| listener(events, state));
        self.listeners().extend(listeners);
    }

    fn listeners(&self) -> MutexGuard<'_, Vec<Listener>> {
        self.listeners
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn gauges(&self) -> Vec<(String, f64)> {
        let state = self.snapshot.load();
        let workloads = || state.workloads.values();
        let waiting = workloads().filter_map(|it| it.waiting.as_ref());
        let holders = workloads().flat_map(|it| it.volume_holders());
        let counts = [
            ("elected", usize::from(self.leader.get().is_some())),
            ("subscribed", usize::from(self.master_url.load().is_some())),
            ("services", state.services().count()),
            ("jobs", state.jobs().count()),
            ("groups", state.groups.len()),
            ("secrets", state.secrets.len()),
            ("deployments", state.deployments.len()),
            (
                "runs_active",
                workloads().map(|it| it.runs.active.len()).sum(),
            ),
            ("tasks", workloads().map(|it| it.tasks().count()).sum()),
            ("tasks_waiting", waiting.map(|it| it.count as usize).sum()),
            ("volumes", holders.map(|it| it.volumes.len()).sum::<usize>()),
            ("volumes_discarded", state.discarded_volumes.len()),
        ];
        counts
            .map(|(name, count)| (format!("scheduler/{name}"), count as f64))
            .to_vec()
    }
}

impl Backend for Shared {
    fn snapshot(&self) -> Arc<State> {
        self.snapshot.load_full()
    }

    fn info(&self) -> Info {
        let master_url = self.master_url.load().as_deref().cloned();
        Info {
            master_url,
            ..self.info.clone()
        }
    }

    fn submit(&self, request: Request, reply: Reply) {
        match self.leader.get() {
            Some(leader) => {
                leader.call(move |leader, context| leader.submit(request, reply, context))
            }
            None => {
                let refusal = Refusal::Unavailable("this scheduler does not lead".to_owned());
                reply(Err(refusal), &self.snapshot());
            }
        }
    }

    fn listen(&self, listener: Listener) {
        self.listeners().push(listener);
    }

    fn abdicate(&self) {
        self.fail("giving up the leadership on request".to_owned());
    }
}
