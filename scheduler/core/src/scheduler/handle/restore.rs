//! A state that is older than its cluster, because it was restored from an export or a backup.
//!
//! The cluster then has tasks and volumes that the state doesn't know. They are listed and left alone. A service starts
//! nothing in their place, and stops nothing for their sake, until they are adopted or ended. `descriptions.rs`,
//! `recall.rs` and `unknown_tasks.rs` take over what leaves no doubt.
//!
//! The *lost state* is the later one that had launched those tasks, and that the restored state has replaced.

use std::sync::Arc;
use std::time::Duration;

use extensions::descriptions::Birth;
use messages::v1::task_status::Reason;
use model::{AgentId, Role, TaskId};

use super::{volume_mounts, volume_moves};
use crate::Timestamp;
use crate::event::Event;
use crate::scheduler::parts::{Agents, KnownAgent, LaunchQueue, Session, Store};
use crate::scheduler::update::Update;
use crate::scheduler::{Effect, TaskRef, Turn};
use crate::spec::Service;
use crate::state::{
    Doubt, Instance, Obstacle, Phase, Restored, UnknownVolume, VolumeName, Workload, instance_of,
};

/// Time for which unknown tasks and volumes are looked for, since their agents may be away at first.
const SEARCH_TIME: Duration = Duration::from_secs(24 * 3600);

/// Asks for all tasks before offers are requested for a singleton, or for this leader's first launch while agents return
/// to a new master. An agent may have brought a task that shows the state to be out of date. The master reports that
/// task before it makes the offers.
pub(crate) fn check_before_offers(
    store: &Store,
    session: &mut Session,
    queue: &LaunchQueue,
    turn: &mut Turn<'_, '_>,
) {
    let mut services = queue
        .iter()
        .filter_map(|(_, it)| it.revision.spec.service());
    let is_first = session.awaits_agents() && store.term.leader.is_none();
    if (is_first || services.any(Service::is_singleton)) && session.take_recheck(turn.now) {
        turn.reconcile_all();
    }
}

/// Begins the restore of a state that `mesos state restore` has marked.
pub(crate) fn begin_if_marked(store: &mut Store) {
    if let Some(restored) = store
        .restored
        .as_deref()
        .filter(|restored| restored.until.is_none() && restored.doubt.is_none())
    {
        let restored = restored.clone();
        begin(store, restored);
    }
}

/// Puts all in doubt that a lost state may have changed.
fn begin(store: &mut Store, mut restored: Restored) {
    let doubt = Doubt {
        lost: restored.doubt.take().unwrap_or_default().lost,
        lacks_notes: restored.lacks_notes,
        ..store.term.doubt.clone()
    };
    store.term.has_begun_restore = true;
    for (name, workload) in store.workloads.clone() {
        if let Some((job, edited)) = workload.spec().job().zip(store.edit(&name)) {
            edited.runs.is_parent_in_doubt = true;
            edited.runs.mark_doubtful(job, &doubt, 0);
        }
    }
    (restored.until, restored.doubt) = (None, Some(doubt));
    store.set_restored(Some(restored));
    for volume in store.moving_volumes() {
        volume_moves::forget(store, &volume);
    }
    // A task that was only launched at the time of this state has probably run since. Agents know that of jobs.
    for (workload, instance) in store.instances_of(store.workloads.keys()) {
        if instance.run.is_none() {
            store.edit_instance(&workload.name, &instance.id, Instance::mark_started);
        }
        volume_mounts::task_started(store, &instance);
    }
}

/// Asks the master for all tasks, and about the unknown ones that were found before.
pub(super) fn look_for_unknown_tasks(store: &mut Store, turn: &mut Turn<'_, '_>) {
    if let Some(restored) = store.restored_mut() {
        restored.until.get_or_insert(turn.now + SEARCH_TIME);
        turn.reconcile_all();
        let found = restored.tasks.iter();
        turn.reconcile(found.map(|(id, agent)| TaskRef::new(id, agent)).collect());
    }
}

/// Returns whether a task that ran has ended without an update to this state. A later state, now lost, may have
/// acknowledged that update and replaced the task.
pub(super) fn suggests_lost_state(store: &Store, instance: &Instance, update: &Update) -> bool {
    update.has_ended()
        && update.reason == Some(Reason::Reconciliation)
        && instance.started.is_some()
        && store.is_unconfirmed(&instance.task_id)
}

/// Records the status of a task that no instance has, and that was not given up.
pub(super) fn note_unknown_task(
    store: &mut Store,
    session: &mut Session,
    update: &Update,
    turn: &mut Turn<'_, '_>,
) {
    let id = &update.task_id;
    let was_listed = (store.restored.as_ref()).is_some_and(|it| it.tasks.contains_key(id));
    if update.has_ended() != was_listed {
        return;
    }
    if !was_listed {
        notice(store, session, format!("task {id}"), turn);
        turn.publish(Event::UnknownTask(id.clone()));
    }
    if let Some(restored) = store.restored_mut()
        && restored.tasks.remove(id).is_none()
    {
        let agent = update.agent_id.clone().unwrap_or_default();
        restored.tasks.insert(id.clone(), agent);
    }
    update_owners(store, id, turn.now);
}

/// Begins a restore, unless one is under way, because a task or a volume has shown the state to be out of date.
pub(crate) fn notice(
    store: &mut Store,
    session: &mut Session,
    sign: String,
    turn: &mut Turn<'_, '_>,
) {
    if !(store.restored.as_ref()).is_some_and(|restored| restored.is_looking(turn.now)) {
        begin_again(store, session, sign, turn);
    }
}

