//! Keeps the framework's claims in force: sends them again after each answer of the master, and to each new master.

use messages::v1::scheduler::{Call, call};
use model::claims::{ADDRESS, ClaimReport, Claims};
use model::{AgentId, ExecutorId};
use tracing::warn;

use super::call_result::{CallId, Caller};
use super::driver::SchedulerDriver;

#[derive(Debug, Default)]
pub(super) struct Claimer {
    claims: Claims,
    is_unsent: bool,
    /// The call whose report has not arrived. A master that doesn't know claims never sends one.
    unanswered: Option<CallId>,
    report: ClaimReport,
}

impl Claimer {
    pub(super) fn begin_session(&mut self) {
        (self.is_unsent, self.unanswered) = (self.claims != Claims::default(), None);
        self.report = ClaimReport::default();
    }

    pub(super) fn record_refusal(&mut self, call: CallId) {
        self.is_unsent |= self.unanswered.take_if(|it| *it == call).is_some();
    }

    /// Records the master's answer. Returns it if it differs from the one before.
    pub(super) fn record_report(&mut self, data: &[u8]) -> Option<ClaimReport> {
        let report = serde_json::from_slice(data).unwrap_or_else(|error| {
            warn!(%error, "can't read the master's answer to claims");
            ClaimReport::default()
        });
        self.unanswered = None;
        self.is_unsent |= !self.claims.claims.is_empty() || !report.claims.is_empty();
        if let Some(error) = &report.error
            && report.error != self.report.error
        {
            warn!(error, "the master refuses claims");
        }
        (std::mem::replace(&mut self.report, report) != self.report).then(|| self.report.clone())
    }
}

impl SchedulerDriver {
    /// Asks the master to make room, which then arrives in ordinary offers. These claims replace the former ones, and
    /// last until the next call, also through failovers. So withdraw a claim when you launch its task.
    ///
    /// Apache's master ignores claims.
    pub fn set_claims(&mut self, claims: Claims) {
        self.claimer.is_unsent |= claims != self.claimer.claims;
        // A claim that is made anew gets its status, even if that is as before.
        self.claimer
            .report
            .claims
            .retain(|name, _| claims.claims.contains_key(name));
        self.claimer.claims = claims;
        self.send_claims();
    }

    /// Returns the master's latest word on the framework's [turn](ClaimReport::turn).
    pub const fn turn(&self) -> Option<f64> {
        self.claimer.report.turn
    }

    /// Sends the claims if that is due. If the call fails, the master's next event brings another attempt.
    pub(super) fn send_claims(&mut self) {
        if !self.claimer.is_unsent
            || self.claimer.unanswered.is_some()
            || self.is_leaving
            || !self.is_subscribed()
        {
            return;
        }
        let message = Some(call::Message {
            agent_id: AgentId::from(ADDRESS).to_proto(),
            executor_id: ExecutorId::from(ADDRESS).to_proto(),
            data: serde_json::to_vec(&self.claimer.claims)
                .unwrap_or_default()
                .into(),
        });
        let call = Call {
            r#type: Some(call::Type::Message.into()),
            message,
            ..Call::default()
        };
        if let Ok(id) = self.send_call(Caller::Driver, call) {
            (self.claimer.is_unsent, self.claimer.unanswered) = (false, Some(id));
        }
    }
}
