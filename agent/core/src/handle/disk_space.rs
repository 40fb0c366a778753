//! A disk that runs out of space: the agent cleans up, evicts the container that is to blame, and refuses
//! launches. It never touches a volume.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use extensions::ends::{Details, Limit};
use extensions::task::is_one_off;
use messages::v1::task_status::Reason;
use messages::v1::{TaskInfo, TaskState};
use model::ids::ContainerId;
use model::resources::{Resource, Resources};

use crate::agent::Agent;
use crate::disk_reserve::{DiskAmount, DiskSpace, Footprint, Occupant, Pressure};
use crate::effect::Effect;
use crate::gc::SandboxPath;
use crate::handle::admission::Refusal;
use crate::limits::{
    CLEANUP_TIMEOUT, IMAGE_PRUNE_INTERVAL, LOW_DISK_SANDBOX_AGE, MAX_SPACE_CHECK_INTERVAL,
};
use crate::state::{Executor, ExecutorPhase, PendingTermination};
use crate::timer::Timer;
use crate::turn::Turn;

const MEGABYTE: u64 = 1 << 20;

/// The work that frees space without ending a task.
#[derive(Debug, Default)]
pub(crate) struct Cleanup {
    is_pruning_images: bool,
    /// Time from which images may be pruned again.
    next_prune: Duration,
    /// Time since which a cleanup has been under way.
    busy_since: Option<Duration>,
    /// Ended containers whose sandboxes were removed before their last updates were acknowledged.
    removed_early: BTreeSet<ContainerId>,
}

impl Cleanup {
    pub(crate) const fn images_pruned(&mut self) {
        self.is_pruning_images = false;
    }
}

impl Agent {
    /// Checks the free space, if there is a reserve, or while kept results leave too little.
    pub(crate) fn check_space(&self, turn: &mut Turn<'_, '_>) {
        if self.config.disk_reserve_bytes > 0 || self.results_lack_room() {
            let ballast_bytes = self.reserve.ballast();
            turn.push(Effect::CheckSpace { ballast_bytes });
        }
    }

    pub(crate) fn space_checked(
        &mut self,
        turn: &mut Turn<'_, '_>,
        space: Result<DiskSpace, String>,
    ) {
        match space {
            Ok(space) => self.reserve.observe(space),
            Err(error) => {
                tracing::error!("Cannot check the free disk space: {error}");
                return turn.set_timer(Timer::SpaceCheck, MAX_SPACE_CHECK_INTERVAL);
            }
        }
        turn.set_timer(Timer::SpaceCheck, self.reserve.check_interval());
        let pressure = self.reserve.pressure();
        match (self.state.has_disk_pressure, pressure == Pressure::High) {
            (false, true) => {
                tracing::warn!("Refusing new tasks: {}", self.shortage());
                self.cleanup.next_prune = Duration::ZERO;
            }
            (true, false) => tracing::info!("Accepting tasks again: the disk has room"),
            _ => {}
        }
        self.state.has_disk_pressure = pressure == Pressure::High;
        // Until then, the containers and their images are unknown.
        if self.state.recovery_time.is_none() {
            return;
        }
        // Without a reserve too, all else goes before kept results.
        let pressure = if self.results_lack_room() {
            Pressure::High
        } else {
            pressure
        };
        self.clean_up(turn, pressure);
        let is_clean = self.is_clean(turn.env.now);
        if self.reserve.needs_measurement(is_clean) {
            let containers = self.containers.keys().cloned().collect();
            turn.push(Effect::MeasureContainers(containers));
        } else if is_clean {
            self.review_result_space(turn);
        }
    }

    /// Removes old sandboxes and unused images.
    fn clean_up(&mut self, turn: &mut Turn<'_, '_>, pressure: Pressure) {
        let (now, delay) = (turn.env.now, self.config.gc_delay);
        match pressure {
            Pressure::None => return,
            Pressure::Low => self
                .gc
                .prune(delay.saturating_sub(LOW_DISK_SANDBOX_AGE), now),
            Pressure::High => {
                self.gc.prune(delay, now);
                self.remove_unacknowledged_sandboxes();
            }
        }
        if !self.cleanup.is_pruning_images && now >= self.cleanup.next_prune {
            self.cleanup.is_pruning_images = true;
            self.cleanup.next_prune = now + IMAGE_PRUNE_INTERVAL;
            turn.push(Effect::PruneImages);
        }
    }

