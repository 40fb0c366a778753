//! Upgrades of whole clusters. `.ci/release` builds the package for the tests with `last_release` in their names.

use std::fs;

use actors::model::release::RELEASE;
use tests::machines::{Machine, Machines};

use super::kept_cluster::{self, AGENT, LAPTOP};
use super::{assert_harmless, await_agent, await_service};
use crate::packages::{deb, machines, repository};

/// Lists the processes of all tasks on a machine, including its proxy.
const PROCESSES: &str = "pgrep -f '^(mesos-proxy|python3 -m http|sleep 1000000)'";

/// Requests to the service through all proxies.
const REQUESTS: &str = "curl -sSf --fail-early --max-time 30 10.0.0.{1..4}:8000";

/// Requests to the master and the scheduler.
const COMMANDS: &str = "mesos status web; mesos agents";

/// Does some work while a client repeats requests. None of those may fail, and no task may restart.
fn under_load(machines: &Machines, work: impl FnOnce()) {
    let client = &machines[LAPTOP];
    let processes = || [1, 2, 3, AGENT].map(|number| machines[number].run(PROCESSES));
    // Four proxies, two web servers and the database.
    client.wait_until("[ $(mesos ps | grep -c running) = 7 ]");
    let before = processes();
    client.run("rm -f enough");
    let loops = [REQUESTS, COMMANDS].map(|it| {
        let script = format!(
            "until [ -e enough ]; do {it}; rounds=$((${{rounds:-0}} + 1)); sleep 0.05; done"
        );
        client.spawn_as(
            "root",
            &format!("{script} > /dev/null; echo $rounds rounds"),
        )
    });
    work();
    kept_cluster::check(machines);
    client.run("touch enough");
    for mut it in loops {
        assert!(it.wait().success());
        println!("{}", it.printed());
    }
    assert_eq!(processes(), before);
}

#[test]
fn a_cluster_of_e5749981_opens_and_takes_an_upgrade_under_load() {
    let Some(mut machines) = machines(LAPTOP) else {
        return;
    };
    let fixture = repository().join("tests/tests/system/release/e5749981/cluster");
    kept_cluster::restore(&mut machines, &fixture);
    kept_cluster::check(&machines);
    let (agent, laptop) = (&machines[AGENT], &machines[LAPTOP]);
    for number in 1..=AGENT {
        assert_eq!(machines[number].run("find /etc -name '.*.recommended'"), "");
    }

    // An earlier release has recommended less, and the operator has changed both settings.
    agent.run(
        "sed -i 's|,docker/confinement||; s|4096|1024|' /etc/mesos/cluster/recommended.json
        cd /etc/mesos-agent
        sed -i 's|docker/confinement|posix/rlimits|' isolation
        echo 999 > cgroups_pids_limit",
    );
    under_load(&machines, || {
        let install = "apt install --reinstall ./mesos_*.deb";
        let [.., printed] = [2, 1, 3, AGENT].map(|number| machines[number].run(install));
        assert!(
            printed.contains("/etc/mesos-agent/.cgroups_pids_limit.recommended"),
            "{printed}"
        );
    });
    let flags = laptop
        .run("curl -sSfk --user admin:$(mesos logins show admin) https://10.0.0.4:5051/flags");
    assert!(
        flags.contains("posix/rlimits,network/low_ports,volume/owner,docker/confinement")
            && flags.contains(r#""999""#),
        "{flags}"
    );
    assert_is_upgraded(laptop);

    adopt_defaults(laptop);

    laptop.run("mesos join - < agent.token");
    laptop.run(r#"sed -i 's/"version": 1/"version": 7/' /etc/mesos/cluster/machine.json"#);
    let refusal = format!("its format is 7, and Mesos {RELEASE} reads up to 1");
    assert_harmless(laptop, "mesos join - < agent.token", &refusal);
}

/// Publishes port 80 with the former defaults, and then follows the advice to adopt the new ones.
fn adopt_defaults(laptop: &Machine) {
    laptop.run(r#"echo '{"service": "site", "command": "python3 -m http.server $PORT0", "ports": [{"publish": 80}]}' | mesos deploy -"#);
    laptop.wait_until("curl -sfk --fail-early 10.0.0.{1..4}:80 https://10.0.0.{1..3}:8080/ping");
    let findings = laptop.wait_until("mesos doctor");
    for advice in findings
        .split('`')
        .filter(|it| it.starts_with("mesos defaults"))
    {
        laptop.wait_until(advice);
    }
    laptop.wait_until(
        "curl -sfk --fail-early https://10.0.0.{1..3}:5054/ping; mesos run 'touch $HOME/file'",
    );
    assert!(!laptop.wait_until("mesos doctor").contains("mesos defaults"));
}

fn assert_is_upgraded(laptop: &Machine) {
    laptop.wait_until(&format!("mesos doctor | grep 'All have {RELEASE}'"));
    let lists = laptop.run("mesos masters; mesos agents");
    assert_eq!(lists.matches(RELEASE).count(), 7, "{lists}");
    let batch = "export HOME=/root/ann
        mesos run --detach --name=who 'id -un'; mesos logs who --follow; mesos remove who";
    assert!(laptop.run(batch).contains("team-shop"));
}

/// Creates a cluster with the last release. Each machine has this release's package as `new.deb`.
fn last_release() -> Machines {
    let files = fs::read_dir(repository().join("target/last-release/packages"));
    let mut files = files
        .expect("`.ci/release` builds it")
        .map(|it| it.unwrap().path());
    let package = files
        .find(|it| it.extension().is_some_and(|it| it == "deb"))
        .unwrap();
    let (new, machines) = (deb(), Machines::start(LAPTOP, &package).unwrap());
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
    kept_cluster::save(&last_release(), &folder);
    let mut machines = machines(LAPTOP).unwrap();
    kept_cluster::restore(&mut machines, &folder);
    kept_cluster::check(&machines);
}
