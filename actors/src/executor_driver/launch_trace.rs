//! The executor's part of a traced launch. Its events go to the agent with the status updates that they cause.

use std::collections::BTreeSet;

use messages::v1::TaskState;
use messages::v1::executor::{Call, Event};
use runtime::Trace;
use runtime::inspect::TracePart;

use super::events::AGENT;
use super::notes::Note;

/// A launch that the agent has asked the executor to trace.
#[derive(Debug)]
pub(super) struct LaunchTrace {
    invitation: TracePart,
    /// The IDs of its tasks that have no update after `TASK_STARTING` yet.
    starting: BTreeSet<String>,
    /// Calls that wait for the end of the handler that made them, because only then it is recorded.
    held: Vec<(Call, Option<TracePart>)>,
}

impl LaunchTrace {
    /// Moves the present event, a launch, into the trace.
    pub(super) fn join(invitation: TracePart, launch: &Event, trace: &mut Trace<'_>) -> Self {
        trace.join(&invitation);
        let single = launch.launch.iter().map(|it| &it.task);
        let grouped = launch
            .launch_group
            .iter()
            .flat_map(|it| &it.task_group.tasks);
        Self {
            invitation,
            starting: single
                .chain(grouped)
                .map(|it| it.task_id.value.clone())
                .collect(),
            held: Vec::new(),
        }
    }

    /// Keeps a call for [`release`](Self::release). Returns whether it is the first one.
    pub(super) fn hold(&mut self, call: Call, trace: &Trace<'_>) -> bool {
        let status = call.update.as_ref().map(|it| &it.status);
        let status = status.filter(|it| self.starting.contains(&it.task_id.value));
        let reply = status.and_then(|status| {
            if status.state() != TaskState::TaskStarting {
                self.starting.remove(&status.task_id.value);
            }
            trace.reply(AGENT, &format!("UPDATE {}", status.state().as_str_name()))
        });
        self.held.push((call, reply));
        self.held.len() == 1
    }

    /// Returns the held calls with the events that led to them, and itself unless the trace has ended.
    pub(super) fn release(mut self, trace: &Trace<'_>) -> (Vec<Call>, Option<Self>) {
        let mut is_whole = true;
        let calls = self.held.drain(..).map(|(mut call, reply)| {
            match reply.filter(|_| is_whole).map(|it| trace.complete(it)) {
                Some(Some(part)) => Note::Trace(part).add_to_call(&mut call),
                // Later events would lack their causes. Without a note, the agent shows only the time.
                Some(None) => is_whole = false,
                None => {}
            }
            call
        });
        let calls = calls.collect();
        if is_whole && !self.starting.is_empty() {
            return (calls, Some(self));
        }
        self.quit(trace);
        (calls, None)
    }

    /// Stops recording.
    pub(super) fn quit(&self, trace: &Trace<'_>) {
        trace.quit(&self.invitation);
    }
}