    /// Removes the sandboxes of ended executors that wait for acknowledgements. If the disk is a server's, none may
    /// come until it has room.
    fn remove_unacknowledged_sandboxes(&mut self) {
        let removed = std::mem::take(&mut self.cleanup.removed_early);
        let has_ended = |it: &&Executor| it.phase == ExecutorPhase::Terminated;
        for executor in self.state.executors().filter(has_ended) {
            let container = executor.container_id.clone();
            if !removed.contains(&container) {
                let (framework, id) = (executor.framework_id.clone(), executor.id.clone());
                self.gc
                    .remove_soon(SandboxPath::Run(framework, id, container.clone()));
            }
            self.cleanup.removed_early.insert(container);
        }
    }

    /// Returns whether no removal or eviction is about to free space. One that hangs doesn't count for long.
    fn is_clean(&mut self, now: Duration) -> bool {
        let is_freeing = |it: &Executor| {
            let is_removed = self.cleanup.removed_early.contains(&it.container_id);
            (is_evicted(it) || it.phase == ExecutorPhase::Terminated) && !is_removed
        };
        let is_busy = (self.state.has_disk_pressure || self.results_lack_room())
            && (self.cleanup.is_pruning_images
                || self.gc.is_busy()
                || self.state.executors().any(is_freeing));
        let since = self.cleanup.busy_since.unwrap_or(now);
        self.cleanup.busy_since = is_busy.then_some(since);
        !is_busy || now >= since + CLEANUP_TIMEOUT
    }

    /// Evicts the container that is to blame for a full disk, if there is one.
    pub(crate) fn containers_measured(
        &mut self,
        turn: &mut Turn<'_, '_>,
        footprints: &BTreeMap<ContainerId, Footprint>,
        space: Result<DiskSpace, String>,
    ) {
        // The next check reports the error.
        let Ok(space) = space else {
            return self.reserve.cancel_measurement();
        };
        let occupant = |(id, used): (&ContainerId, &Footprint)| {
            let (framework, executor) = self.containers.get(id)?;
            let executor = self.executor(framework, executor);
            let requested = &executor.filter(|it| !is_evicted(it))?.allocated;
            let occupant = Occupant {
                used: *used,
                sandbox_bytes: disk_bytes(requested, |it| !it.is_persistent_volume()),
                volume_bytes: disk_bytes(requested, Resource::is_persistent_volume),
            };
            Some((id.clone(), occupant))
        };
        let occupants = footprints.iter().filter_map(occupant).collect();
        if self.config.disk_reserve_bytes == 0 {
            return self.review_occupants(turn, &space, &occupants);
        }
        let is_clean = self.is_clean(turn.env.now);
        if let Some((id, occupant)) = self.reserve.judge(space, occupants, is_clean) {
            self.evict(turn, &id, &occupant);
        }
    }

    fn evict(&mut self, turn: &mut Turn<'_, '_>, id: &ContainerId, occupant: &Occupant) {
        let space = self.reserve.space();
        let (shortage, usage) = (self.shortage(), describe(occupant, &space));
        let message = format!("Evicted, because {shortage}. {usage}");
        let Some((framework_id, executor_id)) = self.owner_of(id) else {
            return;
        };
        let Some(executor) = self.executor_mut(&framework_id, &executor_id) else {
            return;
        };
        tracing::warn!(executor = %executor_id, framework = %framework_id, "{message}");
        let termination = PendingTermination {
            state: TaskState::TaskFailed,
            reason: Reason::ContainerLimitationDisk,
            message,
        };
        // Files that are not to blame stay for the task's next start.
        let (used, lacks_inodes) = (occupant.used, space.lacks_inodes());
        let size = |it: DiskAmount| if lacks_inodes { it.inodes } else { it.bytes };
        if size(used.sandbox) > size(used.volumes) {
            turn.push(Effect::DiscardFiles(id.clone()));
        }
        executor.destroy(turn, termination);
        self.lose_sandbox(&framework_id, &executor_id);
        self.state.counters.executors_evicted += 1;
        self.cleanup.busy_since = None;
    }

