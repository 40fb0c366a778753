//! The decision core on a server. It takes calls, replicates the roster, and keeps its own machine up to date.
//!
//! | part | job |
//! | --- | --- |
//! | `calls` | decides about one call |
//! | `rounds` | reads the other servers' rosters before that, and writes the change to them afterwards |
//! | `replica`, `peers` | this server's copy, and its knowledge of the others |
//! | `reports` | tells which machines lack a change |
//! | `zookeeper` | takes turns with the others in restarting ZooKeeper |

mod attempts;
mod calls;
mod peers;
mod replica;
mod reports;
mod rounds;
#[cfg(test)]
mod tests;
mod zookeeper;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use runtime_core::Env;
use serde_json::Value;

use self::attempts::Attempts;
use self::calls::{Consistency, Handler, json, refuse};
use self::peers::Peers;
use self::replica::Replica;
use self::reports::Reports;
use self::rounds::{Parts, Rounds, Waiting};
use self::zookeeper::ZooKeeperRestart;
use crate::cluster::Cluster;
use crate::machine::Machine;
use crate::protocol::{Call, Gossip, GossipResponse, MachineState, Refusal};
use crate::roster::FORMAT;
use crate::update::{LocalState, RETRY_DELAY, Update, Updater};
use crate::{Result, list, wall_time};

/// Time between two comparisons with the other servers' rosters.
const GOSSIP_INTERVAL: Duration = Duration::from_secs(10);

/// The number by which the actor finds the client of a call.
pub type CallId = u64;

/// Identifies a round of requests to the other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoundId {
    number: u64,
    is_read: bool,
}

impl RoundId {
    /// Marks a request outside of any round.
    const NONE: Self = Self {
        number: 0,
        is_read: false,
    };
}

/// An event for a [`Server`].
#[derive(Debug)]
pub enum Input {
    /// A second has passed. It is also the first input.
    Tick(LocalState),
    /// A client at this address makes a call.
    Call(CallId, Box<Call>, IpAddr),
    /// A server has responded in a round, or the request has failed.
    GossipEnded(RoundId, Ipv4Addr, Option<Box<GossipResponse>>),
    /// The time of a round is over.
    TimerFired(RoundId),
    /// The update of the machine's files has ended.
    Applied(Result<(), String>),
    /// The ZooKeepers of these servers serve.
    ZooKeepersProbed(Vec<Ipv4Addr>),
    /// This machine's ZooKeeper has been restarted.
    ZooKeeperRestarted(Result<(), String>),
}

/// An action that a [`Server`] asks for. It must wait until the result of [`Server::take_write`] is stored.
#[derive(Debug)]
pub enum Effect {
    /// Respond to a call.
    Respond(CallId, Result<Value, Refusal>),
    /// Respond whether a machine accepts connections on these ports.
    ProbePorts(CallId, Ipv4Addr, Vec<u16>),
    /// Send a request to these servers, and report [`Input::GossipEnded`] for each.
    Gossip(RoundId, Vec<Ipv4Addr>, Box<Gossip>),
    /// Report [`Input::TimerFired`] after this time.
    SetTimer(RoundId, Duration),
    /// Write the machine's files, and report [`Input::Applied`].
    Apply(Box<Update>),
    /// Ask the ZooKeepers of these servers, each with whether its certificate has expired, and report
    /// [`Input::ZooKeepersProbed`].
    ProbeZooKeepers(Vec<(Ipv4Addr, bool)>),
    /// Restart this machine's ZooKeeper, and report [`Input::ZooKeeperRestarted`]. After this time of [`Env::now`],
    /// report an error instead: a slow write has held the effect up, and the other ZooKeepers may have gone since.
    RestartZooKeeper(Duration),
    /// Stop this machine's master, scheduler and ZooKeeper for good, since other servers have taken their place.
    StepDown,
}

/// The state that readers see.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// The keys and the roster.
    pub cluster: Arc<Cluster>,
    /// The machines that are silent or behind.
    pub lagging: Arc<[(Ipv4Addr, MachineState)]>,
    /// The number of calls that wait for a round.
    pub waiting_calls: usize,
}

