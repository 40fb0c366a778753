//! Applies a workload's plan to the store.

use super::{rollouts, stops};
use crate::event::Event;
use crate::plan::{Plan, Progress};
use crate::scheduler::parts::{PlanQueue, Session, Store};
use crate::scheduler::situation::fit::Fit;
use crate::scheduler::{Timer, Turn};
use crate::state::{Stage, Waiting, Workload};
use crate::{Name, Timestamp};

/// Stops and gives up the instances that a plan names, and records its spares and the progress of its rollout.
pub(crate) fn carry_out(
    store: &mut Store,
    workload: &Workload,
    plan: &Plan,
    turn: &mut Turn<'_, '_>,
) {
    let (name, instances) = (&workload.name, &workload.instances);
    for (id, reason) in &plan.stop {
        if let Some(instance) = instances.get(id) {
            stops::stop(store, workload, instance, reason, turn);
        }
    }
    for instance in plan.give_up.iter().filter_map(|id| instances.get(id)) {
        stops::give_up(store, workload, instance, turn);
    }
    if let Some(spares) = &plan.spares
        && let Some(workload) = store.edit(name)
    {
        workload.spares.clone_from(spares);
    }
    if !plan.forget_finished.is_empty()
        && let Some(workload) = store.edit(name)
    {
        for id in &plan.forget_finished {
            workload.finished.remove(id);
        }
    }
    if plan.has_started
        && !workload.has_started
        && matches!(workload.stage, Stage::Started(_))
        && let Some(workload) = store.edit(name)
    {
        workload.has_started = true;
    }
    if plan.progress == Progress::Done
        && workload.stage.is_rolling_out()
        && let Some(workload) = store.edit(name)
    {
        rollouts::complete_stage(workload);
    }
}

/// Stores the uptime while a plan's timeout runs, so that the next leader continues it. Returns the next time to do so.
pub(crate) fn record_uptime(
    store: &mut Store,
    session: &Session,
    plan: &Plan,
    now: Timestamp,
) -> Option<Timestamp> {
    let resumed = session.resumed().filter(|_| session.is_subscribed())?;
    Some(store.uptime_mut().record(plan.timing_since?, resumed, now))
}

/// Updates what users see of a plan: how many launches wait, and why.
///
/// `mesos deploy` fails at "can't fit", so that verdict needs a list of agents from after the rollout's start. Returns
/// that start if the verdict waits for such a list.
pub(crate) fn show(
    store: &mut Store,
    fit: &Fit<'_>,
    plan: &Plan,
    now: Timestamp,
) -> Option<Timestamp> {
    let is_waiting = !plan.launch.is_empty() || plan.misfit.is_some();
    let revision = plan.revision.as_ref().filter(|_| is_waiting);
    let before = fit.workload.waiting.as_ref();
    let mut waiting = revision.map(|revision| Waiting {
        count: u32::try_from(plan.launch.len().max(1)).unwrap_or(u32::MAX),
        since: before.map_or(now, |it| it.since),
        never_fits: (plan.misfit.clone())
            .or_else(|| fit.why_never_fits(&revision.spec.task, plan.wanted)),
        may_get_room: fit
            .replaceable_in_place(revision)
            .any(|it| fit.why_too_full(it, &revision.spec.task).is_some()),
        network_obstacle: fit.network_obstacle(&revision.spec.task),
        old_agent: fit.old_agent(&revision.spec.task),
        role: fit.role.to_string(),
        ..before.cloned().unwrap_or_default()
    });
    let awaited = fit.start_after_list();
    let withheld = awaited.and_then(|_| waiting.as_mut()?.never_fits.take());
    store.set_status(fit.workload, plan, waiting);
    withheld.and(awaited)
}

/// Frees the service ports of a removed workload, and forgets the workload once nothing is left of it.
pub(crate) fn drop_if_terminated(
    store: &mut Store,
    queue: &mut PlanQueue,
    name: &Name,
    turn: &mut Turn<'_, '_>,
) {
    let workload = store.workloads.get(name).cloned();
    if let Some(workload) = workload.filter(|it| it.is_removed && it.deployment.is_none()) {
        store.release_service_ports(name);
        if workload.instances.is_empty()
            && workload.container_files.is_empty()
            && store.own_volumes(name).next().is_none()
        {
            store.drop_workload(name);
            queue.forget(name);
            turn.timers.set(Timer::Plan(name.clone()), None);
            turn.publish(Event::Terminated(name.clone()));
        }
    }
}
