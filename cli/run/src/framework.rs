//! The actor that hosts an attached batch: it launches tasks on offers and reports their results to the engine.
//!
//! This file has its life and its store. `events` has the master's events, `offers` the launches,
//! `repeats` the runs of a single command, and `steps` the changes of the state, which need no actor.

mod claims;
mod events;
mod labels;
mod offers;
mod repeats;
mod steps;

use std::collections::BTreeSet;
use std::time::Duration;

use actors::scheduler_driver::{
    Acknowledgements, SchedulerActor as _, SchedulerConfig, SchedulerDriver,
};
use daemon::flags::Flags;
use daemon::store::{Store, StoreError};
use messages::v1::{AgentId, FrameworkId, TaskId, TaskStatus};
use model::Role;
use model::task_state::TaskStateExt as _;
use runtime::http::{Help, Request, Responder, Response};
use runtime::{Actor, Context, Declaration, Timer};
use scheduler_batch::refuse_offers_without_cpus;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::{info, warn};

use self::offers::Throttle;
use self::repeats::Runs;
use crate::Ended;
use crate::Tally;
use crate::batch_log::Record;
use crate::commands::{self, Commands};
use crate::journal::{Entry, Journal, State};
use crate::shell;

/// Time after the start at which a framework that is not accepted gives up.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of appended changes after which the state is written anew, so that its file stays small
/// enough to be read.
const MAX_APPENDED: usize = 200_000;

/// Maximum time for which the end of a batch's task waits for the next launch, so that one synced write stores both.
const STORE_DELAY: Duration = Duration::from_millis(25);

/// Settings of a framework.
#[derive(Debug)]
pub struct Settings {
    /// Settings of the scheduler driver. The framework ID comes from the state.
    pub scheduler: SchedulerConfig,
    /// Role whose resources are used.
    pub role: Role,
    /// Time after which a task on an unreachable agent is replaced. It is killed if it comes back.
    pub unreachable_timeout: Duration,
    /// Whether to end the framework and its tasks instead of running it.
    pub teardown: bool,
}

/// The actor of a framework.
pub struct Framework {
    driver: SchedulerDriver,
    role: Role,
    unreachable_timeout: Duration,
    teardown: bool,
    state: State,
    journal: Journal,
    /// The flag with which the user has named the master.
    master_flag: Option<String>,
    /// Changes that the state has, but not yet the store.
    unstored: Vec<Entry>,
    /// Number of changes that were appended since the whole state was stored.
    appended: usize,
    /// Whether a batch had updates since the last flush.
    has_news: bool,
    /// The ends of a batch's tasks that wait to be stored.
    unacknowledged: Vec<TaskStatus>,
    /// Stores and acknowledges the waiting ends after [`STORE_DELAY`].
    store_timer: Option<Timer>,
    is_suppressed: bool,
    has_claim: bool,
    has_reported_claim: bool,
    throttle: Throttle,
    /// Names of tasks for which the user was told that no offer has enough room.
    reported_waiting: BTreeSet<String>,
    is_connected: bool,
    /// Whether the user was told of a failed subscription since the last successful one.
    has_reported_no_master: bool,
    /// Time since 1970 when the connection was last lost. Zero if it never was.
    disconnected: Duration,
    timer: Option<Timer>,
    outcome: Result<(), String>,
    over: Option<oneshot::Sender<Outcome>>,
    tally: watch::Sender<Option<Tally>>,
    runs: Runs,
    script_replacement: Option<ScriptReplacement>,
    /// Whether the plan needs the master's list of agents.
    asks_for_agents: watch::Sender<bool>,
    /// Gets the result of each command once it is stored.
    records: Option<mpsc::UnboundedSender<Record>>,
}

/// Makes the script that a task runs in place of its command.
pub(crate) type ScriptReplacement = Box<dyn Fn(&str) -> String + Send>;

/// The last state, or the reason why the framework failed.
pub(crate) type Outcome = Result<State, String>;