/// The state of `mesos-membership` on a server.
#[derive(Debug)]
pub struct Server {
    replica: Replica,
    peers: Peers,
    reports: Reports,
    rounds: Rounds,
    attempts: Attempts,
    restart: ZooKeeperRestart,
    updater: Updater,
    local: LocalState,
    /// The generation of the replica that the machine's files have or are getting.
    applied_generation: Option<u64>,
    next_update: Duration,
    next_gossip: Duration,
    lagging: Arc<[(Ipv4Addr, MachineState)]>,
}

/// Returns the update of a server's own files, with a new certificate if one is due. `now` is the time since 1970.
///
/// # Errors
///
/// If the roster doesn't have this server.
pub fn own_update(
    machine: &Machine,
    cluster: &Arc<Cluster>,
    local: &LocalState,
    now: Duration,
) -> Result<Update> {
    let names = (!cluster.roster.names.is_empty()).then(|| list(cluster.names()));
    let renews = local.needs_renewal(now) || names.is_some() && names != local.names;
    Ok(Update {
        machine: machine.clone(),
        grant: cluster.grant_to(machine, renews.then_some(now))?,
        cluster: Some(Arc::clone(cluster)),
        names,
    })
}

impl Server {
    /// Creates the core from the stored state.
    pub fn new(machine: Machine, cluster: Cluster) -> Self {
        Self {
            replica: Replica::new(cluster),
            peers: Peers::new(machine.address),
            reports: Reports::default(),
            rounds: Rounds::default(),
            attempts: Attempts::default(),
            restart: ZooKeeperRestart::Idle(Duration::ZERO),
            updater: Updater::new(machine),
            local: LocalState::default(),
            applied_generation: None,
            next_update: Duration::ZERO,
            next_gossip: Duration::ZERO,
            lagging: Arc::default(),
        }
    }

