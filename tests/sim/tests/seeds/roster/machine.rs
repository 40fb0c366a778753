//! The process of a simulated machine: it joins as `mesos join` does, and runs the real `mesos-membership`.

use std::future::{pending, ready};
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use daemon::Surroundings;
use membership::api::Servers;
use membership::authority::validity;
use membership::cluster::Cluster;
use membership::host::{Host, Work};
use membership::machine::Machine;
use membership::protocol::{Call, Grant, JoinResponse, PORT, Request};
use membership::token::{Token, TokenKind};
use membership::update::{LocalState, Update};
use membership::{agent, server};
use runtime::{Limits, Node, World};
use simulator::parts::EPOCH;
use tokio::time::sleep;

use super::operator::Admin;
use super::truth::{Bug, CONVERGES, Shared, Truth};

/// Time for a write or a probe.
const DISK_DELAY: Duration = Duration::from_millis(100);
/// Maximum difference of clocks at which `mesos join` goes on.
const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub struct FakeHost {
    pub truth: Shared,
    pub address: Ipv4Addr,
}

/// Writes a machine's files.
pub fn write(truth: &mut Truth, address: Ipv4Addr, grant: Grant) {
    truth.judge_grant(address, &grant);
    let is_server = truth.servers.contains(&address);
    let keeps_certificate = truth.bug == Some(Bug::KeepsCertificate) && !is_server;
    let own = truth.at(address);
    if let Some(certificate) = grant
        .certificate
        .as_ref()
        .filter(|_| !keeps_certificate || own.certificate.is_none())
    {
        let former = std::mem::replace(&mut own.certificate, validity(certificate));
        if former.is_some() && is_server {
            own.zookeeper.is_restart_due = true;
        } else {
            own.zookeeper.certificate = own.certificate.clone();
        }
    }
    own.receipt = grant.receipt.clone();
    own.grant = Some(grant);
}

impl FakeHost {
    fn on_disk(&self, write: impl FnOnce(&mut Truth, Ipv4Addr) + 'static) -> Work {
        let Self { truth, address } = self.clone();
        Box::pin(async move {
            sleep(DISK_DELAY).await;
            let mut truth = truth.lock();
            if truth.at(address).is_disk_full {
                truth.note("failed write");
                return Err("No space left on device".to_owned());
            }
            write(&mut truth, address);
            Ok(())
        })
    }

    /// Runs the machine until it crashes.
    pub async fn run(self, admin: Admin, life: u64) -> turmoil::Result {
        let clock = Arc::clone(&self.truth.lock().at(self.address).clock);
        let world = || {
            World::simulated(life, EPOCH + turmoil::sim_elapsed().unwrap())
                .with_clock_steps(Arc::clone(&clock))
        };
        let addresses = self.truth.lock().servers.clone();
        let servers = Servers::on(Node::offline(world()), &addresses);
        for address in addresses
            .iter()
            .cycle()
            .skip(life as usize % addresses.len())
        {
            if self.truth.lock().at(self.address).machine.is_some() {
                break;
            }
            if self.join(&servers.at(&[*address]), &admin).await.is_none() {
                sleep(Duration::from_secs(4)).await;
            }
        }
        let (machine, cluster, mut receipt) = {
            let mut truth = self.truth.lock();
            let own = truth.at(self.address);
            (
                own.machine.clone().unwrap(),
                own.cluster.clone(),
                own.receipt.clone(),
            )
        };
        if self.truth.lock().bug == Some(Bug::ForgetsRevision) {
            receipt.revision = 0;
        }
        let Some(cluster) = cluster else {
            agent::start(machine, receipt, servers, Box::new(self))?;
            return pending().await;
        };
        let surroundings = Surroundings {
            world: world(),
            shown: [].into(),
            limits: Limits::default(),
        };
        let chassis = server::listen((Ipv4Addr::UNSPECIFIED, PORT).into(), surroundings).await?;
        server::start(
            &chassis,
            machine,
            Cluster::clone(&cluster),
            servers,
            Box::new(self),
        )
        .await?;
        pending().await
    }

