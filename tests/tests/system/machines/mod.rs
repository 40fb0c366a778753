//! Clusters from `mesos init`, on machines as Debian leaves them.

pub(crate) mod compose;
pub(crate) mod daily_work;
mod example;
mod first_hour;
mod guards;
pub(crate) mod kept_cluster;
pub(crate) mod kept_extras;
pub(crate) mod kept_files;
pub(crate) mod kept_local;
pub(crate) mod kept_work;
pub(crate) mod leaks;
mod teams;
pub(crate) mod three_servers;
pub(crate) mod upgrades;

use std::path::{Path, PathBuf};
use std::time::Duration;

use tests::Part;
use tests::machines::{Machine, Machines};

use crate::loopback::packages::{repository, run};
use crate::tools::packages::packages;

pub(crate) const INSTALLING: &str = "docs/start/install.md";
pub(crate) const MEMBERSHIP: &str = "docs/operate/machines.md";
pub(crate) const DAY: Duration = Duration::from_secs(86_400);

/// Deploys the tutorial's service with a published port, and a secret.
pub(crate) const DEPLOY: &str = "echo -n hello | mesos secret set greeting
mesos deploy - <<'END'
service: web
command: echo $GREETING > index.html; exec python3 -m http.server $PORT0
env: {GREETING: {secret: greeting}}
instances: 2
health: /
ports: [{publish: 8000}]
END";

/// Lists the IDs of the service's tasks.
pub(crate) const TASKS: &str = r"mesos ps web 2> /dev/null | grep -Eo 'web@\w+' | sort";

/// Waits until the service has all its instances, and answers at the published port of a machine.
#[track_caller]
pub(crate) fn await_service(client: &Machine, through: u8) {
    client.wait_until("mesos status web | grep '2/2, healthy'");
    let answer = client.wait_until(&format!("curl -sf --max-time 5 10.0.0.{through}:8000"));
    assert_eq!(answer, "hello");
}

/// Waits until the machine with this number has an active agent.
#[track_caller]
pub(crate) fn await_agent(client: &Machine, number: u8) {
    client.wait_until(&format!(
        "mesos agents | grep -E '^10.0.0.{number} +active'"
    ));
}

/// Asserts that a command fails with a message.
#[track_caller]
pub(crate) fn assert_refused(machine: &Machine, command: &str, reason: &str) {
    let outcome = machine.try_as("root", command);
    let is_refused = !outcome.status.success() && outcome.printed.contains(reason);
    assert!(is_refused, "{command}\n{outcome:#?}");
}

/// Asserts that a command fails with a message, and changes no file of Mesos.
#[track_caller]
pub(crate) fn assert_harmless(machine: &Machine, command: &str, reason: &str) {
    let files = "find /etc/mesos* -type f -exec md5sum {} + | sort; ls /var/lib/mesos";
    let before = machine.run(files);
    assert_refused(machine, command, reason);
    assert_eq!(machine.run(files), before, "{command}");
}

/// Boots clean machines, which have the `.deb` in `/root`.
pub(crate) fn machines(count: u8) -> Machines {
    Part::Machines.require();
    Machines::start(count, &deb())
}

/// Returns the path of the `.deb`.
pub(crate) fn deb() -> PathBuf {
    packages();
    repository().join(run("echo -n target/packages/*.deb", Path::new("/")))
}
