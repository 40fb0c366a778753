//! Machines go down or run out of disk, and recover by themselves.

use tests::machines::Machines;

use super::{AGENT, LAPTOP, database};
use crate::machines::{DAY, await_agent};

/// A service that needs its volume, the proxy, and more than the default grace period to end.
const SLOW_SERVICE: &str = r#"mesos deploy - <<'END'
service: shop/till
command: |
  trap 'sleep 6; bash -c ": < /dev/tcp/$DB_HOST/$DB_PORT" && touch data/saved; exit' TERM
  sleep infinity & wait
kill_grace: 1m
mem: 32
ports: []
uses: [db]
volumes: [{path: data, size: 10MB}]
constraints: [hostname IS HOSTNAME]
END"#;

/// Reboots the server that has the database. Before that, a restart of its agent must leave the database alone.
pub(super) fn reboot(machines: &mut Machines) {
    let server = database::server(machines);
    let address = machines[server].ip().to_string();
    machines[LAPTOP].run(&SLOW_SERVICE.replace("HOSTNAME", &address));
    machines[server]
        .run("postgres=$(pgrep -ox postgres); systemctl restart mesos-agent; kill -0 $postgres");
    database::check_writes(&machines[LAPTOP]);

    machines[server].reboot();
    let laptop = &machines[LAPTOP];
    database::check_writes(laptop);
    // After a crash, it would have logged "was interrupted".
    laptop.wait_until("mesos logs shop/db 2>&1 | grep 'database system was shut down'");
    laptop.wait_until("mesos exec shop/till -- test -e data/saved");
    laptop.run("mesos remove shop/till --destroy-volumes");
}

/// Cuts the power of the whole cluster, until its certificates have expired and the year is over.
pub(super) fn long_power_cut(machines: &mut Machines) {
    (1..=AGENT).for_each(|number| machines[number].cut_power());
    machines.advance_clocks(DAY * 320);
    (1..=AGENT).for_each(|number| machines[number].power_on());
    (1..=AGENT).for_each(|number| await_agent(&machines[LAPTOP], number));
}

/// Lets a task without `disk` write to the small disk of the database's server, until its agent evicts it.
pub(super) fn fill_the_disk(machines: &mut Machines) {
    let address = machines[database::server(machines)].ip();
    let laptop = &machines[LAPTOP];
    // That disk is in memory, which counts as the task's.
    laptop.run(&format!(
        "mesos deploy --no-wait - <<'END'
service: cache
command: while true; do head -c 10M /dev/zero >> blob; sleep 0.2; done
mem: 700
ports: []
constraints: [hostname IS {address}]
END"
    ));
    laptop.wait_until("mesos status cache | grep 'Evicted, because'");
    laptop.run("mesos remove cache");
}
