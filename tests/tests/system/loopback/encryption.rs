//! Daemons that encrypt their connections.

use std::fs;
use std::process::Command;
use std::time::Instant;

use tests::agent::Agent;
use tests::cluster::{Cluster, start_agent};
use tests::encryption::{self, Certificates, RESOURCES, command, curl, mesos, start_master};
use tests::http;
use tests::process::{EVENT_TIMEOUT, may_retry};

#[test]
fn tasks_run_where_everybody_needs_a_certificate() {
    let certificates = Certificates::create();
    let settings = certificates.settings(&["REQUIRE_CLIENT_CERT=true"]);
    let cluster = start_master(&settings, &[]);
    let work_dir = cluster.folder.path().join("agent");
    let (_agent, agent) = encryption::start_agent(&settings, cluster.address, &work_dir);
    let text = mesos(cluster.address, &settings, &["run", "echo hello; env"]).unwrap();
    assert!(
        text.contains("hello") && text.contains("finished"),
        "{text}"
    );
    assert!(!text.contains("_SSL_"), "tasks inherit settings: {text}");
    assert!(
        !work_dir.join("agent.sock").exists(),
        "the socket would bypass client certificates"
    );

    let plain = http::get(cluster.address, "/version");
    assert_eq!((plain.status, plain.text().contains("https")), (426, true));
    let error = mesos(cluster.address, &[], &["agents"]).unwrap_err();
    assert!(error.contains("LIBPROCESS_SSL_ENABLED"), "{error}");
    // Requests that were refused reach neither daemon.
    let authority = certificates.path("ca.pem");
    let (own, key) = (certificates.path("node.pem"), certificates.path("node.key"));
    for daemon in [cluster.address, agent] {
        let url = format!("https://{daemon}/version");
        let error = curl(&[&url], &authority).unwrap_err();
        assert!(error.contains("certificate required"), "{error}");
        let own = [
            "--cert",
            own.to_str().unwrap(),
            "--key",
            key.to_str().unwrap(),
            &url,
        ];
        assert!(curl(&own, &authority).unwrap().contains("version"));
    }
}

#[test]
fn commands_send_a_password_only_to_a_verified_server() {
    let certificates = Certificates::create();
    let cluster = start_master(&certificates.settings(&[]), &[]);
    let list_agents = |more: &[&str]| {
        let mut settings = certificates.settings(more);
        settings.extend(["MESOS_PRINCIPAL=ann", "MESOS_SECRET=one"].map(String::from));
        mesos(cluster.address, &settings, &["agents"])
    };
    list_agents(&["VERIFY_SERVER_CERT=true"]).unwrap();
    for unsafe_settings in [
        &[][..],
        &["VERIFY_SERVER_CERT=true", "SUPPORT_DOWNGRADE=true"],
    ] {
        let error = list_agents(unsafe_settings).unwrap_err();
        assert!(error.contains("whoever answers"), "{error}");
    }
}

#[test]
fn certificates_of_other_authorities_are_refused() {
    let (ours, theirs) = (Certificates::create(), Certificates::create());
    let cluster = start_master(&ours.settings(&["REQUIRE_CLIENT_CERT=true"]), &[]);
    // They don't trust us.
    let error = mesos(
        cluster.address,
        &theirs.settings(&["VERIFY_SERVER_CERT=true"]),
        &["agents"],
    );
    let error = error.unwrap_err();
    assert!(
        error.contains("no authority in LIBPROCESS_SSL_CA_FILE"),
        "{error}"
    );
    // We don't trust them.
    let error = mesos(cluster.address, &theirs.settings(&[]), &["agents"]).unwrap_err();
    assert!(
        error.contains("refuses the connection or certificate"),
        "{error}"
    );
    assert!(mesos(cluster.address, &ours.settings(&[]), &["agents"]).is_ok());
}

#[test]
fn plain_connections_are_allowed_during_the_change() {
    let certificates = Certificates::create();
    let settings = certificates.settings(&["SUPPORT_DOWNGRADE=true"]);
    // A daemon of either kind works with one of the other.
    let mut cluster = start_master(&settings, &[]);
    let work_dir = cluster.folder.path().join("agent");
    cluster
        .agents
        .push(start_agent(cluster.address, &work_dir, &[RESOURCES]));
    let text = mesos(cluster.address, &settings, &["run", "echo hello"]).unwrap();
    assert!(text.contains("finished"), "{text}");
    assert!(cluster.metric("runtime/tls_plain_connections") > 1.0);
    let days = cluster.metric("runtime/tls_certificate_days_left");
    assert!((29.0..=30.0).contains(&days), "{days}");

    let cluster = Cluster::master(&[]);
    let work_dir = cluster.folder.path().join("agent");
    let _agent = encryption::start_agent(&settings, cluster.address, &work_dir);
    let text = mesos(cluster.address, &[], &["run", "echo hello"]).unwrap();
    assert!(text.contains("finished"), "{text}");
}

