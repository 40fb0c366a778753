//! Upgrades of whole clusters from the last release. `.ci/release upgrade` builds that release's package.

use std::fs;

use actors::model::release::RELEASE;
use tests::machines::{Machine, Machines};

use super::package_in;
use crate::loopback::packages::repository;
use crate::machines::kept_cluster::{AGENT, LAPTOP};
use crate::machines::upgrades::{assert_is_upgraded, open_with_extras, under_load};
use crate::machines::{assert_refused, await_agent, await_service, deb, machines};
use crate::machines::{kept_cluster, kept_extras, kept_files, kept_local, kept_work, leaks};

/// Creates a cluster with the last release. Each machine has this release's package as `new.deb`.
fn last_release() -> Machines {
    let package = package_in("target/last-release/packages");
    let (new, machines) = (deb(), Machines::start(LAPTOP, &package));
    for number in 1..=LAPTOP {
        fs::copy(&new, machines[number].path("/root/new.deb")).unwrap();
    }
    kept_cluster::create(&machines);
    machines
}

fn upgrade(machine: &Machine) {
    machine.run(&format!(
        "apt install ./new.deb; mesos --version | grep -x 'mesos {RELEASE}'"
    ));
}

/// Returns the numbers of the servers, the one with the leading master first.
fn servers(laptop: &Machine) -> [u8; 3] {
    let numbers = laptop.run(r"mesos masters | sed -En 's/^10\.0\.0\.([0-9]):.*/\1/p'");
    let numbers: Vec<u8> = numbers.lines().map(|it| it.parse().unwrap()).collect();
    numbers.try_into().unwrap()
}

/// Upgrades the laptop, and then the machines in an order.
fn upgrade_all(order: fn([u8; 3]) -> [u8; 4]) {
    let machines = last_release();
    let laptop = &machines[LAPTOP];
    upgrade(laptop);
    // The last release knows all of today's keys, so a volume that shrinks stands for what only the scheduler refuses.
    assert_refused(
        laptop,
        r"printf 'service: shop/db\ncommand: date\nvolumes: [{path: data, size: 5MB}]\n' | mesos deploy -",
        "may be too old",
    );
    let [first @ .., last] = order(servers(laptop));
    under_load(&machines, || {
        first
            .into_iter()
            .for_each(|number| upgrade(&machines[number]));
        laptop.wait_until(&format!(
            "mesos doctor | grep 'Behind {RELEASE}: .*agent 10.0.0.{last} '"
        ));
        laptop.run("mesos run true");
        upgrade(&machines[last]);
    });
    laptop.wait_until(&format!("mesos doctor | grep 'Behind {RELEASE}: proxy'"));
    laptop.run("mesos restart mesos-proxy");
    assert_is_upgraded(laptop);
}

#[test]
fn the_last_release_upgrades_from_the_leader_to_the_agent() {
    upgrade_all(|[leader, second, third]| [leader, second, third, AGENT]);
}

#[test]
fn the_last_release_upgrades_from_the_agent_to_the_leader() {
    upgrade_all(|[leader, second, third]| [AGENT, third, second, leader]);
}

#[test]
fn the_last_release_takes_over_when_the_only_upgraded_server_is_lost() {
    let mut machines = last_release();
    upgrade(&machines[1]);
    upgrade(&machines[AGENT]);
    // The new daemons get their turn to lead, and to write all that servers share.
    for number in [2, 3] {
        machines[number].run("systemctl restart mesos-master mesos-scheduler");
    }
    machines[1].run("mesos teams add blog --quota=cpus:1; mesos restart web");
    machines[1].cut_power();

    let laptop = &machines[LAPTOP];
    await_agent(laptop, AGENT);
    laptop.wait_until("mesos quota | grep teams/blog && mesos teams | grep blog");
    laptop.wait_until("echo '{\"job\": \"blog/check\", \"command\": \"true\"}' | mesos deploy -");
    laptop.run("mesos trigger blog/check");
    await_service(laptop, AGENT);
}

/// Leaves the files that a fixture of that release needs.
#[test]
fn a_saved_cluster_of_the_last_release_opens() {
    let folder = repository().join("target/last-release/cluster");
    let saved = last_release();
    kept_extras::create(&saved);
    kept_files::create(&saved);
    saved[1].run("rm backup.tar.gz; mesos backup --output=backup.tar.gz");
    kept_cluster::save(&saved, &folder);
    drop(saved);
    open_with_extras(&folder, kept_extras::RECORDS, kept_files::check);
}

/// Leaves the files that a fixture of that release needs.
#[test]
fn a_saved_local_cluster_of_the_last_release_opens() {
    let folder = repository().join("target/last-release/cluster");
    let saved = Machines::start(1, &package_in("target/last-release/packages"));
    kept_local::save(&saved[1], &folder);
    drop(saved);
    kept_local::open(&mut machines(1)[1], &folder);
}

#[test]
fn a_compose_project_and_batches_go_on_through_an_upgrade() {
    let mut machines = last_release();
    kept_work::create(&machines);
    (1..=LAPTOP).for_each(|number| upgrade(&machines[number]));
    kept_work::check(&machines);
    kept_work::finish_batch(&machines);
    kept_work::use_up(&mut machines);
}

#[test]
fn an_upgrade_closes_the_leaks_and_restarts_no_task() {
    let machines = Machines::start(3, &package_in("target/last-release/packages"));
    leaks::create(&machines);
    let (server, stranger) = (&machines[1], &machines[3]);
    let used = server.wait_until("mesos exec app -- sh -c 'echo 10.0.0.1:$DB_PORT'");
    for open in [used, server.run("mesos addresses plain")] {
        stranger.wait_until(&format!("curl -sf --max-time 1 {open}"));
    }
    let tasks = r"mesos ps 2> /dev/null | grep -Eo '^(app|db|plain)@\w+' | sort";
    let before = server.run(tasks);
    for number in [2, 1] {
        fs::copy(deb(), machines[number].path("/root/new.deb")).unwrap();
        upgrade(&machines[number]);
    }
    server.wait_until(&format!("mesos doctor | grep 'Behind {RELEASE}: proxy'"));
    server.run("mesos exec app -- sh -c 'wget -qO- $DB_ADDRESS'; mesos restart mesos-proxy");
    // Until its next boot, nothing tells who has turned the server's forwarding on.
    leaks::check(&machines, &[]);
    assert_eq!(server.run(tasks), before);
}