    /// Makes one attempt to join at one server.
    async fn join(&self, server: &Servers, admin: &Admin) -> Option<()> {
        let (address, info) = (self.address, server.info().await.ok()?);
        let (addresses, now) = {
            let truth = self.truth.lock();
            (
                truth.servers.clone(),
                truth.machines[&address].wall_time(truth.now),
            )
        };
        if now.abs_diff(Duration::from_secs(info.time)) > MAX_CLOCK_DIFFERENCE {
            return None;
        }
        let ticket = if addresses.contains(&address) {
            let request = Request::Token {
                kind: TokenKind::Server,
                seconds: 3600,
            };
            admin
                .ask::<String>(server, request)
                .await
                .ok()?
                .parse::<Token>()
                .unwrap()
                .ticket
        } else {
            self.truth.lock().group_ticket.clone()?
        };
        let (machine, member) =
            Machine::new(address, addresses, info.authority, info.defaults).unwrap();
        let (secret, key) = (machine.secret.clone(), member.key);
        let response: JoinResponse = server
            .call(&Call::Join {
                ticket,
                address,
                secret,
                key,
            })
            .await
            .ok()?;
        let mut truth = self.truth.lock();
        write(&mut truth, address, response.grant);
        let own = truth.at(address);
        (own.machine, own.cluster) = (Some(machine), response.cluster.map(Arc::new));
        own.zookeeper.off_since = None;
        Some(())
    }
}

impl Host for FakeHost {
    fn local_state(&self) -> LocalState {
        let mut truth = self.truth.lock();
        let own = truth.at(self.address);
        LocalState {
            certificate: own.certificate.clone(),
            zookeeper_certificate: (own.zookeeper.certificate.clone())
                .filter(|_| own.zookeeper.is_restart_due),
            ..LocalState::default()
        }
    }

    fn store(&self, cluster: Arc<Cluster>) -> Work {
        self.on_disk(|truth, address| {
            let forgets = truth.bug == Some(Bug::ForgetsWrites)
                && truth.operators_work
                && truth.servers[1..].contains(&address);
            if !forgets {
                truth.at(address).cluster = Some(cluster);
            }
        })
    }

    fn apply(&self, update: Update) -> Work {
        self.on_disk(|truth, address| write(truth, address, update.grant))
    }

    fn restart_zookeeper(&self) -> Work {
        let mut truth = self.truth.lock();
        truth.judge_restart(self.address);
        // Some starts take longer than a server stays announced.
        let end = truth.now + Duration::from_secs(1 + truth.now.as_secs() % 30);
        let own = truth.at(self.address);
        (own.zookeeper.starts_until, own.zookeeper.is_restart_due) = (end, false);
        own.zookeeper.certificate = own.certificate.clone();
        Box::pin(ready(Ok(())))
    }

    fn step_down(&self) -> Work {
        let address = self.address;
        self.truth.lock().check(CONVERGES, false, || {
            format!("the living server {address} is revoked")
        });
        Box::pin(ready(Ok(())))
    }

    /// Reaches each ZooKeeper, also beside a `mesos-membership` that is cut off.
    fn zookeeper_serves(
        &self,
        server: Ipv4Addr,
        has_expired: bool,
    ) -> Pin<Box<dyn Future<Output = bool>>> {
        let truth = self.truth.lock();
        let (own, now) = (&truth.machines[&server], truth.now);
        let is_outdated = has_expired && own.is_valid(own.zookeeper.certificate.as_ref(), now);
        let serves = own.zookeeper.serves(now) && !is_outdated
            || truth.bug == Some(Bug::TrustsEveryZooKeeper);
        Box::pin(async move {
            sleep(DISK_DELAY).await;
            serves
        })
    }

    fn accepts(&self, address: Ipv4Addr, port: u16) -> Pin<Box<dyn Future<Output = bool>>> {
        Box::pin(async move {
            turmoil::net::TcpStream::connect((address, port))
                .await
                .is_ok()
        })
    }
}
