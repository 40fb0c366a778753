//! Machines that are only half broken.

use tests::guide::Guide;
use tests::machines::{Machine, Machines};

use crate::machines::{DEPLOY, INSTALLING, await_agent, await_service, machines};

const AGENT: u8 = 4;
const LAPTOP: u8 = 5;

#[test]
fn a_cluster_heals_what_is_half_broken() {
    let machines = machines(LAPTOP);
    machines[AGENT].run("rm -r /usr/lib/jvm");
    Guide::read(INSTALLING).follow("Three servers", &machines);
    let laptop = &machines[LAPTOP];
    laptop.run(DEPLOY);
    await_service(laptop, AGENT);
    lose_the_first_snapshots(&machines);
    damage_the_copies(&machines[2]);
    close_the_leaders_ports(&machines);
    damage_a_checkpoint(&machines[AGENT], laptop);
}

/// A power cut in ZooKeeper's first seconds does that.
fn lose_the_first_snapshots(machines: &Machines) {
    machines[3].run("systemctl stop mesos-zookeeper");
    machines[LAPTOP]
        .wait_until("! mesos doctor > report && grep '^FAIL *zookeeper *Not serving' report");
    for number in 1..=3 {
        machines[number].run("systemctl stop mesos-zookeeper; truncate --size=0 /var/lib/mesos/zookeeper/version-2/snapshot.0");
    }
    for number in 1..=3 {
        machines[number].run("systemctl start mesos-zookeeper");
    }
    machines[LAPTOP].wait_until("mesos doctor");
    await_service(&machines[LAPTOP], AGENT);
}

fn damage_the_copies(server: &Machine) {
    let copies = "/var/lib/mesos/registry_copy /var/lib/mesos/scheduler/state_copy";
    server.wait_until(&format!("ls {copies}"));
    server.run(&format!("truncate --size=20 {copies}"));
    server.wait_until(&format!("[ $(find {copies} -size +20c | wc -l) = 2 ]"));
}

fn close_the_leaders_ports(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    let leader = laptop.run(r"mesos masters | sed -En 's/^10\.0\.0\.([0-9]):5050 +leads.*/\1/p'");
    let leader: u8 = leader.parse().unwrap();
    let others: Vec<_> = (1..=3)
        .filter(|number| *number != leader)
        .map(|number| &machines[number])
        .collect();
    // The leading scheduler is on that machine, too.
    let leads = "journalctl -u mesos-scheduler | grep -E 'scheduler leads' | tail -1 | grep 'this scheduler leads'";
    for other in &others {
        other.run("systemctl stop mesos-scheduler");
    }
    machines[leader].wait_until(leads);
    for other in &others {
        other.run("systemctl start mesos-scheduler");
    }
    machines[leader].run("iptables -A INPUT -i eth0 -p tcp --syn -j DROP");
    for daemon in ["master", "scheduler"] {
        machines[leader].wait_until(&format!(
            "journalctl -u mesos-{daemon} | grep 'stepping down'"
        ));
    }
    others[0].wait_until("timeout 20 mesos status web");
    await_service(others[0], AGENT);
    machines[leader].run("iptables -F INPUT");
    await_agent(laptop, leader);
}

fn damage_a_checkpoint(agent: &Machine, laptop: &Machine) {
    agent.run("grep -qs MESOS_RECOVERY_TIMEOUT=2weeks /proc/[0-9]*/environ");
    agent.run("systemctl stop mesos-agent; : > /var/lib/mesos/meta/agent.redb; systemctl start --no-block mesos-agent");
    let advice = agent.wait_until(
        "journalctl -u mesos-agent | grep -Po '`\\K[^`]*recover=cleanup[^`]*' | tail -1",
    );
    agent.run(&advice);
    await_agent(laptop, AGENT);
    await_service(laptop, AGENT);
}
