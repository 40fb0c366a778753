//! Moves the instances of services off agents, before a drain or a maintenance kills what is left.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use client::cluster::Cluster;
use http::Method;
use messages::v1::Task;
use messages::v1::master::response::get_agents::Agent;
use messages::v1::master::response::get_frameworks::Framework;
use scheduler_core::spec::units::parse_duration;
use scheduler_formats::status::Evacuation;
use tokio::time::{Instant, sleep};

use super::volumes::ServiceVolumes;
use super::{Scheduler, SchedulerError, id};
use crate::agent_name::id_of;
use crate::batches::hosted::uncollected_on;
use crate::find::is_active;
use crate::output::{ask_user, confirm, note, print_text, some_of};

/// Interval of the requests. Each makes a scheduler avoid the agent for another minute.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of services whose state is shown.
const MAX_SHOWN: usize = 5;

/// The arguments of the commands that empty an agent.
#[derive(Debug, Args)]
pub(crate) struct Evacuate {
    /// Asks nothing, and stops services that have persistent volumes or don't move. Gives up uncollected results.
    #[arg(long)]
    yes: bool,
    /// Time without a moved instance or an ended run, after which the rest is stopped.
    #[arg(long, value_name = "DURATION", default_value = "10mins", value_parser = parse_duration)]
    move_timeout: Duration,
    /// URL of a scheduler that needs your credentials, besides that in MESOS_SCHEDULER. Repeatable.
    #[arg(long = "scheduler", value_name = "URL")]
    schedulers: Vec<String>,
}

/// The schedulers that keep their tasks off some agents.
pub(crate) struct Evacuated<'a> {
    schedulers: Vec<Scheduler<'a>>,
    agents: Vec<String>,
}

impl Evacuate {
    /// Fails unless the user confirms, at the terminal or by `--yes`.
    pub(crate) fn ask(&self, warning: &str) -> Result<(), Box<dyn Error>> {
        ask_user(warning, self.yes, "--yes")
    }

    /// Waits until all schedulers have replaced their instances on the agents with these IDs, and the
    /// runs of jobs there have ended. `is_final` says whether the agents will be marked as gone.
    pub(crate) async fn run<'a>(
        &self,
        cluster: &'a Cluster,
        agents: Vec<String>,
        is_final: bool,
    ) -> Result<Evacuated<'a>, Box<dyn Error>> {
        let (evacuated, tasks) = self.survey(cluster, agents).await?;
        let all = cluster.agents().await?.agents;
        let is_emptied = |agent: &&Agent| evacuated.agents.iter().any(|id| id == id_of(agent));
        if is_final && !self.yes {
            let volumes = ServiceVolumes::read(cluster).await;
            // The next question covers the volumes of running services.
            let own = volumes
                .loss_of(&evacuated.agents)
                .filter(|_| tasks.bound.is_empty());
            let foreign = volumes.foreign_loss(all.iter().filter(is_emptied));
            (own.iter().chain(&foreign)).try_for_each(|warning| self.ask(warning))?;
        }
        if !tasks.bound.is_empty() && !self.yes {
            let names = some_of(&tasks.bound);
            let mut warning = format!(
                "This stops {names}, whose persistent volumes stay on the agent. \
                 `mesos volumes move NAME HOST` takes a service and its data elsewhere first."
            );
            if is_final {
                warning += " Once the agent is gone, they wait for `mesos volumes import` or `mesos abandon`.";
            }
            if !confirm(&warning)?.ok_or_else(|| format!("{warning} Add --yes to confirm."))? {
                return Err("Nothing was stopped.".into());
            }
        }
        match uncollected_on(cluster, &evacuated.agents).await {
            Some(warning) if is_final && !self.yes => self.ask(&warning)?,
            Some(warning) => note(&warning),
            None => {}
        }
        let mut others = all.iter().filter(|it| it.active && !it.deactivated());
        let can_move = others.any(|agent| !is_emptied(&agent));
        let left = tokio::select! {
            left = evacuated.wait(can_move, self.move_timeout) => left?,
            () = daemon::interrupted() => return Err(evacuated.cancel().await),
        };
        if let Some(left) = left {
            let warning = format!("These have not left in time, and are stopped: {left}.");
            match if self.yes {
                Ok(None)
            } else {
                confirm(&warning)
            } {
                Ok(None) => note(&warning),
                Ok(Some(true)) => {}
                _ => return Err(evacuated.cancel().await),
            }
        }
        Ok(evacuated)
    }

    /// Finds the schedulers, and their tasks on the agents. Changes nothing.
    async fn survey<'a>(
        &self,
        cluster: &'a Cluster,
        agents: Vec<String>,
    ) -> Result<(Evacuated<'a>, Evacuation), Box<dyn Error>> {
        let named = (self.schedulers.iter()).map(|url| Scheduler::chosen(cluster, url.clone()));
        let (mut schedulers, mut ids) = (Vec::new(), BTreeSet::new());
        let mut tasks = Evacuation::default();
        let mut present = cluster.tasks().await?.tasks;
        present.retain(|it| is_active(it) && agents.contains(&it.agent_id.value));
        let tasks_of =
            |id: &str| Vec::from_iter(present.iter().filter(|it| it.framework_id.value == id));
        let is_concerned = |it: &Framework| it.connected || !tasks_of(id(it)).is_empty();
        for scheduler in named.chain(Scheduler::all(cluster, is_concerned).await?) {
            if ids.contains(scheduler.choice()) {
                continue;
            }
            match ask(&scheduler, Method::GET, &agents).await {
                Ok(found) => {
                    ids.extend(found.framework_id.clone());
                    add(&mut tasks, found);
                    schedulers.push(scheduler);
                }
                Err(error) => {
                    let own = tasks_of(scheduler.choice());
                    let is_run = |task: &Task| {
                        extensions::task_names::TaskName::of(task).is_some_and(|name| name.is_job)
                    };
                    let bound = own.iter().filter(|it| has_volume(it) && !is_run(it));
                    tasks
                        .bound
                        .extend(bound.map(|task| extensions::task_names::shown(task).into_owned()));
                    // It may be failing over, and is waited for.
                    if !own.is_empty() || (scheduler.is_named_by_url() && !present.is_empty()) {
                        if matches!(error, SchedulerError::Refused { status: 403, .. }) {
                            return Err(format!(
                                "A scheduler refuses to move its services. {error}"
                            )
                            .into());
                        }
                        schedulers.push(scheduler);
                    }
                }
            }
        }
        Ok((Evacuated { schedulers, agents }, tasks))
    }
}