/// Begins a restore in any case.
pub(super) fn begin_again(
    store: &mut Store,
    session: &mut Session,
    sign: String,
    turn: &mut Turn<'_, '_>,
) {
    turn.publish(Event::OlderState(sign));
    let restored = store.restored.as_deref().cloned().unwrap_or_default();
    begin(store, restored);
    look_for_unknown_tasks(store, turn);
    session.await_reports(turn.now);
}

/// Gives the rollouts that an unknown task holds up their full time again. If it is a later task of a known instance,
/// counts its launch, so that the next task gets another ID.
fn update_owners(store: &mut Store, task: &TaskId, now: Timestamp) {
    // `tasks_of` knows which task IDs belong to a workload, so it gets a list with only this task.
    let mut only = Restored::default();
    only.tasks.insert(task.clone(), AgentId::default());
    for name in store.workloads.clone().keys() {
        if only.tasks_of(name).next().is_some()
            && let Some(workload) = store.edit(name)
        {
            workload.restart_rollout_clock(now);
            if let Some((id, launches)) = instance_of(task) {
                store.edit_instance(name, &id, |it| it.launches = it.launches.max(launches));
            }
        }
    }
}

/// Follows a new list of agents during a restore.
pub(crate) fn agents_listed(store: &Store, agents: &Agents, turn: &mut Turn<'_, '_>) {
    let Some(doubt) = store.doubt() else {
        return;
    };
    // The master doesn't report a task whose end the lost state has acknowledged, even when its agent returns.
    let tasks = store
        .workloads
        .values()
        .flat_map(|workload| workload.tasks());
    let returned = tasks
        .filter(|task| task.phase == Phase::Unreachable && agents.active(&task.agent.id).is_some());
    turn.reconcile(returned.flat_map(TaskRef::of).collect());
    if doubt.is_open() {
        turn.effects.push(Effect::ListMissingAgents);
    }
}

/// Records the volumes of the listed agents that no instance has. Ends the restore once nothing is
/// left or expected.
pub(crate) fn note_unknown_volumes(
    store: &mut Store,
    agents: &Agents,
    scheduler: &str,
    now: Timestamp,
) {
    let Some(restored) = &store.restored else {
        return;
    };
    let (known, is_looking) = (store.known_volumes(), restored.is_looking(now));
    let present = agents.all_active().flat_map(|it| {
        let describe = |one| UnknownVolume::of(one, &it.agent.id, &it.agent.host);
        let is_foreign =
            |resource| Birth::of(resource).is_some_and(|birth| birth.scheduler != scheduler);
        it.total()
            .filter(move |resource| !is_foreign(resource))
            .filter_map(describe)
    });
    let present = present.filter(|(id, _)| is_looking || restored.volumes.contains_key(id));
    let mut volumes = restored.volumes.clone();
    // A volume stays listed while the resources of its agent are unknown.
    let lacks_resources = |it: &KnownAgent| it.resources.is_none();
    volumes.retain(|_, it| agents.active(&it.agent).is_none_or(lacks_resources));
    for (id, mut found) in present.filter(|(id, _)| !known.contains(id)) {
        if let Some(listed) = restored.volumes.get(&id) {
            found.volume = listed.volume.clone();
            found.is_unfinished = listed.is_unfinished;
        }
        volumes.insert(id, found);
    }
    let (has_changed, has_tasks) = (volumes != restored.volumes, !restored.tasks.is_empty());
    let waits = |workload: &Arc<Workload>| {
        restored.newer_writer(workload).is_some()
            || workload
                .runs
                .active
                .iter()
                .any(|run| run.is_held(store.doubt()))
    };
    if !is_looking && !has_tasks && volumes.is_empty() && !store.workloads.values().any(waits) {
        store.set_restored(None);
    } else if has_changed && let Some(restored) = store.restored_mut() {
        restored.volumes = volumes;
    }
}

/// Returns whether a service waits for an unknown task or volume, or for an absent agent that may have one.
pub(super) fn holds_up(store: &Store, service: &Workload) -> bool {
    match (store.restored_for(&service.name), &service.obstacle) {
        (Some(_), Some(Obstacle::UnknownTask(_) | Obstacle::UnknownVolume(_))) => true,
        (Some(restored), Some(Obstacle::AgentAway(host))) => {
            restored.absent_hosts().any(|it| it == host)
                && service.instances.values().all(|it| it.agent.host != *host)
        }
        _ => false,
    }
}

/// Lets a service start instances in spite of its unknown tasks and volumes.
///
/// If it has unknown tasks on inactive agents, and an active agent has an unknown volume that may hold its data, only
/// those tasks are given up. The service then waits for the user's decision about the volume, and this returns `false`.
pub(super) fn abandon(
    store: &mut Store,
    agents: &Agents,
    service: &Workload,
    role: &Role,
    now: Timestamp,
) -> bool {
    let Some(restored) = store.restored_mut() else {
        return false;
    };
    let shared = service.spec().task.group_volumes();
    let shared = shared
        .filter_map(|it| restored.copy_for(&VolumeName::in_group_of(&service.name, it.name)?));
    let copies = shared.chain(restored.own_copy_for(service, None, role.as_str()));
    let has_appeared = (copies.filter_map(|id| restored.volumes.get(id)))
        .any(|it| agents.active(&it.agent).is_some());
    let lost = restored
        .tasks_of(&service.name)
        .filter(|it| agents.active(it.1).is_none());
    let lost: Vec<_> = lost.map(|it| it.0.clone()).collect();
    if lost.is_empty() || !has_appeared {
        restored.abandoned.insert(service.name.clone());
        return true;
    }
    restored.tasks.retain(|id, _| !lost.contains(id));
    lost.iter().for_each(|it| store.record_given_up(it, now));
    false
}
