//! The rounds in which a server reads the other servers' rosters, and writes its changes to them.
//!
//! Calls wait for a *read* round, are decided together, and wait for a *write* round if they have changed the roster. One
//! round runs at a time. A person's change needs the votes of most servers in both, as in Paxos:
//!
//! 1. The read round reserves a revision. A server votes if it has reserved only lower ones, and sends its roster.
//!    Without enough votes, the change is refused before it is made.
//! 2. The write round stores the whole roster. A server votes unless it has reserved a higher revision since.
//!
//! So a revision includes each confirmed change with a lower one, and outranks each that a cut-off server has stored.
//! All other calls go on without enough votes.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use runtime_core::Env;
use serde_json::Value;

use super::calls::{Consistency, Handler, refuse};
use super::peers::Peers;
use super::replica::Replica;
use super::reports::Reports;
use super::{CallId, Effect, RoundId};
use crate::protocol::{AGENT_PORT, Call, Gossip, GossipResponse, PORT, Refusal, Request};
use crate::roster::Roster;
use crate::wall_time;

/// Maximum duration of a round. A call waits for at most four, and its client for ten seconds.
pub(super) const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time until a person's change gets its read round.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of calls that wait for the next round.
const MAX_WAITING_CALLS: usize = 4096;
/// Maximum number of ports that a server tries for a machine that wants to join.
const MAX_PROBED_PORTS: usize = 16;

/// A call that has not been decided yet.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) id: CallId,
    pub(super) call: Call,
    pub(super) peer: IpAddr,
    pub(super) consistency: Consistency,
    pub(super) since: Duration,
}

#[derive(Debug)]
struct Round {
    id: RoundId,
    /// The revision that it reserves or writes, if it has a person's change.
    revision: Option<u64>,
    stage: Stage,
    unanswered: usize,
    /// The servers that have answered and have a vote, including this one.
    voters: usize,
    /// Whether one of them has reserved a revision that excludes this round's.
    has_conflict: bool,
}

#[derive(Debug)]
enum Stage {
    Read(Vec<Waiting>),
    /// Has the responses of the calls that have changed the roster.
    Write(Vec<(CallId, Consistency, Value)>),
}

/// The parts of a server that rounds use.
pub(super) struct Parts<'a> {
    pub(super) replica: &'a mut Replica,
    pub(super) peers: &'a mut Peers,
    pub(super) reports: &'a mut Reports,
}

#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// The number of rounds that have begun.
    count: u64,
    current: Option<Round>,
    waiting: VecDeque<Waiting>,
    /// Whether a read round is due even without a call.
    is_read_requested: bool,
}

/// Returns the number of votes that a round needs. While a cluster is set up, those of all servers that have joined suffice.
fn quorum(roster: &Roster) -> usize {
    roster
        .majority()
        .min(roster.joined_servers().count())
        .max(1)
}

