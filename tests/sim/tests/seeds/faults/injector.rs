//! Applies faults between steps of the simulation, and restarts hosts like a supervisor.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use simulator::parts::Processes;
use turmoil::{Protocol, Segment, Sim};
use zookeeper::model::Ensemble;

use super::{Cut, Fault, Kind, LEADER, LEADING_SCHEDULER};
use crate::events::Event;
use crate::observer::Observer;
use crate::timing::Timing;

/// Time after which a daemon that stopped on its own is restarted.
const SUPERVISOR_PAUSE: Duration = Duration::from_secs(1);

/// A host with its address. Looking up the addresses again for each step would be slow.
pub struct Host {
    pub name: String,
    pub address: IpAddr,
}

impl Host {
    pub fn is_running(&self, sim: &mut Sim<'_>) -> bool {
        sim.is_host_running(self.address)
    }
}

/// Applies faults.
pub struct Injector {
    waiting: Vec<Fault>,
    /// Active faults with their end times.
    on: Vec<(Duration, Kind)>,
    /// Stopped hosts with their restart times.
    down: BTreeMap<String, Duration>,
    hosts: Vec<Host>,
    latency: Duration,
    timing: Timing,
    processes: Processes,
    pub zookeeper: Ensemble,
    observer: Observer,
}

/// The cluster's daemons, as far as faults need them.
pub trait Daemons {
    /// Returns the host of the leading master, or of another one if there is none.
    fn leader(&self) -> String;
    /// Does the same for schedulers.
    fn leading_scheduler(&self) -> String;
    /// Tells of a fault that begins, for its effects on tasks.
    fn begin(&self, kind: &Kind, lasts: Duration);
    /// Kills one of the agent's containers, if it has any.
    fn kill_one(&self, agent: usize);
    fn fail_next_launch(&self, agent: usize);
    /// Marks the agent as gone.
    fn give_up(&self, agent: usize);
}

impl Injector {
    pub fn new(
        mut waiting: Vec<Fault>,
        hosts: Vec<Host>,
        latency: Duration,
        timing: Timing,
        processes: Processes,
        zookeeper: Ensemble,
        observer: Observer,
    ) -> Self {
        waiting.reverse();
        Self {
            waiting,
            on: Vec::new(),
            down: BTreeMap::new(),
            hosts,
            latency,
            timing,
            processes,
            zookeeper,
            observer,
        }
    }

    /// Adds faults whose times count from `start`.
    pub fn schedule(&mut self, faults: &[Fault], start: Duration) {
        let shift = |it: &Fault| Fault {
            at: start + it.at,
            ..it.clone()
        };
        self.waiting.extend(faults.iter().map(shift));
        self.waiting.sort_by_key(|it| Reverse(it.at));
    }

    /// Starts and ends faults that are due. Called between steps.
    pub fn act(&mut self, sim: &mut Sim<'_>, daemons: &impl Daemons) {
        let now = sim.elapsed();
        let (over, on) = std::mem::take(&mut self.on)
            .into_iter()
            .partition(|(until, _)| *until <= now);
        self.on = on;
        for (_, kind) in over {
            self.end(sim, &kind);
        }
        while self.waiting.last().is_some_and(|next| next.at <= now) {
            if let Some(fault) = self.waiting.pop() {
                self.begin(sim, fault, daemons);
            }
        }
        self.supervise(sim, now);
        self.let_one_way_pass(sim);
    }

    /// Ends all faults.
    pub fn heal(&mut self, sim: &mut Sim<'_>) {
        self.waiting.clear();
        for (_, kind) in std::mem::take(&mut self.on) {
            self.end(sim, &kind);
        }
        for until in self.down.values_mut() {
            *until = Duration::ZERO;
        }
        self.observer.note(Event::Healed);
        self.supervise(sim, sim.elapsed());
    }

