//! The facts that the checks judge, and their collection.

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use client::cluster::{Cluster, ClusterError};
use client::detector::Standing;
use client::http_client::Client;
use extensions::hosted;
use futures_util::future::join_all;
use master_core::views::MissingAgent;
use messages::v1::master::call::Type;
use messages::v1::master::response::get_agents::Agent;
use messages::v1::master::response::get_frameworks::Framework;
use runtime::{Node, World};
use scheduler_core::Timestamp;
use tokio::time::sleep;
use webui::is_scheduler;

use super::outages::Outage;
use super::probe::{self, Answer};
use super::schedulers::{TrustedSchedulers, advertised};
use super::zookeeper::{self, Candidate, Ensemble};
use crate::agent_name::{self, id_of};
use crate::ask_agents::{address_of, login_for_agents, master_flags, within};
use crate::commands::operator::call;
use crate::release;
use crate::scheduler::survey::Survey;

/// Maximum time for asking all daemons.
const PROBES_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of seconds after which an unanswered offer counts as hoarded.
pub(super) const HOARDING_SECS: u32 = 5;

/// The state of a cluster.
#[derive(Debug, Default)]
pub(super) struct Facts {
    /// The daemons that were asked in time, the leading master first.
    pub(super) daemons: Vec<Daemon>,
    /// Number of the other daemons.
    pub(super) unasked: usize,
    /// Number of connected agents.
    pub(super) agents: usize,
    pub(super) missing: Vec<MissingAgent>,
    /// The connected agents that are drained or deactivated.
    pub(super) out_of_service: Vec<String>,
    /// `None` if the cluster has no ZooKeeper, or if the user can't see its URL.
    pub(super) ensemble: Option<Ensemble>,
    /// Whether the leading master is cut off or has a wrong clock, so that its view of ZooKeeper is left out.
    pub(super) is_leader_distrusted: bool,
    /// Number of connected frameworks.
    pub(super) frameworks: usize,
    /// Whether the master shows any framework, connected or not.
    pub(super) shows_frameworks: bool,
    /// Names of the disconnected frameworks, without the schedulers of services.
    pub(super) disconnected: Vec<String>,
    /// Names of those schedulers that are disconnected.
    pub(super) absent_schedulers: Vec<String>,
    /// Names of frameworks, with the number of offers that they left unanswered.
    pub(super) hoarders: Vec<(String, usize)>,
    pub(super) survey: Survey,
    /// The time on this computer.
    pub(super) time: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Leader,
    Standby,
    Scheduler,
    Agent,
}

/// A master, agent or scheduler.
#[derive(Debug, Clone)]
pub(super) struct Daemon {
    pub(super) kind: Kind,
    /// The name that it advertises.
    pub(super) hostname: String,
    /// The `host:port` that it advertises.
    pub(super) address: String,
    /// Its release. Empty if that is unknown.
    pub(super) version: String,
    /// Its response, or the reason why there is none.
    pub(super) answer: Result<Answer, String>,
}

impl Facts {
    /// Drops the leading master's view of ZooKeeper if its own machine has an outage. It would blame the healthy servers.
    pub(super) fn distrust(&mut self, outages: &[Outage]) {
        let leader = self.daemons.iter().find(|it| it.kind == Kind::Leader);
        let host = leader.and_then(|it| Some(it.address.rsplit_once(':')?.0));
        self.is_leader_distrusted = outages
            .iter()
            .any(|it| it.is_of_machine() && Some(it.suspect.host()) == host);
        self.ensemble.take_if(|_| self.is_leader_distrusted);
    }

