//! Clusters that earlier releases have left, with the package of this one.

use std::path::Path;

use actors::model::release::RELEASE;
use tests::machines::{Machine, Machines};

use super::kept_cluster::{self, AGENT, LAPTOP};
use super::{kept_extras, kept_files, kept_local, kept_work, machines};
use crate::loopback::packages::repository;

/// Lists the processes of all tasks on a machine, including its proxy.
const PROCESSES: &str = "pgrep -f '^(mesos-proxy|python3 -m http|sleep 1000000)'";

/// Requests to the service through all proxies.
const REQUESTS: &str = "curl -sSf --fail-early --max-time 30 10.0.0.{1..4}:8000";

/// Requests to the master and the scheduler.
const COMMANDS: &str = "mesos status web; mesos agents";

/// Does some work while a client repeats requests. None of those may fail, and no task may restart.
pub(crate) fn under_load(machines: &Machines, work: impl FnOnce()) {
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
fn a_cluster_of_3eb35a79_opens_with_all_its_work() {
    open_with_extras(
        &repository().join("tests/releases/3eb35a79/cluster"),
        kept_extras::RECORDS,
        kept_files::check,
    );
}

#[test]
fn a_local_cluster_of_3eb35a79_opens() {
    kept_local::open(
        &mut machines(1)[1],
        &repository().join("tests/releases/3eb35a79/cluster"),
    );
}

/// Boots a saved cluster that has [`kept_work`] and [`kept_extras`], uses all of that, and restores its backup.
/// The commands in `records` and `check_more` check what only this release has saved.
pub(crate) fn open_with_extras(fixture: &Path, records: &[&str], check_more: fn(&Machines)) {
    let mut machines = machines(LAPTOP);
    kept_extras::provide_images(&machines);
    kept_cluster::restore(&mut machines, fixture);
    kept_cluster::check(&machines);
    kept_work::check(&machines);
    kept_extras::check(&machines);
    records
        .iter()
        .for_each(|command| _ = machines[LAPTOP].wait_until(command));
    check_more(&machines);
    kept_work::finish_batch(&machines);
    kept_work::use_up(&mut machines);
    kept_extras::check_records(&machines[1]);
    records
        .iter()
        .for_each(|command| _ = machines[1].wait_until(command));
}

pub(crate) fn assert_is_upgraded(laptop: &Machine) {
    laptop.wait_until(&format!("mesos doctor | grep 'All have {RELEASE}'"));
    let lists = laptop.run("mesos masters; mesos agents");
    assert_eq!(lists.matches(RELEASE).count(), 7, "{lists}");
    let batch = "export HOME=/root/ann
        mesos run --detach --name=who 'id -un'; mesos logs who --follow; mesos remove who";
    assert!(laptop.run(batch).contains("team-shop"));
}
