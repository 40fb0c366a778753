//! Simulates `mesos-membership` on three or five servers and three agents, with two operators.

mod machine;
mod operator;
mod truth;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use membership::api::Servers;
use membership::authority::{Authority, DAY};
use membership::cluster::Cluster;
use membership::machine::Machine;
use membership::protocol::{Grant, Request};
use membership::roster::{ADMIN, Roster};
use membership::token::Token;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use runtime::{Node, World};
use simulator::parts::{EPOCH, Lives};

use self::machine::FakeHost;
use self::operator::{Admin, Operator, TEAM};
use self::truth::{Bug, CONVERGES, LASTS, MAJORITY, RENEWS, REVOKED, Shared, TrueMachine, Truth};
use crate::{in_parallel, start_logging, variable};

/// Default number of seeds. With `SIM_SEEDS`, a twentieth of that runs.
const SEEDS: u64 = 50;
const AGENTS: u8 = 3;
const FAULTS: usize = 24;
const TICK: Duration = Duration::from_millis(100);
/// Time within which each wait must end once there are no faults.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(600);
/// Time after which each certificate is due.
const MONTH: i64 = 31 * DAY.as_secs() as i64;

/// The events that must occur in a full run.
const EVENTS: [&str; 8] = [
    "confirmed change",
    "unconfirmed change",
    "no majority",
    "failed write",
    "lost disk of a server",
    "use of a revoked secret",
    "restart of ZooKeeper",
    "restart of an expired ZooKeeper",
];

