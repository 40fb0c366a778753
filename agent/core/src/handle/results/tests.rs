use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::*;
use crate::testing::{World, command_task, config, framework_id, uuid};
use crate::{Config, Footprint, Input, Timer};

const MB: u64 = 1 << 20;

fn marked(id: &str, batch: u64) -> v1::TaskInfo {
    let mut task = command_task(id, "true");
    let mark = Mark {
        scheduler: "main".to_owned(),
        batch: BatchId(batch),
        launch: 7,
    };
    mark.add_to(&mut task.labels);
    task
}

fn start(world: &mut World, task: v1::TaskInfo) -> ContainerId {
    let id = task.task_id.value.clone();
    world.run(task);
    let container = world.launched(&id);
    world.subscribe(&id);
    world.take();
    container
}

/// Runs a task until its end is acknowledged. Returns its sandbox.
fn complete(world: &mut World, task: v1::TaskInfo) -> PathBuf {
    let id = task.task_id.value.clone();
    let container = start(world, task);
    let sandbox = world.executor(&id).directory.clone();
    world.exited(container, Default::default());
    let update = world.only_update();
    world.acknowledge_sent(&update);
    sandbox
}

const fn megabytes(count: u64) -> DiskAmount {
    DiskAmount {
        bytes: count * MB,
        inodes: 0,
    }
}

const fn space(free: u64) -> DiskSpace {
    DiskSpace {
        total: megabytes(10_000),
        available: megabytes(free),
    }
}

/// Carries out the effects on a disk with `free` megabytes, and sandboxes with `sizes` by executor. Returns the
/// removed folders.
fn settle(world: &mut World, free: u64, sizes: &[(&str, u64)]) -> Vec<PathBuf> {
    let size = |executor: &ExecutorId| {
        let found = sizes.iter().find(|(name, _)| *name == executor.as_str());
        megabytes(found.map_or(0, |(_, size)| *size))
    };
    let mut removed = Vec::new();
    while !world.effects.is_empty() {
        for effect in world.take() {
            let space = Ok(space(free));
            let input = match effect {
                Effect::CheckSpace { .. } => Input::DiskSpace(space),
                Effect::PruneImages => Input::ImagesPruned,
                Effect::RemovePath(path) => {
                    removed.push(path.clone());
                    let result = Ok(());
                    Input::PathRemoved { path, result }
                }
                Effect::MeasureContainers(ids) => {
                    let footprint = |id| {
                        let used = Footprint {
                            sandbox: size(&world.agent.containers[&id].1),
                            ..Footprint::default()
                        };
                        (id, used)
                    };
                    let footprints = ids.into_iter().map(footprint).collect();
                    Input::ContainersMeasured { footprints, space }
                }
                Effect::MeasureResults(all) => {
                    let sizes = all.iter().map(|it| (Arc::clone(it), size(&it.executor)));
                    let sizes = sizes.collect();
                    Input::ResultsMeasured { sizes, space }
                }
                _ => continue,
            };
            world.input(input);
        }
    }
    removed
}

/// Reports a short disk until the agent has reviewed its results once. Returns the removed folders.
fn run_short(world: &mut World, free: u64, sizes: &[(&str, u64)]) -> Vec<PathBuf> {
    world.now += config().disk_watch_interval;
    world.input(Input::DiskUsage(Ok(0.99)));
    let mut removed = settle(world, free, sizes);
    for _ in 0..5 {
        world.timer(Timer::SpaceCheck);
        removed.extend(settle(world, free, sizes));
    }
    removed
}

fn guarded() -> World {
    World::registered_with(Config {
        disk_reserve_bytes: 100 * MB,
        ..config()
    })
}

fn wait_for_gc(world: &mut World) -> Vec<PathBuf> {
    world.now += config().gc_delay;
    world.timer(Timer::Gc);
    settle(world, 5000, &[])
}

fn review(world: &mut World, batch: u64, retention: Retention) {
    world.input(Input::ResultsReviewed([(BatchId(batch), retention)].into()));
}

/// Returns the executors whose sandboxes were reported as lost since the last call.
fn lost(world: &mut World) -> Vec<String> {
    let executor = |event| match event {
        ResultEvent::Lost(_, sandbox) => Some(sandbox.executor.to_string()),
        _ => None,
    };
    let events = world.agent.take_result_events();
    events.into_iter().filter_map(executor).collect()
}

fn is_gone(sandbox: &Path, removed: &[PathBuf]) -> bool {
    removed.iter().any(|it| sandbox.starts_with(it))
}

#[test]
fn a_kept_sandbox_outlasts_the_delay_and_is_ordinary_after_its_release() {
    let mut world = World::registered();
    let kept = complete(&mut world, marked("kept", 1));
    let plain = complete(&mut world, command_task("plain", "true"));
    let removed = wait_for_gc(&mut world);
    assert!(is_gone(&plain, &removed) && !is_gone(&kept, &removed));

    review(&mut world, 1, Retention::Released);
    assert!(settle(&mut world, 5000, &[]).is_empty());
    let removed = wait_for_gc(&mut world);
    assert_eq!(removed.len(), 3, "run, executor, framework: {removed:?}");
    assert!(removed.contains(&kept) && lost(&mut world).is_empty());
}

#[test]
fn a_release_spares_the_folders_of_a_running_task() {
    let mut world = World::registered();
    start(&mut world, marked("t", 1));
    review(&mut world, 1, Retention::Released);
    assert!(wait_for_gc(&mut world).is_empty());
}