    fn begin(&mut self, sim: &mut Sim<'_>, fault: Fault, daemons: &impl Daemons) {
        let Fault { at, lasts, kind } = fault;
        let kind = kind
            .with_leader(LEADER, &daemons.leader())
            .with_leader(LEADING_SCHEDULER, &daemons.leading_scheduler());
        let is_down = |host: &String| self.down.contains_key(host);
        // There can be only one fault of a link or process at a time.
        let subject = kind.subject();
        let mut active = self.on.iter().map(|(_, other)| other.subject());
        let is_impossible = match &kind {
            Kind::Crash(host) | Kind::PowerLoss(host) | Kind::NewId(host) | Kind::Pause(host)
                if is_down(host) =>
            {
                true
            }
            _ => subject.is_some() && active.any(|other| other == subject),
        };
        if is_impossible {
            return;
        }
        self.observer.note(Event::Fault(format!("{kind:?}")));
        daemons.begin(&kind, lasts);
        match &kind {
            Kind::Crash(host) if self.processes.set_running(host, false) => {
                self.down.insert(host.clone(), at + lasts);
            }
            Kind::Crash(host) => self.crash(sim, host, at + lasts),
            Kind::PowerLoss(host) | Kind::NewId(host) => {
                // Also drop the segments in transit, and those that the host sends while it stops.
                let cut = self.healthy_links(host);
                for other in &cut {
                    sim.partition(host.as_str(), other.as_str());
                }
                self.crash(sim, host, at + lasts);
                for other in &cut {
                    sim.repair(host.as_str(), other.as_str());
                }
            }
            Kind::Container(agent) => daemons.kill_one(*agent),
            Kind::Launch(agent) => daemons.fail_next_launch(*agent),
            Kind::Gone(agent) => daemons.give_up(*agent),
            Kind::ClockStep(host, seconds) => self.timing.step_clock(host, *seconds),
            Kind::Expire(host) => self.zookeeper.expire(host),
            Kind::Hold(a, b) | Kind::HoldOneWay(a, b) | Kind::HoldConnects(a, b) => {
                sim.hold(a.as_str(), b.as_str())
            }
            Kind::Lose(a, b) => sim.partition(a.as_str(), b.as_str()),
            Kind::LoseOneWay(a, b) => sim.partition_oneway(a.as_str(), b.as_str()),
            Kind::Delay(a, b, delay) => {
                sim.set_link_max_message_latency(a.as_str(), b.as_str(), *delay);
            }
            Kind::Pause(host) => {
                self.timing.pause(host, at + lasts);
                self.zookeeper.set_paused(host, true);
            }
            Kind::CutOff(host) => self.zookeeper.set_reachable(host, false),
            Kind::NoQuorum => self.zookeeper.set_quorum(false),
            Kind::CutFromAgents(host, cut) | Kind::CutFromMasters(host, cut) => {
                let side = match kind {
                    Kind::CutFromAgents(..) => "agent",
                    _ => "master",
                };
                let others = self.hosts.iter().map(|it| it.name.clone());
                for other in Vec::from_iter(others.filter(|it| it.starts_with(side))) {
                    let kind = match cut {
                        Cut::Hold => Kind::Hold(host.clone(), other),
                        Cut::Lose => Kind::Lose(host.clone(), other),
                    };
                    self.begin(sim, Fault { at, lasts, kind }, daemons);
                }
            }
            Kind::Firewall(host) => {
                let others = self.hosts.iter().map(|other| other.name.clone());
                for other in Vec::from_iter(others.filter(|other| other != host)) {
                    let kind = Kind::HoldConnects(other, host.clone());
                    self.begin(sim, Fault { at, lasts, kind }, daemons);
                }
            }
            Kind::Hiccup(_) | Kind::Sickness(_) | Kind::BrokenAgent(_) => {}
        }
        if kind.subject().is_some() {
            self.on.push((at + lasts, kind));
        }
    }

