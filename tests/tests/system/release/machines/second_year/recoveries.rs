//! Recoveries in which the operator's files are older than the database.

use tests::machines::Machines;

use super::{AGENT, CLONE, LAPTOP, NEW_SERVER, database};
use crate::machines::assert_refused;

/// Restores a backup that has the database on its former machine, where the old copy still is.
pub(super) fn restore_from_before_a_move(machines: &mut Machines) {
    let (server, laptop) = (&machines[NEW_SERVER], &machines[LAPTOP]);
    server.run("mesos backup --output=older.tar.gz");
    laptop.run(&format!("mesos volumes move shop/db machine{CLONE}"));
    database::check_writes(laptop);
    // Without a task, only the copies themselves can tell which is the newest.
    laptop.run("mesos scale shop/db 0");

    server.run("mesos init --restore=older.tar.gz --force");
    database::check_writes(laptop);
    assert!(database::runs_on(&machines[CLONE]) && !database::runs_on(&machines[AGENT]));
}

/// Loses the database's machine after an export. The writes since then are lost with it, and no others.
pub(super) fn lose_the_machine(machines: &mut Machines) {
    let laptop = &machines[LAPTOP];
    laptop.run(
        "mesos scale shop/db 0
        mesos volumes export shop/db db.tar
        cp confirmed exported
        mesos scale shop/db 1",
    );
    database::check_writes(laptop);
    machines[CLONE].cut_power();

    let laptop = &machines[LAPTOP];
    let remove = format!("mesos machines remove 10.0.0.{CLONE}");
    laptop.wait_until(&format!(
        "({remove} 2>&1 || true) | grep 'only current copy'"
    ));
    let printed = laptop.run(&format!("{remove} --force"));
    assert!(printed.contains("mesos volumes import"), "{printed}");
    laptop.wait_until("mesos status shop/db | grep 'mesos volumes import shop/db'");
    assert_refused(laptop, "mesos abandon shop/db", "'data' of shop/db");
    assert!(!database::runs_on(&machines[AGENT]) && !database::runs_on(&machines[NEW_SERVER]));

    laptop.run(&format!(
        "grep -vxFf exported confirmed > lost
        cp exported confirmed
        mesos volumes import shop/db db.tar --host=machine{AGENT}"
    ));
    database::check_writes(laptop);
    assert_eq!(laptop.run("grep -cxFf lost stored || true"), "0");
}