impl Framework {
    /// Continues the framework in `store`, or creates one. `update` applies the user's current
    /// settings to the plan. The receiver gets the outcome.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be read or written, or if `update` fails.
    pub fn new<E: From<StoreError>>(
        settings: Settings,
        store: impl Store + 'static,
        update: impl FnOnce(&mut Commands) -> Result<(), E>,
    ) -> Result<(Self, oneshot::Receiver<Outcome>), E> {
        Self::with_journal(settings, Journal::Rewrite(Box::new(store)), update)
    }

    /// Like [`Self::new`], with any way to store the state.
    pub(crate) fn with_journal<E: From<StoreError>>(
        settings: Settings,
        mut journal: Journal,
        update: impl FnOnce(&mut Commands) -> Result<(), E>,
    ) -> Result<(Self, oneshot::Receiver<Outcome>), E> {
        let mut state = journal.load()?;
        state.plan.inherit(&state.tasks);
        update(&mut state.plan)?;
        journal.save(&state)?;
        let runs = Runs::new(&state);
        let Settings {
            mut scheduler,
            role,
            unreachable_timeout,
            teardown,
        } = settings;
        scheduler.framework_info.id = state.id.clone().map(|value| FrameworkId { value });
        scheduler.framework_info.labels = Some(state.labels());
        scheduler.acknowledgements = Acknowledgements::Explicit;
        let needs = state.plan.command_needs();
        if needs.is_none_or(|needs| !needs.resources().scalar("cpus").is_zero()) {
            refuse_offers_without_cpus(&mut scheduler.framework_info, &role);
        }
        let (over, told) = oneshot::channel();
        let framework = Self {
            driver: SchedulerDriver::new(scheduler),
            role,
            unreachable_timeout,
            teardown,
            state,
            journal,
            unstored: Vec::new(),
            appended: 0,
            has_news: false,
            unacknowledged: Vec::new(),
            store_timer: None,
            is_suppressed: false,
            has_claim: false,
            has_reported_claim: false,
            throttle: Throttle::default(),
            reported_waiting: BTreeSet::new(),
            is_connected: false,
            has_reported_no_master: false,
            master_flag: None,
            disconnected: Duration::ZERO,
            timer: None,
            outcome: Ok(()),
            over: Some(over),
            tally: watch::Sender::new(None),
            runs,
            script_replacement: None,
            asks_for_agents: watch::Sender::new(false),
            records: None,
        };
        Ok((framework, told))
    }

    /// Returns its commands.
    pub(crate) const fn plan(&self) -> &Commands {
        &self.state.plan
    }

    /// Lets its tasks run another script than their command.
    pub(crate) fn replace_script(&mut self, replacement: ScriptReplacement) {
        self.script_replacement = Some(replacement);
    }

    /// Sets the `--master` that the commands in its warnings need.
    pub(crate) fn set_master_flag(&mut self, master: Option<String>) {
        self.master_flag = master.map(|it| format!("--master={it}"));
    }

    /// Returns the command that explains why the framework gets no offers.
    fn why_command(&self) -> String {
        let words = ["mesos".to_owned()]
            .into_iter()
            .chain(self.master_flag.clone());
        let name = self.driver.framework_info().name.clone();
        shell::quote(&Vec::from_iter(words.chain(["why".to_owned(), name])))
    }

    /// Returns a receiver of the plan's progress.
    pub(crate) fn watch_tally(&self) -> watch::Receiver<Option<Tally>> {
        self.tally.subscribe()
    }

    /// Returns a receiver of whether the plan needs calls of [`Self::set_agents`].
    pub(crate) fn watch_need_of_agents(&self) -> watch::Receiver<bool> {
        self.asks_for_agents.subscribe()
    }

    /// Tells the plan which agents suit its tasks.
    pub(crate) fn set_agents(&mut self, agents: BTreeSet<String>, context: &mut Context<'_, Self>) {
        self.state.plan.set_suitable_agents(agents);
        if !self.state.plan.is_over(&self.state.tasks) {
            self.proceed(context);
        }
    }

