//! Applications of several files, and the commands that take a group.

use std::fs;

use super::{QUICK, ServiceCluster, assert_has};

#[test]
fn a_folder_is_deployed_changed_and_removed_as_a_group() {
    let site = ServiceCluster::start(27_100);
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let service = |name| format!("service: ${{{{ stage }}}}/{name}\n{QUICK}\n");
    write(
        "db.yml",
        &(service("db") + "command: echo ready; exec sleep 600"),
    );
    write(
        "web.yaml",
        &(service("web") + "command: sleep ${{ time }}\nafter: [db, migrate]"),
    );
    write(
        "job.json",
        r#"{"job": "${{ stage }}/migrate", "command": "test ${{ time }} = 600"}"#,
    );
    write(
        "test.yaml",
        "\u{feff}# For tests\r\nstage: test\r\ntime: 600\r\n",
    );
    let path = folder.path().display();
    let deploy = |status, more: &str| {
        let arguments = format!("deploy {path} --timeout=60 --var-file={path}/test.yaml{more}");
        site.mesos(status, &arguments, "")
    };

    let refusal = site.mesos(
        1,
        &format!("deploy {path}/db.yml {path}/web.yaml --var stage=a"),
        "",
    );
    assert_has(&refusal, "web.yaml:4: command needs the variable 'time'");
    assert_has(
        &deploy(0, " --var tmie=1"),
        "no file uses the variable 'tmie'",
    );
    assert_has(&site.mesos(0, "logs test", ""), "| ready\n");

    site.mesos(0, "scale test/web 2", "");
    assert_has(&deploy(0, ""), "test/web: unchanged");
    let tasks = || site.get("/v2/apps/test/web/tasks");
    let before = tasks();
    assert_has(
        &deploy(1, " --var time=700"),
        "the job test/migrate has failed",
    );
    assert_eq!(tasks(), before);
    let history = site.mesos(0, "history test/web", "");
    assert_has(&history, "by the scheduler, succeeded");
    assert_has(&history, "command: \"sleep 600\" -> \"sleep 700\"");

    let history = site.mesos(0, "history test", "");
    assert!(history.starts_with("test/web ") && history.contains("\ntest/migrate "));
    let shown = site.mesos(0, "show test", "");
    let report = site.mesos(0, "deploy --dry-run -", &shown);
    assert_eq!(report.matches(": unchanged").count(), 3, "{report}");
    assert_has(&site.mesos(1, "promote test", ""), "'test' has no canary");
    // Only the job has kept its change.
    let undone = site.mesos(0, "rollback test", "");
    assert!(undone.starts_with("test/migrate: returns to") && !undone.contains("test/web:"));
    assert_eq!(tasks(), before);

    site.mesos(0, "restart test", "");
    assert_ne!(tasks()["tasks"][0]["id"], before["tasks"][0]["id"]);
    assert_eq!(site.mesos(0, "status test", "").lines().count(), 4);
    assert_has(&site.mesos(0, "remove test", ""), "Removed test/migrate");
    assert_has(
        &site.mesos(1, "status test", ""),
        "No service or job is called 'test'",
    );
}

#[test]
fn commands_beside_a_waiting_canary_wait_for_their_effect_and_mix_no_versions() {
    let site = ServiceCluster::start(27_500);
    let deploy = |version: u32| {
        let file = format!(
            "service: shop/web\nports: []\ncommand: sleep 60{version}\nrollout: {{canary: 1, min_uptime: 1}}\n\
             ---\njob: shop/report\ncommand: echo {version}\n"
        );
        site.mesos(0, "deploy --timeout=60 -", &file)
    };
    deploy(1);
    deploy(2);
    site.mesos(0, "scale --timeout=60 shop/web 2", "");
    assert_has(&site.mesos(0, "status shop/web", ""), "2/2, canary 1/1");

    site.mesos(0, "restart --timeout=60 shop", "");
    let undone = site.mesos(0, "rollback --timeout=60 shop", "");
    assert_has(&undone, "shop/web: returns to");
    assert_has(&undone, "shop/report: returns to");

    deploy(3);
    site.mesos(0, "promote --timeout=60 shop", "");
    deploy(4);
    site.mesos(0, "rollback --timeout=60 shop/web", "");
    assert_has(&site.mesos(1, "rollback shop", ""), "one by one");
}

#[test]
fn the_rollback_of_a_group_spares_the_good_release_after_a_revert() {
    let site = ServiceCluster::start(27_600);
    let deploy = |status, command: &str| {
        let file = format!(
            "service: shop/web\nports: []\ncommand: {command}\nrollout: {{min_uptime: 1, max_failures: 1}}\n"
        );
        site.mesos(status, "deploy --timeout=60 -", &file)
    };
    deploy(0, "sleep 601");
    deploy(0, "sleep 602");
    let failure = deploy(1, "echo bad setting; exit 1");
    assert_has(&failure, "standard output:\n  bad setting");
    assert_has(&failure, "It was reverted");
    assert_has(&site.mesos(1, "rollback shop", ""), "is reverted already");
    assert_has(&site.mesos(0, "show shop/web", ""), "sleep 602");
}
