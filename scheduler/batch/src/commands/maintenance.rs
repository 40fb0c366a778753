//! Keeps commands off machines whose maintenance begins before their timeout.

use std::collections::BTreeSet;
use std::time::Duration;

use messages::v1::{Offer, Unavailability};
use model::AgentId;
use tracing::warn;

/// The agents whose last offer was unusable for that reason.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Maintenance {
    pub(super) agents: BTreeSet<AgentId>,
}

impl Maintenance {
    /// Returns whether a command may start on an offer. Tells the user once for each agent where it may not.
    pub(super) fn allows(
        &mut self,
        offer: &Offer,
        timeout: Option<Duration>,
        now: Duration,
    ) -> bool {
        let Some(timeout) = timeout else {
            return true;
        };
        let agent = AgentId::from(offer.agent_id.value.as_str());
        if !offer
            .unavailability
            .as_ref()
            .is_some_and(|it| overlaps(it, now, timeout))
        {
            self.agents.remove(&agent);
            return true;
        }
        if self.agents.insert(agent) {
            warn!(
                "no command starts on {}, whose maintenance begins before --timeout ends",
                offer.hostname
            );
        }
        false
    }
}

/// Returns whether a window overlaps a run. A window without a duration never ends.
fn overlaps(window: &Unavailability, now: Duration, timeout: Duration) -> bool {
    let time = |nanoseconds: i64| Duration::from_nanos(nanoseconds.try_into().unwrap_or(0));
    let start = time(window.start.nanoseconds);
    start < now.saturating_add(timeout)
        && window
            .duration
            .as_ref()
            .is_none_or(|it| now < start + time(it.nanoseconds))
}
