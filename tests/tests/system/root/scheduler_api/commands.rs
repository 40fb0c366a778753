//! The life of a web service, through `mesos deploy` and the commands around it.

use super::WEB_SERVER;
use super::require_web_server;
use crate::loopback::scheduler_api::{QUICK, ServiceCluster, assert_has};

#[test]
fn a_service_is_deployed_changed_reverted_and_removed() {
    require_web_server();
    let site = ServiceCluster::start(29_000);
    let web = |command: &str, version: u8| {
        format!(
            "service: shop/web\ninstances: 2\ncommand: echo started; {command}\n\
             env: {{VERSION: {version}}}\nhealth: {{path: /, interval: 100ms}}\n{QUICK}"
        )
    };
    assert_has(
        &site.deploy(0, &web(WEB_SERVER, 1)),
        "shop/web 2/2, healthy, at 127.0.0.1:290",
    );
    assert_has(&site.deploy(0, &web(WEB_SERVER, 1)), "shop/web: unchanged");
    assert_has(
        &site.mesos(0, "deploy --dry-run -", &web(WEB_SERVER, 2)),
        "env.VERSION: \"1\" -> \"2\"",
    );
    assert_eq!(
        site.mesos(0, "logs shop/web", "")
            .matches(" | started\n")
            .count(),
        2
    );
    assert_has(&site.mesos(0, "exec shop/web cat index.html", ""), "1\n");

    let tasks = site.get("/v2/tasks")["tasks"][0]["id"].clone();
    let broken = site.deploy(1, &web("ls /typo", 2));
    assert_has(&broken, "cannot access");
    assert_has(&broken, "It was reverted.");
    assert_eq!(site.get("/v2/tasks")["tasks"][0]["id"], tasks);

    assert_has(&site.mesos(1, "rollback shop/web", ""), "no other version");

    // A version that was replaced before it had worked is no target for a rollback.
    site.mesos(0, "deploy --no-wait -", &web("sleep 600", 2));
    site.deploy(0, &web(WEB_SERVER, 3));
    assert_has(
        &site.mesos(0, "scale shop/web 1", ""),
        "shop/web 1/1, healthy",
    );
    site.mesos(0, "restart shop/web", "");
    assert_has(&site.mesos(0, "rollback shop/web", ""), "shop/web 1/1");
    assert_has(&site.mesos(0, "exec shop/web cat index.html", ""), "1\n");
    assert_has(&site.mesos(1, "trigger shop/web", ""), "is a service");
    site.mesos(0, "remove shop/web", "");

    // A canary that was stopped is no target either, since it would need no promotion then.
    let idle = |seconds: u32| {
        format!("service: idle\ncommand: sleep {seconds}\nrollout: {{canary: 1, min_uptime: 0}}")
    };
    site.deploy(0, &idle(600));
    assert_has(&site.deploy(0, &idle(601)), "`mesos promote idle`");
    site.mesos(0, "rollback idle", "");
    assert_has(&site.mesos(1, "rollback idle", ""), "no other version");
    site.mesos(0, "remove idle", "");
    assert_has(&site.mesos(0, "status", ""), "no services or jobs");
}
