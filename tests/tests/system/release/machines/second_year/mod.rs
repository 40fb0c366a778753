//! A year in the life of a cluster with three servers, while PostgreSQL takes writes. No confirmed write may be lost.
//!
//! The operator uses only the manual's commands, and the advice that they print.

mod access;
mod database;
mod growth;
mod outages;
mod recoveries;
mod replacements;

use std::time::Instant;

use tests::guide::Guide;
use tests::machines::Machines;

use crate::machines::{INSTALLING, machines};

const SERVERS: [u8; 3] = [1, 2, 3];
const AGENT: u8 = 4;
const LAPTOP: u8 = 5;
const CLONE: u8 = 6;
const NEW_SERVER: u8 = 7;

type Event = fn(&mut Machines);

const EVENTS: &[(&str, Event)] = &[
    ("a stopped daemon", access::stop_a_membership_daemon),
    ("a reboot", outages::reboot),
    ("a partition", access::remove_a_login_in_a_partition),
    ("the doctor", access::find_the_stopped_daemon),
    ("new certificates", access::renew_certificates),
    ("a long power cut", outages::long_power_cut),
    ("a reinstallation", replacements::reinstall_and_drain),
    ("a full disk", outages::fill_the_disk),
    ("a clone", replacements::clone_the_agent),
    ("a revoked token", access::revoke_a_token),
    ("a restore", replacements::restore_elsewhere),
    ("an older backup", recoveries::restore_from_before_a_move),
    ("a lost machine", recoveries::lose_the_machine),
];

#[test]
fn no_confirmed_write_is_lost() {
    let start = Instant::now();
    let mut machines = machines(LAPTOP);
    Guide::read(INSTALLING).follow("Three servers", &machines);
    (1..=LAPTOP).for_each(|number| database::install(&machines[number]));
    database::deploy_on_a_server(&machines, &SERVERS);
    let _writer = database::start_writer(&machines[LAPTOP]);
    for (name, event) in EVENTS {
        eprintln!("{:.0?}: {name}", start.elapsed());
        event(&mut machines);
        database::check_writes(&machines[LAPTOP]);
    }
}

/// Returns the two servers besides this one.
fn other_servers(server: u8) -> [u8; 2] {
    [server % 3 + 1, (server + 1) % 3 + 1]
}
