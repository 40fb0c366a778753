//! The session with the master: whether there is one, since when, and whether its reports of tasks are complete.

use std::collections::BTreeSet;
use std::mem;
use std::time::Duration;

use crate::Timestamp;
use crate::scheduler::{Changed, ClockStep, Turn};

/// Time in which the master sends all tasks, once it has begun. It doesn't say when it is done.
pub(crate) const REPORT_TIME: Duration = Duration::from_secs(5);

/// Time after an outage in which agents may return whose tasks the master could not report at first.
const RETURN_TIME: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(crate) struct Session {
    is_subscribed: bool,
    resumed: Option<Timestamp>,
    /// Time at which the master first answered a request for all tasks in this session.
    answered: Option<Timestamp>,
    /// Time at which it first said that it expects no further agents.
    agents_returned: Option<Timestamp>,
    reports_due: Option<Timestamp>,
    /// Whether this leader has asked for all tasks on the suspicion that its state is out of date.
    full_reconcile_sent: bool,
    /// Time of the latest [`Self::take_recheck`] that was granted.
    rechecked: Timestamp,
    changes: BTreeSet<Changed>,
}

impl Session {
    pub(crate) fn new(now: Timestamp) -> Self {
        let mut session = Self::default();
        session.set_resumed(Some(now));
        session
    }

    pub(crate) fn is_subscribed(&self) -> bool {
        self.is_subscribed
    }

    /// Returns the end of the scheduler's latest outage. `None` while there is no master.
    pub(crate) fn resumed(&self) -> Option<Timestamp> {
        self.resumed
    }

    /// Returns the time by which the master has reported the tasks after that outage.
    pub(crate) fn first_reports_due(&self) -> Option<Timestamp> {
        Some(self.resumed?.max(self.answered?) + REPORT_TIME)
    }

    pub(crate) fn awaits_answer(&self) -> bool {
        self.is_subscribed && self.answered.is_none()
    }

    pub(crate) fn awaits_agents(&self) -> bool {
        self.is_subscribed && self.agents_returned.is_none()
    }

    /// Returns the time by which the master has also reported the tasks of the last agent that returned.
    pub(crate) fn last_reports_due(&self) -> Option<Timestamp> {
        Some(
            self.first_reports_due()?
                .max(self.agents_returned? + REPORT_TIME),
        )
    }

    pub(crate) fn record_answer(&mut self, now: Timestamp) {
        if self.awaits_answer() {
            self.answered = Some(now);
            self.changes.insert(Changed::Session);
        }
    }

    pub(crate) fn record_agents_returned(&mut self, now: Timestamp) {
        self.agents_returned.get_or_insert(now);
    }

    /// Returns the time by which the master has answered a later request for all tasks.
    pub(crate) fn reports_due(&self) -> Option<Timestamp> {
        self.reports_due
    }

    pub(crate) fn has_all_reports(&self, now: Timestamp) -> bool {
        self.first_reports_due().is_some_and(|due| due <= now) && self.reports_due <= Some(now)
    }

    pub(crate) fn subscribe(&mut self, now: Timestamp) {
        (self.is_subscribed, self.resumed) = (true, Some(now));
        (self.answered, self.agents_returned) = (None, None);
        self.changes.insert(Changed::Subscribed);
    }

    pub(crate) fn disconnect(&mut self) {
        (self.is_subscribed, self.answered) = (false, None);
        self.set_resumed(None);
    }

    pub(crate) fn resume_after_pause(&mut self, now: Timestamp) {
        if self.is_subscribed {
            self.resumed = Some(now);
            self.changes.insert(Changed::Paused);
        }
    }

    /// Records a request for all tasks. Plans launch nothing until the master has had the time to answer.
    pub(crate) fn await_reports(&mut self, now: Timestamp) {
        self.reports_due = Some(now + REPORT_TIME);
        self.changes.insert(Changed::Unknown);
    }

    /// Asks for all tasks and awaits the answer, unless this leader has done so before.
    pub(crate) fn reconcile_all_once(&mut self, turn: &mut Turn<'_, '_>) {
        if !mem::replace(&mut self.full_reconcile_sent, true) {
            turn.reconcile_all();
            self.await_reports(turn.now);
        }
    }

    /// Returns whether to ask for all tasks once more: an outage is recent, and the last such request has been answered.
    pub(crate) fn take_recheck(&mut self, now: Timestamp) -> bool {
        let is_recent = self.resumed.is_some_and(|it| now.since(it) < RETURN_TIME);
        let is_due = is_recent && now.since(self.rechecked) >= REPORT_TIME;
        if is_due {
            self.rechecked = now;
        }
        is_due
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        self.rechecked = step.apply(self.rechecked);
        for time in [
            &mut self.answered,
            &mut self.agents_returned,
            &mut self.reports_due,
        ] {
            *time = time.map(|it| step.apply(it));
        }
        self.set_resumed(self.resumed.map(|it| step.apply(it)));
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }

    fn set_resumed(&mut self, time: Option<Timestamp>) {
        self.resumed = time;
        self.changes.insert(Changed::Session);
    }
}
