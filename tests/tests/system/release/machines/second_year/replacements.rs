//! Machines are reinstalled, drained, copied and lost, and the database's volume moves between them.

use std::fs;

use tests::machines::{Machine, Machines};

use super::{AGENT, CLONE, LAPTOP, NEW_SERVER, SERVERS, database, other_servers};
use crate::machines::{assert_harmless, assert_refused, await_agent};

const INSTALL: &str = "apt install ./mesos_*.deb";

/// Reinstalls a server with a small disk, and drains the database's server after a move to that disk.
pub(super) fn reinstall_and_drain(machines: &mut Machines) {
    let drained = database::server(machines);
    let [reinstalled, _] = other_servers(drained);
    let token = machines[LAPTOP].run("mesos token server");
    machines.install(reinstalled);
    database::install(&machines[reinstalled]);
    machines[reinstalled].run(&format!(
        "{INSTALL} zookeeper
        mount -t tmpfs -o size=600M,mode=755 disk /var/lib/mesos
        mesos join {token}"
    ));
    let laptop = &machines[LAPTOP];
    await_agent(laptop, reinstalled);
    let listed = laptop.run(&format!("mesos agents | grep '^10.0.0.{reinstalled} '"));
    assert_eq!(
        listed.lines().count(),
        1,
        "the former agent stays: {listed}"
    );

    let drain = format!("mesos drain machine{drained}");
    assert_refused(laptop, &drain, "mesos volumes move");
    move_database(machines, reinstalled);
    laptop.run(&format!("{drain}; mesos reactivate machine{drained}"));
}

/// Moves the database, and destroys its old copy as the command advises.
fn move_database(machines: &Machines, to: u8) {
    let laptop = &machines[LAPTOP];
    let printed = laptop.run(&format!("mesos volumes move shop/db machine{to}"));
    database::check_writes(laptop);
    assert!(database::runs_on(&machines[to]));
    let mut quoted = printed.split('`');
    let advice = quoted.find(|it| it.starts_with("mesos volumes destroy"));
    laptop.run(&format!("{} --yes", advice.expect(&printed)));
}

/// Moves the database to the agent, and boots a copy of that machine's disk. The copy then joins as a new machine.
pub(super) fn clone_the_agent(machines: &mut Machines) {
    move_database(machines, AGENT);
    let process = database::process(&machines[AGENT]);
    machines.install(CLONE);
    database::install(&machines[CLONE]);
    machines[CLONE].run(INSTALL);
    // `tar` exits with 1 if files change meanwhile.
    machines[AGENT].run(
        "cd /; tar -cf /root/disk.tar --acls --sparse --exclude=var/lib/mesos/slaves etc/{passwd,group,mesos*} \
           etc/systemd/system/*.wants/mesos-* var/lib/mesos || [ $? = 1 ]",
    );
    send(&machines[AGENT], "/root/disk.tar", &machines[CLONE]);
    machines[CLONE].run("tar -C / -xpf disk.tar --acls");
    machines[CLONE].reboot();

    let (clone, laptop) = (&machines[CLONE], &machines[LAPTOP]);
    let token = laptop.run("mesos token agent --scaling-group=workers | tee workers.token");
    let join = format!("mesos join {token}");
    await_latest_roster(machines, CLONE);
    assert_harmless(clone, &join, "is a copy of 10.0.0.4");
    assert!(!database::runs_on(clone));
    clone.run(&format!("mesos leave; rm -r /var/lib/mesos/*; {join}"));
    await_agent(laptop, CLONE);
    await_agent(laptop, AGENT);
    assert_eq!(database::process(&machines[AGENT]), process);
}

/// Waits until a machine's `mesos-membership` has written the latest change of the roster to its files.
fn await_latest_roster(machines: &Machines, number: u8) {
    let print = |file: &str, path: &str| {
        format!(
            "python3 -c 'import json, sys; print(json.load(sys.stdin){path})' < /etc/mesos/cluster/{file}"
        )
    };
    let of_roster = print("cluster.json", r#"["roster"]["revision"]"#);
    let revisions = SERVERS
        .into_iter()
        .map(|server| machines[server].run(&of_roster).parse::<u64>().unwrap());
    let latest = revisions.max().unwrap();
    let of_receipt = print("receipt.json", r#"["revision"]"#);
    machines[number].wait_until(&format!("[ $({of_receipt}) -ge {latest} ]"));
}

/// Loses all servers after a backup, and restores that on one server at another address. The agents follow.
pub(super) fn restore_elsewhere(machines: &mut Machines) {
    let process = database::process(&machines[AGENT]);
    machines.install(NEW_SERVER);
    machines[1].run("mesos backup --output=cluster.tar.gz");
    send(&machines[1], "/root/cluster.tar.gz", &machines[NEW_SERVER]);
    for number in SERVERS {
        machines[number].cut_power();
    }
    let (server, laptop) = (&machines[NEW_SERVER], &machines[LAPTOP]);
    // The agent's proxy needs no server.
    database::check_writes(laptop);

    let address = server.ip();
    let printed = server.run(&format!(
        "{INSTALL}; mesos init --restore=cluster.tar.gz --servers {address}"
    ));
    let mut words = printed.split_whitespace();
    let token = words.find(|it| it.starts_with("mesos1-agent-"));
    laptop.run(&format!("mesos login --servers={address}"));
    for number in [AGENT, CLONE] {
        machines[number].run(&format!("mesos join {}", token.expect(&printed)));
        await_agent(laptop, number);
    }
    laptop.run(
        r"for id in $(mesos agents --missing | grep -Eo '\S+-S[0-9]+$'); do mesos drain --gone $id --yes; done",
    );
    laptop.wait_until("mesos status shop/db | grep '1/1, healthy'");
    assert_eq!(database::process(&machines[AGENT]), process);

    // A new task needs the restored secret, and the volume.
    laptop.run("mesos restart shop/db");
    assert_ne!(database::process(&machines[AGENT]), process);
}

fn send(from: &Machine, path: &str, to: &Machine) {
    fs::copy(from.path(path), to.path(path)).unwrap();
}
