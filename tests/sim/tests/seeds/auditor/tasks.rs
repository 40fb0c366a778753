//! Checks that a task is started only once, and only if it was launched, and that its final state
//! does not change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::TaskState;
use model::ids::TaskId;

use super::{Findings, Invariant};
use crate::events::{Event, Update};
use crate::scheduler::Fact;

#[derive(Default)]
pub struct Tasks {
    asked: BTreeSet<TaskId>,
    /// The tasks that a restored scheduler doesn't know. If it launches one of these IDs, its rule `restores` judges that.
    forgotten: BTreeSet<TaskId>,
    launched: BTreeMap<TaskId, String>,
    ended: BTreeMap<TaskId, Update>,
}

/// Returns whether no other state can follow. A lost task may still be running beyond a network
/// partition.
fn is_final(state: TaskState) -> bool {
    use TaskState::{TaskError, TaskFailed, TaskFinished, TaskKilled};
    matches!(state, TaskFinished | TaskFailed | TaskKilled | TaskError)
}

impl Invariant for Tasks {
    const NAME: &'static str = "tasks";

    fn event(&mut self, _: Duration, event: &Event, found: &mut Findings) {
        match event {
            Event::Accepted(_, _, tasks, _) => {
                for (task, _) in tasks {
                    self.asked.insert(task.clone());
                    if self.launched.contains_key(task) && self.forgotten.remove(task) {
                        self.launched.remove(task);
                        self.ended.remove(task);
                    }
                }
            }
            Event::Fact(Fact::Forgotten(task)) => _ = self.forgotten.insert(task.clone()),
            Event::Launched {
                container, task, ..
            } => {
                if !self.asked.contains(task) {
                    found.say(format!("{task} was started; nobody asked for it"));
                }
                if let Some(other) = self.launched.insert(task.clone(), container.clone()) {
                    found.say(format!(
                        "{task} was started in {container}, and before in {other}"
                    ));
                }
            }
            Event::Updated(_, update) => {
                if let Some(end) = self.ended.get(&update.task)
                    && end.state != update.state
                {
                    found.say(format!("{update:?} was heard after {end:?}"));
                } else if is_final(update.state) {
                    self.ended.insert(update.task.clone(), update.clone());
                }
            }
            _ => {}
        }
    }
}
