//! A table of outages. For each, `mesos doctor` names the cause, and its advice heals the cluster without losing data.

use tests::guide::Guide;
use tests::machines::{Machine, Machines};

use crate::machines::{INSTALLING, assert_refused, await_agent, machines};

const AGENT: u8 = 4;
const LAPTOP: u8 = 5;
const FAR_SECONDS: i64 = 200 * 86_400;

/// Advice that loses something. Only a machine that may be dead can get it.
const DESTRUCTIVE: [&str; 4] = ["--gone", "machines remove", "teardown", "abandon"];

const DEPLOY: &str = "mesos deploy - <<'END'
service: db
command: exec sleep infinity
ports: []
volumes: [{path: data, size: 10MB}]
constraints: ['@name IS HOSTNAME']
END
mesos exec db -- sh -c 'echo 42 > data/orders'";

const READ: &str = "mesos exec db -- cat data/orders 2> /dev/null";

/// The start or the end of an outage on one machine.
#[derive(Clone, Copy)]
enum Step {
    Run(&'static str),
    /// Runs the command in the finding's advice that begins so.
    Follow(&'static str),
    CutPower,
    PowerOn,
    MoveClock(i64),
}

use Step::{CutPower, Follow, MoveClock, PowerOn, Run};

/// The machines, the fault, a pattern of the finding, and the remedy.
type Outage = (&'static [u8], Step, &'static str, Step);

const OPEN: Step = Run("iptables -F INPUT");

const OUTAGES: [Outage; 10] = [
    (&[AGENT], Run("systemctl stop mesos-agent"), "Stopped.*agent .*10.0.0.4", Follow("systemctl start")),
    (&[2], Run("pkill -STOP -x mesos-master"), "Frozen.*master .*10.0.0.2", Follow("systemctl restart")),
    (&[AGENT], Run("iptables -A INPUT -p tcp --dport 5051 -j DROP"), "A firewall.*agent .*10.0.0.4", OPEN),
    (&[1], Run("iptables -A INPUT -s 10.0.0.2,10.0.0.3 -j DROP"), "Cut off.*: server 10.0.0.1$", OPEN),
    (&[3], CutPower, "The machine is off.*10.0.0.3", PowerOn),
    (&[1, 2], CutPower, "The machine is off.*10.0.0.1.*10.0.0.2", PowerOn),
    (
        &[3],
        Run("systemctl stop mesos-zookeeper; : > /var/lib/mesos/zookeeper/version-2/currentEpoch; systemctl start mesos-zookeeper"),
        "Stopped.*mesos-zookeeper on 10.0.0.3",
        Follow("systemctl stop"),
    ),
    (
        &[2],
        Run("rm -rf /var/backups/mesos; mkdir -p /var/backups; touch /var/backups/mesos; ! systemctl start mesos-backup
            curl -sfk --user reader:$(mesos logins show reader) https://10.0.0.2:5055/metrics | grep -x 'mesos_membership_backup_failed 1'"),
        "daily backup has failed on 10.0.0.2",
        Run("rm /var/backups/mesos; systemctl start mesos-backup"),
    ),
    (&[AGENT], MoveClock(FAR_SECONDS), "(Different from most others|The clock is far off).*10.0.0.4", MoveClock(-FAR_SECONDS)),
    (&[1], MoveClock(FAR_SECONDS), "The clock is far off.*: server 10.0.0.1 ", MoveClock(-FAR_SECONDS)),
];

fn take(step: Step, machine: &mut Machine, finding: &str) {
    match step {
        Run(command) => drop(machine.run(command)),
        Follow(start) => drop(machine.run(advised(finding, start))),
        CutPower => machine.cut_power(),
        PowerOn => machine.power_on(),
        MoveClock(seconds) => machine.step_clock(seconds),
    }
}

/// Returns the command in backticks that begins with these words.
#[track_caller]
fn advised<'a>(finding: &'a str, start: &str) -> &'a str {
    let mut commands = finding.split('`').skip(1).step_by(2);
    commands
        .find(|it| it.starts_with(start))
        .unwrap_or_else(|| panic!("no `{start}` in {finding}"))
}

/// Waits for a finding, and returns it with its advice. The whole report is then in the file `report`.
#[track_caller]
fn await_finding(machine: &Machine, pattern: &str) -> String {
    machine.wait_until(&format!(
        "mesos doctor > report 2>&1 || true; grep -EA1 '^(WARN|FAIL).*{pattern}' report || {{ cat report; false; }}"
    ))
}

/// Like [`await_finding`], for a report in which no healthy agent has yet to return to a new master.
fn await_settled_finding(machine: &Machine, pattern: &str, faulty: &[u8]) -> String {
    let healthy = (1..=AGENT).filter(|it| !faulty.contains(it));
    let digits = String::from_iter(healthy.map(|it| it.to_string()));
    machine.wait_until(&format!(
        "mesos doctor > report 2>&1 || true; ! grep '0\\.[{digits}]) (not back since master failover' report && \
         grep -EA1 '^(WARN|FAIL).*{pattern}' report"
    ))
}

fn await_health(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    laptop.wait_until("mesos doctor > report || true; cat report; grep -q '^ok *agents *4' report && ! grep -E '^(WARN|FAIL)' report");
    assert_eq!(laptop.wait_until(READ), "42");
}

#[test]
fn doctor_names_each_cause_and_its_advice_heals() {
    let mut machines = machines(LAPTOP);
    machines[AGENT].run("rm -r /usr/lib/jvm");
    Guide::read(INSTALLING).follow("Three servers", &machines);
    machines[LAPTOP].run(&DEPLOY.replace("HOSTNAME", "machine4"));
    await_health(&machines);
    for (numbers, fault, pattern, remedy) in OUTAGES {
        numbers
            .iter()
            .for_each(|it| take(fault, &mut machines[*it], ""));
        let finding = await_settled_finding(&machines[LAPTOP], pattern, numbers);
        let report = machines[LAPTOP].run("cat report");
        println!("{report}\n");
        for healthy in (1..=AGENT).filter(|it| !numbers.contains(it)) {
            let mut faults = report
                .lines()
                .filter(|it| it.starts_with("WARN") || it.starts_with("FAIL"));
            assert!(
                faults.all(|it| !it.contains(&format!("10.0.0.{healthy}"))),
                "{report}"
            );
        }
        assert!(!report.contains("Near their end"), "{report}");
        let is_gentle = DESTRUCTIVE.iter().all(|it| !report.contains(it));
        assert!(is_gentle || matches!(fault, CutPower), "{report}");
        numbers
            .iter()
            .for_each(|it| take(remedy, &mut machines[*it], &finding));
        await_health(&machines);
    }
    move_the_agent(&machines);
    look_through_a_gateway(&mut machines);
}

/// Gives a machine the address 10.0.0.9.
fn change_address(machine: &Machine) -> String {
    let old = machine.ip();
    machine.run(&format!(
        "link=$(ip -o address show to {old} | cut -d' ' -f2)
        ip address delete {old}/24 dev $link; ip address add 10.0.0.9/24 dev $link
        systemctl try-restart --no-block mesos-membership mesos-master mesos-scheduler mesos-agent"
    ));
    await_finding(machine, "no longer has that address")
}

fn move_the_agent(machines: &Machines) {
    let (agent, laptop) = (&machines[AGENT], &machines[LAPTOP]);
    let finding = change_address(agent);
    let token = laptop.run(advised(&finding, "mesos tokens"));
    agent.run(&format!("{} {token}", advised(&finding, "mesos join")));
    let finding = await_finding(laptop, "has joined again.*10.0.0.4");
    laptop.wait_until(READ);
    laptop.run(&format!("{} --yes", advised(&finding, "mesos drain")));
    await_health(machines);
}

fn look_through_a_gateway(machines: &mut Machines) {
    machines[LAPTOP].run("mesos login --via=10.0.0.2");
    machines[LAPTOP].step_clock(FAR_SECONDS);
    await_finding(&machines[LAPTOP], "This machine.s clock");
    machines[LAPTOP].step_clock(-FAR_SECONDS);

    (1..=3).for_each(|it| drop(machines[it].run("systemctl stop mesos-master")));
    await_finding(&machines[LAPTOP], "no master behind it leads");
    let finding = await_finding(&machines[2], "Stopped.*mesos-master on 10.0.0.1");
    (1..=3).for_each(|it| drop(machines[it].run(advised(&finding, "systemctl start"))));
    await_health(machines);
}

#[test]
fn a_single_server_is_set_up_and_follows_its_new_address() {
    let mut machines = machines(1);
    let server = &mut machines[1];
    server.run("apt install ./mesos_*.deb");
    assert_refused(server, "mesos status", "`mesos init` creates a lasting one");
    assert_refused(
        server,
        "script -qec 'exec mesos run true' /dev/null",
        "`mesos init` creates a lasting one",
    );
    server.run("mesos init --servers 10.0.0.1");
    await_agent(server, 1);
    server.run(&DEPLOY.replace("HOSTNAME", "machine1"));

    let finding = change_address(server);
    for command in ["mesos backup", "mesos init"] {
        server.run(&advised(&finding, command).replace("NEW_ADDRESS", "10.0.0.9"));
    }
    assert_eq!(server.wait_until(READ), "42");
}
