//! Sends kills and status requests to the master, and repeats them, since any call or update may be lost.

use std::time::Duration;

use crate::scheduler::parts::{Session, Store};
use crate::scheduler::{Effect, TaskRef, Timer, Turn};
use crate::{Name, Timestamp};

/// Interval at which the master is asked about all tasks.
pub(crate) const INTERVAL: Duration = Duration::from_secs(600);

/// Interval at which a kill is repeated, or the master is asked about a task whose state is in doubt.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Interval at which the master is asked about an unreachable task.
const UNREACHABLE_INTERVAL: Duration = Duration::from_secs(60);

/// Kills a workload's unwanted tasks, and asks about those whose state is in doubt. Returns the next time to do so.
pub(crate) fn repeat_calls(
    store: &mut Store,
    session: &Session,
    name: &Name,
    turn: &mut Turn<'_, '_>,
) -> Option<Timestamp> {
    let (workload, resumed) = (store.workloads.get(name).cloned()?, session.resumed()?);
    let (mut times, mut questions) = (Vec::new(), Vec::new());
    for instance in workload.tasks() {
        let is_unwanted = instance.is_unwanted();
        let is_unconfirmed = store.has_unconfirmed_task(instance);
        let interval = match instance.unreachable_since {
            // An unreachable task's agent may have returned during the scheduler's outage. The master's answer must
            // come before a timeout gives the task up.
            _ if is_unconfirmed => REPEAT_INTERVAL,
            Some(_) => UNREACHABLE_INTERVAL,
            None if is_unwanted || instance.is_starting() => REPEAT_INTERVAL,
            None => continue,
        };
        let Some(entry) = store.task_mut(&instance.task_id) else {
            continue;
        };
        let mut due = if is_unwanted && entry.last_call < resumed {
            // The kill may have been lost with the former subscription.
            instance.kill_at
        } else if is_unwanted {
            (entry.last_call + interval).max(instance.kill_at)
        } else {
            // The driver has asked about all tasks when it subscribed.
            entry.last_call.max(resumed) + interval
        };
        if due <= turn.now {
            (entry.last_call, due) = (turn.now, turn.now + interval);
            if is_unwanted {
                turn.effects.extend(TaskRef::of(instance).map(Effect::Kill));
            }
            if !is_unwanted || is_unconfirmed {
                questions.extend(TaskRef::of(instance));
            }
        }
        times.push(due);
    }
    turn.reconcile(questions);
    times.into_iter().min()
}

/// Asks about the known tasks, which the master may have lost, and for those that only the master knows.
pub(crate) fn ask_about_all(store: &Store, turn: &mut Turn<'_, '_>) {
    turn.timers.set(Timer::ReconcileAll, turn.now + INTERVAL);
    turn.reconcile(store.task_refs());
    turn.reconcile_all();
}
