//! An instance with a volume keeps its place: its CPUs and memory are reserved, so it returns in a
//! full cluster. It gets an empty volume only if the service has none with data to spare, whichever
//! ID their agents have now. The same holds for a job, which reserves only its volume.

use std::time::Duration;

use super::data::may_be_deleted;
use super::{Expectation, Report, Rule};
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::Lasting;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Flaw, Layout};

#[derive(Default)]
pub struct Places {
    /// Time of the export. A restore brings its counts back.
    exported: Duration,
}

/// Returns the number of a service's volumes whose data it should use.
fn kept_volumes(workload: usize, truth: &Truth) -> usize {
    let own = truth
        .volumes
        .iter()
        .filter(|(_, it)| it.workload == workload && it.has_data);
    own.filter(|(id, it)| {
        !it.is_given_up && !truth.is_old_copy(id) && !may_be_deleted(id, it, truth)
    })
    .count()
}

impl Rule for Places {
    fn name(&self) -> &'static str {
        "places"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        if let Event::Fact(Fact::Exported) = event {
            self.exported = truth.now;
        }
        let Event::Fact(Fact::Sent(launch)) = event else {
            return None;
        };
        let (task, workload, id) = (
            &launch.task,
            launch.program.workload,
            launch.volume.as_ref()?,
        );

        if launch.run.is_some() && launch.is_reserved {
            return Some(format!("the job of {task} keeps its CPUs and memory"));
        }
        if launch.run.is_none() && !launch.is_reserved {
            return Some(format!("the CPUs or the memory of {task} are not reserved"));
        }
        let volume = &truth.volumes[id];
        let wishes = truth.wishes_since(workload, truth.horizon());
        let is_lost = wishes
            .first()
            .is_some_and(|it| Some(it.asked) < truth.restored);
        let wishes = if is_lost {
            truth.wishes_since(workload, self.exported.min(truth.horizon()))
        } else {
            wishes
        };
        let count = wishes.iter().filter_map(|it| it.count).max()? as usize;
        // `moves.rs` judges the launches on copies.
        let is_new =
            volume.first_sent == truth.now && !volume.has_data && !truth.copies.contains_key(id);
        let kept = kept_volumes(workload, truth);
        let is_needless = |count: usize| is_new && count > 0 && kept >= count;
        let is_late = !is_needless(count) && truth.count(workload).is_some_and(is_needless);
        let excuses = [
            (is_late, "the launch may follow an earlier count"),
            (
                is_needless(count) && truth.is_put_back_invisible(),
                "no task reveals that an older file was put back",
            ),
        ];
        (truth.judges("places", &excuses) && is_needless(count))
            .then(|| format!("{task} gets the empty {id}, despite {:?}", truth.volumes))
    }

    fn unmet(&self, expectation: &Expectation, _: &Report, truth: &Truth) -> Option<String> {
        expectation
            .despite
            .filter(|it| *it == Lasting::FullCluster)?;
        let workloads = &truth.plan.workloads;
        let workload = workloads
            .iter()
            .position(|it| it.layout() == Some(Layout::Volumes))?;
        let count = truth.count(workload)?;
        let excuses = [(
            truth.was_removed_since(workload, Duration::ZERO),
            "a removal has ended the reservations",
        )];
        // A program that hangs never serves, and the job before its repair may find no room.
        let is_back =
            |it: &&Task| it.serves() || (it.runs() && it.launch.program.flaw == Flaw::Hangs);
        let back = truth.tasks_of(workload).filter(is_back).count();
        (truth.judges("places", &excuses) && back < count.min(kept_volumes(workload, truth)))
            .then(|| truth.describe(workload))
    }
}
