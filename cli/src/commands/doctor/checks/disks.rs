//! The check of the daemons' disks.

use webui::format::percent;

use super::{Check, daemons_at, daemons_with, metrics};
use crate::commands::doctor::facts::{Daemon, Facts};
use crate::commands::doctor::outages::{HUNG_DISK, HUNG_DISK_ADVICE};
use crate::commands::doctor::{Finding, Level};

/// Free fraction of a disk. Agents remove all old sandboxes at 10%, by default.
const DISK_WARN_FRACTION: f64 = 0.1;
const DISK_FAIL_FRACTION: f64 = 0.02;
const DISK_ADVICE: &str = "Free space in the file system of --work_dir. The daemons then recover by themselves. \
    `mesos top --sort=disk` finds large sandboxes.";

/// Judges disks by their names and free fractions. Returns nothing if all have room.
pub(in crate::commands::doctor) fn nearly_full(disks: &[(String, f64)]) -> Vec<Finding> {
    let mut check = Check::new("disks");
    for (level, range) in [
        (Level::Fail, 0.0..DISK_FAIL_FRACTION),
        (Level::Warn, DISK_FAIL_FRACTION..DISK_WARN_FRACTION),
    ] {
        let full = disks.iter().filter(|(_, free)| range.contains(free));
        let full: Vec<_> = full
            .map(|(name, free)| format!("{name} ({} free)", percent(*free)))
            .collect();
        check.report(level, "Nearly full", &full, DISK_ADVICE);
    }
    check.findings
}

pub(super) fn disks(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("disks");
    let free = |daemon: &Daemon| metrics(daemon)?.disk_free_fraction();
    let disks = facts
        .daemons
        .iter()
        .filter_map(|it| Some((it.name(), free(it)?)));
    check.findings = nearly_full(&disks.collect::<Vec<_>>());
    let hung = daemons_with(facts, |daemon| {
        metrics(daemon)?.has_hung_disk().then(String::new)
    });
    check.report(Level::Fail, HUNG_DISK, &hung, HUNG_DISK_ADVICE);
    check.report(
        Level::Fail,
        "Refusing new tasks, because less than --disk_reserve is free",
        &daemons_at(facts, 1.0, |it| it.disk_pressure),
        "Free space or inodes there. The agent has removed what it may, and never deletes a volume.",
    );
    let open_volumes = facts.daemons.iter().flat_map(|daemon| {
        let folders = daemon.answer.iter().flat_map(|it| &it.open_volumes);
        folders.map(|folder| format!("{}:{folder}", daemon.hostname))
    });
    check.report(
        Level::Warn,
        "Volumes that every task on their machine can enter",
        &Vec::from_iter(open_volumes),
        "If their tasks run in images or with filesystem/linux, run `chmod 700` on the folder above them. \
         Otherwise run `chmod 750` on each. The agent's /open-volumes lists all.",
    );
    // Agents of Apache Mesos tell only this.
    let keeps_none = daemons_at(facts, 0.0, |it| {
        it.sandbox_max_age.filter(|_| it.disk_bytes.is_none())
    });
    check.report(
        Level::Warn,
        "Too full to keep old sandboxes",
        &keeps_none,
        DISK_ADVICE,
    );
    check.or_ok(
        match facts.daemons.iter().filter_map(free).reduce(f64::min) {
            Some(free) => format!("The fullest has {} free", percent(free)),
            None => "None seen".to_owned(),
        },
    )
}
