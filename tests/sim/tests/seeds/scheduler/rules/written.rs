//! A service with `revert: unless-written` whose new version has started on a volume is not reverted by itself.

use std::collections::BTreeMap;

use super::Rule;
use crate::events::Event;
use crate::scheduler::facts::Change;
use crate::scheduler::truth::Truth;
use crate::scheduler::workloads::Program;

#[derive(Default)]
pub struct Written {
    /// The latest program of each service that has started on a volume.
    writers: BTreeMap<usize, Program>,
}

impl Rule for Written {
    fn name(&self) -> &'static str {
        "written"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        let Event::Launched { task, .. } = event else {
            return None;
        };
        let launch = &truth.tasks.get(task)?.launch;
        let (program, wishes) = (launch.program, &truth.wishes[launch.program.workload]);
        launch.image.as_ref().and(launch.volumes().next())?;
        // Such versions share their data anyway.
        if truth.plan.starts_first(program.workload) {
            return None;
        }
        let writer = self.writers.insert(program.workload, program)?;
        let mut since = wishes.iter().skip_while(|it| it.program() != Some(writer));
        let is_asked_for =
            since.any(|it| it.change == Change::Rollback || it.program() == Some(program));
        truth.count_judged("written");
        (program.generation < writer.generation && !is_asked_for).then(|| {
            format!(
                "{} starts '{program}' on the data of '{writer}'",
                launch.task
            )
        })
    }
}
