//! Restarts ZooKeeper after a renewal, since its port for clients reads a certificate only at the start.
//!
//! A server first announces its restart, then asks the others, and then looks at their ZooKeepers. It goes on only if
//! those that have answered, restart nothing and serve are a majority by themselves. Of several servers that try at
//! once, the last to announce sees all the others. So ZooKeeper keeps its majority and its sessions.

use std::net::Ipv4Addr;
use std::time::Duration;

use runtime_core::Env;
use tracing::{info, warn};

use super::Effect;
use super::peers::Peers;
use super::rounds::{ROUND_TIMEOUT, Rounds};
use crate::roster::Roster;
use crate::update::LocalState;
use crate::wall_time;

/// Maximum time between two attempts. It is random, so that servers don't collide forever.
const MAX_ATTEMPT_DELAY: Duration = Duration::from_secs(8);
/// Time that a restarted ZooKeeper gets to start, and its clients to return, before the next server may try.
const SETTLING_TIME: Duration = Duration::from_secs(15);

/// The progress of this server's restart.
#[derive(Debug)]
pub(super) enum ZooKeeperRestart {
    /// None is under way, and none begins before this time.
    Idle(Duration),
    /// The other servers are being asked, in this round or later ones.
    Announced { round: u64, deadline: Duration },
    /// The other servers' ZooKeepers are being probed.
    Probing { round: u64 },
    /// The machine's supervisor restarts it.
    Restarting,
    /// It stays announced until this time.
    Settling(Duration),
}

/// Returns whether a machine's ZooKeeper shows a certificate that clients refuse.
pub(super) fn has_expired(local: &LocalState, env: &Env<'_>) -> bool {
    local
        .zookeeper_certificate
        .as_ref()
        .is_some_and(|it| !it.contains(&wall_time(env)))
}

impl ZooKeeperRestart {
    /// Returns whether the other servers must not count on this one's ZooKeeper.
    pub(super) const fn is_announced(&self) -> bool {
        !matches!(self, Self::Idle(_))
    }

    /// Takes the next step, if that is due.
    pub(super) fn advance(
        &mut self,
        local: &LocalState,
        (roster, peers, rounds): (&Roster, &Peers, &mut Rounds),
        env: &mut Env<'_>,
        effects: &mut Vec<Effect>,
    ) {
        match *self {
            Self::Idle(until) if env.now >= until && local.zookeeper_certificate.is_some() => {
                let (round, deadline) = (rounds.request_read(), env.now + 2 * ROUND_TIMEOUT);
                *self = Self::Announced { round, deadline };
            }
            Self::Announced { round, deadline } => {
                let heard: Vec<_> = peers.heard_since(round).collect();
                if heard.iter().any(|(_, it)| it.restarts_zookeeper) {
                    self.pause(env);
                } else if heard.len() + 1 == roster.servers().len() || env.now >= deadline {
                    let has_expired = |address| {
                        heard
                            .iter()
                            .any(|it| it.0 == address && it.1.has_expired_zookeeper)
                    };
                    let others = peers.addresses().map(|it| (it, has_expired(it)));
                    effects.push(Effect::ProbeZooKeepers(others.collect()));
                    *self = Self::Probing { round };
                }
            }
            Self::Settling(until) if env.now >= until => self.pause(env),
            _ => {}
        }
    }

    /// Decides about the restart. `serving` are the probed servers whose ZooKeeper is part of the ensemble.
    pub(super) fn probed(
        &mut self,
        serving: &[Ipv4Addr],
        local: &LocalState,
        (roster, peers): (&Roster, &Peers),
        env: &mut Env<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let Self::Probing { round } = *self else {
            return;
        };
        let heard: Vec<_> = peers.heard_since(round).collect();
        // A server that has not answered may be about to restart.
        let dependable = heard.iter().filter(|it| serving.contains(&it.0)).count();
        // Without a valid certificate on any server, clients have lost ZooKeeper already.
        let all_have_expired = has_expired(local, env)
            && heard.iter().all(|it| it.1.has_expired_zookeeper)
            && heard.len() + 1 >= roster.majority()
            && dependable == heard.len()
            && serving.len() == dependable;
        if dependable >= roster.majority() || all_have_expired {
            info!("restarting ZooKeeper for its new certificate");
            effects.push(Effect::RestartZooKeeper(env.now + ROUND_TIMEOUT));
            *self = Self::Restarting;
        } else {
            self.pause(env);
        }
    }

    pub(super) fn restarted(&mut self, result: Result<(), String>, env: &Env<'_>) {
        if let Err(error) = result {
            warn!(error, "can't restart ZooKeeper for its new certificate");
        }
        *self = Self::Settling(env.now + SETTLING_TIME);
    }

    fn pause(&mut self, env: &mut Env<'_>) {
        *self = Self::Idle(env.now + ROUND_TIMEOUT + env.up_to(MAX_ATTEMPT_DELAY));
    }
}
