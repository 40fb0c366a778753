//! Applications whose parts start in order: jobs that run on deployment, services that finish, and checks that only gate.

use std::fs;

use super::{QUICK, ServiceCluster, assert_has, eventually};

#[test]
fn a_chain_of_services_and_jobs_is_deployed_repaired_and_removed() {
    let site = ServiceCluster::start(26_300);
    let folder = tempfile::tempdir().unwrap();
    let (path, log) = (folder.path().display(), folder.path().join("log"));
    let file = |version: u32| {
        let check = |file| {
            format!(
                "health: {{command: test -e {path}/{file}, interval: 200ms, grace: 60, failures: 2, kill: false}}"
            )
        };
        let logs = |name| format!("command: echo {name} >> {path}/log");
        [
            format!("service: shop/db\n{}; touch {path}/db; exec sleep 600\n{}", logs("db"), check("db")),
            format!(
                "job: shop/migrate\n{}; test -e {path}/fixed || {{ echo no schema >&2; exit 3; }}\non_deploy: true\nafter: db",
                logs("migrate")
            ),
            format!("job: shop/seed\n{}\non_deploy: true\nafter: migrate", logs("seed")),
            format!("service: shop/init\n{}; echo prepared\nrestart: on-failure\nafter: seed\nrollout: {{min_uptime: 60}}", logs("init")),
            format!("service: shop/web\ncommand: exec sleep 60{version}\nafter: [init, seed]\n{}\n{QUICK}", check("worker")),
            format!("service: shop/worker\ncommand: touch {path}/worker; exec sleep 600\nafter: {{name: web, until: started}}\n{QUICK}"),
        ]
        .join("\n---\n")
    };
    let logged = || fs::read_to_string(&log).unwrap().replace('\n', " ");

    let failed = site.deploy(1, &file(1));
    assert_has(&failed, "shop/migrate: its run has failed");
    assert_has(&failed, "no schema");
    assert_eq!(logged(), "db migrate ");

    fs::write(folder.path().join("fixed"), "").unwrap();
    assert_has(&site.deploy(0, &file(1)), "shop/init finished");
    assert_eq!(site.get("/v1/workloads/shop/init")["is_troubled"], false);
    assert_has(&site.mesos(0, "logs shop/init", ""), "prepared");
    assert_has(&site.mesos(0, "status shop/init", ""), "finished");
    let shown = site.mesos(0, "show shop", "");
    assert_eq!(site.deploy(0, &shown).matches(": unchanged").count(), 6);
    assert_eq!(logged(), "db migrate migrate seed init ");

    fs::write(&log, "").unwrap();
    site.deploy(0, &file(2));
    site.mesos(0, "rollback shop", "");
    site.mesos(0, "restart shop", "");
    let mut again: Vec<_> = logged().split_whitespace().map(str::to_owned).collect();
    again[2..].sort();
    assert_eq!(again, ["migrate", "seed", "db", "init"]);

    let status = || site.get("/v1/workloads/shop/db")["instances"][0].clone();
    let before = status();
    fs::remove_file(folder.path().join("db")).unwrap();
    eventually("the database is unhealthy", || {
        status()["state"] == "unhealthy"
    });
    fs::write(folder.path().join("db"), "").unwrap();
    eventually("the database recovers", || status()["state"] == "healthy");
    assert_eq!(status()["task_id"], before["task_id"]);

    assert_has(&site.mesos(0, "remove shop", ""), "Removed shop/seed");
    eventually("all are gone", || site.get("/v1/workloads")[0].is_null());
}