impl<'a> Evacuated<'a> {
    /// Returns the schedulers that may be keeping their tasks off an agent.
    pub(crate) async fn possibly(cluster: &'a Cluster, agent: &str) -> Self {
        Self {
            schedulers: Scheduler::all(cluster, |it| it.connected)
                .await
                .unwrap_or_default(),
            agents: vec![agent.to_owned()],
        }
    }

    /// Has the tasks moved, and says what that waits for. Returns the names of those that are left
    /// after `timeout` without progress.
    async fn wait(
        &self,
        can_move: bool,
        timeout: Duration,
    ) -> Result<Option<String>, Box<dyn Error>> {
        let (mut fewest, mut progress, mut shown) = (usize::MAX, Instant::now(), String::new());
        let mut refusing = BTreeSet::new();
        loop {
            let (mut tasks, mut silent) = (Evacuation::default(), Vec::new());
            for scheduler in &self.schedulers {
                if refusing.contains(scheduler.choice()) {
                    continue;
                }
                match ask(scheduler, Method::POST, &self.agents).await {
                    Ok(found) => add(&mut tasks, found),
                    Err(error @ SchedulerError::Unauthenticated(_)) => {
                        note(&format!(
                            "Services are stopped before they are replaced. {error}"
                        ));
                        refusing.insert(scheduler.choice());
                    }
                    // Another scheduler may be taking over.
                    Err(error) => silent.push(format!("Waiting for a scheduler. {error}")),
                }
            }
            if !can_move {
                (tasks.left, tasks.moving) = (0, Vec::new());
            }
            let count = tasks.left + tasks.runs.len();
            if count == 0 && silent.is_empty() {
                return Ok(None);
            }
            if count < fewest && silent.is_empty() {
                (fewest, progress) = (count, Instant::now());
            }
            let text = describe(&tasks, &silent);
            if text != shown {
                print_text(&text)?;
                shown = text;
            }
            if progress.elapsed() >= timeout {
                let names = tasks.moving.into_iter().map(|(name, _)| name);
                let silent =
                    (!silent.is_empty()).then(|| "all tasks of a silent scheduler".to_owned());
                let names = Vec::from_iter(names.chain(tasks.runs).chain(silent));
                return Ok(Some(some_of(&names)));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Ends the evacuation early, and returns the message for that.
    async fn cancel(&self) -> Box<dyn Error> {
        self.end().await;
        "Cancelled. Instances that have moved stay where they are.".into()
    }

    /// Lets the schedulers use the agents again whenever the master offers them.
    pub(crate) async fn end(&self) {
        for scheduler in &self.schedulers {
            for agent in &self.agents {
                // Without an answer, the scheduler forgets the evacuation within a minute.
                let path = format!("evacuate/{agent}");
                let _ = scheduler
                    .call::<()>(Method::DELETE, &path, Bytes::new())
                    .await;
            }
        }
    }
}

/// Returns a scheduler's tasks on the agents.
async fn ask(
    scheduler: &Scheduler<'_>,
    method: Method,
    agents: &[String],
) -> Result<Evacuation, SchedulerError> {
    let mut all = Evacuation::default();
    for agent in agents {
        let path = format!("evacuate/{agent}");
        add(
            &mut all,
            scheduler.call(method.clone(), &path, Bytes::new()).await?,
        );
    }
    Ok(all)
}

/// Returns whether a task uses a persistent volume, or what a scheduler has reserved with one.
fn has_volume(task: &Task) -> bool {
    task.resources.iter().any(|it| {
        it.disk.iter().any(|disk| disk.persistence.is_some())
            || it.reservations.iter().any(|it| it.labels.is_some())
    })
}

fn add(all: &mut Evacuation, more: Evacuation) {
    all.framework_id = more.framework_id;
    all.left += more.left;
    all.moving.extend(more.moving);
    all.runs.extend(more.runs);
    all.bound.extend(more.bound);
}

/// Returns the lines that say what an evacuation waits for.
fn describe(tasks: &Evacuation, errors: &[String]) -> String {
    let mut lines = errors.to_vec();
    if tasks.left > 0 {
        let left = tasks.left;
        lines.push(format!(
            "Instances of services that wait for their replacement: {left}"
        ));
    }
    for (name, summary) in tasks.moving.iter().take(MAX_SHOWN) {
        lines.push(format!("  {name} {summary}"));
    }
    if !tasks.runs.is_empty() {
        lines.push(format!("Waiting for the runs of: {}", some_of(&tasks.runs)));
    }
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}