    /// Refuses launches while the reserve is short. Otherwise a task that was evicted for its volume would
    /// take a bit more of the reserve at each restart. A person's one-off task starts, since it may free space.
    pub(crate) fn check_room(&self, tasks: &[TaskInfo]) -> Result<(), Refusal> {
        if !self.state.has_disk_pressure || tasks.iter().all(|it| is_one_off(it.labels.as_ref())) {
            return Ok(());
        }
        // Schedulers up to release 1.14 know a full disk by the system's words for it.
        let message = format!("No space left on device: {}", self.shortage());
        Err(Refusal::dropped(Reason::ContainerLaunchFailed, message)
            .with(Details::of_limit(Limit::AgentDisk)))
    }

    fn shortage(&self) -> String {
        let space = self.reserve.space();
        if space.lacks_inodes() {
            let (free, total) = (space.available.inodes, space.total.inodes);
            return format!("the agent's disk has only {free} of {total} inodes free");
        }
        format!(
            "the agent's disk has {} MB free, and must keep {} MB (--disk_reserve)",
            space.available.bytes / MEGABYTE,
            self.reserve.bytes() / MEGABYTE
        )
    }
}

pub(super) fn is_evicted(executor: &Executor) -> bool {
    let termination = executor.pending_termination.as_ref();
    termination.is_some_and(|it| it.reason == Reason::ContainerLimitationDisk)
}

fn disk_bytes(resources: &Resources, is_wanted: impl Fn(&Resource) -> bool) -> u64 {
    (resources.filter(is_wanted).disk().to_f64() * MEGABYTE as f64) as u64
}

