//! The allocator's actor. It passes events to the core, and sends offers to the master in batches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use master_core::allocator::messages::{self, Input, Offers};
use master_core::allocator::{Allocator as Core, Config, Explanation, Figures};
use model::ids::FrameworkId;
use runtime::metrics::{Counter, Timer as Timing};
use runtime::{Actor, Context, Declaration, Instant, Pid, Timer};
use tracing::debug;

use crate::metrics::publish_figures;

/// Minimum time between two runs caused by events. Resources that are freed within it are offered
/// together.
const MIN_RUN_INTERVAL: Duration = Duration::from_millis(4);

/// Minimum time between two updates of the metrics by runs that events cause.
const MIN_METRICS_INTERVAL: Duration = Duration::from_millis(100);

/// The allocator's actor.
pub(crate) struct Allocator {
    core: Core,
    interval: Duration,
    master: Pid,
    started: Option<Instant>,
    /// Time of the first event since the last run.
    since: Option<Instant>,
    /// Whether an event needs a run soon. Declined resources wait for the regular interval, since
    /// otherwise they would be offered to the same framework again and again.
    is_prompt: bool,
    last_run: Option<Instant>,
    paced: bool,
    wake: Option<Timer>,
    timings: Option<Timings>,
    /// The values of the metrics. Collecting them takes time proportional to the number of roles,
    /// so they are updated at most every [`MIN_METRICS_INTERVAL`], and at each regular run.
    figures: Arc<ArcSwap<Figures>>,
    figures_at: Option<Instant>,
}

struct Timings {
    runs: Counter,
    run: Timing,
    latency: Timing,
}

impl Allocator {
    /// Creates an allocator that sends its offers to `master`.
    pub(crate) fn new(config: Config, master: Pid) -> Self {
        Self {
            interval: config.allocation_interval,
            core: Core::new(config),
            master,
            started: None,
            since: None,
            is_prompt: false,
            last_run: None,
            paced: false,
            wake: None,
            timings: None,
            figures: Arc::default(),
            figures_at: None,
        }
    }

    fn elapsed(&self, context: &Context<'_, Self>) -> Duration {
        self.started
            .map(|started| context.now() - started)
            .unwrap_or_default()
    }

    fn input(&mut self, input: Input, context: &mut Context<'_, Self>) {
        self.since.get_or_insert_with(|| context.now());
        let now = self.elapsed(context);
        self.is_prompt |= !matches!(&input, Input::RecoverResources(it) if it.refuse.is_some());
        if let Err(error) = self.core.handle(input, now) {
            // Messages can overtake each other. For example, an agent's resources may be recovered
            // after the agent was removed.
            debug!(%error, "ignoring an event that contradicts the allocator's state");
        }
    }

    /// Explains what a framework is offered.
    pub(crate) fn explain(
        &self,
        framework: &FrameworkId,
        context: &Context<'_, Self>,
    ) -> Option<Explanation> {
        self.core.explain(framework, self.elapsed(context))
    }

    fn batch(&mut self, context: &mut Context<'_, Self>) {
        context.after(self.interval, Self::batch);
        self.figures_at = None;
        self.allocate(true, context);
    }

    fn renew_figures(&mut self, now: Instant) {
        if self
            .figures_at
            .is_none_or(|last| now - last >= MIN_METRICS_INTERVAL)
        {
            self.figures_at = Some(now);
            self.figures.store(Arc::new(self.core.figures()));
        }
    }

    /// Allocates the resources that changed since the last run.
    fn run(&mut self, context: &mut Context<'_, Self>) {
        self.allocate(false, context);
    }

    fn allocate(&mut self, is_batch: bool, context: &mut Context<'_, Self>) {
        let started = context.now();
        let now = self.elapsed(context);
        let offers = match is_batch {
            true => self.core.run_batch(now, context.rng()),
            false => self.core.run(now, context.rng()),
        };
        if let Some(timings) = &self.timings {
            timings.runs.increment();
            timings.run.record(context.now() - started);
            if let Some(since) = self.since {
                timings.latency.record(started - since);
            }
        }
        self.since = None;
        self.is_prompt = false;
        self.last_run = Some(started);
        if !offers.is_empty() {
            context.send_local(&self.master, Offers::by_framework(offers));
        }
        self.renew_figures(started);
        self.wake_at_deadline(context);
    }

