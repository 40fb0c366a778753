//! A move loses no write. A task gets a copy only if that is whole, and no task has had the original since the copy
//! began. Once the move is confirmed, no task gets the original, and the copy is not deleted.

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::BACKUP;
use crate::scheduler::truth::{CopyStage, Task, Truth};

pub struct Moves;

impl Rule for Moves {
    fn name(&self) -> &'static str {
        "moves"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Launched { task, .. } => {
                let task = truth.tasks.get(task)?;
                task.launch
                    .volumes()
                    .find_map(|it| check_start(task, it, truth))
            }
            Event::Fact(Fact::Copying(from, _)) => {
                let mut tasks = truth.tasks.values();
                let user = tasks.find(|it| it.runs() && it.launch.mounts(from));
                let is_gone = user.is_some_and(|task| truth.gone.contains(&task.launch.agent_id));
                let limits = [(is_gone, Limit::GivenUp)];
                let user = truth
                    .violates("moves", user.is_some(), &limits)
                    .then_some(user)??;
                Some(format!("{} runs, and is called stopped", user.launch.task))
            }
            Event::Fact(Fact::Filled(id, _)) => {
                let user = truth
                    .tasks
                    .values()
                    .find(|it| it.runs() && it.launch.mounts(id));
                truth.count_judged("moves");
                Some(format!(
                    "{id} got an archive's data while {} runs on it",
                    user?.launch.task
                ))
            }
            Event::VolumeDeleted(_, id) => {
                let copy = truth.copies.get(id)?;
                truth.count_judged("moves");
                let is_asked =
                    truth.plan.has_group_volumes && truth.was_removed_since(BACKUP, copy.began);
                (copy.stage == CopyStage::Confirmed && !is_asked)
                    .then(|| format!("the finished copy {id} was deleted"))
            }
            _ => None,
        }
    }
}

fn check_start(task: &Task, volume: &str, truth: &Truth) -> Option<String> {
    let id = &task.launch.task;
    let mut later = truth.copies.iter().filter(|(_, it)| it.from == volume);
    let is_in_force = |copy: &str| truth.volumes.get(copy).is_some_and(|it| it.has_data);
    if let Some((copy, _)) =
        later.find(|(id, it)| it.stage == CopyStage::Confirmed || is_in_force(id))
    {
        return Some(format!(
            "{id} has started on {volume}, whose data has moved to {copy}"
        ));
    }
    let copy = truth.copies.get(volume)?;
    truth.count_judged("moves");
    if copy.stage == CopyStage::Partial {
        return Some(format!("{id} has started on the unfinished copy {volume}"));
    }
    let mut originals = truth
        .tasks
        .values()
        .filter(|it| it.launch.mounts(&copy.from));
    let writer = originals.find(|it| it.started > Some(copy.began))?;
    Some(format!(
        "{id} lacks what {} has written",
        writer.launch.task
    ))
}
