//! Stops the services of a group for a copy of its volumes, and starts them again.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use scheduler_formats::status::{DeploymentStatus, Receipt, Status};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use crate::commands::operator::POLL_INTERVAL;
use crate::commands::workloads::stop_and_start::in_order_of_start;
use crate::output::hints::{program, quote};
use crate::output::{note, some_of};
use crate::scheduler::Scheduler;

/// Time for which the next services wait for the earlier ones to stop or start.
const STEP_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The services that run, in the order of their start. Those of one step don't depend on each other.
pub(super) struct Pause<'a> {
    scheduler: &'a Scheduler<'a>,
    steps: Vec<Vec<String>>,
}

impl<'a> Pause<'a> {
    /// Plans the pause. Fails if a member can't be stopped now.
    pub(super) fn new(scheduler: &'a Scheduler<'a>, members: &[Status]) -> Result<Self, String> {
        for member in members {
            let name = quote(&member.name);
            let problem = if member.has_volumes && !member.active_runs.is_empty() && !member.is_idle
            {
                format!("{name} has a run. Wait for its end, or run `mesos kill {name}`")
            } else if member.has_volumes && member.is_per_agent {
                format!(
                    "{name} runs on each agent, and can't be stopped. Copy the volumes one by one"
                )
            } else if member.deployment.is_some() && member.advice.is_none() {
                format!("{name} is being deployed. Wait for the end of that")
            } else {
                continue;
            };
            return Err(format!("{problem}. Nothing has changed."));
        }
        let steps = in_order_of_start(members).into_iter();
        let mut steps: Vec<Vec<_>> = steps
            .map(|it| it.into_iter().filter_map(running).collect())
            .collect();
        steps.retain(|it| !it.is_empty());
        Ok(Self { scheduler, steps })
    }

    /// Returns the commands that start the services.
    pub(super) fn commands(&self) -> String {
        let command = |name: &String| format!("\n  {} start {}", program(), quote(name));
        self.steps.iter().flatten().map(command).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Stops the services, each before those that it depends on. `remedy` is the start of the advice for a killed command.
    pub(super) async fn stop(&self, remedy: &str) -> Result<(), Box<dyn Error>> {
        // Once a signal has a handler, it no longer ends the process. So a lost terminal leaves nothing stopped.
        drop(signal(SignalKind::hangup())?);
        if !self.is_empty() {
            note(&format!(
                "If this command is killed, {remedy} the services with:{}",
                self.commands()
            ));
        }
        for step in self.steps.iter().rev() {
            note(&format!("Stopping {}", some_of(step)));
            self.switch("stop", step).await?;
        }
        Ok(())
    }

    /// Starts them again. A service that doesn't come up holds up no other.
    pub(super) async fn start(&self) -> Result<(), String> {
        let mut result = Ok(());
        for step in &self.steps {
            note(&format!("Starting {}", some_of(step)));
            let started = tokio::select! {
                started = self.switch("start", step) => started,
                () = daemon::interrupted() => return Err(format!("Interrupted. Start the services with:{}", self.commands())),
            };
            result = result.and(started);
        }
        result.map_err(|error| {
            format!(
                "{error}\nIf services are still stopped, start them with:{}",
                self.commands()
            )
        })
    }

    async fn switch(&self, verb: &str, step: &[String]) -> Result<(), Box<dyn Error>> {
        let mut deployments = Vec::new();
        for name in step {
            let path = format!("{verb}/{name}?force=true");
            let receipt: Receipt = self
                .scheduler
                .call(Method::POST, &path, Bytes::new())
                .await?;
            deployments.extend(receipt.deployment.map(|id| (name, id)));
        }
        for (name, id) in deployments {
            let ended = async {
                loop {
                    let status: DeploymentStatus =
                        self.scheduler.get(&format!("deployments/{id}")).await?;
                    if status.outcome.is_some() {
                        return Ok::<_, Box<dyn Error>>(());
                    }
                    sleep(POLL_INTERVAL).await;
                }
            };
            let late = |_| {
                format!(
                    "{name} takes too long. `mesos why {}` explains it.",
                    quote(name)
                )
            };
            timeout(STEP_TIMEOUT, ended).await.map_err(late)??;
        }
        Ok(())
    }
}

/// Returns the name of a service that is meant to run.
fn running(status: &Status) -> Option<String> {
    let is_wanted = status.availability?.wanted > 0 && !status.is_per_agent;
    is_wanted.then(|| status.name.clone())
}
