//! A cluster that begins with one server: mistakes, frameworks, its growth, and the loss of all its servers.

use std::fs;
use std::process::Command;

use tests::guide::Guide;
use tests::machines::{Machine, Machines};
use tests::process::program;

use crate::loopback::packages::repository;
use crate::machines::three_servers::UPLOAD;
use crate::machines::{
    DAY, DEPLOY, INSTALLING, TASKS, assert_harmless, assert_refused, await_agent, await_service,
    machines,
};

const INSTALL: &str = "apt install ./mesos_*.deb";

/// Copies a file or a folder of this repository's build to a machine.
fn copy(source: &std::path::Path, machine: &Machine, destination: &str) {
    let copied = Command::new("cp")
        .arg("-rL")
        .args([source, &machine.path(destination)])
        .status();
    assert!(copied.unwrap().success());
}

#[test]
fn mistakes_are_refused_and_change_nothing() {
    let mut machines = machines(3);
    let (server, other, agent) = (&machines[1], &machines[2], &machines[3]);
    for machine in [server, other, agent] {
        machine.run(INSTALL);
    }
    refuse_inits(server);
    let dry_run = server.run("mesos init --servers 10.0.0.1 --dry-run; ls /etc/mesos");
    assert!(
        dry_run.contains("/etc/mesos-agent/ip: 10.0.0.1") && dry_run.ends_with("changed.\nzk"),
        "{dry_run}"
    );
    server.run("mesos init --servers 10.0.0.1 --no-agent");
    server.run(concat!(
        "mesos masters | grep -E 'leads +",
        env!("CARGO_PKG_VERSION"),
        "'"
    ));
    other.run("mesos init --servers 10.0.0.2 --no-agent");
    assert_harmless(
        server,
        "mesos init --servers 192.0.2.1",
        "belongs to the cluster of 10.0.0.1",
    );
    assert_harmless(server, "mesos leave", "add --force");

    let [token, admin, of_server, brief] = ["agent", "admin", "server", "agent --valid=1secs"]
        .map(|it| server.run(&format!("mesos token {it}")));
    assert_harmless(
        other,
        &format!("mesos join {token}"),
        "belongs to another cluster",
    );
    let stale = other.run("mesos token agent");
    other.run("mesos leave --force");
    assert_harmless(
        other,
        "mesos init --servers 10.0.0.2",
        "state of another cluster",
    );
    other.run("rm -r /var/lib/mesos/*; mesos init --servers 10.0.0.2 --no-agent");
    agent.wait_until(&format!(
        "{{ mesos join --dry-run {brief} 2>&1 || true; }} | grep 'expired at'"
    ));
    for (token, reason) in [
        (&token[..token.len() - 3], "incomplete or mistyped"),
        (&admin, "for `mesos login`"),
        (&of_server, "none of the servers"),
        (&brief, "mesos tokens add agent"),
        (&stale, "another authority"),
    ] {
        assert_harmless(agent, &format!("mesos join {token}"), reason);
    }
    let join = format!("mesos join {token}");
    server
        .run("ip route add blackhole 10.0.0.3 table 9; ip rule add to 10.0.0.3 dport 5051 table 9");
    assert_harmless(agent, &join, "can't connect back to 10.0.0.3:5051");
    server.run("ip route flush table 9");
    machines[3].step_clock(-DAY.as_secs().cast_signed());
    assert_harmless(&machines[3], &join, "One of them is wrong");
    machines[3].step_clock(DAY.as_secs().cast_signed());

    join_again_and_leave(&machines[1], &machines[3], &join);
    assert!(!machines[1].run("journalctl --no-pager").contains("mesos1-"));
}

fn refuse_inits(server: &Machine) {
    let three = "mesos init --servers 10.0.0.1,10.0.0.2,10.0.0.3";
    fs::create_dir_all(server.path("/opt/old/lib")).unwrap();
    copy(
        &repository().join("target/zookeeper-3.4.14.jar"),
        server,
        "/opt/old/lib",
    );
    for (command, reason) in [
        ("mesos init", "several addresses: 10.0.0.1, 192.0.2.1"),
        ("mesos init --servers 10.0.0.9", "none of the servers"),
        (
            "mesos init --servers 10.0.0.1,10.0.0.2",
            "one, three or five",
        ),
        ("mesos init --servers node1", "--names"),
        ("setpriv --reuid=nobody mesos init", "Only root"),
        (three, "apt install zookeeper"),
        (&format!("{three} --zookeeper=/opt/old"), "can't encrypt"),
    ] {
        assert_harmless(server, command, reason);
    }
    let init = "mesos init --servers 10.0.0.1";
    server.run("echo posix/cpu > /etc/mesos-slave/isolation");
    assert_harmless(server, init, "overwritten: /etc/mesos-slave/isolation");
    server.run("rm /etc/mesos-slave/isolation; systemd-run --unit=web python3 -m http.server 5054");
    server.wait_until("curl -sf 10.0.0.1:5054");
    assert_harmless(
        server,
        init,
        "mesos-scheduler can't listen on 10.0.0.1:5054",
    );
    server.run("systemctl stop web");
}

