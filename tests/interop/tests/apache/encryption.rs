//! Encrypted clusters of both implementations, where everybody needs a certificate.

use interop::{Agents, Driver, Master, Mesos, command_task};
use serde_json::json;
use tests::encryption::{Certificates, mesos, start_agent, start_master};

/// A cipher that both implementations have.
const CIPHERS: &str = "CIPHERS=ECDHE-ECDSA-AES128-GCM-SHA256";

#[test]
fn their_agents_and_driver_work_with_our_master() {
    let certificates = Certificates::create();
    let settings = certificates.settings(&["REQUIRE_CLIENT_CERT=true", CIPHERS]);
    let theirs = Mesos::install().with_openssl(&settings);
    let cluster = start_master(&settings, &[]);
    let variables = settings
        .iter()
        .map(|setting| setting.split_once('=').unwrap());
    let variables = json!(variables.collect::<std::collections::BTreeMap<_, _>>()).to_string();
    let flags = [("MESOS_EXECUTOR_ENVIRONMENT_VARIABLES", variables.as_str())];
    let folder = cluster.folder.path().join("theirs");
    let _agents = Agents::start(&theirs, 1, cluster.address, &folder, &flags);
    let info = json!({"user": "root", "name": "encrypted"});
    let mut driver = Driver::start(&theirs, cluster.address, &info);
    let offer = driver.offer();
    driver.launch(&offer, &[command_task("task", &offer, "true")]);
    driver.status("task", "TASK_FINISHED");
}

#[test]
fn our_agents_and_commands_work_with_their_master() {
    let certificates = Certificates::create();
    let settings = certificates.settings(&["REQUIRE_CLIENT_CERT=true", CIPHERS]);
    let theirs = Mesos::install().with_openssl(&settings);
    let folder = tempfile::tempdir().unwrap();
    let master = Master::start(&theirs, 0, &folder.path().join("master"), &[]);
    let _agent = start_agent(&settings, master.address, &folder.path().join("agent"));
    let text = mesos(master.address, &settings, &["run", "true"]).unwrap();
    assert!(text.contains("finished"), "{text}");
}
