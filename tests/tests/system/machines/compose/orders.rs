//! PostgreSQL and Redis, with a migration, a receiver of datagrams and a worker.

use std::sync::atomic::{AtomicUsize, Ordering};

use tests::machines::Machines;
use tests::process::Process;

use super::project::{DEPLOY, Project};
use super::{AGENT, Application, LAPTOP, SERVER};

pub(crate) const ORDERS: Application = Application {
    name: "orders",
    services: &["db", "receiver", "redis", "worker"],
    write,
    check,
    second_day,
};

/// Sends an order by UDP until PostgreSQL has it.
#[track_caller]
fn order(project: &Project, item: &str) {
    project.wait_until(&format!(
        "exec 3<> /dev/udp/$HOST/5140; echo {item} >&3; timeout 2 head -n 1 <&3 | grep queued
        mesos exec $GROUP/db -- psql -U shop orders -c 'TABLE orders' | grep -w {item}"
    ));
}

fn write(project: &Project) {
    order(project, "anchor");
}

fn check(project: &Project) {
    static CHECKS: AtomicUsize = AtomicUsize::new(0);
    let item = format!("rope{}", CHECKS.fetch_add(1, Ordering::Relaxed));
    order(project, &item);
    // After an outage, instances work before the scheduler knows of them.
    project.wait_until("for name in redis worker; do mesos exec $GROUP/$name -- true; done");
    let query = "psql -U shop orders -Atc 'SELECT min(item) FROM orders'";
    assert_eq!(project.exec("db", query), "anchor");
    assert_eq!(
        project.exec("redis", "redis-cli sismember stored anchor"),
        "1"
    );
    let journal = project.exec("worker", "head -n 1 /var/lib/orders/journal");
    assert_eq!(journal, "stored anchor");
}

fn second_day(project: &Project, machines: &Machines) {
    // The worker would have failed once if it had started before the migration or Redis.
    assert_eq!(project.run("mesos ps --all $GROUP/worker | grep -c @"), "1");
    project.run("mesos logs $GROUP/migrate | grep 'applied /migrations/1-orders.sql'");
    project.run("mesos status $GROUP | grep -E \"^$GROUP/redis .*1/1, healthy\"");
    check_loopback_port(project, machines);

    assert_eq!(
        project.restarted_by("mesos restart $GROUP/worker"),
        ["worker"]
    );
    project.wait_until("mesos logs $GROUP/worker | grep 'starts with 2 orders'");

    let change = format!(
        "echo 'ALTER TABLE orders ADD IF NOT EXISTS price int DEFAULT 7' > migrations/2-prices.sql; {DEPLOY}"
    );
    assert_eq!(project.restarted_by(&change), [""; 0]);
    let query = "psql -U shop orders -Atc 'SELECT DISTINCT price FROM orders'";
    assert_eq!(project.exec("db", query), "7");
}

/// Asserts that PostgreSQL answers at 127.0.0.1 of its machine, and that no machine's address leads to it.
pub(super) fn check_loopback_port(project: &Project, machines: &Machines) {
    let mut psql = machines[project.machine_of("db")].in_network("psql");
    psql.arg("postgres://shop:battery-staple@127.0.0.1/orders");
    Process::start(psql.arg("--command=TABLE orders")).wait_for_line("anchor");
    for number in [SERVER, AGENT] {
        let connects = |port| {
            let command = format!("timeout 2 bash -c ': < /dev/tcp/10.0.0.{number}/{port}'");
            machines[LAPTOP].try_as("root", &command).status.success()
        };
        // The agent's own port shows that the probe works.
        assert_eq!([5051, 5432].map(connects), [true, false], "{number}");
    }
}