/// The rule that was broken, with the details.
type Verdict = Result<(), (&'static str, String)>;

struct RosterCluster {
    sim: turmoil::Sim<'static>,
    rng: StdRng,
    truth: Shared,
    servers: Vec<Ipv4Addr>,
    all: Vec<Ipv4Addr>,
    /// The seconds by which all right clocks have been moved forward.
    skipped: i64,
}

/// Does what `mesos init` does, and adds a team.
fn init(truth: &mut Truth) -> Admin {
    let (servers, address) = (truth.servers.clone(), truth.servers[0]);
    let (authority, mut roster) = (
        Authority::new(Vec::new()).unwrap(),
        Roster::new(servers.clone(), EPOCH),
    );
    let (machine, member) =
        Machine::new(address, servers, authority.certificate.clone(), [].into()).unwrap();
    roster.merge(roster.with_machine(address, Some(member), EPOCH));
    roster.merge(roster.with_team(TEAM, [].into(), EPOCH));
    let admin = Admin(
        ADMIN.to_owned(),
        roster.login(ADMIN).unwrap().secret.clone(),
    );
    let cluster = Cluster::new(authority, roster);
    machine::write(
        truth,
        address,
        cluster.grant_to(&machine, Some(EPOCH)).unwrap(),
    );
    let first = truth.at(address);
    (first.machine, first.cluster) = (Some(machine), Some(cluster.into()));
    admin
}

impl RosterCluster {
    fn new(seed: u64, bug: Option<Bug>) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .simulation_duration(Duration::MAX)
            .max_message_latency(2 * TICK)
            .tcp_capacity(1 << 12)
            .enable_random_order()
            .build();
        let count = if seed % 4 == 3 { 5 } else { 3 };
        let all: Vec<_> = (1..=count + AGENTS)
            .map(|it| Ipv4Addr::new(10, 0, 0, it))
            .collect();
        let (servers, truth, lives) = (
            all[..count.into()].to_vec(),
            Shared::default(),
            Lives::new(seed),
        );
        let machines = all.iter().map(|it| (*it, TrueMachine::default())).collect();
        *truth.lock() = Truth {
            servers: servers.clone(),
            machines,
            bug,
            ..Truth::default()
        };
        let admin = init(&mut truth.lock());
        for address in all.iter().copied() {
            let (host, admin, lives) = (
                FakeHost {
                    truth: truth.clone(),
                    address,
                },
                admin.clone(),
                lives.clone(),
            );
            sim.host(IpAddr::from(address), move || {
                host.clone().run(admin.clone(), lives.begin())
            });
        }
        let (shared, addresses) = (truth.clone(), servers.clone());
        sim.client("operators", async move {
            let servers = Servers::on(Node::offline(World::simulated(seed, EPOCH)), &addresses);
            let request = || Request::GroupToken {
                group: "agents".to_owned(),
                seconds: None,
            };
            while shared.lock().group_ticket.is_none() {
                tokio::time::sleep(Duration::from_secs(1)).await;
                let token = admin.ask::<String>(&servers, request()).await;
                shared.lock().group_ticket =
                    token.ok().map(|it| it.parse::<Token>().unwrap().ticket);
            }
            let operator = |name: &str, seed| Operator {
                truth: shared.clone(),
                admin: admin.clone(),
                servers: servers.clone(),
                name: name.to_owned(),
                rng: StdRng::seed_from_u64(seed),
            };
            tokio::join!(
                operator("ann", seed ^ 1 << 32).run(),
                operator("bob", seed ^ 2 << 32).run()
            );
            Ok(())
        });
        Self {
            sim,
            rng: StdRng::seed_from_u64(seed),
            truth,
            servers,
            all,
            skipped: 0,
        }
    }

    fn run(&mut self) -> Verdict {
        self.expect(CONVERGES, disagreement)?;
        self.truth.lock().operators_work = true;
        for _ in 0..FAULTS {
            self.inject_fault();
            let pause = TICK * self.rng.random_range(1..200);
            self.advance(pause, |_| false)?;
        }
        self.truth.lock().operators_work = false;
        self.all.clone().into_iter().for_each(|it| self.heal(it));
        // The last calls of the operators end.
        self.advance(Duration::from_secs(30), |_| false)?;
        self.rejoin_removed_machine()?;
        self.expect(CONVERGES, disagreement)?;
        self.judge_roster()?;
        self.expect(RENEWS, old_certificate)?;
        self.skip(MONTH);
        self.expect(RENEWS, old_certificate)
    }

    fn inject_fault(&mut self) {
        let any = *self.all.choose(&mut self.rng).unwrap();
        let server = *self.servers.choose(&mut self.rng).unwrap();
        let now = self.sim.elapsed();
        match self.rng.random_range(0..20) {
            0..2 => self.cut(server, &self.all.clone()),
            2..5 => self.cut(server, &self.servers.clone()),
            5 => self.cut(any, &[server]),
            6 => self.sim.crash(IpAddr::from(any)),
            7 => {
                self.sim.crash(IpAddr::from(server));
                self.truth
                    .lock()
                    .at(server)
                    .zookeeper
                    .off_since
                    .get_or_insert(now);
            }
            8 | 19 => self.restart_beside_stale_server(any),
            9 => self.truth.lock().at(any).is_disk_full = true,
            10 => self.reinstall(any),
            11 => {
                let error = self.rng.random_range(-12 * MONTH..12 * MONTH);
                self.truth
                    .lock()
                    .at(any)
                    .clock
                    .store(self.skipped + error, Ordering::Relaxed);
            }
            12 => {
                let months = *[1, 1, 4].choose(&mut self.rng).unwrap();
                self.skip(months * MONTH);
            }
            13..17 => self.heal(server),
            _ => self.all.clone().into_iter().for_each(|it| self.heal(it)),
        }
    }

    /// Restarts a daemon while it reaches only the server that knows least.
    fn restart_beside_stale_server(&mut self, address: Ipv4Addr) {
        let mut others = self.servers.clone();
        let revision =
            |it: &Ipv4Addr| Some(self.truth.lock().at(*it).cluster.as_ref()?.roster.revision);
        others.sort_by_key(revision);
        self.heal(address);
        self.cut(address, &others[1..]);
        self.sim.bounce(IpAddr::from(address));
    }

    fn cut(&mut self, one: Ipv4Addr, others: &[Ipv4Addr]) {
        let is_delay: bool = self.rng.random();
        for other in others.iter().filter(|it| **it != one) {
            let [one, other] = [one, *other].map(IpAddr::from);
            if is_delay {
                self.sim.hold(one, other);
            } else {
                self.sim.partition(one, other);
            }
        }
    }

    /// Ends all faults of a machine.
    fn heal(&mut self, address: Ipv4Addr) {
        let host = IpAddr::from(address);
        for other in self.all.iter().filter(|it| **it != address) {
            self.sim.release(host, IpAddr::from(*other));
            self.sim.repair(host, IpAddr::from(*other));
        }
        let mut truth = self.truth.lock();
        let own = truth.at(address);
        own.is_disk_full = false;
        own.clock.store(self.skipped, Ordering::Relaxed);
        if own.machine.is_some() && own.zookeeper.off_since.take().is_some() {
            own.zookeeper.certificate = own.certificate.clone();
            own.zookeeper.is_restart_due = false;
        }
        drop(truth);
        if !self.sim.is_host_running(host) {
            self.sim.bounce(host);
        }
    }

    /// Gives a machine an empty disk. The manual says to replace one server at a time.
    fn reinstall(&mut self, address: Ipv4Addr) {
        let mut truth = self.truth.lock();
        if self.servers.contains(&address) {
            let is_whole = |it| {
                truth.machines[it]
                    .cluster
                    .as_ref()
                    .is_some_and(|it| !it.is_catching_up())
            };
            if !self.servers.iter().all(is_whole) {
                return;
            }
            truth.note("lost disk of a server");
        }
        let (now, own) = (self.sim.elapsed(), truth.at(address));
        let off_since = own.zookeeper.off_since.or(Some(now));
        *own = TrueMachine {
            clock: Arc::clone(&own.clock),
            ..TrueMachine::default()
        };
        own.zookeeper.off_since = off_since;
        drop(truth);
        self.sim.bounce(IpAddr::from(address));
    }

    /// Moves all clocks forward.
    fn skip(&mut self, seconds: i64) {
        self.skipped += seconds;
        for machine in self.truth.lock().machines.values() {
            machine.clock.fetch_add(seconds, Ordering::Relaxed);
        }
    }

    /// Follows the advice that a removed machine gets.
    fn rejoin_removed_machine(&mut self) -> Verdict {
        self.expect(CONVERGES, disagreement_of_servers)?;
        let removed = {
            let truth = self.truth.lock();
            let revoked = &stored(&truth).roster.revoked;
            let is_revoked = |it: &Ipv4Addr| {
                truth.machines[it]
                    .machine
                    .as_ref()
                    .is_some_and(|it| revoked.contains_key(&it.secret.id()))
            };
            truth.removal_attempts.iter().copied().find(is_revoked)
        };
        removed.into_iter().for_each(|it| self.reinstall(it));
        Ok(())
    }

    /// Compares the roster on which all agree with the operators' confirmed changes.
    fn judge_roster(&self) -> Verdict {
        let truth = self.truth.lock();
        let roster = &stored(&truth).roster;
        for (name, login) in &truth.logins {
            let secret = roster.login(name).map(|it| it.secret.clone());
            let has_right = roster.teams()[TEAM]
                .iter()
                .any(|it| it.object.as_ref() == Some(name));
            if !login.allowed.contains(&secret) || !truth.rights[name].contains(&has_right) {
                return Err((
                    LASTS,
                    format!("the login or the right of {name} is not as confirmed"),
                ));
            }
        }
        match truth
            .removed_ids
            .iter()
            .find(|it| !roster.revoked.contains_key(*it))
        {
            Some(id) => Err((REVOKED, format!("the removed machine {id} is not revoked"))),
            None => Ok(()),
        }
    }

    /// Waits until nothing stands against a rule.
    fn expect(&mut self, rule: &'static str, obstacle: fn(&Truth) -> Option<String>) -> Verdict {
        self.advance(SETTLE_TIMEOUT, |it| obstacle(it).is_none())?;
        obstacle(&self.truth.lock()).map_or(Ok(()), |it| Err((rule, it)))
    }

    /// Lets time pass until a condition holds, which is checked each second.
    fn advance(&mut self, limit: Duration, holds: impl Fn(&Truth) -> bool) -> Verdict {
        let deadline = self.sim.elapsed() + limit;
        while self.sim.elapsed() < deadline {
            self.sim
                .step()
                .map_err(|error| ("no daemon fails", error.to_string()))?;
            let mut truth = self.truth.lock();
            truth.now = self.sim.elapsed();
            truth.violation.take().map_or(Ok(()), Err)?;
            if truth.now.subsec_nanos() == 0 && holds(&truth) {
                break;
            }
        }
        Ok(())
    }
}

