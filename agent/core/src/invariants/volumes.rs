//! Steps and invariants for operations: no volume is lost, erased in use, or used before it exists.

use std::collections::BTreeSet;
use std::path::PathBuf;

use messages::internal::UpdateOperationStatusMessage;
use messages::protocol::AgentToMaster;
use proptest::prelude::*;

use super::name;
use crate::agent::Agent;
use crate::effect::{Effect, VolumeFolder};
use crate::input::Input;
use crate::operation::paths;
use crate::state::ExecutorPhase;
use crate::testing::World;
use crate::testing::operations::{
    create, destroy, reserve, reserved, task_with, unreserve, volume,
};
use crate::timer::Timer;

/// A step of a random script. Small numbers select volumes and tasks.
#[derive(Debug, Clone)]
pub(super) enum Step {
    /// Reserves a disk, and creates a volume on it.
    Create(u8),
    Destroy(u8),
    Unreserve,
    Run(u8, u8),
    /// Completes the creation of folders, with or without success.
    Created(bool),
    /// Completes the erasure of folders, or deletes only a part of their data.
    Erased(bool),
    Acknowledge,
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    let id = 0u8..2;
    prop_oneof![
        3 => id.clone().prop_map(Step::Create),
        2 => id.clone().prop_map(Step::Destroy),
        1 => Just(Step::Unreserve),
        3 => (0u8..4, id).prop_map(|(task, volume)| Step::Run(task, volume)),
        4 => prop::bool::weighted(0.9).prop_map(Step::Created),
        2 => prop::bool::weighted(0.7).prop_map(Step::Erased),
        2 => Just(Step::Acknowledge),
    ]
}

/// The simulated disk, and the master's side of operations.
#[derive(Default)]
pub(super) struct Disk {
    folders: BTreeSet<PathBuf>,
    /// The folders that have lost a part of their data, or may have.
    damaged: BTreeSet<PathBuf>,
    creating: Option<Vec<VolumeFolder>>,
    erasing: Option<Vec<VolumeFolder>>,
    sent: Vec<UpdateOperationStatusMessage>,
    operations: u8,
}

impl Disk {
    pub(super) fn take(&mut self, world: &mut World, step: Step) {
        let disk = || reserved("disk:10", &["web"]);
        let numbered = |number| volume(&name(number), 10);
        let mut apply = |operation| {
            self.operations = self.operations.wrapping_add(1);
            world.apply(self.operations, operation);
        };
        match step {
            Step::Create(number) => {
                apply(reserve(disk()));
                apply(create(numbered(number)));
            }
            Step::Destroy(number) => apply(destroy(numbered(number))),
            Step::Unreserve => apply(unreserve(disk())),
            Step::Run(task, number) => world.run(task_with(&name(task), numbered(number))),
            Step::Created(succeeds) => self.created(world, succeeds),
            Step::Erased(succeeds) => self.erased(world, succeeds),
            Step::Acknowledge => {
                if let Some(update) = self.sent.pop() {
                    world.acknowledge_operation(&update);
                }
            }
        }
    }

    fn created(&mut self, world: &mut World, succeeds: bool) {
        if let Some(folders) = self.creating.take() {
            let created = folders.into_iter().filter(|_| succeeds);
            self.folders.extend(created.map(|it| it.path));
            world.input(Input::VolumesChanged(result(succeeds)));
        }
    }

    fn erased(&mut self, world: &mut World, succeeds: bool) {
        if let Some(folders) = self.erasing.take() {
            for folder in folders.iter().filter(|_| succeeds) {
                self.folders.remove(&folder.path);
                self.damaged.remove(&folder.path);
            }
            world.input(Input::VolumesErased(result(succeeds)));
            world.timer(Timer::ErasureRetry);
        }
    }

    /// Abandons the work on the disk, because the agent is killed.
    pub(super) fn interrupt(&mut self) {
        (self.creating, self.erasing) = (None, None);
    }

    /// Returns a step that the agent waits for.
    pub(super) fn next_step(&self) -> Option<Step> {
        (self.creating.as_ref().map(|_| Step::Created(true)))
            .or(self.erasing.as_ref().map(|_| Step::Erased(true)))
            .or(self.sent.last().map(|_| Step::Acknowledge))
    }

    pub(super) fn observe(&mut self, agent: &Agent, effect: &Effect) {
        match effect {
            Effect::CreateVolumes(folders) => {
                assert_eq!(
                    self.creating.replace(folders.clone()),
                    None,
                    "one at a time"
                );
            }
            Effect::EraseVolumes(folders) => {
                assert_eq!(self.erasing.replace(folders.clone()), None, "one at a time");
                self.damaged
                    .extend(folders.iter().map(|it| it.path.clone()));
            }
            Effect::LaunchContainer(launch) => {
                let needed = paths(&agent.config.work_dir, &launch.resources);
                assert!(needed.is_subset(&self.folders), "a volume without a folder");
                assert!(needed.is_disjoint(&self.damaged), "a damaged volume");
            }
            Effect::Master { message, .. } => {
                if let AgentToMaster::OperationStatus(update) = &**message {
                    self.sent.push(update.clone());
                }
            }
            _ => {}
        }
    }

    pub(super) fn check(&self, agent: &Agent) {
        let (work_dir, total) = (&agent.config.work_dir, &agent.state.total);
        let volumes = paths(work_dir, &agent.queue.base);
        assert!(volumes.is_disjoint(&self.damaged), "a damaged volume");
        let destroyed = agent.queue.erasures.operations().flat_map(|it| &it.folders);
        let destroyed: BTreeSet<_> = destroyed.map(|it| it.path.clone()).collect();
        assert_eq!(&volumes | &destroyed, self.folders);
        assert_eq!(*total, agent.expected_total());
        assert_eq!(total.quantities(), agent.config.resources.quantities());
        if let Some(erased) = &self.erasing {
            let executors = agent.state.executors();
            for executor in executors.filter(|it| it.phase != ExecutorPhase::Terminated) {
                let used = paths(work_dir, &executor.allocated);
                assert!(
                    erased.iter().all(|it| !used.contains(&it.path)),
                    "erased in use"
                );
            }
        }
    }
}

fn result(succeeds: bool) -> Result<(), String> {
    succeeds.then_some(()).ok_or("made up".to_owned())
}
