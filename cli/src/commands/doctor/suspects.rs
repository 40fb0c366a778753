//! Selects the daemons whose outage needs a cause.

use std::net::SocketAddr;

use client::{gateway, settings};
use master_core::views::{Absence, MissingAgent};
use membership::services::Service;
use membership::zookeeper;
use model::agent_name::address_in_id;
use setup::api::CallError;
use setup::protocol::{self, MachineState};

use super::Level;
use super::facts::{Daemon, Facts, Kind};
use crate::agent_name::{label_of_missing, name_of};
use crate::commands::now;
use crate::roster::Views;

/// Number of seconds after which the roster has noticed a dead machine, also in a large cluster.
const ROSTER_LAG_SECS: f64 = 120.0;

/// A daemon that doesn't respond, or that the cluster has lost.
#[derive(Debug, Clone)]
pub(super) struct Suspect {
    pub(super) service: Service,
    /// A name such as `agent node1`.
    pub(super) name: String,
    /// Its `host:port`.
    pub(super) address: String,
    pub(super) symptom: Symptom,
    pub(super) level: Level,
    /// Whether the servers are known to have heard its machine since the outage began.
    pub(super) is_machine_heard: bool,
    /// Whether the roster has no report of its machine, as after a restore or before `mesos join`.
    pub(super) is_unjoined: bool,
}

/// The reason why a daemon is a suspect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Symptom {
    /// A request from here has failed with this error.
    NoResponse(String),
    /// The same, for an agent that is connected to the master.
    NoResponseOnlyHere(String),
    /// The master has lost the agent that commands know by this name.
    LostAgent(String),
    /// The same, for an agent whose address the roster no longer has.
    FormerAgent(String),
    /// The other servers don't reach it.
    LostServer,
    /// The leading master finds that this ZooKeeper doesn't serve, while most do.
    NotServing,
    /// No master leads, so all daemons of the servers are checked.
    NoLeader,
}

impl Suspect {
    fn new(service: Service, address: String, symptom: Symptom, level: Level) -> Self {
        let (host, _) = address.rsplit_once(':').unwrap_or_default();
        Self {
            service,
            name: format!("{} on {host}", service.name()),
            address,
            symptom,
            level,
            is_machine_heard: false,
            is_unjoined: false,
        }
    }

    fn with_roster(self, views: &Views) -> Self {
        let mut machines = views
            .best()
            .into_iter()
            .flat_map(|listing| &listing.machines);
        let is_unjoined = machines.any(|machine| {
            machine.state == MachineState::Unknown && machine.address.to_string() == self.host()
        });
        Self {
            is_unjoined,
            ..self
        }
    }

    pub(super) fn host(&self) -> &str {
        self.address
            .rsplit_once(':')
            .map_or(&self.address, |it| it.0)
    }
}

/// Returns the suspects of a cluster that has a leading master.
pub(super) fn of(facts: &Facts, views: &Views) -> Vec<Suspect> {
    let silent = facts.daemons.iter().filter_map(silent_daemon);
    let lost = facts.missing.iter().filter_map(|it| lost_agent(it, views));
    let servers = membership(views, Level::Warn);
    servers
        .chain(zookeepers(facts))
        .chain(silent)
        .chain(lost)
        .map(|suspect| suspect.with_roster(views))
        .collect()
}

/// Returns the suspects of a cluster in which no master leads.
pub(super) fn without_master(views: &Views, locator: &str) -> Vec<Suspect> {
    let Some(servers) = settings::selected().map(|it| &it.servers) else {
        let listed = locator.split(',').filter(|_| !locator.contains("://"));
        let master = |it: &str| {
            Suspect::new(
                Service::Master,
                it.to_owned(),
                Symptom::NoLeader,
                Level::Fail,
            )
        };
        return listed.map(master).collect();
    };
    let daemons = [
        (Service::ZooKeeper, zookeeper::CLIENT_PORT),
        (Service::Master, settings::MASTER_PORT),
    ];
    let daemons = daemons
        .into_iter()
        .filter(|it| it.0 == Service::Master || servers.len() > 1);
    let all = daemons.flat_map(|(service, port)| {
        let addresses = servers.iter().map(move |it| format!("{it}:{port}"));
        addresses.map(move |it| Suspect::new(service, it, Symptom::NoLeader, Level::Fail))
    });
    let all = membership(views, Level::Fail).chain(all);
    all.map(|suspect| suspect.with_roster(views)).collect()
}

