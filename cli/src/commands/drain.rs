//! `mesos drain` and `mesos deactivate`.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use client::cluster::{Cluster, ClusterError};
use master_core::views::MissingAgent;
use messages::v1::master::Call;
use messages::v1::master::call::{DeactivateAgent, DrainAgent, MarkAgentGone, Type};
use messages::v1::master::response::get_agents::Agent;
use messages::v1::{AgentId, DrainState};
use runtime_core::percent;
use scheduler_core::spec::units::parse_duration;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::maintenance::is_scheduled;
use super::operator::{POLL_INTERVAL, call, send};
use crate::agent_name::{Found, describe, find_agent, find_any, id_of, name_of};
use crate::find;
use crate::output::hints::quote;
use crate::output::{note, print_hint, print_text, some_of};
use crate::scheduler::evacuate::Evacuate;
use crate::scheduler::volumes::{FOREIGN_LOSS, ServiceVolumes};

/// Time without progress after which the user is told what a drain can wait for.
const STALL_NOTE_DELAY: Duration = Duration::from_secs(15);

const STALL_NOTE: &str = "Still waiting. Tasks get their grace period, the agent must be connected, \
    and frameworks must acknowledge the ends of their tasks. Ctrl-C stops waiting, but not the drain.";

/// The argument that identifies an agent.
#[derive(Debug, Args)]
pub(crate) struct Host {
    /// Name, host name, IP address or ID of the agent.
    pub(super) host: String,
}

/// Drains an agent.
#[derive(Debug, Args)]
pub(crate) struct Drain {
    #[command(flatten)]
    agent: Host,
    /// Maximum time between SIGTERM and SIGKILL, such as `30secs`. By default each task has its own.
    #[arg(long, value_parser = parse_duration)]
    grace_period: Option<Duration>,
    /// Removes the agent from the cluster when it is empty. Its ID can never register again. A missing agent is
    /// removed at once.
    #[arg(long)]
    gone: bool,
    /// Returns once services have moved and the drain has started.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    evacuate: Evacuate,
}

/// The progress of a drain.
#[derive(Debug, PartialEq)]
enum Progress {
    /// The agent still holds these resources.
    Draining(Value),
    Drained,
    /// Somebody else has reactivated the agent.
    Reactivated,
    /// The agent is unreachable or gone.
    Removed,
}

impl Progress {
    /// Reads the response of `/slaves` for one agent.
    fn read(response: &Value) -> Self {
        let Some(agent) = response.pointer("/slaves/0") else {
            // After a failover, the master knows only the names of agents until they return.
            return match response.pointer("/recovered_slaves/0") {
                Some(_) => Self::Draining(Value::Null),
                None => Self::Removed,
            };
        };
        match agent.pointer("/drain_info/state").and_then(Value::as_str) {
            Some("DRAINED") => Self::Drained,
            Some(_) => Self::Draining(agent.get("used_resources").cloned().unwrap_or_default()),
            None => Self::Reactivated,
        }
    }
}

