//! The volumes of a group, from their creation to the removal of the group.

use std::fs;
use std::path::PathBuf;

use super::{QUICK, ServiceCluster, assert_has, eventually};

/// Defines `shop/NAME`, which writes its name into each of its volumes when it starts.
fn consumer(name: &str, count: u32, volumes: &str) -> String {
    format!(
        "service: shop/{name}\ninstances: {count}\nports: []\ncpus: 0.1\nvolumes: [{volumes}]\n{QUICK}\n\
         command: for it in at-*; do echo {name} >> $it/log; done; exec sleep 600\n"
    )
}

/// Returns the host and the folder of a volume's current copy.
fn place(site: &ServiceCluster, volume: &str) -> (String, PathBuf) {
    let all = site.get("/v1/volumes");
    let mut all = all.as_array().unwrap().iter();
    let copy = all.find(|it| it["service"] == volume && it["is_current"] == true);
    let text = |key: &str| copy.unwrap()[key].as_str().unwrap().to_owned();
    let agent = if text("host") == "second" {
        "agent-2"
    } else {
        "agent-1"
    };
    let work_dir = site.cluster.folder.path().join(agent);
    (text("host"), work_dir.join(text("folder")))
}

/// Waits until a volume's log has these names, in any order.
fn await_log(site: &ServiceCluster, volume: &str, sorted: &str) {
    eventually(&format!("{volume} has the log {sorted}"), || {
        let log = fs::read_to_string(place(site, volume).1.join("log")).unwrap_or_default();
        let mut names: Vec<_> = log.lines().collect();
        names.sort_unstable();
        names.join(" ") == sorted
    });
}

#[test]
fn consumers_move_together_and_only_the_removal_of_their_group_deletes_the_data() {
    let mut site = ServiceCluster::start(25_700);
    let (html, data) = (
        "{path: at-a, name: html}",
        "{path: at-b, name: data, size: 50}",
    );
    let dump = "job: shop/dump\nvolumes: [{path: in, name: data}]\ncommand: echo dump >> in/log";
    let all = [
        consumer("web", 2, html),
        consumer("db", 1, data),
        consumer("php", 1, &format!("{html}, {data}")),
        dump.to_owned(),
    ];
    site.deploy(0, &all.join("---\n"));
    site.mesos(0, "trigger shop/dump", "");
    await_log(&site, "shop/html", "php web web");
    await_log(&site, "shop/data", "db dump php");
    let list = site.mesos(0, "volumes", "");
    assert_has(&list, "shop/php, shop/web");
    assert_eq!(list.lines().count(), 3, "{list}");
    assert_has(
        &site.mesos(1, "volumes destroy shop/data --yes", ""),
        "shop/db",
    );

    // The move of one consumer takes all along.
    assert_has(&site.mesos(1, "drain 127.0.0.1", ""), "`mesos volumes move");
    let resources = "--resources=cpus:4;mem:2048;disk:200";
    site.cluster.add_agent(&["--hostname=second", resources]);
    let (_, old) = place(&site, "shop/html");
    let moved = site.mesos(0, "volumes move shop/web second", "");
    assert_has(&moved, "The old copies stay on 127.0.0.1");
    await_log(&site, "shop/html", "php php web web web web");
    await_log(&site, "shop/data", "db db dump php php");
    assert_eq!(place(&site, "shop/data").0, "second");

    // The data outlives its consumers, and returns under another path in another service.
    let archive = site.cluster.folder.path().join("html.tar");
    let export = format!("volumes export shop/html {}", archive.display());
    assert_has(&site.mesos(1, &export, ""), "uses this volume");
    site.mesos(0, "remove shop/web", "");
    site.mesos(0, "remove shop/php", "");
    assert_has(&site.mesos(0, "volumes", ""), " left, newest ");
    assert_has(&site.mesos(0, "status", ""), "shop/html");
    assert_has(&site.mesos(1, "status shop/html", ""), "It is a volume");
    site.mesos(0, &export, "");
    site.deploy(0, &consumer("new", 1, "{path: at-c, name: html}"));
    await_log(&site, "shop/html", "new php php web web web web");
    site.mesos(0, "scale shop/new 0", "");
    let import = format!("volumes import shop/html {} --replace", archive.display());
    site.mesos(0, &import, "");
    await_log(&site, "shop/html", "php php web web web web");

    let (_, folder) = place(&site, "shop/data");
    assert_has(&site.mesos(1, "remove shop", ""), "--destroy-volumes");
    assert!(old.exists() && folder.exists());
    site.mesos(0, "remove shop --destroy-volumes", "");
    eventually("all copies are gone", || !old.exists() && !folder.exists());
}
