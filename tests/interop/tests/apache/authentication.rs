//! Tests that daemons and drivers of both log in to each other.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use interop::{Agents, Driver, Master, Mesos};
use serde_json::json;
use tests::cluster::{Cluster, start_agent};

/// Credentials in the formats of a client and of a master.
const CLIENT: &str = r#"{"principal": "p", "secret": "secret"}"#;
const MASTER: &str = r#"{"credentials": [{"principal": "p", "secret": "secret"}]}"#;

/// Writes a file that only its owner can read, and returns its path.
fn write(folder: &Path, name: &str, content: &str) -> String {
    let path = folder.join(name);
    fs::write(&path, content).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    path.display().to_string()
}

#[test]
fn agents_and_drivers_of_apache_mesos_log_in() {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "credentials", MASTER);
    let cluster = Cluster::master(&[
        "--authenticate_agents",
        "--authenticate_frameworks",
        &format!("--credentials={path}"),
    ]);
    let client = write(folder.path(), "client", CLIENT);
    let agents = folder.path().join("agents");
    let flags = [("MESOS_CREDENTIAL", client.as_str())];
    let _agents = Agents::start(&mesos, 1, cluster.address, &agents, &flags);
    cluster.master.wait_for_line("registered an agent");

    let info = json!({"user": "root", "name": "theirs", "principal": "p"});
    let mut driver = Driver::log_in(&mesos, cluster.address, &info, "secret");
    driver.registered();
    driver.offer();

    let stranger = Driver::log_in(&mesos, cluster.address, &info, "wrong");
    let refusal = "refused a principal or its secret";
    cluster.master.wait_for_line(refusal);
    drop(stranger);
    let mut stranger = Driver::start(&mesos, cluster.address, &info);
    stranger.wait_for("error", |_| true);
}

#[test]
fn our_agent_logs_in_to_apache_mesos() {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "credentials", MASTER);
    let flags = [
        ("MESOS_AUTHENTICATE_AGENTS", "true"),
        ("MESOS_CREDENTIALS", path.as_str()),
    ];
    let master = Master::start(&mesos, 0, &folder.path().join("master"), &flags);
    let client = write(folder.path(), "client", CLIENT);
    let flag = format!("--credential={client}");
    let (_agent, _) = start_agent(master.address, &folder.path().join("agent"), &[&flag]);
}
