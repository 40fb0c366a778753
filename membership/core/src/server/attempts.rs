//! The rate limit for calls with a token.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::calls::refuse;
use crate::protocol::Refusal;

/// Maximum number of calls with a token from one address in each [`PERIOD`].
pub(super) const MAX_ATTEMPTS: u32 = 20;
/// Maximum number of addresses that make such calls in each period.
const MAX_ADDRESSES: usize = 10_000;
pub(super) const PERIOD: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Attempts {
    period: u64,
    by_address: BTreeMap<IpAddr, u32>,
}

impl Attempts {
    /// Counts an attempt, unless it exceeds the limit.
    pub(super) fn count(&mut self, peer: IpAddr, now: Duration) -> Result<(), Refusal> {
        let period = now.as_secs() / PERIOD.as_secs();
        if self.period != period {
            (self.period, self.by_address) = (period, BTreeMap::new());
        }
        let has_room = self.by_address.len() < MAX_ADDRESSES;
        match self.by_address.get(&peer).copied() {
            Some(count @ ..MAX_ATTEMPTS) => self.by_address.insert(peer, count + 1),
            None if has_room => self.by_address.insert(peer, 1),
            _ => return refuse(429, "Too many attempts with tokens. Try again in a minute."),
        };
        Ok(())
    }
}