fn silent_daemon(daemon: &Daemon) -> Option<Suspect> {
    let error = daemon.answer.as_ref().err()?.clone();
    let (service, symptom) = match daemon.kind {
        Kind::Agent => (Service::Agent, Symptom::NoResponseOnlyHere(error)),
        Kind::Scheduler => (Service::Scheduler, Symptom::NoResponse(error)),
        Kind::Leader | Kind::Standby => (Service::Master, Symptom::NoResponse(error)),
    };
    Some(Suspect {
        name: daemon.name(),
        ..Suspect::new(service, daemon.address.clone(), symptom, Level::Fail)
    })
}

/// Returns the address at which a lost agent can be probed. After a failover, only an ID from `mesos join` tells it.
pub(super) fn address_of(agent: &MissingAgent) -> Option<SocketAddr> {
    let ip = address_in_id(agent.id.as_str()).filter(|_| agent.state != Absence::Gone);
    let in_id = ip.map(|ip| SocketAddr::new(ip, protocol::AGENT_PORT));
    agent.address.or(in_id)
}

fn lost_agent(agent: &MissingAgent, views: &Views) -> Option<Suspect> {
    let address = address_of(agent)?;
    let name = name_of(agent).to_owned();
    let listing = views.best().filter(|it| !it.is_from_minority);
    let machine = listing.map(|it| it.machines.iter().find(|it| it.address == address.ip()));
    let symptom = match machine {
        Some(None) => Symptom::FormerAgent(name),
        _ => Symptom::LostAgent(name),
    };
    // The other states are normal during a restart.
    let level = if agent.state == Absence::Unreachable {
        Level::Fail
    } else {
        Level::Warn
    };
    let is_reporting = machine
        .flatten()
        .is_some_and(|it| it.state == MachineState::Current);
    Some(Suspect {
        name: format!("agent {}", label_of_missing(agent)),
        is_machine_heard: is_reporting
            && agent.since.is_some_and(|it| now() - it > ROSTER_LAG_SECS),
        ..Suspect::new(Service::Agent, address.to_string(), symptom, level)
    })
}

/// Iterates over the servers that don't answer, and over those that are cut off although most servers run.
fn membership(views: &Views, level: Level) -> impl Iterator<Item = Suspect> {
    let do_most_run = views.0.iter().filter(|it| it.1.is_ok()).count() * 2 > views.0.len();
    // The address of a gateway's server is not known.
    let views = views.0.iter().filter(|_| gateway::selected().is_none());
    views.filter_map(move |(server, view)| {
        let symptom = match view.as_ref().map_err(|it| it.downcast_ref()) {
            Ok(listing) if listing.is_from_minority && do_most_run => Symptom::LostServer,
            Err(Some(CallError::Unreachable(reason))) => {
                Symptom::NoResponse(reason.trim().to_owned())
            }
            Err(Some(CallError::Refused {
                status: 500..,
                text,
            })) => Symptom::NoResponse(text.clone()),
            _ => return None,
        };
        Some(Suspect::new(
            Service::Membership,
            format!("{server}:{}", protocol::PORT),
            symptom,
            level,
        ))
    })
}

/// Iterates over the ZooKeepers of a cluster from `mesos init` that don't serve, if most do.
fn zookeepers(facts: &Facts) -> impl Iterator<Item = Suspect> {
    let ensemble = facts.ensemble.iter().filter(|it| {
        let serving = it.servers.iter().filter(|(_, fault)| fault.is_none());
        settings::selected().is_some() && serving.count() * 2 > it.servers.len()
    });
    let faulty = ensemble
        .flat_map(|it| &it.servers)
        .filter(|(_, fault)| fault.is_some());
    faulty.map(|(address, _)| {
        Suspect::new(
            Service::ZooKeeper,
            address.clone(),
            Symptom::NotServing,
            Level::Fail,
        )
    })
}