#[test]
fn tasks_that_were_started_before_go_on() {
    let certificates = Certificates::create();
    let plain = certificates.settings(&["SUPPORT_DOWNGRADE=true"]);
    let cluster = start_master(&plain, &[]);
    let work_dir = cluster.folder.path().join("agent");
    let (mut agent, address) = start_agent(cluster.address, &work_dir, &[RESOURCES]);
    let tasks = cluster.folder.path().join("ended");
    let command = format!("until [ -e {} ]; do sleep 0.1; done", tasks.display());
    let run = std::thread::spawn({
        let (master, settings) = (cluster.address, plain.clone());
        move || mesos(master, &settings, &["run", &command])
    });
    cluster.wait_for_metric("master/tasks_running", |running| running == 1.0);
    agent.kill();
    // The executor doesn't know about encryption, which is required now.
    let settings = certificates.settings(&[]);
    let port = format!("--port={}", address.port());
    let mut next = encryption::command(&settings, "mesos-agent");
    next.args(["--ip=127.0.0.1", &port, RESOURCES]);
    next.arg("--no-http_executor_domain_sockets");
    let next = Agent::start(next.arg(format!("--master={}", cluster.address)), &work_dir);
    next.wait_for_line("Re-registered with master");
    fs::write(tasks, "").unwrap();
    let text = run.join().unwrap().unwrap();
    assert!(text.contains("finished"), "{text}");
}

#[test]
fn changed_certificates_are_used_without_a_restart() {
    let certificates = Certificates::create();
    let cluster = start_master(&certificates.settings(&["SUPPORT_DOWNGRADE=true"]), &[]);
    let shown = || {
        let output = Command::new("bash")
            .args([
                "-c",
                "openssl s_client -connect $0 < /dev/null 2> /dev/null | openssl x509",
            ])
            .arg(cluster.address.to_string())
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    let path = certificates.path("node.pem");
    let first = fs::read_to_string(&path).unwrap();
    assert_eq!(shown(), first);
    fs::write(&path, "-----BEGIN CERTIFICATE-----\nx\n").unwrap();
    cluster.wait_for_metric("runtime/tls_files_unusable", |is_unusable| {
        is_unusable == 1.0
    });
    cluster
        .master
        .wait_for_line("still using the former certificates");
    assert_eq!(shown(), first);
    certificates.renew();
    let second = fs::read_to_string(&path).unwrap();
    let deadline = Instant::now() + EVENT_TIMEOUT;
    while shown() != second {
        assert!(may_retry(deadline), "the certificate stays the same");
    }
    assert_eq!(cluster.metric("runtime/tls_files_unusable"), 0.0);
}

#[test]
fn a_daemon_does_not_start_with_unusable_settings() {
    let certificates = Certificates::create();
    let start = |more: &[&str]| {
        let settings = certificates.settings(more);
        let output = command(&settings, "mesos-master")
            .args(["--ip=127.0.0.1", "--port=0"])
            .arg(format!(
                "--work_dir={}",
                certificates.path("work").display()
            ))
            .output()
            .unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    let text = start(&["ENABLE_TLS_V1_0=true"]);
    assert!(text.contains("LIBPROCESS_SSL_ENABLE_TLS_V1_0"), "{text}");
    let text = start(&["KEY_FILE=/nowhere/key"]);
    assert!(text.contains("'/nowhere/key': No such file"), "{text}");
    let other = Certificates::create();
    let text = start(&[&format!("KEY_FILE={}", other.path("node.key").display())]);
    assert!(text.contains("node.pem', line 1: the key"), "{text}");
    let whole = fs::read_to_string(certificates.path("node.pem")).unwrap();
    fs::write(certificates.path("node.pem"), whole.replace("MI", "??")).unwrap();
    let text = start(&[]);
    assert!(text.contains("node.pem', line 1: "), "{text}");
}
