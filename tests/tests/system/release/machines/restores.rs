//! One survivor of the last release's three servers goes on alone, is rehearsed, and moves to another address.

use std::fs;

use tests::guide::Guide;
use tests::machines::{Machine, Machines};

use crate::loopback::packages::repository;
use crate::machines::kept_cluster::{self, AGENT, LAPTOP};
use crate::machines::three_servers::UPLOAD;
use crate::machines::{assert_harmless, assert_refused, await_agent, await_service, machines};

const SURVIVOR: u8 = 2;
const NEW_SERVER: u8 = 6;

/// Lists the processes of a machine's tasks, including its proxy.
const PROCESSES: &str = "pgrep -f '^(mesos-proxy|python3 -m http|sleep 1000000)'";
const READ_VOLUME: &str = "mesos exec shop/db -- cat data/orders 2> /dev/null";

fn send(from: &Machine, name: &str, to: &Machine) {
    let destination = to.path("/root/cluster.tar.gz");
    fs::copy(from.path(&format!("/root/{name}")), destination).unwrap();
}

#[test]
fn a_survivor_of_e5749981_goes_on_is_rehearsed_and_moves() {
    let mut machines = machines(NEW_SERVER);
    machines[1].cut_power();
    machines[3].cut_power();
    let fixture = repository().join("tests/releases/e5749981/cluster");
    let step = kept_cluster::restore_some(&mut machines, &fixture, &[SURVIVOR, AGENT, LAPTOP]);
    machines[NEW_SERVER].step_clock(step);
    let (survivor, laptop) = (&machines[SURVIVOR], &machines[LAPTOP]);
    let mut guide = Guide::read("docs/operate/backup.md");

    survivor.wait_until("systemctl is-active mesos-backup.timer mesos-zookeeper");
    guide.follow("Go on with one survivor", &machines);
    await_service(survivor, AGENT);
    assert_eq!(survivor.wait_until(READ_VOLUME), "42");
    survivor.run(UPLOAD);
    // Running it again loses nothing.
    survivor
        .run("mesos init --restore=survivor.tar.gz --servers 10.0.0.2; mesos status shop/count");

    survivor.run("systemctl start mesos-backup; cp /var/backups/mesos/* daily.tar.gz");
    let modes = survivor.run("stat --format=%a /var/backups/mesos{,/*}");
    assert_eq!(modes, "700\n600");
    assert_harmless(
        survivor,
        "mesos init --restore=daily.tar.gz",
        "With --force",
    );
    await_service(survivor, SURVIVOR);
    let processes = || [SURVIVOR, AGENT].map(|it| machines[it].run(PROCESSES));
    let before = processes();

    send(survivor, "daily.tar.gz", laptop);
    rehearse(&mut guide, &machines);
    move_to_new_server(&machines);
    assert_eq!(processes(), before);
    machines[NEW_SERVER].run("mesos trigger shop/count; mesos quota | grep teams/shop");
}

fn rehearse(guide: &mut Guide, machines: &Machines) {
    let laptop = &machines[LAPTOP];
    let restore = "mesos init --restore=cluster.tar.gz --servers 10.0.0.5";
    assert_harmless(laptop, restore, "10.0.0.2 still runs");
    guide.follow("Rehearse a restore", machines);
    laptop.run("mesos status web | grep 0/0; mesos show shop/count | grep 'disabled: true'");
    assert_eq!(laptop.run("mesos agents | grep -c '^10.0.0'"), "1");
    // The secret and the upload have arrived.
    laptop.run("mesos scale web 2; mesos trigger shop/count");
    await_service(laptop, LAPTOP);
    assert_eq!(laptop.run("ss -Htn 'dst 10.0.0.2 or dst 10.0.0.4'"), "");
    let token = laptop.run("mesos token agent");
    assert_harmless(
        &machines[AGENT],
        &format!("mesos join {token}"),
        "another cluster",
    );
    assert_harmless(
        laptop,
        &format!("{restore} --force"),
        "from another cluster",
    );
}

fn move_to_new_server(machines: &Machines) {
    let (survivor, server) = (&machines[SURVIVOR], &machines[NEW_SERVER]);
    survivor.run(
        "systemctl disable --now mesos-scheduler mesos-master mesos-membership
        mesos backup --output=- > last.tar.gz",
    );
    send(survivor, "last.tar.gz", server);
    server.run("apt install ./mesos_*.deb; head --bytes=-1 cluster.tar.gz > cut.tar.gz");
    assert_harmless(
        server,
        "mesos init --restore=cut.tar.gz --servers 10.0.0.6",
        "cut off",
    );

    // The first attempt fails halfway.
    server.run("mkdir -p /etc/mesos/cluster/masters");
    let restore = "mesos init --restore=cluster.tar.gz --servers 10.0.0.6";
    assert_refused(server, restore, "run `mesos init` again");
    server.run("rmdir /etc/mesos/cluster/masters; mesos init");

    let token = server.run("mesos token agent");
    for number in [SURVIVOR, AGENT] {
        machines[number].run(&format!("mesos join {token}"));
        await_agent(server, number);
        await_service(server, number);
    }
    survivor.run("cd /etc/mesos/cluster; [[ ! -e cluster.json && ! -e secrets_key ]]");
    let member = "export HOME=/root/ann; mesos login --servers=10.0.0.6 > /dev/null";
    assert_eq!(
        machines[LAPTOP].wait_until(&format!("{member}; {READ_VOLUME}")),
        "42"
    );
}
