//! Services and jobs with persistent volumes, through changes that must not lose their data.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::{QUICK, ServiceCluster, assert_has, eventually, start_scheduler};

const LOG_START: &str = "echo start >> data/log; exec sleep 600";

pub(crate) fn database(megabytes: u32) -> String {
    format!(
        "service: shop/db\ncommand: {LOG_START}\nports: []\n\
         volumes: [{{path: data, size: {megabytes}}}]\n{QUICK}"
    )
}

/// Returns the only volume as `mesos status` shows it.
fn volume(site: &ServiceCluster) -> Value {
    let status = site.mesos(0, "status shop/db --json", "");
    serde_json::from_str::<Value>(&status).unwrap()["volumes"][0].take()
}

fn wait_for_starts(site: &ServiceCluster, log: &Path, count: usize) {
    eventually("the database has logged its start", || {
        site.get("/v1/workloads/shop/db")["summary"] == "1/1, running"
            && fs::read_to_string(log).is_ok_and(|text| text.lines().count() == count)
    });
}

#[test]
fn data_survives_growth_a_rollback_and_a_group_that_leaves_it_out() {
    let site = ServiceCluster::start(29_300);
    site.deploy(0, &database(10));
    let first = volume(&site);
    let (id, folder) = (
        first["id"].as_str().unwrap(),
        first["folder"].as_str().unwrap(),
    );
    let log = PathBuf::from(folder).join("log");
    wait_for_starts(&site, &log, 1);
    assert_has(&site.mesos(0, "status shop/db", ""), folder);

    site.deploy(0, &database(20));
    wait_for_starts(&site, &log, 2);
    assert_has(
        &site.deploy(1, &database(15)),
        "has 20 MB, and can't shrink",
    );
    site.mesos(0, "rollback shop/db", "");
    assert_eq!(volume(&site)["megabytes"], 20);
    wait_for_starts(&site, &log, 3);

    let destroy = format!("volumes destroy {id} --yes");
    assert_has(&site.mesos(1, &destroy, ""), "`mesos stop shop/db`");
    let retire = || {
        let answer = site.call("PUT", "/v2/groups/shop", &json!({"apps": []}));
        assert_eq!(answer.status, 200, "{}", answer.text());
        site.wait_for_deployments();
    };
    retire();
    assert_has(&site.mesos(0, "status", ""), "removed, keeps 1 volume");
    let listed = site.mesos(0, "volumes", "");
    assert_has(&listed, " shop/db@");
    assert_has(&listed, " left ");
    site.deploy(0, &database(20));
    wait_for_starts(&site, &log, 4);

    assert_has(&site.mesos(1, "remove shop/db", ""), "--destroy-volumes");
    retire();
    site.mesos(0, &destroy, "");
    eventually("the volume and all reservations are gone", || {
        let agent = &site.cluster.get("/slaves")["slaves"][0];
        !log.exists() && agent["reserved_resources"] == json!({})
    });
    assert_has(&site.mesos(0, "status", ""), "no services or jobs");
}

#[test]
fn neither_a_drain_nor_another_role_strands_a_database_while_its_scheduler_is_down() {
    let mut site = ServiceCluster::start(31_100);
    site.deploy(0, &database(10));
    site.scheduler.terminate();
    // The master knows of the volume, too.
    assert_has(&site.mesos(1, "drain 127.0.0.1", ""), "Add --yes");
    let mut other = start_scheduler(&site.cluster, "scheduler", &["--role=other"]);
    assert!(!other.wait().success());
    other.wait_for_line("Start with --role=scheduler");
}

#[test]
fn a_job_resumes_on_its_volume_after_a_signal_and_a_drain() {
    let site = ServiceCluster::start(29_300);
    let script = "echo $MESOS_JOB_RUN >> state/log; case $(wc -l < state/log) in \
                  1) kill -9 $$;; 2) exec sleep 600;; esac; PATH=$MESOS_PROGRAM_PATH mesos-run --version";
    let job = json!({
        "job": "sum", "schedule": "R1//P", "resume": true, "command": script, "cpus": 0,
        "volumes": [{"path": "state", "size": 10}],
    });
    for status in [200, 409] {
        let answer = site.call("POST", "/v1/workloads?create=true", &job);
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    let status = || site.get("/v1/workloads/sum");
    eventually("the job has a volume", || {
        status()["volumes"][0].is_object()
    });
    let shown: Value = serde_json::from_str(&site.mesos(0, "status sum --json", "")).unwrap();
    let log = Path::new(shown["volumes"][0]["folder"].as_str().unwrap()).join("log");
    let runs = || fs::read_to_string(&log).unwrap_or_default();
    eventually("the run has resumed", || runs() == "1\n1\n");
    let drain = || site.mesos(0, "drain 127.0.0.1", "");
    let await_reason = || {
        eventually("the job says why it waits", || {
            status()["summary"].to_string().contains("which is drained")
        })
    };
    drain();
    await_reason();
    site.mesos(0, "reactivate 127.0.0.1", "");
    site.mesos(0, "trigger sum", "");
    assert_eq!(runs(), "1\n1\n1\n2\n");
    assert_eq!(status()["runs"][1]["has_succeeded"], true);
    assert_has(&site.mesos(0, "volumes", ""), " idle ");
    assert_has(
        &site.mesos(1, "abandon sum", ""),
        "no instance whose agent is away",
    );

    drain();
    site.mesos(0, "trigger sum --no-wait", "");
    await_reason();
    let question = site.mesos(1, "abandon sum", "");
    assert_has(&question, "without the data in:\n  '");
    assert_has(&question, "Add --yes");
    site.mesos(0, "abandon sum --yes", "");
    assert_eq!(status()["volumes"][0]["state"], "abandoned");
    site.mesos(0, "remove sum --destroy-volumes", "");
    site.mesos(0, "reactivate 127.0.0.1", "");
    eventually("the volume is deleted", || !log.exists());
}