    /// Returns a receiver of the results of all commands, past and future.
    pub(crate) fn watch_records(&mut self) -> mpsc::UnboundedReceiver<Record> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.records = Some(sender);
        self.send_records();
        receiver
    }

    fn send_records(&mut self) {
        if let Some(sender) = &self.records {
            for record in self.state.plan.take_records() {
                let _ = sender.send(record);
            }
        }
    }

    /// Applies changed flags to the plan.
    pub(crate) fn update_plan(&mut self, flags: &Flags, context: &mut Context<'_, Self>) {
        let mut plan = self.state.plan.clone();
        if let Err(error) = commands::apply(&mut plan, flags) {
            warn!(%error, "ignoring the changed file");
            return;
        }
        info!("applying the changed file");
        if self.change(context, |state, _| state.plan = plan).is_none() {
            return;
        }
        self.publish_labels();
        self.proceed(context);
    }

    /// Disconnects. The tasks keep running, and the next start takes them over.
    pub fn leave(&mut self, context: &mut Context<'_, Self>) {
        if self.change(context, |_, _| ()).is_some() {
            self.store_ends(context);
            self.driver.leave(context);
        }
    }

    /// Removes the framework with all its tasks.
    pub fn tear_down(&mut self, context: &mut Context<'_, Self>) {
        match self.driver.teardown() {
            Ok(_) => {
                self.forget(context);
                self.driver.leave(context);
            }
            Err(error) => self.fail(format!("cannot tear the framework down: {error}"), context),
        }
    }

    /// Changes and stores the state. Stops the framework if that fails, because a task that is not
    /// stored would be launched twice.
    fn change<R>(
        &mut self,
        context: &mut Context<'_, Self>,
        change: impl FnOnce(&mut State, Duration) -> R,
    ) -> Option<R> {
        let result = change(&mut self.state, context.wall_time());
        self.unstored.clear();
        self.appended = 0;
        let saved = self.journal.save(&self.state);
        self.check_stored(saved, context).map(|()| result)
    }

    /// Stores launches and ends that the state has already.
    fn record(&mut self, entries: Vec<Entry>, context: &mut Context<'_, Self>) -> Option<()> {
        self.unstored.extend(entries);
        self.appended += self.unstored.len();
        if self.appended > MAX_APPENDED {
            return self.change(context, |_, _| ());
        }
        let entries = std::mem::take(&mut self.unstored);
        let stored = self.journal.record(&self.state, &entries);
        self.check_stored(stored, context)
    }

    /// Acknowledges an update of a batch. A terminal one is acknowledged only after it is stored.
    fn acknowledge(&mut self, status: &TaskStatus, context: &mut Context<'_, Self>) {
        if !status.state().is_terminal() {
            // Updates from the master need none, and an agent repeats its own.
            let _ = self.driver.acknowledge(status);
            return;
        }
        self.unacknowledged.push(status.clone());
        self.store_soon(context);
    }

    fn store_soon(&mut self, context: &mut Context<'_, Self>) {
        let set = || context.after(STORE_DELAY, Self::store_ends);
        self.store_timer.get_or_insert_with(set);
    }

    /// Stores the ends of a batch's tasks, and then acknowledges them.
    fn store_ends(&mut self, context: &mut Context<'_, Self>) {
        if let Some(timer) = self.store_timer.take() {
            context.cancel(timer);
        }
        if self.record(Vec::new(), context).is_some() {
            for status in self.unacknowledged.drain(..) {
                let _ = self.driver.acknowledge(&status);
            }
        }
    }

    fn check_stored(
        &mut self,
        result: Result<(), StoreError>,
        context: &mut Context<'_, Self>,
    ) -> Option<()> {
        result
            .map(|()| self.send_records())
            .map_err(|error| self.fail(error.to_string(), context))
            .ok()
    }

    /// Clears the ID and the tasks after the master has removed the framework.
    fn forget(&mut self, context: &mut Context<'_, Self>) {
        self.change(context, |state, now| {
            state.id = None;
            for task in state.tasks.clear() {
                state.end_without_status(&task, &Ended::with_framework(), now);
            }
        });
    }

    fn fail(&mut self, reason: String, context: &mut Context<'_, Self>) {
        self.outcome = Err(reason);
        // Stop immediately. Otherwise, the driver would acknowledge an update that was not stored.
        self.unacknowledged.clear();
        self.driver.stop();
        self.left(context);
    }

    /// Updates the plan after a change of the state or after some time, and acts on the result.
    fn proceed(&mut self, context: &mut Context<'_, Self>) {
        let now = context.wall_time();
        let has_changed = self.state.advance(self.unreachable_timeout, now);
        if has_changed && self.change(context, |_, _| ()).is_none() {
            return;
        }
        if self.refuse_repeat(context) {
            return;
        }
        self.tally.send_replace(self.state.tally());
        let asks = self.state.plan.needs_agents(&self.state.tasks);
        self.asks_for_agents
            .send_if_modified(|asked| std::mem::replace(asked, asks) != asks);
        if self.state.plan.is_over(&self.state.tasks) {
            // After the acknowledgement of the update that is being handled.
            context.after(Duration::ZERO, Self::finish);
            return;
        }
        self.ask_for_offers(context);
        self.set_timer(now, context);
    }

    /// Removes the framework, which has no tasks left. Otherwise, the master would wait for its return.
    fn finish(&mut self, context: &mut Context<'_, Self>) {
        self.store_ends(context);
        self.publish_labels();
        // Without a connection, the master removes it after the failover timeout.
        let _ = self.driver.teardown();
        self.forget(context);
        self.driver.leave(context);
    }

    fn set_timer(&mut self, now: Duration, context: &mut Context<'_, Self>) {
        if let Some(timer) = self.timer.take() {
            context.cancel(timer);
        }
        let tasks = &self.state.tasks;
        let times = [
            self.state.plan.deadline(tasks),
            tasks.next_loss(self.unreachable_timeout),
        ];
        if let Some(next) = times.into_iter().flatten().min() {
            self.timer = Some(
                context.after(next.saturating_sub(now), |framework, context| {
                    framework.timer = None;
                    framework.proceed(context);
                }),
            );
        }
    }

    fn kill(&mut self, task: String, agent: Option<String>) {
        info!(task, "killing a task");
        let agent = agent.map(|value| AgentId { value });
        if let Err(error) = self.driver.kill(TaskId { value: task }, agent, None) {
            warn!(%error, "cannot kill a task now");
        }
    }

    /// Called some time after the start. Tells the user why nothing happens, or gives up.
    fn check_start(&mut self, context: &mut Context<'_, Self>) {
        // A framework that was accepted before waits for a master to return.
        let was_accepted = self.is_connected || !self.disconnected.is_zero();
        if !was_accepted {
            let seconds = START_TIMEOUT.as_secs();
            self.fail(
                format!("no master accepted the framework within {seconds} seconds"),
                context,
            );
        } else if self.is_connected && self.state.tasks.is_empty() && !self.is_suppressed {
            warn!("nothing runs yet. See `{}`", self.why_command());
        }
    }

    fn status(&mut self, _: Request, responder: Responder, _: &mut Context<'_, Self>) {
        responder.answer(Response::json(&self.state));
    }
}

impl Actor for Framework {
    const KIND: &'static str = "framework";

    fn declare(declaration: &mut Declaration<Self>) {
        let help = Help::new("What it wants and what it runs.", "The state, as JSON.");
        declaration.endpoint("state", help, Self::status);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        if self.teardown && self.state.id.is_none() {
            self.fail(
                "nothing to tear down: the --state file has no framework ID".to_owned(),
                context,
            );
            return;
        }
        if self.state.id.is_none() && self.state.plan.is_over(&self.state.tasks) {
            // A subscription would leave a framework behind that waits for its scheduler.
            return self.left(context);
        }
        self.driver.start(context);
        context.after(START_TIMEOUT, Self::check_start);
        context.after(claims::CLAIM_INTERVAL, Self::claim_share);
        context.after(labels::PROGRESS_INTERVAL, Self::publish_progress);
        if !self.teardown {
            self.proceed(context);
        }
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        if std::mem::take(&mut self.has_news) && self.over.is_some() {
            self.proceed(context);
        }
    }
}