    /// Schedules a run for the time when the next filter expires.
    fn wake_at_deadline(&mut self, context: &mut Context<'_, Self>) {
        if let Some(wake) = self.wake.take() {
            context.cancel(wake);
        }
        let now = self.elapsed(context);
        if let Some(deadline) = self.core.deadline() {
            let wait = deadline.saturating_sub(now);
            self.wake = Some(
                context.after_as("end of a filter", wait, |allocator, context| {
                    allocator.wake = None;
                    allocator.run(context);
                }),
            );
        }
    }
}

/// Returns the metrics of the roles with a quota, for the resources that the quota names.
fn quota_metrics(figures: &Figures) -> Vec<(String, f64)> {
    let mut metrics = BTreeMap::new();
    for (role, values) in &figures.quotas {
        let guarantees = values.quota.guarantees.iter();
        let guarantees = guarantees.map(|(name, amount)| (name, "guarantee", amount));
        let limits = values.quota.limits.iter();
        let limits = limits.map(|(name, amount)| (name.as_str(), "limit", *amount));
        for (name, kind, amount) in guarantees.chain(limits) {
            let prefix = format!("allocator/mesos/quota/roles/{role}/resources/{name}");
            let held = values.offered_or_allocated.get(name);
            metrics.insert(format!("{prefix}/{kind}"), amount.to_f64());
            metrics.insert(format!("{prefix}/offered_or_allocated"), held.to_f64());
        }
    }
    metrics.into_iter().collect()
}

/// Declares a message for each variant of [`Input`].
macro_rules! inputs {
    ($($name:ident: $help:literal,)+) => {
        /// Sends an input to the allocator, as the message in its variant.
        pub(crate) fn send(input: Input, allocator: &Pid, context: &Context<'_, impl Actor>) {
            match input {
                $(Input::$name(message) => context.send_local(allocator, message),)+
            }
        }

        fn declare_inputs(declaration: &mut Declaration<Allocator>) {
            $(declaration.on_local($help, |allocator, _, message: messages::$name, context| {
                allocator.input(message.into(), context);
            });)+
        }
    };
}

inputs! {
    AddAgent: "Adds an agent with its resources.",
    RemoveAgent: "Removes an agent, and all that was offered or allocated on it.",
    UpdateAgent: "Changes an agent's description or resources.",
    ActivateAgent: "Offers an agent's resources again.",
    DeactivateAgent: "Stops offering an agent's resources.",
    UpdateMaintenance: "Replaces the operator's plans for an agent.",
    AddFramework: "Adds a framework.",
    RemoveFramework: "Removes a framework, and frees its resources.",
    UpdateFramework: "Changes a framework's description.",
    ActivateFramework: "Makes offers to a framework again.",
    DeactivateFramework: "Stops making offers to a framework.",
    RecoverResources: "Frees resources that were declined, or whose task has ended.",
    UpdateAllocation: "Applies the operations of an accepted offer.",
    SuppressOffers: "Stops the offers for roles of a framework.",
    ReviveOffers: "Resumes the offers for roles of a framework, and drops its filters.",
    UpdateWeights: "Changes the weights of roles.",
    UpdateQuota: "Changes the quotas of roles.",
    UpdateWhitelist: "Replaces the list of hosts that may be offered.",
    AwaitAgents: "Pauses after a failover, until enough agents are back.",
    UpdateEarmarks: "Replaces the room that claims hold on an agent.",
    UpdateUrgentNeeds: "Replaces the urgent claims of a framework.",
}

impl Actor for Allocator {
    const KIND: &'static str = "allocator";

    fn declare(declaration: &mut Declaration<Self>) {
        declare_inputs(declaration);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.started = Some(context.now());
        let metrics = context.metrics();
        self.timings = Some(Timings {
            runs: metrics.counter("allocator/mesos/allocation_runs"),
            run: metrics.timer("allocator/mesos/allocation_run"),
            latency: metrics.timer("allocator/mesos/allocation_run_latency"),
        });
        publish_figures(&self.figures, metrics);
        let figures = Arc::clone(&self.figures);
        metrics.pull_many(move || quota_metrics(&figures.load()));
        context.after(self.interval, Self::batch);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        if !self.is_prompt || self.paced || !self.core.has_candidates() {
            return;
        }
        let rested = self
            .last_run
            .map_or(MIN_RUN_INTERVAL, |last| context.now() - last);
        if rested >= MIN_RUN_INTERVAL {
            self.run(context);
        } else {
            self.paced = true;
            context.after_as(
                "next run",
                MIN_RUN_INTERVAL - rested,
                |allocator, context| {
                    allocator.paced = false;
                    allocator.run(context);
                },
            );
        }
    }
}
