//! Pings, which detect unreachable agents.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model::ids::AgentId;

/// Maximum number of agents to ping before other inputs are handled. Pings to more agents are spread out.
pub(crate) const PINGS_AT_ONCE: usize = 256;

/// Percentage of their interval over which pings are spread. The rest lets late ones catch up.
const SPREAD_PERCENT: u32 = 80;

/// The pings of all registered and recovered agents. Separate from the agents' records, because it changes often
/// and records are shared with snapshots.
#[derive(Debug, Default)]
pub(crate) struct Pings {
    agents: BTreeMap<AgentId, Pinged>,
    next_epoch: u64,
    /// Scheduled pings, sorted by time, so one timer is enough.
    queue: VecDeque<Turn>,
}

#[derive(Debug, Clone, Copy)]
struct Pinged {
    epoch: u64,
    answered: bool,
    missed: u32,
    /// The time of the first answer that the host gave in place of the agent, since the agent last answered.
    restarting_since: Option<Duration>,
}

/// The time of an agent's next ping.
#[derive(Debug)]
struct Turn {
    at: Duration,
    agent: AgentId,
    /// Distinguishes the agent from an earlier registration with the same ID.
    epoch: u64,
}

impl Pings {
    /// Starts to ping an agent. `at` is the earliest time of the next ping. Returns whether the
    /// caller must set a timer, because none is active.
    pub(crate) fn begin(&mut self, agent: AgentId, at: Duration) -> bool {
        let epoch = self.next_epoch;
        self.next_epoch += 1;
        let pinged = Pinged {
            epoch,
            answered: false,
            missed: 0,
            restarting_since: None,
        };
        self.agents.insert(agent.clone(), pinged);
        let is_first = self.queue.is_empty();
        self.push(Turn { at, agent, epoch }, Duration::ZERO);
        is_first
    }

    /// Returns an agent whose ping is due, and the number of pings that it missed in a row. The
    /// caller must schedule the next ping with [`again`](Self::again).
    pub(crate) fn due(&mut self, now: Duration) -> Option<(AgentId, u32)> {
        while let Some(turn) = self.queue.pop_front_if(|turn| turn.at <= now) {
            let pinged = self.agents.get_mut(&turn.agent);
            let Some(pinged) = pinged.filter(|it| it.epoch == turn.epoch) else {
                continue;
            };
            if !pinged.answered {
                pinged.missed = pinged.missed.saturating_add(1);
            }
            pinged.answered = false;
            return Some((turn.agent, pinged.missed));
        }
        None
    }

    /// Schedules an agent's next ping, after `interval`.
    ///
    /// After a failover, most pings are late and then sent together. They would stay together and hold up launches in
    /// each interval, so they are moved apart. That delays a ping once, by less than the interval.
    pub(crate) fn again(&mut self, agent: AgentId, now: Duration, interval: Duration) {
        let Some(&Pinged { epoch, .. }) = self.agents.get(&agent) else {
            return;
        };
        let gap = match self.agents.len() {
            ..=PINGS_AT_ONCE => Duration::ZERO,
            count => interval / 100 * SPREAD_PERCENT / u32::try_from(count).unwrap_or(u32::MAX),
        };
        let at = now.saturating_add(interval);
        self.push(Turn { at, agent, epoch }, gap);
    }

    /// Schedules a ping, at least `gap` after the last one.
    fn push(&mut self, mut turn: Turn, gap: Duration) {
        if let Some(last) = self.queue.back() {
            turn.at = turn.at.max(last.at.saturating_add(gap));
        }
        self.queue.push_back(turn);
    }

    /// Returns the time of the next ping.
    pub(crate) fn next(&self) -> Option<Duration> {
        self.queue.front().map(|turn| turn.at)
    }

    /// Records that an agent responded.
    pub(crate) fn answered(&mut self, agent: &AgentId) {
        if let Some(pinged) = self.agents.get_mut(agent) {
            pinged.answered = true;
            pinged.missed = 0;
            pinged.restarting_since = None;
        }
    }

    /// Records that an agent's host is up. Returns whether that counts as the agent's response, which it does for
    /// `limit`.
    pub(crate) fn host_answered(
        &mut self,
        agent: &AgentId,
        now: Duration,
        limit: Duration,
    ) -> bool {
        let Some(pinged) = self.agents.get_mut(agent) else {
            return false;
        };
        let since = *pinged.restarting_since.get_or_insert(now);
        let counts = now.saturating_sub(since) < limit;
        if counts {
            pinged.answered = true;
            pinged.missed = 0;
        }
        counts
    }

    /// Stops pinging an agent.
    pub(crate) fn end(&mut self, agent: &AgentId) {
        self.agents.remove(agent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pings_that_were_sent_together_are_spread_and_then_keep_their_interval() {
        let (mut pings, interval) = (Pings::default(), Duration::from_secs(10));
        for number in 0..1000 {
            pings.begin(number.to_string().into(), interval);
        }
        let mut round = || {
            let ping = |_| {
                let now = pings.next().unwrap();
                let (agent, _) = pings.due(now).unwrap();
                pings.again(agent, now, interval);
                now.as_millis()
            };
            Vec::from_iter((0..1000).map(ping))
        };
        assert_eq!(round(), [10_000; 1000]);
        for start in [20_000, 30_000] {
            assert_eq!(round(), Vec::from_iter((start..).step_by(8).take(1000)));
        }
    }
}
