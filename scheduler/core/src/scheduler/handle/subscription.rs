//! The beginning and the end of a session with the master.

use messages::v1::TaskState;
use model::FrameworkId;

use super::ends::TaskEnd;
use super::{rebalancing, reports, restore};
use crate::scheduler::parts::{Session, Store};
use crate::scheduler::{ClockStep, Timer, Turn};
use crate::state::Phase;

pub(crate) fn subscribed(
    store: &mut Store,
    session: &mut Session,
    id: FrameworkId,
    turn: &mut Turn<'_, '_>,
) {
    session.subscribe(turn.now);
    if store.framework_id.is_some() {
        reports::request(session, turn);
    } else {
        // A new framework has no tasks.
        session.record_answer(turn.now);
        session.record_agents_returned(turn.now);
    }
    store.set_framework_id(Some(id));
    store.mark_unconfirmed(&store.task_refs());
    // The previous leader's clock may have been ahead.
    store.shift_records(ClockStep::zero(turn.now));
    turn.timers
        .set(Timer::ReportsDue, session.last_reports_due());
    turn.timers
        .set(Timer::CheckSpread, turn.now + rebalancing::CHECK_INTERVAL);
    restore::look_for_unknown_tasks(store, turn);
}

pub(crate) fn disconnected(store: &mut Store, session: &mut Session) {
    session.disconnect();
    store.mark_unconfirmed(&store.task_refs());
}

/// Ends the tasks that the master has killed with the framework.
pub(crate) fn framework_removed(store: &mut Store, session: &mut Session, turn: &mut Turn<'_, '_>) {
    store.set_framework_id(None);
    disconnected(store, session);
    for task in store.task_refs() {
        // The master can't have ended a task that it does not reach.
        if let Some((workload, instance)) = store.find_task(&task.task_id)
            && (instance.phase != Phase::Unreachable || !workload.needs_proof_of_end(&instance))
        {
            let message = "the master has removed the framework".to_owned();
            TaskEnd::inferred(&workload, &instance, TaskState::TaskGone, message)
                .record(store, turn);
        }
    }
}
