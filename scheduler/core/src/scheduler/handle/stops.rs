//! Stops instances or gives them up, for a plan or on a user's request.
//!
//! To *stop* is to kill the task. To *give up* is to count an unreachable task as ended. To *abandon* is also to go on
//! without the instance's volumes.

use std::collections::BTreeMap;
use std::sync::Arc;

use messages::v1::TaskState;
use model::Role;

use super::ends::TaskEnd;
use super::volume_requests::Loss;
use super::{Deployer, restore, runs};
use crate::event::Event;
use crate::plan::StopReason;
use crate::request::{Accepted, AfterKill, Answer, Change, Refusal};
use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, Store};
use crate::state::{Goal, Instance, Obstacle, Phase, Workload};
use crate::{Name, Timestamp, VolumeId};

/// Marks an instance as being killed. `reconciliation.rs` sends the kill when it is due.
pub(crate) fn stop(
    store: &mut Store,
    workload: &Workload,
    old: &Instance,
    reason: &StopReason,
    turn: &mut Turn<'_, '_>,
) {
    let mut new = old.clone();
    new.kill_at = turn.now + reason.handover(workload, old);
    // A later stop must not cancel a wipe.
    if old.goal != Goal::Wipe {
        new.goal = reason.goal();
    }
    if !matches!(old.phase, Phase::Idle | Phase::Unreachable) {
        new.phase = Phase::Killing;
    }
    store.drop_inherited_routes(old);
    let (new, message) = (store.put_instance(&workload.name, new), reason.to_string());
    if new.phase != old.phase {
        // The first kill does not wait for the interval after an earlier call.
        if let Some(entry) = store.task_mut(&old.task_id) {
            entry.last_call = Timestamp(0);
        }
        turn.publish_task(&workload.name, new, TaskState::TaskKilling, message);
    }
    if old.goal == Goal::Run && old.phase != Phase::Idle {
        let (name, instance) = (workload.name.clone(), Arc::new(old.clone()));
        turn.publish(Event::Stopped(name, instance, reason.clone()));
    }
}

/// Stops waiting for a task whose agent is unreachable. The task is killed if it returns.
pub(crate) fn give_up(
    store: &mut Store,
    workload: &Workload,
    instance: &Instance,
    turn: &mut Turn<'_, '_>,
) {
    let message = format!("the agent on {} is unreachable", instance.agent.host);
    TaskEnd::inferred(workload, instance, TaskState::TaskUnreachable, message).record(store, turn);
}

/// Kills the tasks or instances with these IDs. Scaling their services down is a deployment, which may be refused.
pub(crate) fn kill(
    mut deployer: Deployer<'_>,
    ids: &[String],
    then: AfterKill,
    force: bool,
    turn: &mut Turn<'_, '_>,
) -> Answer {
    let mut victims = BTreeMap::new();
    for id in ids {
        let found = deployer.store.find_instance(id);
        let (workload, instance) = found.ok_or_else(|| Refusal::UnknownTask(id.clone()))?;
        // Its successor would get the same shared volume while it may still run.
        if then == AfterKill::Wipe
            && instance.phase == Phase::Unreachable
            && !instance.group_volumes.is_empty()
        {
            let name = &workload.name;
            return Err(Refusal::Conflict(format!(
                "the task may still use a volume of its group: `mesos abandon {name}` gives up its agent"
            )));
        }
        victims.insert(instance.id.clone(), (workload, instance));
    }
    let mut accepted = Accepted::new(deployer.store.version, None);
    if then == AfterKill::Scale {
        let mut counts = BTreeMap::new();
        for (workload, instance) in victims.values() {
            let count = counts.entry(&workload.name).or_insert(workload.count());
            *count = count.saturating_sub(u32::from(instance.goal == Goal::Run));
        }
        let scale = |(name, count): (&Name, u32)| Change::Scale(name.clone(), count);
        accepted = deployer.deploy(counts.into_iter().map(scale).collect(), force, false, turn)?;
    }
    let store = deployer.store;
    for (workload, mut instance) in victims.into_values() {
        // Otherwise the plan might start this instance again, and stop another one.
        if then == AfterKill::Scale
            && instance.keeps_volumes()
            && let Some(edited) = store.edit(&workload.name)
            && !edited.spares.contains(&instance.id)
        {
            edited.spares.push(instance.id.clone());
        }
        match then {
            // This is how Marathon's users give up an instance whose agent will not return.
            AfterKill::Wipe if instance.phase == Phase::Unreachable => {
                Arc::make_mut(&mut instance).goal = Goal::Wipe;
                give_up(store, &workload, &instance, turn);
            }
            AfterKill::Wipe => stop(store, &workload, &instance, &StopReason::Wiped, turn),
            _ => stop(store, &workload, &instance, &StopReason::Killed, turn),
        }
    }
    Ok(accepted)
}

/// Lets a workload go on without what it waits for: unknown tasks and volumes, or else instances whose agents are away.
pub(crate) fn unblock(
    store: &mut Store,
    agents: &Agents,
    role: &Role,
    name: &Name,
    turn: &mut Turn<'_, '_>,
) -> Result<(), Refusal> {
    let workload = store.workloads.get(name).cloned();
    let workload = workload.ok_or_else(|| Refusal::UnknownWorkload(name.clone()))?;
    if restore::holds_up(store, &workload) {
        runs::stop_waiting(store, name);
        let consumers = store
            .connected(&workload)
            .into_iter()
            .filter(|it| it.name != *name);
        // A consumer goes on waiting for unknown tasks and volumes of its own.
        let waits_for_more = |it: &Workload| {
            let restored = store.restored_for(&it.name);
            restored.is_some_and(|restored| restored.tasks_of(&it.name).next().is_some())
                || !it.spec().task.needs_placeholder()
        };
        let consumers: Vec<_> = consumers
            .filter(|it| !it.is_removed && !waits_for_more(it))
            .map(|it| it.name.clone())
            .collect();
        if restore::abandon(store, agents, &workload, role, turn.now)
            && let Some(restored) = store.restored_mut()
        {
            restored.abandoned.extend(consumers);
        }
        return Ok(());
    }
    let loss = Loss::of(store, agents, &workload);
    if loss.is_empty() {
        let message = format!("'{name}' has no instance whose agent is away");
        return Err(Refusal::Conflict(message));
    }
    loss.accept(store, turn);
    Ok(())
}

/// Returns the copies with data that [`unblock`] would go on without.
pub(crate) fn copies_at_stake(store: &Store, agents: &Agents, name: &Name) -> Vec<VolumeId> {
    let Some(workload) = store.workloads.get(name) else {
        return Vec::new();
    };
    match &workload.obstacle {
        Some(Obstacle::UnknownVolume(id)) => vec![id.clone()],
        _ if restore::holds_up(store, workload) => Vec::new(),
        _ => {
            let lost = Loss::of(store, agents, workload).volumes.into_iter();
            let with_data = lost.filter(|it| !it.is_placeholder());
            (with_data.filter_map(|it| Some(store.volumes.get(&it)?.current()?.id.clone())))
                .collect()
        }
    }
}

/// Refuses to go on without a copy that the user was not told of.
pub(crate) fn check_named(
    store: &Store,
    agents: &Agents,
    name: &Name,
    named: &[VolumeId],
) -> Result<(), Refusal> {
    match copies_at_stake(store, agents, name)
        .iter()
        .find(|it| !named.contains(it))
    {
        Some(other) => Err(Refusal::Conflict(format!(
            "'{name}' now also waits for the volume {other}: try again"
        ))),
        None => Ok(()),
    }
}