    pub(super) async fn gather(cluster: &Cluster, locator: &str) -> Result<Self, ClusterError> {
        let leader = cluster.call(call(Type::GetMaster)).await?.get_master;
        let leader = leader.and_then(|it| it.master_info);
        let leader = leader.ok_or(ClusterError::NoLeader)?;
        let (agents, missing) = (
            cluster.agents().await?.agents,
            agent_name::missing(cluster).await?,
        );
        let frameworks = cluster.frameworks().await?.frameworks;
        let trusted = TrustedSchedulers::find(cluster).await;
        let schedulers = frameworks.iter().filter_map(Daemon::scheduler);
        let (ensemble, standings, schedulers) = tokio::join!(
            zookeeper::ask(cluster, locator),
            cluster.standings(),
            join_all(schedulers.map(|it| it.with_standbys(cluster, &trusted)))
        );

        let absent: HashSet<_> = missing.iter().map(|it| it.id.as_str()).collect();
        let connected: Vec<_> = agents
            .iter()
            .filter(|it| !absent.contains(id_of(it)))
            .collect();
        let candidates = ensemble
            .iter()
            .filter_map(|it| it.masters.as_ref())
            .flatten();
        let standbys = candidates.filter(|it| it.id != leader.id);
        let mut daemons = vec![Daemon::master(Kind::Leader, &Candidate::from(&leader))];
        daemons.extend(standbys.map(|it| Daemon::master(Kind::Standby, it)));
        // ZooKeeper forgets a dead master, but the user's list does not.
        for (master, standing) in standings.unwrap_or_default().0 {
            let address = master.authority();
            if matches!(standing, Some(Standing::Unknown(_)))
                && daemons.iter().all(|it| it.address != address)
            {
                let (host, _) = address.rsplit_once(':').unwrap_or_default();
                daemons.push(Daemon::new(Kind::Standby, host, &address, ""));
            }
        }
        daemons.extend(schedulers.into_iter().flatten());
        daemons.extend(connected.iter().map(|it| Daemon::agent(it)));
        let count = daemons.len();
        let (daemons, hoarders, survey) = tokio::join!(
            ask_all(daemons, cluster, &trusted),
            find_hoarders(cluster, &frameworks),
            Survey::take(cluster)
        );
        let disconnected = |wants_schedulers: bool| {
            let infos = frameworks
                .iter()
                .filter(|it| !it.connected)
                .map(|it| &it.framework_info);
            // The frameworks of detached batches return with their scheduler.
            let own = infos.filter(|it| !hosted::is_hosted(it.labels.as_ref()));
            let wanted = own.filter(|it| is_scheduler(it) == wants_schedulers);
            Vec::from_iter(wanted.map(|it| it.name.clone()))
        };
        Ok(Self {
            out_of_service: (connected.iter())
                .filter(|it| it.deactivated() || it.drain_info.is_some())
                .map(|it| agent_name::label(it))
                .collect(),
            unasked: count - daemons.len(),
            daemons,
            agents: connected.len(),
            ensemble,
            is_leader_distrusted: false,
            frameworks: frameworks.iter().filter(|it| it.connected).count(),
            shows_frameworks: !frameworks.is_empty(),
            disconnected: disconnected(false),
            absent_schedulers: disconnected(true),
            hoarders: hoarders?,
            survey: survey?,
            time: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().into(),
            missing,
        })
    }
}

impl Daemon {
    fn new(kind: Kind, hostname: &str, address: &str, version: &str) -> Self {
        Self {
            kind,
            hostname: hostname.to_owned(),
            address: address.to_owned(),
            version: version.to_owned(),
            answer: Ok(Answer::default()),
        }
    }

    fn master(kind: Kind, master: &Candidate) -> Self {
        Self::new(kind, &master.hostname, &master.address, "")
    }

    /// Returns this leading scheduler, and the others that stand for election. Earlier releases name none.
    async fn with_standbys(self, cluster: &Cluster, trusted: &TrustedSchedulers) -> Vec<Self> {
        let client = trusted.client(cluster, &self.address);
        let candidates = probe::candidates(client, &self.address).await;
        let standbys = candidates.iter().skip(1);
        let standbys =
            standbys.map(|it| Self::new(Kind::Scheduler, &it.hostname, &advertised(it), ""));
        [self].into_iter().chain(standbys).collect()
    }

    fn agent(agent: &Agent) -> Self {
        let hostname = &agent.agent_info.hostname;
        Self::new(Kind::Agent, hostname, address_of(agent), &agent.version)
    }

