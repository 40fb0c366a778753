//! One agent's machine with a database: it joins, is copied, reboots, gets another address, and is reinstalled.

use std::fs;

use tests::machines::{Machine, Machines};

use crate::machines::{assert_harmless, await_agent, machines};

const INSTALL: &str = "apt install ./mesos_*.deb";

/// Deploys a service that notes each of its starts on its volume.
const DEPLOY: &str = "mesos deploy - <<'END'
service: db
command: echo started >> data/starts; exec sleep 1000
mem: 64
constraints: [rack IS r1]
volumes: [{path: data, size: 10MB}]
END";

/// Waits until the volume in the agent's data folder has seen this number of starts.
#[track_caller]
fn await_starts(agent: &Machine, count: u8) {
    agent.wait_until(&format!(
        "[ $(cat /srv/mesos/volumes/roles/*/*/starts | wc -l) = {count} ]"
    ));
}

#[test]
fn a_machine_is_its_key_and_not_its_address() {
    let mut machines = machines(3);
    (1..=3).for_each(|number| _ = machines[number].run(INSTALL));
    machines[1].run("mesos init --servers 10.0.0.1 --no-agent");
    let join = format!("mesos join {}", machines[1].run("mesos token agent"));
    join_with_settings(&machines[1], &machines[2], &join);
    copy_the_disk(&machines, &join);

    machines[1].run("mesos drain db1 --yes");
    machines[2].shut_down();
    machines[1].wait_until("mesos agents | grep 'It is also drained'");
    machines[1].run("mesos reactivate db1 | grep 'as soon as'");
    machines[2].power_on();
    await_starts(&machines[2], 2);

    machines[2].run("ip address del 10.0.0.2/24 dev eth0; ip address add 10.0.0.7/24 dev eth0");
    machines[2].run(&join);
    await_starts(&machines[2], 3);

    reinstall_during_a_failover(&mut machines, &join);
}

fn join_with_settings(server: &Machine, agent: &Machine, join: &str) {
    agent
        .run("ip route add blackhole 10.0.0.1 table 9; ip rule add to 10.0.0.1 dport 5054 table 9");
    assert_harmless(agent, join, "can't connect to 10.0.0.1:5054");
    assert_harmless(agent, &format!("{join} --data-dir=/etc"), "other files");
    let flags = "--wait --name=db1 --attributes=rack:r1 --data-dir=/srv/mesos";
    let joining = agent.spawn_as("root", &format!("{join} {flags}"));
    joining.wait_for_line("Waiting.");
    agent.run("ip route flush table 9");
    joining.wait_for_line("works as the agent");
    server.run(DEPLOY);
    await_starts(agent, 1);
    server.run("mesos agents | grep db1; mesos ps --host=db1 | grep -F 'db1 (10.0.0.2)'");
}

fn copy_the_disk(machines: &Machines, join: &str) {
    let (server, original, copy) = (&machines[1], &machines[2], &machines[3]);
    // It fails for files that change meanwhile.
    original.run("tar -C / -cf /disk.tar etc/mesos etc/mesos-agent var/lib/mesos || [ $? = 1 ]");
    fs::copy(original.path("/disk.tar"), copy.path("/disk.tar")).unwrap();
    copy.run("tar -C / -xpf /disk.tar");
    assert_harmless(copy, &format!("{join} --moved"), "still runs");
    copy.run("ip route add blackhole 10.0.0.2");
    assert_harmless(copy, join, "may be a copy");

    // As after a boot.
    copy.run("systemctl start --no-block mesos-membership mesos-agent");
    copy.wait_until("journalctl -u mesos-agent | grep 'Cannot assign requested address'");
    copy.run("mesos leave");
    assert_harmless(copy, join, "was copied");
    copy.run(&format!(
        "rm -r /var/lib/mesos/* /etc/mesos-agent/attributes; {join}"
    ));
    server.run("mesos machines | grep 10.0.0.2; mesos agents | grep machine3");
    await_agent(server, 2);
    await_starts(original, 1);
}

fn reinstall_during_a_failover(machines: &mut Machines, join: &str) {
    machines.install(2);
    let (server, agent) = (&machines[1], &machines[2]);
    server.run("systemctl restart mesos-master");
    agent.run("ip address del 10.0.0.2/24 dev eth0; ip address add 10.0.0.7/24 dev eth0");
    agent.run(&format!("{INSTALL}; {join} --attributes=rack:r1"));
    server.run("[ $(mesos agents | grep -c '^10.0.0.7 ') = 1 ]");
    server.wait_until("mesos status db | grep 'volume on 10.0.0.7 is missing'");
    server.run("mesos abandon db --yes");
    agent.wait_until("cat /var/lib/mesos/volumes/roles/*/*/starts");
}