/// Tells the user what an evicted container had on the disk.
fn describe(occupant: &Occupant, space: &DiskSpace) -> String {
    let part = |used: DiskAmount, requested: Option<u64>| {
        if space.lacks_inodes() {
            return format!("{} files", used.inodes);
        }
        let requested = requested.map(|it| format!(" ({} MB requested)", it / MEGABYTE));
        format!(
            "{} MB{}",
            used.bytes / MEGABYTE,
            requested.unwrap_or_default()
        )
    };
    let sandbox = part(occupant.used.sandbox, Some(occupant.sandbox_bytes));
    let mut text = format!("The task's sandbox had {sandbox}, and is removed");
    if occupant.volume_bytes > 0 {
        let are_sized = occupant.used.without_size == DiskAmount::default();
        let requested = are_sized.then_some(occupant.volume_bytes);
        let volumes = part(occupant.used.volumes, requested);
        text += &format!(". Its volumes have {volumes}, and are kept");
    }
    text
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::testing::{World, command_task, config};
    use crate::{Config, Input};

    fn guarded() -> World {
        World::registered_with(Config {
            disk_reserve_bytes: 100 * MEGABYTE,
            ..config()
        })
    }

    const fn megabytes(count: u64) -> DiskAmount {
        DiskAmount {
            bytes: count * MEGABYTE,
            inodes: 0,
        }
    }

    const fn space(free: u64) -> DiskSpace {
        DiskSpace {
            total: megabytes(10_000),
            available: megabytes(free),
        }
    }

    /// Reports the free megabytes, and those in sandboxes if the agent asks. Returns the removals that it begins.
    fn check(world: &mut World, free: u64, sandboxes: &[(&ContainerId, u64)]) -> Vec<PathBuf> {
        world.take();
        world.input(Input::DiskSpace(Ok(space(free))));
        let measures = |it: &Effect| matches!(it, Effect::MeasureContainers(_));
        if world.effects.iter().any(measures) {
            let footprint = |(id, size): &(&ContainerId, u64)| {
                let (sandbox, volumes) = (megabytes(*size), megabytes(0));
                (
                    (*id).clone(),
                    Footprint {
                        sandbox,
                        volumes,
                        ..Footprint::default()
                    },
                )
            };
            world.input(Input::ContainersMeasured {
                footprints: sandboxes.iter().map(footprint).collect(),
                space: Ok(space(free)),
            });
        }
        let removal = |effect: &Effect| match effect {
            Effect::RemovePath(path) => Some(path.clone()),
            _ => None,
        };
        world.effects.iter().filter_map(removal).collect()
    }

    fn end_task(world: &mut World, name: &str) {
        let container = world.running_command_task(name);
        world.take();
        world.exited(container, Default::default());
        let update = world.only_update();
        world.acknowledge_sent(&update);
    }

    #[test]
    fn the_cleanup_comes_first_and_the_offenders_sandbox_goes_without_an_acknowledgement() {
        let mut world = guarded();
        let (hog, other) = (
            world.running_command_task("hog"),
            world.running_command_task("other"),
        );
        end_task(&mut world, "old");
        let sandboxes = [(&hog, 6000), (&other, 3000)];
        let removals = check(&mut world, 90, &sandboxes);
        assert!(!removals.is_empty() && !world.destroyed(&hog));
        for path in removals {
            let result = Ok(());
            world.input(Input::PathRemoved { path, result });
        }
        check(&mut world, 95, &sandboxes);
        assert!(!world.destroyed(&hog), "images are being pruned");
        world.input(Input::ImagesPruned);
        check(&mut world, 95, &sandboxes);
        assert!(world.destroyed(&hog));
        check(&mut world, 95, &sandboxes);
        assert!(!world.destroyed(&hog) && !world.destroyed(&other));

        let sandbox = world.executor("hog").directory.clone();
        world.exited(hog.clone(), Default::default());
        let status = world.only_update().status;
        assert_eq!(status.state(), TaskState::TaskFailed);
        assert_eq!(status.reason(), Reason::ContainerLimitationDisk);
        let message = status.message();
        assert!(
            message.contains("has 95 MB free") && message.contains("had 6000 MB"),
            "{message}"
        );
        assert_eq!(check(&mut world, 95, &sandboxes), [sandbox]);
        assert!(check(&mut world, 95, &sandboxes).is_empty());
        assert!(!world.destroyed(&other));
        assert_eq!(world.agent.state.counters.executors_evicted, 1);
    }

    #[test]
    fn a_cleanup_that_hangs_does_not_protect_an_offender() {
        let mut world = guarded();
        let hog = world.running_command_task("hog");
        check(&mut world, 90, &[(&hog, 6000)]);
        assert!(!world.destroyed(&hog));
        world.now += CLEANUP_TIMEOUT;
        check(&mut world, 90, &[(&hog, 6000)]);
        assert!(world.destroyed(&hog));
    }

    #[test]
    fn a_low_disk_keeps_recent_sandboxes() {
        let mut world = guarded();
        end_task(&mut world, "old");
        assert!(check(&mut world, 150, &[]).is_empty());
        let prunes = |it: &Effect| matches!(it, Effect::PruneImages);
        assert!(world.effects.iter().any(prunes));
        world.now += LOW_DISK_SANDBOX_AGE;
        assert!(check(&mut world, 200, &[]).is_empty());
        assert!(!check(&mut world, 150, &[]).is_empty());
    }

    #[test]
    fn launches_are_refused_until_there_is_room() {
        let mut world = guarded();
        check(&mut world, 99, &[]);
        world.run(command_task("early", "true"));
        assert!(world.launches().is_empty());
        let status = world.only_update().status;
        assert!(status.message().starts_with("No space left on device"));
        let mut cleaner = command_task("cleaner", "true");
        extensions::task::mark_one_off(&mut cleaner.labels);
        world.run(cleaner);
        assert_eq!(world.launches().len(), 1);
        check(&mut world, 100, &[]);
        world.run(command_task("late", "true"));
        assert_eq!(world.launches().len(), 1);
    }
}
