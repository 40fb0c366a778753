//! `mesos deploy` and the commands around it.

use std::fs;
use std::process::Command;

use tests::cluster::write_credentials;
use tests::http;
use tests::process::{Process, program};

use super::{ServiceCluster, assert_has};

#[test]
fn mistakes_are_reported_with_their_line_and_change_nothing() {
    let site = ServiceCluster::start(29_100);
    assert_has(
        &site.deploy(1, "service: a\ncomand: x"),
        "-:2: comand is not known here: did you mean 'command'?",
    );
    let unknown_secret = "job: a\ncommand: x\n---\njob: b\ncommand: x\nenv:\n  A: {secret: nope}";
    assert_has(
        &site.deploy(1, unknown_secret),
        "-:7: env/A/secret secret 'nope' does not exist",
    );
    assert_has(&site.mesos(0, "status", ""), "no services or jobs");
    assert_has(
        &site.deploy(1, "service: big\ncommand: x\ncpus: 1000"),
        "big can't fit",
    );
    assert_has(&site.mesos(0, "why big", ""), "can't fit");
    site.deploy(
        0,
        "service: lock\ncommand: x\nsingleton: true\ninstances: 0",
    );
    assert_has(&site.mesos(1, "scale lock 2", ""), "is a singleton");
}

#[test]
fn a_job_gets_a_secret_that_is_shown_nowhere() {
    let site = ServiceCluster::start(29_200);
    site.mesos(0, "secret set token", "hunter2\n");
    let job = "job: nightly\nschedule: 0 3 * * *\ntimezone: Europe/Berlin\n\
               command: echo \"<b>${#TOKEN}\"\nenv: {TOKEN: {secret: token}}";
    assert_has(&site.deploy(0, job), "next run in");
    site.mesos(0, "trigger nightly", "");
    assert_has(&site.mesos(0, "logs nightly", ""), "<b>7\n");
    assert_has(&site.mesos(0, "status nightly", ""), "last run succeeded");
    assert_has(
        &site.mesos(1, "secret remove token", ""),
        "is used by 'nightly'",
    );
    for path in [
        "/",
        "/ui/nightly",
        "/v1/secrets",
        "/v1/workloads/nightly",
        "/scheduler/jobs",
    ] {
        let answer = http::get(site.address, path);
        assert_eq!(answer.status, 200, "{path}");
        assert!(!answer.text().contains("hunter2"), "{path}");
    }
    assert!(
        !http::get(site.address, "/ui/nightly")
            .text()
            .contains("<b>")
    );
    assert!(!site.cluster.get("/state").to_string().contains("hunter2"));
}

#[test]
fn the_scheduler_of_mesos_local_wants_the_clusters_credentials() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "ann", "one");
    let local = Process::start(
        Command::new(program("mesos-local"))
            .args([
                "--port=0",
                "--num_agents=0",
                "--authenticate_http_readwrite",
            ])
            .arg(format!("--credentials={}", credentials.display()))
            .arg(format!("--work_dir={}", folder.path().display())),
    );
    let address = |words| {
        let line = local.wait_for_line(words);
        line.split('/').nth(2).unwrap().to_owned()
    };
    let scheduler = address("scheduler http").parse().unwrap();
    for path in ["/v1/workloads", "/v2/apps", "/scheduler/iso8601"] {
        assert_eq!(http::call(scheduler, "POST", path, &[], b"{}").status, 401);
    }
    let file = folder.path().join("job.yaml");
    fs::write(&file, "job: a\ncommand: x").unwrap();
    let mut deploy = Command::new(program("mesos"));
    deploy.arg("deploy").arg(file);
    deploy.env("MESOS_MASTER", address("Ready. Open"));
    deploy.envs([("MESOS_PRINCIPAL", "ann"), ("MESOS_SECRET", "one")]);
    // The secret only goes to a scheduler that the user has named.
    let mut refused = Process::start(&mut deploy);
    assert!(!refused.wait().success());
    refused.wait_for_line("set MESOS_SCHEDULER to its URL");
    deploy.env("MESOS_SCHEDULER", format!("http://{scheduler}"));
    assert!(Process::start(&mut deploy).wait().success());
}