fn join_again_and_leave(server: &Machine, agent: &Machine, join: &str) {
    // Without systemd, the printed commands must work under any supervisor.
    let printed = agent.run(&format!(
        "unshare --mount sh -c 'mount -t tmpfs none /run/systemd; {join}'"
    ));
    let commands = Vec::from_iter(printed.lines().filter_map(|it| it.strip_prefix("  ")));
    assert_eq!(commands.len(), 2, "{printed}");
    for (number, command) in commands.iter().enumerate() {
        agent.run(&format!(
            "systemd-run --unit=other{number} sh -c '{command}'"
        ));
    }
    await_agent(server, 3);
    agent.run("systemctl stop other0 other1");

    // As after an interruption, some files are missing. One has been changed by hand.
    agent.run("rm /etc/mesos-agent/master /etc/mesos/cluster/certificate.pem; echo 999 > /etc/mesos-agent/cgroups_pids_limit");
    agent.run(join);
    server.run(DEPLOY);
    await_service(server, 3);
    let (tasks, daemons) = (
        server.run(TASKS),
        "systemctl show --property=MainPID mesos-agent mesos-master",
    );
    let before = [server, agent].map(|it| it.run(daemons));
    server.run("mesos init");
    agent.run(join);
    assert_eq!([server, agent].map(|it| it.run(daemons)), before);
    assert_eq!(agent.run("cat /etc/mesos-agent/cgroups_pids_limit"), "999");
    assert_eq!(server.run(TASKS), tasks);
    assert_harmless(agent, "mesos leave", "mesos drain 10.0.0.3");

    agent.run("ip address del 10.0.0.3/24 dev eth0; ip address add 10.0.0.7/24 dev eth0");
    agent.run(join);
    await_service(server, 7);
    let listed = "mesos machines | awk 'NR > 1 {print $1}' | xargs";
    assert_eq!(server.run(listed), "10.0.0.1 10.0.0.7");
    agent.run("mesos leave --force; [ ! -e /etc/mesos/cluster ]");
    assert_refused(agent, "pgrep -u nobody", "");
    assert_eq!(server.run(listed), "10.0.0.1");
}

#[test]
fn frameworks_run_with_what_one_command_issues() {
    let (machines, spark) = (machines(2), tests::spark::Spark::find());
    Guide::read(INSTALLING).follow("One server", &machines);
    let (server, other) = (&machines[1], &machines[2]);
    copy(spark.home(), server, "/opt/spark");
    // The package for Python leaves out the folder in which Spark looks for that package.
    server.run("chmod -R a+rX /opt/spark; ln -s /opt/spark /usr/lib/python3/dist-packages/pyspark");
    Guide::read("docs/operate/security.md").follow("Give a framework a login", &machines);

    for name in ["example-framework", "example-primes"] {
        copy(&program(name), server, "/usr/local/bin");
    }
    server.run("mesos logins add-framework examples --address=127.0.0.1 --output=examples");
    let start = ". examples/environment;";
    server.run(&format!(
        "{start} example-framework $MESOS_MASTER 2 '[ $(id -un) = framework-examples ]'"
    ));
    let as_root = format!("{start} mesos run --user=root true");
    assert_refused(server, &as_root, "not authorized");
    let _primes = server.spawn_as(
        "root",
        &format!("{start} exec example-primes $MESOS_MASTER 127.0.0.1:7000 primes.json"),
    );
    let curl = "curl -sf --cacert examples/authority.pem --cert examples/certificate.pem --key examples/key.pem https://127.0.0.1:7000/primes/jobs";
    server.wait_until(&format!("{curl} --data 100"));
    server.wait_until(&format!("{curl} | grep '\"primes\":25'"));

    // A driver that speaks libprocess.
    other.run(&format!(
        "{INSTALL}; mesos login {}",
        server.run("mesos token admin")
    ));
    other.run("mesos logins add-framework driver --address=10.0.0.2 --output=driver");
    let run = ". driver/environment; mesos run --transport=libprocess --ip=10.0.0.2 true";
    other.run(run);
    other.run("mesos logins remove driver");
    other.wait_until(". driver/environment; ! mesos frameworks");
    Guide::read(INSTALLING).follow("Uninstall", &machines);
}

#[test]
fn one_server_grows_to_three_which_are_restored_from_their_backup() {
    let mut machines = machines(4);
    let mut guide = Guide::read(INSTALLING);
    guide.follow("One server", &machines);
    let server = &machines[1];
    // The service is to outlive all servers.
    server.run("mesos deactivate 10.0.0.1; mesos quota set shop --limit=cpus:3");
    machines[4].run(&format!(
        "{INSTALL}; mesos join {}",
        server.run("mesos token agent")
    ));
    server.run(DEPLOY);
    await_service(server, 4);
    server.run(UPLOAD);
    let tasks = server.run(TASKS);
    let is_whole = |machines: &Machines| {
        await_service(&machines[2], 4);
        // A new master lists the tasks once their agent has returned.
        assert_eq!(machines[2].wait_until(TASKS), tasks);
        machines[2].run("mesos quota | grep shop");
    };

    guide.follow("From one server to three", &machines);
    machines[4].wait_until("grep 10.0.0.3 /etc/mesos/cluster/masters");
    machines[1].run("systemctl restart mesos-master mesos-scheduler");
    is_whole(&machines);

    let mut backup = Guide::read("docs/operate/backup.md");
    backup.follow("Make a backup", &machines);
    backup.follow("Move, grow or shrink", &machines);
    let saved = tempfile::tempdir().unwrap();
    let copied = Command::new("cp")
        .arg("-r")
        .args([&machines[1].path("/root/last.tar.gz"), saved.path()])
        .status();
    assert!(copied.unwrap().success());
    (1..=3).for_each(|number| machines[number].cut_power());
    (1..=3).for_each(|number| machines.install(number));
    let last = saved.path().join("last.tar.gz");
    copy(&last, &machines[1], "/root/cluster.tar.gz");
    backup.follow("Restore a backup", &machines);
    is_whole(&machines);
    // Its new instances need the secret.
    machines[2].run("mesos restart web; mesos trigger shop/count");
    await_service(&machines[2], 4);
}
