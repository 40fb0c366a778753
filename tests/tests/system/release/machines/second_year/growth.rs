//! One server grows to three after an interrupted move, loses power, and goes back to a backup. No row is lost, and no run is repeated.

use std::collections::BTreeSet;

use tests::guide::Guide;
use tests::machines::Machines;

use super::{AGENT, LAPTOP, SERVERS, database};
use crate::machines::{INSTALLING, await_agent, machines};

const JOBS: [&str; 3] = ["scheduled", "child", "manual"];

/// Deploys [`JOBS`]. Each run appends its number to a file on its machine.
const DEPLOY_JOBS: &str = "mesos deploy - <<'END'
job: shop/scheduled
command: echo $MESOS_JOB_RUN >> /srv/runs/scheduled
schedule: R//PT10S
retries: 2
---
job: shop/child
command: echo $MESOS_JOB_RUN >> /srv/runs/child
after: [scheduled]
---
job: shop/manual
command: echo $MESOS_JOB_RUN >> /srv/runs/manual
END";

/// Kills a move once its new copy exists.
const INTERRUPT_MOVE: &str = "exec 3< <(exec mesos volumes move shop/db 10.0.0.4 2>&1)
sed /^Stopping/q <&3
kill -KILL $!";

#[test]
fn growth_a_power_cut_and_a_restore_lose_no_row_and_repeat_no_run() {
    let mut machines = machines(LAPTOP);
    for number in 1..=LAPTOP {
        database::install(&machines[number]);
        machines[number].run("install -d -m 777 /srv/runs");
    }
    begin_with_one_server(&machines);
    let _writer = database::start_writer(&machines[LAPTOP]);
    machines[LAPTOP].run(DEPLOY_JOBS);
    machines[LAPTOP].run(INTERRUPT_MOVE);
    machines[LAPTOP].wait_until("mesos status shop/db | grep 'was interrupted'");
    check(&machines);

    Guide::read(INSTALLING).follow("From one server to three", &machines);
    machines[LAPTOP].run("mesos login --servers=10.0.0.1,10.0.0.2,10.0.0.3");
    check(&machines);
    for job in JOBS {
        let numbers = runs(&machines, job);
        assert!(
            numbers.iter().copied().eq(1..=numbers.len()),
            "{job} lacks a run: {numbers:?}"
        );
    }
    machines[1].run("mesos backup --output=older.tar.gz");
    check(&machines);

    (1..=AGENT).for_each(|number| _ = machines[number].run("sync"));
    (1..=AGENT).for_each(|number| machines[number].cut_power());
    (1..=AGENT).for_each(|number| machines[number].power_on());
    (1..=AGENT).for_each(|number| await_agent(&machines[LAPTOP], number));
    check(&machines);

    go_back(&machines);
    check(&machines);
    assert_eq!(runs(&machines, "manual"), [1, 2, 3, 4, 5]);
    assert!(database::runs_on(&machines[1]));
    machines[1].wait_until("mesos state unknown | grep 'knows all tasks and volumes'");
    machines[1].run("mesos status shop/db | grep 'was interrupted'");
}

fn begin_with_one_server(machines: &Machines) {
    Guide::read(INSTALLING).follow("One server", machines);
    for (number, command, role) in [(AGENT, "join", "agent"), (LAPTOP, "login", "admin")] {
        let token = machines[1].run(&format!("mesos token {role}"));
        machines[number].run(&format!(
            "apt install ./mesos_*.deb; mesos {command} {token}"
        ));
    }
    await_agent(&machines[LAPTOP], AGENT);
    database::deploy_on_a_server(machines, &[1]);
}

/// Takes the steps of "Undo a mistake" in the manual.
fn go_back(machines: &Machines) {
    let others = &SERVERS[1..];
    for &number in others {
        machines[number]
            .run("systemctl disable --now mesos-scheduler mesos-master mesos-membership");
    }
    let token = machines[1].run(
        r"mesos init --restore=older.tar.gz --force 2>&1 | grep -Eo 'mesos1-server-\S+' | sort -u",
    );
    for &number in others {
        machines[number].run(&format!("mesos join {token}"));
    }
}

/// Returns the numbers of a job's runs on all machines, sorted.
fn runs(machines: &Machines, job: &str) -> Vec<usize> {
    let read = |number| machines[number].run(&format!("cat /srv/runs/{job} 2> /dev/null || true"));
    let lines = (1..=AGENT).map(read).collect::<Vec<_>>().join("\n");
    let mut numbers: Vec<_> = lines
        .split_whitespace()
        .map(|number| number.parse().unwrap())
        .collect();
    numbers.sort_unstable();
    numbers
}

/// Checks the rows, lets each job run again, and checks that no run has started twice.
fn check(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    database::check_writes(laptop);
    // A restored scheduler refuses a trigger while it asks the agents.
    laptop.wait_until("mesos trigger shop/manual");
    let next = runs(machines, "child").last().map_or(1, |last| last + 1);
    laptop.wait_until(&format!(
        "mesos status shop/child --json | python3 -c 'import json, sys; \
         assert any(run[\"number\"] >= {next} for run in json.load(sys.stdin)[\"runs\"])'"
    ));
    for job in JOBS {
        let numbers = runs(machines, job);
        let distinct: BTreeSet<_> = numbers.iter().collect();
        assert_eq!(
            distinct.len(),
            numbers.len(),
            "{job} has repeated a run: {numbers:?}"
        );
    }
    let (parents, children) = (runs(machines, "scheduled"), runs(machines, "child"));
    // The child's file is read later.
    assert!(
        children.len() <= parents.len() + 1,
        "{parents:?} {children:?}"
    );
}
