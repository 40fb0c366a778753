//! The process of a scheduler.

use std::sync::Arc;

use scheduler::server::store::Keys;
use scheduler::server::{self, Options, Ports, Surroundings};
use simulator::parts::{load, place};

use super::facts::Fact;
use super::site::Site;
use super::stops::stops_in;
use super::store::Disk;
use super::workloads;
use crate::events::Event;
use crate::faults;
use crate::hosts::{Scene, limits};

pub const PORT: u16 = 8080;

pub async fn run(number: usize, disk: Disk, site: Site, scene: Scene) -> turmoil::Result {
    let host = faults::framework(number);
    scene.observer.note(Event::Started(host.clone()));
    let mut args = place(&host, PORT);
    args.extend(["--master=master-0:5050", "--user=sim"].map(str::to_owned));
    let team = site.plan.team.map(workloads::group);
    args.extend(team.map(|group| format!("--group_roles={group}=team")));
    if site.plan.has_limits {
        args.push("--group_roles=w0=teams/w0,w3=teams/w3".to_owned());
    }
    let flags = load(&server::PROGRAM, &args);
    let options = Options::read(&flags, |_| None)?.with_detector(scene.detector(&host));
    let observer = scene.observer.clone();
    let options = options.with_auditor(Arc::new(move |core, effects, now| {
        if let Err(difference) = core.audit_plans(now) {
            panic!("planning everything again gives {difference}");
        }
        for stop in stops_in(effects, core.state()) {
            observer.note(Event::Fact(Fact::Stopping(stop)));
        }
    }));
    let world = scene.world(&host);
    let mut ports = match scene.zookeeper(&host, "/scheduler") {
        Some(zookeeper) => {
            let url = "zk://zookeeper:2181/mesos".parse()?;
            Ports::shared(zookeeper, &url, None, Keys::default(), &world)
        }
        None => Ports {
            store: Arc::new(disk.clone()),
            zookeeper: None,
            copier: None,
        },
    };
    let mut restores = disk.restores();
    ports.store = Arc::new(disk.with_faults(ports.store));
    let surroundings = Surroundings {
        world,
        shown: flags.shown(),
        limits: limits(),
    };
    let mut running = server::start(options, ports, surroundings).await?;
    let _presence = site.add_scheduler(number, running.backend());
    let why = tokio::select! {
        biased;
        why = running.ended.recv() => why.unwrap_or_default(),
        _ = restores.changed() => "the operator restores its state".to_owned(),
    };
    scene.observer.note(Event::Ended(host, why));
    running.resign().await;
    Ok(())
}