fn stored(truth: &Truth) -> &Cluster {
    truth.machines[&truth.servers[0]].cluster.as_ref().unwrap()
}

fn disagreement_of_servers(truth: &Truth) -> Option<String> {
    let roster = |it| {
        truth.machines[it]
            .cluster
            .as_ref()
            .filter(|it| !it.is_catching_up())
            .map(|it| &it.roster)
    };
    let first = roster(&truth.servers[0]);
    let other = truth
        .servers
        .iter()
        .find(|it| first.is_none() || roster(it) != first);
    other.map(|it| format!("the server {it} has another roster, or no vote"))
}

/// Names a machine whose files don't follow from the first server's roster.
fn disagreement(truth: &Truth) -> Option<String> {
    disagreement_of_servers(truth).or_else(|| {
        let lacks = |it: &TrueMachine| {
            let due = it
                .machine
                .as_ref()
                .and_then(|it| stored(truth).grant_to(it, None).ok());
            let applied = it.grant.clone().map(|it| Grant {
                certificate: None,
                is_from_minority: false,
                ..it
            });
            due.is_none() || applied != due
        };
        let (address, _) = truth.machines.iter().find(|(_, it)| lacks(it))?;
        Some(format!(
            "{address} is not in the roster, or has other files"
        ))
    })
}