    /// Returns the state for readers.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            cluster: Arc::clone(self.replica.cluster()),
            lagging: Arc::clone(&self.lagging),
            waiting_calls: self.rounds.waiting(),
        }
    }

    /// Returns the state to store, if it has changed since the last call.
    pub fn take_write(&mut self) -> Option<Arc<Cluster>> {
        self.replica.take_write()
    }

    /// Handles an input.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        self.reports.set_time(env.now);
        match input {
            Input::Tick(local) => self.tick(local, env, effects),
            Input::Call(id, call, peer) => {
                if let Err(refusal) = self.call(id, *call, peer, env, effects) {
                    effects.push(Effect::Respond(id, Err(refusal)));
                }
            }
            Input::GossipEnded(round, server, response) => {
                self.gossip_ended(round, server, response.map(|it| *it), env, effects)
            }
            Input::TimerFired(round) => self.rounds.time_out(round),
            Input::Applied(result) => self.end_update(result, env),
            Input::ZooKeepersProbed(serving) => {
                let cluster = (self.replica.roster(), &self.peers);
                self.restart
                    .probed(&serving, &self.local, cluster, env, effects);
            }
            Input::ZooKeeperRestarted(result) => self.restart.restarted(result, env),
        }
        if self.replica.cluster().is_catching_up
            && self.peers.has_merged_enough(self.replica.roster())
        {
            self.replica.end_catching_up();
        }
        let cluster = (self.replica.roster(), &self.peers, &mut self.rounds);
        self.restart.advance(&self.local, cluster, env, effects);
        let (rounds, mut parts) = self.split();
        rounds.advance(&mut parts, env, effects);
    }

    const fn split(&mut self) -> (&mut Rounds, Parts<'_>) {
        let parts = Parts {
            replica: &mut self.replica,
            peers: &mut self.peers,
            reports: &mut self.reports,
        };
        (&mut self.rounds, parts)
    }

    fn tick(&mut self, local: LocalState, env: &Env<'_>, effects: &mut Vec<Effect>) {
        self.local = local;
        self.update_files(env, effects);
        self.report();
        if env.now >= self.next_gossip {
            self.next_gossip = env.now + GOSSIP_INTERVAL;
            self.rounds.request_read();
            self.replica.drop_expired_tokens(wall_time(env));
            self.lagging = self.reports.review(self.replica.cluster()).into();
        }
    }

    fn call(
        &mut self,
        id: CallId,
        call: Call,
        peer: IpAddr,
        env: &Env<'_>,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let call = match call {
            Call::Gossip(gossip) => {
                effects.push(Effect::Respond(id, self.gossip(*gossip, env).map(json)));
                return Ok(());
            }
            Call::Check { .. } | Call::Join { .. } | Call::LogIn { .. } => {
                self.attempts.count(peer, env.now)?;
                call
            }
            _ => call,
        };
        let consistency =
            Handler::new(&mut self.replica, &self.peers, &mut self.reports).consistency(&call)?;
        let waiting = Waiting {
            id,
            call,
            peer,
            consistency,
            since: env.now,
        };
        if consistency != Consistency::Local {
            return self.rounds.add(waiting);
        }
        // Such a call changes nothing, so its response is among the effects.
        rounds::decide(waiting, None, &mut self.split().1, env, effects);
        Ok(())
    }

    /// Serves another server's round.
    fn gossip(&mut self, gossip: Gossip, env: &Env<'_>) -> Result<GossipResponse, Refusal> {
        if !gossip
            .secret
            .matches(&self.replica.cluster().authority.servers_secret())
        {
            return refuse(403, "Only the servers of this cluster may do that.");
        }
        let promised = self.replica.promised();
        self.replica.merge_remote(gossip.change, wall_time(env));
        self.replica.promise(gossip.revision.unwrap_or_default());
        let differs = gossip.digest.is_some_and(|it| it != self.replica.digest());
        Ok(GossipResponse {
            roster: differs.then(|| self.replica.roster().clone()),
            restarts_zookeeper: self.restart.is_announced(),
            format: Some(FORMAT),
            promised,
            is_catching_up: self.replica.cluster().is_catching_up,
            has_expired_zookeeper: zookeeper::has_expired(&self.local, env),
            reports: if gossip.wants_reports {
                self.reports.received()
            } else {
                Vec::new()
            },
        })
    }

    fn gossip_ended(
        &mut self,
        round: RoundId,
        server: Ipv4Addr,
        response: Option<GossipResponse>,
        env: &Env<'_>,
        effects: &mut Vec<Effect>,
    ) {
        self.peers
            .end_request(server, round.number, round.is_read, response.as_ref());
        // A server from before a restore has no vote. It steps down once it has this roster.
        let theirs = response.as_ref().and_then(|it| it.roster.as_ref());
        let is_replaced =
            theirs.is_some_and(|it| it.servers.revision < self.replica.roster().servers.revision);
        if is_replaced {
            let gossip = Gossip {
                change: self.replica.roster().clone(),
                ..self.replica.empty_gossip()
            };
            effects.push(Effect::Gossip(RoundId::NONE, vec![server], gossip.into()));
        }
        self.rounds
            .count_response(round, response.as_ref().filter(|_| !is_replaced));
        if let Some(response) = response {
            self.replica
                .merge_remote(response.roster.unwrap_or_default(), wall_time(env));
            self.replica.promise(response.promised);
            self.reports.merge(response.reports);
        }
    }

    fn update_files(&mut self, env: &Env<'_>, effects: &mut Vec<Effect>) {
        let (now, generation) = (wall_time(env), Some(self.replica.generation()));
        let is_due = self.applied_generation != generation || self.local.needs_renewal(now);
        if !is_due || self.updater.is_running() || env.now < self.next_update {
            return;
        }
        self.applied_generation = generation;
        match own_update(
            self.updater.machine(),
            self.replica.cluster(),
            &self.local,
            now,
        ) {
            Ok(update) => {
                self.updater.begin(&update);
                effects.push(Effect::Apply(update.into()));
            }
            Err(error) => {
                if self.replica.cluster().has_revoked(self.updater.machine()) {
                    effects.push(Effect::StepDown);
                }
                self.end_update(Err(error.to_string()), env);
            }
        }
    }

    fn end_update(&mut self, result: Result<(), String>, env: &Env<'_>) {
        if result.is_err() {
            (self.applied_generation, self.next_update) = (None, env.now + RETRY_DELAY);
        }
        self.updater.end(result);
        self.report();
    }

    /// Adds this machine's own report to those of the agents.
    fn report(&mut self) {
        self.reports.receive(
            self.updater.machine().address,
            self.updater.report(&self.local),
        );
    }
}