impl Drain {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.gone
            && let Found::Missing(missing) = find_any(cluster, &self.agent.host).await?
        {
            return self.mark_gone(cluster, &missing).await;
        }
        let agent = find_agent(cluster, &self.agent.host).await?;
        let (id, host) = (id_of(&agent), &agent.agent_info.hostname);
        let agents = vec![id.to_owned()];
        let evacuated = self.evacuate.run(cluster, agents, self.gone).await?;
        let drain_agent = Some(DrainAgent {
            agent_id: agent_id(&agent),
            max_grace_period: self.grace_period.map(TryInto::try_into).transpose()?,
            mark_gone: Some(self.gone),
        });
        let call = Call {
            drain_agent,
            ..call(Type::DrainAgent)
        };
        let result = send(cluster, call).await;
        evacuated.end().await;
        if let Err(error) = result {
            let mut message = error.to_string();
            if is_scheduled(cluster, &agent).await {
                message += &format!("\nRun `mesos maintenance cancel {host}` first.");
            }
            return Err(message.into());
        }
        print_text(&format!("Draining {host} ({id})\n"))?;
        if self.no_wait {
            return Ok(());
        }
        let progress = tokio::select! {
            progress = self.wait(cluster, id) => progress?,
            () = daemon::interrupted() => return Err("Stopped waiting. The drain goes on.".into()),
        };
        match progress {
            Progress::Drained => print_hint(&format!(
                "{host} is drained. It gets no tasks until `mesos reactivate {}`.\n",
                quote(&self.agent.host)
            )),
            Progress::Removed if is_gone(cluster, id).await? => {
                print_text(&format!("{host} has left the cluster for good.\n"))
            }
            Progress::Removed => Err(format!(
                "{host} is no longer registered, and may still run tasks. The drain continues if it returns."
            )
            .into()),
            _ => Err(format!("Somebody has reactivated {host}.").into()),
        }
    }

    /// Removes an agent that can't be drained, because the master has no connection to it.
    async fn mark_gone(
        &self,
        cluster: &Cluster,
        agent: &MissingAgent,
    ) -> Result<(), Box<dyn Error>> {
        self.evacuate.ask(&format!(
            "{} Its tasks will count as ended. {FOREIGN_LOSS}{}",
            describe(agent),
            ServiceVolumes::read(cluster)
                .await
                .loss_of(&[agent.id.to_string()])
                .map(|it| format!(" {it}"))
                .unwrap_or_default()
        ))?;
        let agent_id = agent.id.to_proto();
        let call = Call {
            mark_agent_gone: Some(MarkAgentGone { agent_id }),
            ..call(Type::MarkAgentGone)
        };
        send(cluster, call).await?;
        print_text(&format!(
            "{} has left the cluster for good.\n",
            name_of(agent)
        ))
    }

    /// Prints the remaining tasks whenever they change, until the drain is over.
    async fn wait(&self, cluster: &Cluster, id: &str) -> Result<Progress, Box<dyn Error>> {
        let mut watch = Watch::default();
        let mut is_master_away = false;
        loop {
            match watch.poll(cluster, id).await {
                Ok(Progress::Draining(_)) => is_master_away = false,
                Ok(Progress::Drained) if self.gone => {}
                Ok(end) => return Ok(end),
                Err(error) if !is_temporary(&error) => return Err(error.into()),
                Err(_) if is_master_away => {}
                Err(_) => {
                    is_master_away = true;
                    note("The master does not answer. Waiting for it");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// The progress that the user has been told about.
#[derive(Default)]
struct Watch {
    used: Value,
    line: String,
    /// Time of the last line, until the note about a stall has been shown.
    changed: Option<Instant>,
}

impl Watch {
    async fn poll(&mut self, cluster: &Cluster, id: &str) -> Result<Progress, ClusterError> {
        let path = format!("/master/slaves?slave_id={}", percent::encode(id));
        let progress = Progress::read(&cluster.json(&path).await?);
        // The list of all tasks can be large, so it is read only if something has changed.
        if let Progress::Draining(used) = &progress
            && *used != self.used
        {
            let mut tasks = cluster.tasks().await?.tasks;
            tasks.retain(|task| task.agent_id.value == id && find::is_active(task));
            let names: Vec<_> = tasks
                .iter()
                .map(|task| extensions::task_names::shown(task).into_owned())
                .collect();
            let line = format!("Tasks left: {}", some_of(&names));
            if !names.is_empty() && line != self.line {
                note(&line);
            }
            (self.used, self.line, self.changed) = (used.clone(), line, Some(Instant::now()));
        }
        let is_stalled = |changed: &mut Instant| changed.elapsed() > STALL_NOTE_DELAY;
        if self.changed.take_if(is_stalled).is_some() {
            note(STALL_NOTE);
        }
        Ok(progress)
    }
}

/// Returns whether an error can be caused by a failover of the master.
fn is_temporary(error: &ClusterError) -> bool {
    matches!(
        error,
        ClusterError::Unreachable(_)
            | ClusterError::NoLeader
            | ClusterError::NotElected(_)
            | ClusterError::NoneLeads(_)
            | ClusterError::Refused { status: 503, .. }
    )
}

/// Returns whether an agent is marked as gone. Only the registry tells that from unreachable.
async fn is_gone(cluster: &Cluster, id: &str) -> Result<bool, ClusterError> {
    let registry: Value = cluster.json("/registrar(1)/registry").await?;
    let gone = registry.pointer("/gone/slaves").and_then(Value::as_array);
    let mut gone = gone.into_iter().flatten();
    Ok(gone.any(|agent| agent.pointer("/id/value").is_some_and(|it| it == id)))
}

fn agent_id(agent: &Agent) -> AgentId {
    agent.agent_info.id.clone().unwrap_or_default()
}

/// Returns an agent's state as a word.
pub(super) fn state_word(agent: &Agent) -> &'static str {
    match agent.drain_info.as_ref().map(|info| info.state()) {
        Some(DrainState::Drained) => "drained",
        Some(_) => "draining",
        None if agent.deactivated() => "deactivated",
        None if agent.active => "active",
        None => "inactive",
    }
}

/// Stops offers of an agent, and leaves its tasks running.
pub(crate) async fn deactivate(cluster: &Cluster, agent: &Host) -> Result<(), Box<dyn Error>> {
    let name = &agent.host;
    let agent_id = agent_id(&find_agent(cluster, name).await?);
    let call = Call {
        deactivate_agent: Some(DeactivateAgent { agent_id }),
        ..call(Type::DeactivateAgent)
    };
    send(cluster, call).await?;
    print_hint(&format!(
        "{name} keeps its tasks, and gets no new ones until `mesos reactivate {}`.\n",
        quote(name)
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_agent_that_has_not_returned_to_a_new_master_is_not_removed() {
        let read = |slaves, recovered| {
            Progress::read(&json!({"slaves": slaves, "recovered_slaves": recovered}))
        };
        let waits = Progress::Draining(Value::Null);
        assert_eq!(read(json!([]), json!([{"id": "S0"}])), waits);
        assert_eq!(read(json!([]), json!([])), Progress::Removed);
        assert_eq!(read(json!([{}]), json!([])), Progress::Reactivated);
    }
}
