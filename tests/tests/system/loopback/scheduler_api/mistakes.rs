//! The usual mistakes of a first hour. Each gets a message with its cause and its remedy.

use super::{ServiceCluster, assert_has, eventually, start_scheduler, subscribed};

/// A rollout that gives up after one failure.
const IMPATIENT: &str = "rollout: {max_failures: 1, min_uptime: 1m}";

#[test]
fn each_mistake_is_named_with_its_remedy() {
    let site = ServiceCluster::start(24_500);
    #[rustfmt::skip]
    let mistakes = [
        (0, "command: python3 -m http.server 8000\ninstances: 0", ["listen on 8000", "$PORT0"]),
        (0, "command: sleep 600 &\ninstances: 0", ["ends at once", "remove the '&'"]),
        (0, "command: sleep 600\ninstances: 0\nenv: {A: '${DB_HOST}'}", ["keeps ${DB_HOST}", "'uses'"]),
        (1, "command: sleep 600\nreplicas: 2", ["replicas is not known", "use 'instances'"]),
        (1, "command: sleep 600\nports: ['8000:80']", ["needs keys", "{publish: 8000, container: 80}"]),
        (1, "command: sleep 600\nconstraints: [hostnme UNIQUE]", ["attribute 'hostnme'", "They have: hostname"]),
        (1, "command: sleep 600\nmem: 1TB", ["can't fit", "deploy a fix"]),
        (1, "command: sleep 600\nenv_file: missing.env", ["missing.env", "Nothing was changed"]),
        (1, "command: sleep 600\nfiles: {path: a, text: '${B}', template: true}", ["variable B", "add it to 'env'"]),
        (1, &format!("command: ./serve\n{IMPATIENT}"), ["not found", "by `files`"]),
    ];
    for (number, (status, keys, expected)) in mistakes.into_iter().enumerate() {
        let printed = site.deploy(status, &format!("service: web{number}\n{keys}"));
        for words in expected {
            assert_has(&printed, words);
        }
        // There is no earlier version.
        assert!(!printed.contains("rollback"), "{printed}");
    }
}

#[test]
fn why_names_a_failed_migration() {
    let site = ServiceCluster::start(24_600);
    let files = |migration: &str| {
        format!(
            "job: shop/migrate\ncommand: {migration}\n---\n\
             service: shop/web\ncommand: exec sleep 600 # {migration}\nenv: {{STEP: '{migration}'}}\nafter: [migrate]\n\
             rollout: {{min_uptime: 0, handover: 0}}"
        )
    };
    assert_has(&site.deploy(1, &files("exit 2")), "removed again: shop/web");
    for (status, words) in [(1, "status shop/web"), (0, "why shop/web")] {
        let printed = site.mesos(status, words, "");
        assert_has(&printed, "first deployment has failed");
    }
    site.deploy(0, &files("exit 0"));
    site.deploy(1, &files("echo no such table >&2; exit 1"));
    let why = site.mesos(0, "why shop/web", "");
    assert_has(&why, "has failed: ");
    assert_has(&why, "no such table");
}

#[test]
fn deploy_takes_the_scheduler_that_has_the_group() {
    let site = ServiceCluster::start(24_700);
    let idle = |name: &str| format!("service: {name}\ncommand: sleep 600\ninstances: 0");
    site.deploy(0, &idle("shop/web"));
    let second = start_scheduler(&site.cluster, "second", &["--name=second", "--role=second"]);
    subscribed(&second);
    eventually("both are listed", || {
        site.mesos(0, "frameworks", "").contains("second")
    });
    site.deploy(0, &idle("shop/worker"));
    site.get("/v1/workloads/shop/worker");
    assert_has(&site.deploy(1, &idle("blog/web")), "Set MESOS_SCHEDULER");
}
