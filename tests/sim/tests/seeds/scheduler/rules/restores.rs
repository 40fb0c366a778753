//! An older state is a lost state. The tasks that it doesn't know run on, and nothing starts in their place. The other
//! rules go on, too: `requests` sees to their ports, and `waits` to their adoption.

use std::collections::BTreeMap;

use super::Rule;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::truth::Truth;

#[derive(Default)]
pub struct Restores {
    /// The count of each service that was complete at the export. From the restore on, the greater of that one and the
    /// present one, if it was complete then, too.
    counts: BTreeMap<usize, usize>,
}

fn count_at_rest(workload: usize, truth: &Truth) -> Option<usize> {
    (truth.service(workload).is_some() && truth.is_complete(workload))
        .then(|| truth.count(workload).unwrap_or(0))
}

impl Rule for Restores {
    fn name(&self) -> &'static str {
        "restores"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Exported) => {
                let all = 0..truth.wishes.len();
                self.counts =
                    (all.filter_map(|it| Some((it, count_at_rest(it, truth)?)))).collect();
                None
            }
            Event::Fact(Fact::Restored) => {
                self.counts.retain(|workload, count| {
                    let present = count_at_rest(*workload, truth);
                    *count = present.unwrap_or(0).max(*count);
                    present.is_some()
                });
                let unknown = truth
                    .tasks
                    .values()
                    .filter(|it| it.runs() && Some(it.sent) > truth.exported);
                for task in unknown.filter(|it| it.launch.run.is_none()) {
                    truth.judges("restores", self.counts.contains_key(&task.workload()));
                }
                None
            }
            Event::Fact(Fact::KillSent(id)) => {
                let victim = &truth.tasks[id];
                self.counts.get(&victim.workload())?;
                let was_unknown = (truth.exported?..truth.restored?).contains(&victim.sent);
                // The restored state may have started others, if it wanted more.
                let others = truth.tasks_of(victim.workload()).filter(|it| it.serves());
                let like = others.filter(|it| it.launch.program == victim.launch.program);
                (was_unknown
                    && victim.lost.is_none()
                    && like.count() < truth.count(victim.workload())?)
                .then(|| format!("{id} is newer than the restored state, and was stopped"))
            }
            Event::Fact(Fact::Sent(launch)) => {
                let workload = launch.program.workload;
                let allowed = *self
                    .counts
                    .get(&workload)
                    .filter(|_| truth.restored.is_some())?;
                let stays = truth
                    .tasks_of(workload)
                    .filter(|it| it.runs() || Some(it.sent) > truth.restored)
                    .filter(|it| it.killed.or(it.ending).is_none());
                // A rollout may then replace what the restored state has started.
                let mut later = truth
                    .tasks_of(workload)
                    .filter(|it| Some(it.sent) > truth.restored);
                let has_old = later.any(|it| it.launch.program != launch.program);
                (stays.count() > allowed && !has_old).then(|| {
                    format!(
                        "{} is one too many: {}",
                        launch.task,
                        truth.describe(workload)
                    )
                })
            }
            _ => None,
        }
    }
}
