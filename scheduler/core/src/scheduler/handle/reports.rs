//! The master's report of all tasks to a new session. It shows whether the state is out of date, so launches wait for it.
//!
//! Mesos doesn't confirm such a request. But it answers calls in order, so the scheduler also asks about two tasks that
//! don't exist, and takes the answers as markers.

use model::AgentId;

use crate::scheduler::parts::{REPORT_TIME, Session, Store};
use crate::scheduler::update::Update;
use crate::scheduler::{TaskRef, Timer, Turn};

/// A task without an agent. A new master says nothing about it until each agent has returned or become unreachable.
const AGENTS_MARKER: &str = "marker.agents";

/// A task on an agent that doesn't exist. The master answers at once.
const REPORT_MARKER: &str = "marker.report";

/// Asks for all tasks, and sets the timer that repeats the request.
pub(super) fn request(session: &Session, turn: &mut Turn<'_, '_>) {
    let (task_id, agent_id) = (AGENTS_MARKER.into(), None);
    turn.reconcile(vec![TaskRef { task_id, agent_id }]);
    turn.reconcile_all();
    turn.reconcile(vec![TaskRef::new(
        &REPORT_MARKER.into(),
        &AgentId::from(REPORT_MARKER),
    )]);
    // The interval grows, since a master waits ten minutes for a dead agent.
    let waited = turn.now.since(session.resumed().unwrap_or(turn.now));
    turn.timers
        .set(Timer::RepeatReports, turn.now + REPORT_TIME.max(waited / 4));
}

/// Asks again, unless both markers were answered.
pub(crate) fn repeat(store: &mut Store, session: &Session, turn: &mut Turn<'_, '_>) {
    if !session.awaits_answer() && !session.awaits_agents() {
        return;
    }
    request(session, turn);
    // Meanwhile the proxies keep an earlier leader's addresses. That must not keep a sick instance on their lists.
    if session.has_all_reports(turn.now) {
        for (_, instance) in store.instances_of(store.workloads.keys()) {
            store.drop_inherited_routes(&instance);
        }
    }
}

/// Records an update if it answers a marker.
pub(crate) fn note_marker(session: &mut Session, update: &Update, turn: &mut Turn<'_, '_>) {
    match update.task_id.as_str() {
        AGENTS_MARKER => session.record_agents_returned(turn.now),
        REPORT_MARKER => session.record_answer(turn.now),
        _ => return,
    }
    turn.timers
        .set(Timer::ReportsDue, session.last_reports_due());
}
