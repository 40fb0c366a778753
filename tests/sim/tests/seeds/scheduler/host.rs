//! The process of a scheduler.

use std::sync::Arc;

use scheduler::server::store::{Store, ZooKeeperStore};
use scheduler::server::{self, Options, Ports, Surroundings};

use super::site::Site;
use super::store::Disk;
use crate::events::Event;
use crate::faults;
use crate::hosts::{Scene, limits, load, place};

pub const PORT: u16 = 8080;

pub async fn run(number: usize, disk: Disk, site: Site, scene: Scene) -> turmoil::Result {
    let host = faults::framework(number);
    scene.observer.note(Event::Started(host.clone()));
    let mut args = place(&host, PORT);
    args.extend(["--master=master-0:5050", "--user=sim"].map(str::to_owned));
    let flags = load(&server::PROGRAM, &args);
    let options = Options::read(&flags, |_| None)?.with_detector(scene.detector(&host));
    let zookeeper = scene.zookeeper(&host, "/scheduler");
    let store: Arc<dyn Store> = match &zookeeper {
        Some(zookeeper) => Arc::new(ZooKeeperStore::new(Arc::clone(zookeeper))),
        None => Arc::new(disk.clone()),
    };
    let ports = Ports {
        store: Arc::new(disk.with_faults(store)),
        zookeeper,
    };
    let surroundings = Surroundings {
        world: scene.world(&host),
        shown: flags.shown(),
        limits: limits(),
    };
    let mut running = server::start(options, ports, surroundings).await?;
    let _presence = site.add_scheduler(number, running.backend());
    let why = running.ended.recv().await.unwrap_or_default();
    scene.observer.note(Event::Ended(host, why));
    running.resign().await;
    Ok(())
}