    /// Returns `None` unless a framework is a connected `mesos-scheduler`.
    fn scheduler(framework: &Framework) -> Option<Self> {
        let info = &framework.framework_info;
        let mut labels = info.labels.iter().flat_map(|it| &it.labels);
        let is_ours = labels.any(|it| it.key == "scheduler" && it.value() == "mesos-scheduler");
        let address = info.webui_url().split('/').nth(2)?;
        let (host, _) = address.rsplit_once(':')?;
        (is_ours && framework.connected).then(|| Self::new(Kind::Scheduler, host, address, ""))
    }

    /// Returns a name such as `agent node1`.
    pub(super) fn name(&self) -> String {
        let kind = match self.kind {
            Kind::Leader | Kind::Standby => "master",
            Kind::Scheduler => "scheduler",
            Kind::Agent => "agent",
        };
        format!("{kind} {}", self.hostname)
    }

    async fn ask(mut self, node: &Node, client: Client) -> Self {
        self.answer = probe::ask(client.clone(), &self.address).await;
        if let Ok(answer) = &mut self.answer {
            if self.version.is_empty() {
                let release = release::ask(client.clone(), &self.address).await;
                self.version = release.unwrap_or_default();
            }
            match self.kind {
                Kind::Agent => {
                    answer.open_volumes = probe::open_volumes(client, &self.address).await
                }
                Kind::Scheduler => answer.proxies = probe::proxies(client, &self.address).await,
                Kind::Leader | Kind::Standby => {}
            }
        }
        // Redirects to the leader use its host name.
        if matches!(self.kind, Kind::Leader | Kind::Standby)
            && self.answer.is_ok()
            && self.hostname.parse::<std::net::IpAddr>().is_err()
            && let Some((_, port)) = self.address.rsplit_once(':')
            && let Err(error) = probe::ask(
                Client::new(node.clone(), None),
                &format!("{}:{port}", self.hostname),
            )
            .await
            && let Ok(answer) = &mut self.answer
        {
            answer.hostname_fault = Some(error);
        }
        self
    }
}

async fn ask_all(
    daemons: Vec<Daemon>,
    cluster: &Cluster,
    trusted: &TrustedSchedulers,
) -> Vec<Daemon> {
    let node = Node::offline(World::Real);
    let for_agents = login_for_agents(cluster, &master_flags(cluster).await);
    let mut daemons = within(PROBES_TIMEOUT, daemons, |daemon| {
        let client = match daemon.kind {
            Kind::Agent => Client::new(node.clone(), for_agents.clone()),
            Kind::Scheduler => trusted.client(cluster, &daemon.address),
            Kind::Leader | Kind::Standby => cluster.client(),
        };
        daemon.ask(&node, client)
    })
    .await;
    daemons.sort_by(|a, b| (a.kind, &a.hostname).cmp(&(b.kind, &b.hostname)));
    daemons
}

/// Watches the offers that `frameworks` hold until all are answered, or for [`HOARDING_SECS`].
async fn find_hoarders(
    cluster: &Cluster,
    frameworks: &[Framework],
) -> Result<Vec<(String, usize)>, ClusterError> {
    let offers = frameworks.iter().flat_map(|it| &it.offers);
    let watched: HashSet<_> = offers.map(|it| it.id.value.as_str()).collect();
    let mut hoarders = Vec::new();
    for _ in (0..HOARDING_SECS).filter(|_| !watched.is_empty()) {
        sleep(Duration::from_secs(1)).await;
        let held = cluster
            .frameworks()
            .await?
            .frameworks
            .into_iter()
            .map(|it| {
                let offers = it.offers.iter();
                let count = offers
                    .filter(|it| watched.contains(it.id.value.as_str()))
                    .count();
                (it.framework_info.name, count)
            });
        hoarders = held.filter(|(_, count)| *count > 0).collect();
        if hoarders.is_empty() {
            break;
        }
    }
    Ok(hoarders)
}
