//! Claims a batch's fair share. Otherwise its large commands would never find room among another batch's small ones.

use std::time::Duration;

use model::claims::{AgentSet, Claim, ClaimReport, ClaimState, Claims};
use runtime::Context;
use tracing::warn;

use super::Framework;

/// Interval at which the claim follows the number of waiting commands. A short batch never makes one.
pub(super) const CLAIM_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of commands for which room is collected at one time.
const MAX_CLAIMED: usize = 100;

impl Framework {
    pub(super) fn claim_share(&mut self, context: &mut Context<'_, Self>) {
        self.update_claim();
        context.after(CLAIM_INTERVAL, Self::claim_share);
    }

    pub(super) fn update_claim(&mut self) {
        let mut waiting = self.state.plan.each_wanted(&self.state.tasks);
        let first = waiting.next().filter(|_| self.state.plan.may_claim());
        let claims = first.map(|first| {
            let mut claim = Claim::new(self.role.clone(), first.needs.resources().quantities());
            claim.count += waiting.take(MAX_CLAIMED - 1).count() as u32;
            claim.agents = AgentSet::Except(self.state.plan.unusable_agents());
            let longest = self.state.plan.max_task_time();
            claim.max_seconds = longest.and_then(|it| it.as_secs().try_into().ok());
            Claims::default().with("commands", claim)
        });
        self.has_claim = claims.is_some();
        self.driver.set_claims(claims.unwrap_or_default());
    }

    /// Tells the user of a batch that runs nothing whom it waits for, once.
    pub(super) fn report_claim(&mut self, report: &ClaimReport) {
        let mut statuses = report.claims.values();
        if let Some(status) = statuses.find(|status| status.state == ClaimState::Waiting)
            && self.state.tasks.is_empty()
            && !std::mem::replace(&mut self.has_reported_claim, true)
        {
            warn!("the batch waits for room: {}", status.message);
        }
    }
}
