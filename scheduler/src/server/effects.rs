//! Execution of the core's effects, once their batch is stored.

use std::sync::Arc;
use std::time::Duration;

use actors::scheduler_driver::CallError;
use client::cluster::{Cluster, ClusterError};
use extensions::descriptions;
use extensions::{images, launches};
use messages::v1::offer::Operation;
use messages::v1::{AgentId, Filters, OfferId, TaskId, TaskState, TaskStatus};
use runtime::{Context, Pid};
use scheduler_api::Stored;
use scheduler_core::event::Event;
use scheduler_core::plan::StopReason;
use scheduler_core::state::{Outcome, Phase, State};
use scheduler_core::{CheckId, Effect, Input, MissingAgents, ProbeRequest, TaskRef};
use serde::Deserialize;
use tracing::{info, warn};

use super::batches::RecoveryChanged;
use super::leader::Leader;
use super::probe;

/// Time for which the master holds back what was declined, and the interval of its inverse offers.
const REFUSE_SECONDS: f64 = 20.0;

/// The response of `/missing-agents`, which masters of Apache Mesos don't have.
#[derive(Deserialize)]
struct MissingList {
    agents: Vec<MissingAgent>,
}

#[derive(Deserialize)]
struct MissingAgent {
    id: model::AgentId,
    state: Absence,
    /// The start of that state, in seconds since 1970.
    since: Option<f64>,
    hostname: Option<String>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Absence {
    Unreachable,
    Gone,
    #[serde(other)]
    Other,
}

impl From<MissingList> for MissingAgents {
    fn from(list: MissingList) -> Self {
        let mut missing = Self::default();
        for agent in list.agents {
            match agent.state {
                // A master that has never seen an agent knows only its ID.
                Absence::Unreachable => {
                    let host = agent.hostname.unwrap_or_else(|| agent.id.to_string());
                    missing.unreachable.insert(agent.id, host);
                }
                Absence::Gone => {
                    let since = agent
                        .since
                        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                    missing
                        .gone
                        .insert(agent.id, since.unwrap_or_default().into());
                }
                Absence::Other => {}
            }
        }
        missing
    }
}

impl Leader {
    pub(super) fn carry_out(
        &mut self,
        effect: Effect,
        state: &Arc<State>,
        context: &mut Context<'_, Self>,
    ) -> Result<(), CallError> {
        match effect {
            Effect::Answer(number, answer) => {
                if let Some(reply) = self.replies.remove(&number) {
                    let state = Arc::clone(state);
                    // The client may have left.
                    let _ = reply.send(Stored { answer, state });
                }
            }
            Effect::Publish(event) => {
                log(&event);
                self.event_streams.publish(&event, state, &*self.view);
            }
            Effect::Accept(offer, operations) => self.accept(offer, operations, context),
            Effect::Decline(offers) => self.decline(offers),
            Effect::AnswerInverse(offer, true) => {
                self.driver.accept_inverse_offers(vec![offer], filters())?;
            }
            Effect::AnswerInverse(offer, false) => {
                self.driver.decline_inverse_offers(vec![offer], filters())?;
            }
            Effect::Revive => self.revive()?,
            Effect::Suppress => _ = self.driver.suppress(Vec::new())?,
            Effect::Claim(claims) => self.driver.set_claims(claims),
            Effect::Kill(task) => {
                let (task, agent) = ids(task);
                self.driver.kill(task, agent, None)?;
            }
            Effect::Reconcile(tasks) => {
                _ = self
                    .driver
                    .reconcile(tasks.into_iter().map(ids).collect())?
            }
            Effect::Acknowledge(status) => {
                let call = self.driver.acknowledge(&status)?;
                if status.state() == TaskState::TaskRunning {
                    self.acknowledging.insert(call, (&status.task_id).into());
                }
            }
            Effect::Route(routing) => self.proxies.route(&routing, context),
            Effect::UpdateNetworks(agent, update) => {
                let actor = Pid::new(extensions::networks::ACTOR, agent);
                // The link tells whether the agent has that actor.
                if update.wants_lists {
                    context.link(&actor);
                }
                context.send(&actor, update);
            }
            Effect::Describe(agent, request) => {
                let actor = Pid::new(descriptions::ACTOR, agent);
                // The link tells whether the agent has that actor.
                context.link(&actor);
                context.send(&actor, request);
            }
            Effect::ResolveImage(agent, request) => {
                context.send(&Pid::new(images::ACTOR, agent), request)
            }
            Effect::ReleaseFiles(agent, ids) => context.send(&Pid::new(images::ACTOR, agent), ids),
            Effect::ListTasks => self.list_tasks(context),
            Effect::ListAgents => self.list_agents(context),
            Effect::ListMissingAgents => self.list_missing_agents(context),
            Effect::Recovery(state) => {
                context.send_local(
                    &context.node().pid(scheduler_api::BATCHES),
                    RecoveryChanged(state),
                );
            }
            Effect::Recall(agent, request) => {
                context.send(&Pid::new(launches::ACTOR, agent), request)
            }
            Effect::Probe(check, request) => self.probe(check, request, context),
        }
        Ok(())
    }

