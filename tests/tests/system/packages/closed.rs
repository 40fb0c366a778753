//! Clusters from `mesos init`, on machines as Debian leaves them.

mod compose;
mod daily_work;
mod detached_batch;
mod firewalls;
mod full_disks;
mod guards;
mod identity;
mod kept_cluster;
mod one_server;
mod ports_and_limits;
mod private_networks;
mod restores;
mod second_year;
mod teams;
mod three_servers;
mod upgrades;

use std::time::Duration;

use tests::machines::Machine;

const INSTALLING: &str = "docs/operate/installing.md";
const MEMBERSHIP: &str = "docs/operate/membership.md";
const DAY: Duration = Duration::from_secs(86_400);

/// Deploys the tutorial's service with a published port, and a secret.
const DEPLOY: &str = "echo -n hello | mesos secret set greeting
mesos deploy - <<'END'
service: web
command: echo $GREETING > index.html; exec python3 -m http.server $PORT0
env: {GREETING: {secret: greeting}}
instances: 2
health: /
ports: [{publish: 8000}]
END";

/// Lists the IDs of the service's tasks.
const TASKS: &str = r"mesos ps web 2> /dev/null | grep -Eo 'web@\w+' | sort";

/// Waits until the service has all its instances, and answers at the published port of a machine.
#[track_caller]
fn await_service(client: &Machine, through: u8) {
    client.wait_until("mesos status web | grep '2/2, healthy'");
    let answer = client.wait_until(&format!("curl -sf --max-time 5 10.0.0.{through}:8000"));
    assert_eq!(answer, "hello");
}

/// Waits until the machine with this number has an active agent.
#[track_caller]
fn await_agent(client: &Machine, number: u8) {
    client.wait_until(&format!(
        "mesos agents | grep -E '^10.0.0.{number} +active'"
    ));
}

/// Asserts that a command fails with a message.
#[track_caller]
fn assert_refused(machine: &Machine, command: &str, reason: &str) {
    let outcome = machine.try_as("root", command);
    let is_refused = !outcome.status.success() && outcome.printed.contains(reason);
    assert!(is_refused, "{command}\n{outcome:#?}");
}

/// Asserts that a command fails with a message, and changes no file of Mesos.
#[track_caller]
fn assert_harmless(machine: &Machine, command: &str, reason: &str) {
    let files = "find /etc/mesos* -type f -exec md5sum {} + | sort; ls /var/lib/mesos";
    let before = machine.run(files);
    assert_refused(machine, command, reason);
    assert_eq!(machine.run(files), before, "{command}");
}
