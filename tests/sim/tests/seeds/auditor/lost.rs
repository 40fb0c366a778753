//! Checks that no task is lost silently: the framework always learns how a launched task ended, or
//! that its state is unknown.

use std::collections::BTreeMap;
use std::time::Duration;

use messages::v1::TaskState;
use model::ids::TaskId;
use model::task_state::TaskStateExt as _;

use super::{Findings, Invariant};
use crate::events::Event;

#[derive(Default)]
pub struct Lost {
    /// Launched tasks with their framework and the last state it received.
    open: BTreeMap<TaskId, (usize, TaskState)>,
}

impl Lost {
    /// Returns a description of a task whose end was never reported, once the cluster is at rest.
    pub fn unsettled(&self) -> Option<String> {
        let mut open = self.open.iter();
        // The agent of an unreachable task may never return. Partition-aware frameworks are
        // notified of that.
        let lost = open.find(|(_, (_, last))| *last != TaskState::TaskUnreachable);
        lost.map(|(task, (framework, last))| {
            let last = last.as_str_name();
            format!("framework {framework} asked for {task}, and heard no more than {last}")
        })
    }
}

impl Invariant for Lost {
    const NAME: &'static str = "lost";

    fn event(&mut self, _: Duration, event: &Event, _: &mut Findings) {
        match event {
            Event::Accepted(framework, _, tasks, _) => {
                for (task, _) in tasks {
                    let open = (*framework, TaskState::TaskStaging);
                    self.open.insert(task.clone(), open);
                }
            }
            Event::Updated(_, update) => {
                let state = update.state;
                if state.is_terminal() || state == TaskState::TaskUnknown {
                    self.open.remove(&update.task);
                } else if let Some((_, last)) = self.open.get_mut(&update.task) {
                    *last = state;
                }
            }
            // The framework has been removed with all its tasks.
            Event::Left(framework) | Event::Refused(framework, _) => {
                self.open.retain(|_, (of, _)| of != framework);
            }
            _ => {}
        }
    }
}
