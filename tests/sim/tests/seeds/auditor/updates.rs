//! Checks that the status updates of an executor reach the framework in order, one at a time and
//! repeatedly until they are acknowledged, and that no update accepted by the agent is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use master_core::Snapshot;
use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use model::ids::{AgentId, FrameworkId, TaskId};

use super::{Findings, Invariant};
use crate::events::Event;
use crate::faults;
use crate::plan::Plan;

pub struct Updates {
    /// Whether each framework uses checkpointing, so that its updates survive a restart of the agent.
    checkpoints: Vec<bool>,
    streams: BTreeMap<TaskId, Stream>,
    /// Framework numbers by ID.
    numbers: BTreeMap<FrameworkId, usize>,
    /// Removed frameworks. Tasks launched for them no longer count.
    over: BTreeSet<FrameworkId>,
}

/// Status updates of a task.
#[derive(Default)]
struct Stream {
    agent: usize,
    agent_id: Option<AgentId>,
    /// States sent by the executor, in order.
    said: Vec<TaskState>,
    /// Numbers of the updates that the agent has accepted.
    taken: BTreeSet<u32>,
    /// Number of updates that the framework has received at least once.
    heard: u32,
    acknowledged: BTreeSet<u32>,
    /// Whether the agent or framework was replaced, so that updates may be lost.
    is_void: bool,
}

impl Updates {
    pub fn new(plan: &Plan) -> Self {
        Self {
            checkpoints: plan.frameworks.iter().map(|it| it.checkpoint).collect(),
            streams: BTreeMap::new(),
            numbers: BTreeMap::new(),
            over: BTreeSet::new(),
        }
    }

    fn void(&mut self, is_of: impl Fn(&TaskId, &Stream) -> bool) {
        for (task, stream) in &mut self.streams {
            if is_of(task, stream) {
                stream.is_void = true;
            }
        }
    }

    fn void_framework(&mut self, framework: usize) {
        let ids = self
            .numbers
            .iter()
            .filter(|(_, number)| **number == framework);
        self.over.extend(ids.map(|(id, _)| id.clone()));
        let mine = format!("f{framework}-");
        self.void(|task, _| task.as_str().starts_with(&mine));
    }

    /// Returns a description of an update that was accepted but not delivered, or delivered but not
    /// acknowledged.
    pub fn unsettled(&self) -> Option<String> {
        self.streams.iter().find_map(|(task, stream)| {
            if stream.is_void {
                return None;
            }
            let unheard = stream.taken.iter().find(|number| **number > stream.heard);
            if let Some(number) = unheard {
                return Some(format!("update #{number} of {task} was not heard"));
            }
            let missing = (1..=stream.heard).find(|number| !stream.acknowledged.contains(number));
            missing.map(|number| format!("update #{number} of {task} was not acknowledged"))
        })
    }
}

impl Invariant for Updates {
    const NAME: &'static str = "updates";

    fn event(&mut self, _: Duration, event: &Event, found: &mut Findings) {
        match event {
            Event::Accepted(_, _, launches, _) => {
                for (task, agent) in launches {
                    self.streams.entry(task.clone()).or_default().agent_id = Some(agent.clone());
                }
            }
            Event::Launched {
                agent,
                framework,
                task,
                ..
            } => {
                let stream = self.streams.entry(task.clone()).or_default();
                stream.agent = *agent;
                stream.is_void |= self.over.contains(framework);
            }
            Event::Said {
                task,
                sequence,
                state,
                ..
            } => {
                let stream = self.streams.entry(task.clone()).or_default();
                // Executors number their updates from one. The numbers start again if a task is
                // launched twice.
                stream.said.truncate((*sequence as usize).saturating_sub(1));
                stream.said.push(*state);
            }
            Event::Taken { task, sequence, .. } => {
                let stream = self.streams.entry(task.clone()).or_default();
                stream.taken.insert(*sequence);
            }
            Event::Updated(_, update) => {
                let Some(number) = update.sequence else {
                    return;
                };
                let stream = self.streams.entry(update.task.clone()).or_default();
                let said = (number as usize)
                    .checked_sub(1)
                    .and_then(|index| stream.said.get(index));
                // An agent that is drained to be marked as gone reports killed tasks as gone.
                let is_drained = said == Some(&TaskState::TaskKilled)
                    && update.state == TaskState::TaskGoneByOperator
                    && update.reason == Some(Reason::AgentDraining);
                if said != Some(&update.state) && !is_drained {
                    found.say(format!("{update:?} was heard; said was {said:?}"));
                }
                if number > stream.heard + 1 {
                    found.say(format!(
                        "{update:?} was heard; #{} was not heard before",
                        number - 1
                    ));
                }
                if number > 1 && !stream.acknowledged.contains(&(number - 1)) {
                    found.say(format!(
                        "{update:?} was heard before #{} was acknowledged",
                        number - 1
                    ));
                }
                if number < stream.heard {
                    found.say(format!(
                        "{update:?} was heard again after #{}",
                        stream.heard
                    ));
                }
                stream.heard = stream.heard.max(number);
            }
            Event::Acknowledged(_, update) => {
                if let Some(number) = update.sequence {
                    let stream = self.streams.entry(update.task.clone()).or_default();
                    stream.acknowledged.insert(number);
                }
            }
            // An agent that is marked as gone may crash before it has shut down.
            Event::Operated(agent, Some(200)) => {
                self.void(|_, stream| stream.agent_id.as_ref() == Some(agent));
            }
            // The agent was removed from the cluster. The next one has another ID.
            Event::Ended(host, _) => {
                self.void(|_, stream| *host == faults::agent(stream.agent));
            }
            Event::Started(host) | Event::Restarted(host) => {
                let checkpoints = std::mem::take(&mut self.checkpoints);
                self.void(|task, stream| {
                    let is_of = |framework| task.as_str().starts_with(&format!("f{framework}-"));
                    let mut frameworks = checkpoints.iter().enumerate();
                    let survives = frameworks.any(|(number, survives)| *survives && is_of(number));
                    *host == faults::agent(stream.agent) && !survives
                });
                self.checkpoints = checkpoints;
            }
            Event::Subscribed(framework, id) => {
                self.numbers.insert(id.clone(), *framework);
            }
            Event::Refused(framework, _) | Event::Left(framework) => {
                self.void_framework(*framework);
            }
            _ => {}
        }
    }

    fn snapshot(&mut self, _: Duration, snapshot: &Snapshot, _: &mut Findings) {
        // A framework that was disconnected for too long was removed with all its tasks, although
        // it may not have heard of that yet.
        let ended = snapshot.frameworks.completed().values();
        let ended: Vec<_> = ended
            .filter_map(|framework| self.numbers.get(framework.id()))
            .copied()
            .collect();
        for framework in ended {
            self.void_framework(framework);
        }
    }
}