    /// Asks for offers to the roles that need any.
    fn revive(&mut self) -> Result<(), CallError> {
        self.driver.revive(Vec::new())?;
        let idle = Vec::from_iter(self.core.idle_roles().iter().map(ToString::to_string));
        if !idle.is_empty() {
            self.driver.suppress(idle)?;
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

    /// Asks the master for its agents and quotas. Offers only tell what is free, not what exists.
    fn list_agents(&mut self, context: &mut Context<'_, Self>) {
        let cluster = self.cluster(context);
        let (shared, now) = (self.view.agents.clone(), context.now());
        let list = async move { shared.get(&cluster, Duration::ZERO, now).await };
        context.run(list, |leader, agents, context| {
            if let Some(quotas) = agents.as_ref().ok().and_then(|list| list.quotas.clone()) {
                leader.feed(Input::Quotas(quotas), context);
            }
            if let (Err(error), true) = (&agents, leader.has_listed_agents) {
                // Further lines advise users of the commands.
                let error = error.to_string();
                warn!(
                    error = error.lines().next(),
                    "can't list the agents, so services that can never fit are not reported"
                );
            }
            leader.has_listed_agents = agents.is_ok();
            let input = match agents {
                Err(error) if is_refusal(&error) => Input::AgentsRefused,
                listed => Input::Agents(listed.ok().map(|list| list.agents.clone())),
            };
            leader.feed(input, context);
        });
    }

    fn list_missing_agents(&self, context: &mut Context<'_, Self>) {
        let cluster = self.cluster(context);
        let list = async move { cluster.json::<MissingList>("/master/missing-agents").await };
        context.run(list, |leader, listed, context| {
            let missing = match listed {
                Ok(listed) => listed.into(),
                Err(error) if is_refusal(&error) => {
                    if leader.core.state().doubt().is_some_and(|doubt| !doubt.has_asked) {
                        warn!(%error, "can't list the unreachable agents, so singletons and runs don't wait for them");
                    }
                    MissingAgents::default()
                }
                Err(_) => return,
            };
            leader.feed(Input::MissingAgents(missing), context);
        });
    }

    fn list_tasks(&self, context: &mut Context<'_, Self>) {
        let cluster = self.cluster(context);
        context.run(
            async move { cluster.tasks().await },
            |leader, listed, context| {
                // Without them, `mesos state adopt` still works.
                let tasks = listed.map(|it| it.tasks).unwrap_or_default();
                leader.feed(Input::Tasks(tasks), context);
            },
        );
    }

    pub(super) fn cluster(&self, context: &Context<'_, Self>) -> Cluster {
        let master = self.driver.master_authority().unwrap_or_default();
        Cluster::on(context.node().clone(), &master, self.authorization.clone())
    }

    fn probe(&self, check: CheckId, request: ProbeRequest, context: &mut Context<'_, Self>) {
        let (node, probes) = (context.node().clone(), Arc::clone(&self.probes));
        self.probes_made.increment();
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
}

/// Returns whether the master has answered that it doesn't know or allow a call. Any other error may pass.
pub(super) const fn is_refusal(error: &ClusterError) -> bool {
    matches!(
        error,
        ClusterError::Unauthenticated
            | ClusterError::Refused {
                status: 400..500,
                ..
            }
    )
}

fn filters() -> Option<Filters> {
    Some(Filters {
        refuse_seconds: Some(REFUSE_SECONDS),
    })
}

pub(super) fn ids(task: TaskRef) -> (TaskId, Option<AgentId>) {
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
        Event::Stopped(_, instance, reason) if instance.phase == Phase::Unreachable => {
            info!(task = %instance.task_id, %reason, "an unreachable task will be killed if it returns")
        }
        Event::Stopped(_, instance, StopReason::Unhealthy(_)) => {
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
        Event::UnknownTask(task) => {
            warn!(%task, "the restored state doesn't know this task: see `mesos state unknown`")
        }
        Event::OlderState(sign) => {
            warn!(
                "the stored state is older than the {sign}, so it counts as restored from a backup"
            )
        }
        Event::KilledStray(task) => {
            warn!(%task, "killing a task that no instance has: it was given up, or reported as ended")
        }
        Event::RunEnded(name, run) => {
            info!(%name, run = run.number, result = ?run.result, "a run has ended")
        }
        _ => {}
    }
}