/// Names a machine or a ZooKeeper whose certificate would not last another month.
fn old_certificate(truth: &Truth) -> Option<String> {
    let (address, _) = truth.machines.iter().find(|(address, it)| {
        let lasts = |certificate| {
            [truth.now, truth.now + 2 * DAY * 30]
                .iter()
                .all(|time| it.is_valid(certificate, *time))
        };
        !lasts(it.certificate.as_ref())
            || truth.servers.contains(address) && !lasts(it.zookeeper.certificate.as_ref())
    })?;
    Some(format!("{address} has not renewed"))
}

/// Runs a seed, and returns its events.
fn simulate(seed: u64, bug: Option<Bug>) -> (Verdict, Vec<(Duration, &'static str)>) {
    let mut site = RosterCluster::new(seed, bug);
    let verdict = site.run();
    let events = std::mem::take(&mut site.truth.lock().events);
    (verdict, events)
}

#[test]
fn seeds() {
    start_logging();
    let first = variable("SIM_FIRST").unwrap_or(0);
    let count = variable("SIM_SEEDS").map_or(SEEDS, |it| it.div_ceil(20));
    let seeds: Vec<_> = (first..first + count).collect();
    let (mut failures, mut reached) = (String::new(), BTreeSet::new());
    for (seed, (verdict, events)) in seeds
        .iter()
        .zip(in_parallel(&seeds, |it| simulate(*it, None)))
    {
        reached.extend(events.into_iter().map(|it| it.1));
        if let Err((rule, detail)) = verdict {
            failures += &format!(
                "broken: {rule}: {detail}\n    SIM_FIRST={seed} SIM_SEEDS=1 cargo sim -- roster::seeds\n"
            );
        }
    }
    assert!(failures.is_empty(), "{failures}");
    let missing: Vec<_> = EVENTS.iter().filter(|it| !reached.contains(*it)).collect();
    assert!(
        count < SEEDS || missing.is_empty(),
        "these never occurred: {missing:?}"
    );
}

#[test]
fn simulations_are_deterministic() {
    for seed in [0, 3] {
        assert_eq!(simulate(seed, None), simulate(seed, None), "seed {seed}");
    }
}

#[test]
fn planted_bugs_are_found() {
    // Each search begins at a seed that has found its bug.
    for (bug, rule, first) in [
        (Bug::ForgetsWrites, LASTS, 0),
        (Bug::ForgetsRevision, REVOKED, 16),
        (Bug::TrustsEveryZooKeeper, MAJORITY, 0),
        (Bug::KeepsCertificate, RENEWS, 0),
    ] {
        let finds = |seed: &u64| simulate(*seed, Some(bug)).0.is_err_and(|it| it.0 == rule);
        let found = (first..first + 200).find(finds);
        println!("{bug:?}: {found:?}");
        assert!(found.is_some(), "{bug:?} was not found");
    }
}
