//! The manual's PostgreSQL, and a client that remembers each write that was confirmed.

use std::fs;

use tests::machines::{Machine, Machines};
use tests::process::Process;

use super::{AGENT, LAPTOP, SERVERS};
use crate::loopback::packages::{repository, run};

/// Copies the programs of the host's Debian package, with the libraries that the machine lacks.
const COPY_PROGRAMS: &str = r#"
programs=(/usr/lib/postgresql/*/bin/{initdb,pg_isready,postgres,psql})
libraries=$(ldd "${programs[@]}" | awk '$2 == "=>" {sub("^/lib", "/usr/lib", $3); print $3}' | sort -u)
tar -ch "${programs[@]}" $libraries /usr/lib/postgresql/*/lib/*.so /usr/share/postgresql/[0-9]* |
  tar -x --skip-old-files -C "$folder""#;

/// Connects to the published port on the agent, wherever the database runs.
const PSQL: &str = "PGPASSWORD=$(cat password) timeout 5 psql -qtA -h 10.0.0.4 -U shop postgres";

/// Installs PostgreSQL on a machine, which can't reach Debian's archive.
pub(super) fn install(machine: &Machine) {
    run(COPY_PROGRAMS, &machine.path("/"));
    machine.run("ln -sf /usr/lib/postgresql/*/bin/{pg_isready,psql} /usr/bin");
}

/// Deploys the manual's service with a published port, and creates its table.
pub(super) fn deploy_on_a_server(machines: &Machines, servers: &[u8]) {
    let laptop = &machines[LAPTOP];
    let page = fs::read_to_string(repository().join("docs/run/databases.md")).unwrap();
    let (_, definitions) = page.split_once("```yaml\n").unwrap();
    let (service, _) = definitions.split_once("---\n").unwrap();
    let service = format!("{service}ports: [{{publish: 5432}}]\n");
    fs::write(laptop.path("/root/db.yaml"), service).unwrap();
    laptop.run(&format!(
        "mesos teams add shop
        openssl rand -hex 16 | tr -d '\\n' | tee password | mesos secret set shop/password
        mesos deactivate 10.0.0.{AGENT}"
    ));
    for &number in servers {
        machines[number].wait_until("id team-shop");
    }
    laptop.run(&format!(
        "mesos deploy db.yaml; mesos reactivate 10.0.0.{AGENT}"
    ));
    laptop.wait_until(&format!(
        "{PSQL} -c 'create table if not exists orders (number int primary key)'"
    ));
}

/// Starts a client that inserts numbers, and appends those that were confirmed to a file.
pub(super) fn start_writer(laptop: &Machine) -> Process {
    laptop.run("touch confirmed");
    let script = format!(
        r#"for ((number = 1; ; number++)); do
          if {PSQL} -c "insert into orders values ($number)" 2> /dev/null; then echo $number >> confirmed; fi
          sleep 0.3
        done"#
    );
    laptop.spawn_as("root", &script)
}

/// Waits until the database confirms another write, and asserts that it has all confirmed ones.
pub(super) fn check_writes(laptop: &Machine) {
    let before = laptop.run("wc -l < confirmed");
    laptop.wait_until(&format!("[ $(wc -l < confirmed) -gt {before} ]"));
    laptop.run("sort confirmed > expected");
    laptop.wait_until(&format!(
        "{PSQL} -c 'select number from orders' | sort > stored"
    ));
    assert_eq!(laptop.run("comm -23 expected stored"), "", "lost writes");
}

/// Returns whether a machine runs the database.
pub(super) fn runs_on(machine: &Machine) -> bool {
    machine.try_as("root", "pgrep -x postgres").status.success()
}

/// Returns the ID of the database's first process on a machine.
pub(super) fn process(machine: &Machine) -> String {
    machine.wait_until("pgrep -ox postgres")
}

/// Returns the server that runs the database.
pub(super) fn server(machines: &Machines) -> u8 {
    let found = SERVERS.into_iter().find(|it| runs_on(&machines[*it]));
    found.expect("no server runs the database")
}