    fn end(&self, sim: &mut Sim<'_>, kind: &Kind) {
        self.observer.note(Event::Fault(format!("end of {kind:?}")));
        match kind {
            Kind::Hold(a, b) | Kind::HoldOneWay(a, b) | Kind::HoldConnects(a, b) => {
                sim.release(a.as_str(), b.as_str())
            }
            Kind::Lose(a, b) | Kind::LoseOneWay(a, b) => sim.repair(a.as_str(), b.as_str()),
            Kind::Delay(a, b, _) => {
                sim.set_link_max_message_latency(a.as_str(), b.as_str(), self.latency);
            }
            Kind::Pause(host) => self.resume(host),
            Kind::CutOff(host) => self.zookeeper.set_reachable(host, true),
            Kind::NoQuorum => self.zookeeper.set_quorum(true),
            _ => {}
        }
    }

    fn crash(&mut self, sim: &mut Sim<'_>, host: &str, until: Duration) {
        sim.crash(host);
        self.resume(host);
        self.down.insert(host.to_owned(), until);
    }

    fn resume(&self, host: &str) {
        self.timing.resume(host);
        self.zookeeper.set_paused(host, false);
    }

    /// Returns whether a daemon is down, or a fault may hold up what daemons tell each other.
    pub fn is_disturbing(&self) -> bool {
        let disturbs = |(_, kind): &(Duration, Kind)| !matches!(kind, Kind::BrokenAgent(_));
        !self.down.is_empty() || self.on.iter().any(disturbs)
    }

    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Returns whether a master can receive messages from another host.
    pub fn hears(&self, sim: &mut Sim<'_>, master: &str, host: &Host) -> bool {
        let silences = |(_, kind): &(Duration, Kind)| kind.silences(&host.name, master);
        let is_up = host.is_running(sim) && !self.down.contains_key(&host.name);
        is_up && !self.on.iter().any(silences)
    }

    /// Returns the hosts whose link to `host` has no fault.
    fn healthy_links(&self, host: &str) -> Vec<String> {
        let is_healthy = |other: &str| {
            let link = Some(BTreeSet::from([host, other]));
            !self.on.iter().any(|(_, kind)| kind.subject() == link)
        };
        let others = self.hosts.iter().map(|other| &other.name);
        others
            .filter(|other| *other != host && is_healthy(other))
            .cloned()
            .collect()
    }

    /// Restarts stopped hosts when it is time.
    fn supervise(&mut self, sim: &mut Sim<'_>, now: Duration) {
        for host in &self.hosts {
            if !host.is_running(sim) && !self.down.contains_key(&host.name) {
                self.down.insert(host.name.clone(), now + SUPERVISOR_PAUSE);
            }
        }
        self.down.retain(|host, until| {
            let is_due = *until <= now;
            if is_due {
                self.observer.note(Event::Fault(format!("start {host}")));
                if !sim.is_host_running(host.as_str()) {
                    sim.bounce(host.as_str());
                }
                self.processes.set_running(host, true);
            }
            !is_due
        });
    }

    /// Delivers the segments that a partial hold lets pass, because the simulator holds all in both directions.
    fn let_one_way_pass(&self, sim: &Sim<'_>) {
        let way = |from: &String, to: &String| (sim.lookup(from.as_str()), sim.lookup(to.as_str()));
        // Each open way, with whether it is open to new connections.
        let mut ways = BTreeMap::<(IpAddr, IpAddr), bool>::new();
        for (_, kind) in &self.on {
            match kind {
                Kind::HoldOneWay(from, to) => ways.extend([(way(to, from), true)]),
                Kind::HoldConnects(from, to) => {
                    ways.extend([(way(to, from), true), (way(from, to), false)])
                }
                _ => {}
            }
        }
        if ways.is_empty() {
            return;
        }
        sim.links(|links| {
            for sent in links.flatten() {
                let (from, to) = sent.pair();
                let connects = matches!(sent.protocol(), Protocol::Tcp(Segment::Syn(_)));
                if ways
                    .get(&(from.ip(), to.ip()))
                    .is_some_and(|takes_new| *takes_new || !connects)
                {
                    sent.deliver();
                }
            }
        });
    }
}