impl Rounds {
    pub(super) fn add(&mut self, call: Waiting) -> Result<(), Refusal> {
        if self.waiting.len() >= MAX_WAITING_CALLS {
            return refuse(
                503,
                format!("{MAX_WAITING_CALLS} calls wait at this server. Try again."),
            );
        }
        self.waiting.push_back(call);
        Ok(())
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Asks for a read round with reports. Returns the number of the next round.
    pub(super) const fn request_read(&mut self) -> u64 {
        self.is_read_requested = true;
        self.count + 1
    }

    /// Counts the response of another server, or its failure.
    pub(super) fn count_response(&mut self, id: RoundId, response: Option<&GossipResponse>) {
        let Some(round) = self.current.as_mut().filter(|it| it.id == id) else {
            return;
        };
        round.unanswered = round.unanswered.saturating_sub(1);
        if let Some(response) = response.filter(|it| !it.is_catching_up) {
            round.voters += 1;
            round.has_conflict |= round.revision.is_some_and(|own| match round.stage {
                Stage::Read(_) => response.promised >= own,
                Stage::Write(_) => response.promised > own,
            });
        }
    }

    pub(super) fn time_out(&mut self, id: RoundId) {
        if let Some(round) = self.current.as_mut().filter(|it| it.id == id) {
            round.unanswered = 0;
        }
    }

    /// Ends the rounds that are decided, and begins those that are due. On a single server, all end at once.
    pub(super) fn advance(
        &mut self,
        parts: &mut Parts<'_>,
        env: &Env<'_>,
        effects: &mut Vec<Effect>,
    ) {
        loop {
            let quorum = quorum(parts.replica.roster());
            if let Some(round) = self
                .current
                .take_if(|it| it.unanswered == 0 || it.voters >= quorum)
            {
                self.end(round, quorum, parts, env, effects);
            } else if self.current.is_none() && (self.is_read_requested || !self.waiting.is_empty())
            {
                self.begin_read(parts, env, effects);
            } else {
                return;
            }
        }
    }

    fn begin_read(&mut self, parts: &mut Parts<'_>, env: &Env<'_>, effects: &mut Vec<Effect>) {
        let (mut calls, mut revision) = (Vec::new(), None);
        for call in std::mem::take(&mut self.waiting) {
            if call.consistency != Consistency::MajorityWrite {
                calls.push(call);
            } else if env.now > call.since + QUEUE_TIMEOUT {
                let text =
                    "The servers are busy with other changes, so nothing was changed. Try again.";
                effects.push(Effect::Respond(call.id, refuse(503, text)));
            } else if revision.is_none() {
                revision = Some(parts.replica.promised().saturating_add(1));
                calls.push(call);
            } else {
                self.waiting.push_back(call);
            }
        }
        parts.replica.promise(revision.unwrap_or_default());
        let is_list = |it: &Waiting| {
            matches!(
                it.call,
                Call::Operate {
                    request: Request::List,
                    ..
                }
            )
        };
        let gossip = Gossip {
            digest: Some(parts.replica.digest().to_owned()),
            revision,
            wants_reports: std::mem::take(&mut self.is_read_requested) || calls.iter().any(is_list),
            ..parts.replica.empty_gossip()
        };
        self.begin(Stage::Read(calls), gossip, parts, effects);
    }

    fn begin(
        &mut self,
        stage: Stage,
        gossip: Gossip,
        parts: &mut Parts<'_>,
        effects: &mut Vec<Effect>,
    ) {
        self.count += 1;
        let id = RoundId {
            number: self.count,
            is_read: matches!(stage, Stage::Read(_)),
        };
        let servers = parts.peers.begin_requests(parts.replica.roster());
        self.current = Some(Round {
            id,
            revision: gossip.revision,
            stage,
            unanswered: servers.len(),
            voters: (!parts.replica.cluster().is_catching_up).into(),
            has_conflict: false,
        });
        if !servers.is_empty() {
            effects.push(Effect::Gossip(id, servers, gossip.into()));
            effects.push(Effect::SetTimer(id, ROUND_TIMEOUT));
        }
    }

    fn end(
        &mut self,
        round: Round,
        quorum: usize,
        parts: &mut Parts<'_>,
        env: &Env<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let Round {
            revision,
            voters,
            has_conflict,
            ..
        } = round;
        let has_quorum = voters >= quorum;
        parts.peers.set_in_minority(!has_quorum);
        let shortfall = || {
            let all = parts.replica.roster().servers().len();
            format!(
                "This needs {quorum} of the {all} servers, and this one has the votes of {voters}"
            )
        };
        let calls = match round.stage {
            Stage::Read(calls) => calls,
            Stage::Write(responses) => {
                let cause = if has_quorum {
                    "Another server has made a change at the same time".to_owned()
                } else {
                    shortfall()
                };
                let text = format!(
                    "{cause}. So the change is not confirmed: it may take effect, or get lost. Repeat the command."
                );
                return effects.extend(responses.into_iter().map(|(id, consistency, response)| {
                    let is_confirmed =
                        consistency != Consistency::MajorityWrite || has_quorum && !has_conflict;
                    // After a status from 500 on, the client would repeat the change at the next server, and hide this.
                    Effect::Respond(
                        id,
                        if is_confirmed {
                            Ok(response)
                        } else {
                            refuse(409, &text)
                        },
                    )
                }));
            }
        };
        let text = format!(
            "{}, so nothing was changed. `mesos machines` shows which are missing. A replaced server has no vote until it has reached the others.",
            shortfall()
        );
        let is_outranked = has_conflict || revision.is_some_and(|it| parts.replica.promised() > it);
        let (mut responses, mut changes, mut written) = (Vec::new(), Roster::default(), None);
        for waiting in calls {
            let (id, consistency) = (waiting.id, waiting.consistency);
            let revision = revision.filter(|_| consistency == Consistency::MajorityWrite);
            if !has_quorum && consistency != Consistency::BestEffort {
                effects.push(Effect::Respond(id, refuse(503, &text)));
            } else if is_outranked && revision.is_some() {
                self.waiting.push_front(waiting);
            } else if let Some((response, change)) = decide(waiting, revision, parts, env, effects)
            {
                changes.merge(change);
                responses.push((id, consistency, response));
                written = written.or(revision);
            }
        }
        if !responses.is_empty() {
            // Sends the whole roster, because a revision implies all earlier changes.
            let roster = parts.replica.roster();
            let is_whole = written.is_some();
            let gossip = Gossip {
                change: if is_whole { roster.clone() } else { changes },
                revision: written,
                ..parts.replica.empty_gossip()
            };
            self.begin(Stage::Write(responses), gossip, parts, effects);
        }
    }
}

/// Decides about a call, and responds. If the response must wait for a write round, returns it with the change.
pub(super) fn decide(
    waiting: Waiting,
    revision: Option<u64>,
    parts: &mut Parts<'_>,
    env: &Env<'_>,
    effects: &mut Vec<Effect>,
) -> Option<(Value, Roster)> {
    let probe = match &waiting.call {
        Call::Check { address, ports, .. } => Some((
            *address,
            ports_to_probe(*address, ports, parts.replica.roster()),
        )),
        _ => None,
    };
    let handler = Handler::new(parts.replica, parts.peers, parts.reports);
    match (
        handler.decide(waiting.call, waiting.peer, revision, wall_time(env)),
        probe,
    ) {
        (Ok(_), Some((address, ports))) => {
            effects.push(Effect::ProbePorts(waiting.id, address, ports))
        }
        (Ok((response, change)), _) if revision.is_some() || change != Roster::default() => {
            return Some((response, change));
        }
        (result, _) => effects.push(Effect::Respond(waiting.id, result.map(|it| it.0))),
    }
    None
}

fn ports_to_probe(address: Ipv4Addr, offered: &[u16], roster: &Roster) -> Vec<u16> {
    match offered {
        [] if roster.servers().contains(&address) => vec![PORT],
        [] => vec![AGENT_PORT],
        _ => offered.iter().copied().take(MAX_PROBED_PORTS).collect(),
    }
}