#[test]
fn a_restarted_agent_records_its_tasks_again() {
    let mut world = World::registered();
    let container = start(&mut world, marked("t", 1));
    world.update("t", "t", v1::TaskState::TaskFinished, uuid(1));
    world.input(crate::Input::ResultsSynced(Ok(())));
    let events = world.agent.take_result_events();
    let [
        ResultEvent::Started { task, .. },
        ResultEvent::Kept(..),
        ResultEvent::Ended { launch: 7, .. },
    ] = &events[..]
    else {
        panic!("{events:?}")
    };
    assert_eq!(task.executor.as_str(), "t");
    world.restart(&BTreeSet::from([container]));
    assert_eq!(world.agent.take_result_events(), events);
}

#[test]
fn a_former_agents_folder_loses_only_its_ordinary_sandboxes() {
    let mut world = World::registered();
    let sandbox = |name: &str| SandboxId {
        agent: "old".into(),
        framework: framework_id(),
        executor: name.into(),
        container: "c".into(),
    };
    let found = |name: &str| FoundSandbox {
        framework_id: framework_id(),
        executor_id: name.into(),
        container_id: "c".into(),
        age: Duration::ZERO,
        ended_tasks: Vec::new(),
    };
    let stored = [(BatchId(1), [sandbox("kept")].into())];
    world.agent.restore_results(stored.into());
    world.input(Input::FormerAgents(vec![("old".into(), config().gc_delay)]));
    world.timer(Timer::Gc);
    let searches = |it: &Effect| matches!(it, Effect::FindFormerSandboxes(_));
    assert!(world.effects.iter().any(searches));
    let found = vec![found("kept"), found("plain")];
    world.input(Input::FormerSandboxes("old".into(), found));
    let plain = sandbox("plain").path(Path::new("/w"));
    assert_eq!(settle(&mut world, 5000, &[]), [plain]);

    review(&mut world, 1, Retention::Released);
    assert!(wait_for_gc(&mut world).contains(&PathBuf::from("/w/slaves/old")));
}

#[test]
fn a_shortage_takes_collected_results_and_then_the_largest() {
    let mut world = guarded();
    let collected = complete(&mut world, marked("collected", 1));
    let large = complete(&mut world, marked("large", 2));
    let small = complete(&mut world, marked("small", 2));
    review(&mut world, 1, Retention::Collected);
    let sizes = [("collected", 5), ("large", 50), ("small", 20)];
    let removed = run_short(&mut world, 70, &sizes);
    assert_eq!(lost(&mut world), ["collected", "large"]);
    assert!(is_gone(&collected, &removed) && is_gone(&large, &removed));
    assert!(!is_gone(&small, &removed));
}

#[test]
fn results_stay_if_their_removal_would_not_end_the_shortage() {
    let mut world = guarded();
    let kept = complete(&mut world, marked("kept", 1));
    let container = start(&mut world, marked("unacknowledged", 1));
    let unacknowledged = world.executor("unacknowledged").directory.clone();
    world.exited(container, Default::default());
    let removed = run_short(&mut world, 40, &[("kept", 20), ("unacknowledged", 20)]);
    assert!(!is_gone(&kept, &removed) && !is_gone(&unacknowledged, &removed));
    assert!(lost(&mut world).is_empty());
}

#[test]
fn an_eviction_loses_only_the_offenders_sandbox() {
    let mut world = guarded();
    complete(&mut world, marked("kept", 1));
    let hog = start(&mut world, marked("hog", 1));
    let sandbox = world.executor("hog").directory.clone();
    let sizes = [("kept", 500), ("hog", 6000)];
    run_short(&mut world, 90, &sizes);
    assert_eq!(lost(&mut world), ["hog"]);
    world.exited(hog, Default::default());
    world.timer(Timer::SpaceCheck);
    assert_eq!(settle(&mut world, 90, &sizes), [sandbox]);
}

#[test]
fn without_a_reserve_results_go_below_two_percent_unless_a_task_is_to_blame() {
    let mut world = World::registered();
    complete(&mut world, marked("kept", 1));
    start(&mut world, command_task("running", "true"));
    run_short(&mut world, 200, &[("kept", 500)]);
    run_short(&mut world, 150, &[("kept", 500), ("running", 6000)]);
    assert!(lost(&mut world).is_empty());
    run_short(&mut world, 150, &[("kept", 500)]);
    assert_eq!(lost(&mut world), ["kept"]);
}

#[test]
fn the_limit_takes_from_collected_batches_and_then_from_the_largest() {
    let mut world = World::registered();
    for (task, batch) in [("a", 1), ("b1", 2), ("b2", 2), ("c", 3)] {
        complete(&mut world, marked(task, batch));
    }
    review(&mut world, 3, Retention::Collected);
    world.agent.limit_results(2, world.now);
    assert_eq!(lost(&mut world), ["c", "b1"]);
}

#[test]
fn a_batch_beyond_the_limit_is_refused() {
    let mut world = World::registered();
    let stored = (0..MAX_KEPT_BATCHES as u64).map(|it| (BatchId(it), BTreeSet::new()));
    world.agent.restore_results(stored.collect());
    world.run(marked("new", u64::MAX));
    assert!(world.only_update().status.message().contains("batches"));
    world.run(marked("known", 1));
    assert_eq!(world.launches().len(), 1);
}
