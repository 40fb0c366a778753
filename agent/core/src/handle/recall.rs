//! The launches that the agent remembers, so that a scheduler whose state was restored repeats no run.

use std::collections::BTreeMap;

use extensions::launches::{Memory, Recall};
use messages::{internal, v1};
use model::ids::{FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use runtime_core::{Pid, Time};

use crate::agent::Agent;
use crate::checkpoint::{Key, Record, Records};
use crate::effect::Effect;
use crate::turn::Turn;

impl Agent {
    /// Takes the remembered launches out of the records of a former agent.
    pub(crate) fn restore_launches(&mut self, records: &mut Records, now: Time) {
        let complete_since = match records.get(&Key::Agent) {
            Some(Record::Agent(former)) => former.remembers_since.unwrap_or(millis(now)),
            _ => 0,
        };
        let mut launches = BTreeMap::new();
        for entry in records.extract_if(.., |key, _| matches!(key, Key::Launch(_))) {
            if let (Key::Launch(slot), Record::Launch(launch)) = entry {
                launches.insert(slot, *launch);
            }
        }
        self.launches = Memory::new(launches, complete_since);
    }

    pub(crate) fn remember_start(
        &mut self,
        framework: &FrameworkId,
        task: &v1::TaskInfo,
        now: Time,
    ) {
        self.launches.record_start(framework, task, millis(now));
    }

    pub(crate) fn remember_end(&mut self, update: &internal::StatusUpdate) {
        if self.launches.slot_count() > 0 && update.status.state().is_terminal() {
            self.launches
                .record_end(&(&update.framework_id).into(), &update.status);
        }
    }

    pub(crate) fn recall(&self, turn: &mut Turn<'_, '_>, scheduler: Pid, request: &Recall) {
        let framework = self.framework(&request.framework);
        let exists = |task: &TaskId| {
            framework.is_some_and(|framework| {
                !framework
                    .known_tasks([&task.to_proto()].into_iter())
                    .is_empty()
            })
        };
        turn.push(Effect::Recalled(
            scheduler,
            self.launches.recall(request, exists),
        ));
    }
}

fn millis(time: Time) -> u64 {
    time.nanoseconds() / 1_000_000
}
