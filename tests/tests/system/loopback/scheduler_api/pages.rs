//! The scheduler's pages: with many services, and beside a second scheduler.

use serde_json::{Value, json};
use tests::http;

use super::{ServiceCluster, assert_has, eventually, mesos_at, run, start_scheduler, subscribed};

pub(crate) const WEB: &str =
    "service: shop/web\ncommand: echo serving $((6 * 7)); exec sleep 600\nports: []
rollout: {min_uptime: 0, canary: 1}";

/// A service that fails once, and then waits for longer than the test takes.
pub(crate) const BROKEN: &str =
    "service: shop/worker\ncommand: echo \"<b>cause $((2 * 4))\" >&2; exit 3\nports: []
backoff: {initial: 1h, max: 1h}";

#[test]
fn searches_take_names_and_trouble_comes_first_among_many() {
    let site = ServiceCluster::start(27_200);
    site.deploy(0, WEB);
    let idle = |number| json!({"id": format!("/a/idle-{number}"), "cmd": "true", "instances": 0});
    let apps = Value::from_iter((0..120).map(idle));
    assert!(site.call("PUT", "/v2/apps", &apps).status < 300);
    site.mesos(0, "deploy --no-wait -", BROKEN);
    let page = |path: &str| http::get(site.address, path).text();
    let first_service = |path: &str| {
        let text = page(path);
        let (_, rows) = text.split_once("<tbody>").unwrap();
        rows.split('"')
            .find(|it| it.contains("ui/"))
            .unwrap()
            .to_owned()
    };
    eventually("the broken service is first", || {
        page("/services").contains("state in_trouble") && first_service("/") == "./ui/shop/worker"
    });
    assert_has(&page("/services?page=3"), "101–122 of 122");
    assert_eq!(first_service("/?q=web.shop"), "./ui/shop/web");
    assert!(!page("/").contains("<b>cause"));
    assert_has(&page("/ui/shop/web"), r#""../../assets/style.css""#);
    let prefix = [("X-Forwarded-Prefix", "/apps")];
    let prefixed = http::call(site.address, "GET", "/", &prefix, b"");
    assert_has(&prefixed.text(), r#""/apps/ui/shop/web""#);

    let task = site.get("/v1/workloads/shop/web")["instances"][0]["task_id"].take();
    let (_, uuid) = task.as_str().unwrap().split_once("instance-").unwrap();
    let name = format!("shop/web@{}", &uuid[..8]);
    let found = http::get(site.address, &format!("/?q={name}"));
    assert_has(found.header("location").unwrap(), "ui/shop/web?task=");
    assert_has(&page(&format!("/ui/{name}")), &format!("Output of {name}"));
    assert_has(&page("/ui/shop/web@none"), "doesn't know shop/web@none");
    let master = |path: &str| http::get(site.cluster.address, path);
    let tasks = master("/ui/tasks?q=shop/web").text();
    assert!(tasks.contains(&format!(">{name}<")) && !tasks.contains("worker"));
    for (path, status) in [
        ("/ui/shop".to_owned(), 200),
        ("/ui/shop/none".to_owned(), 404),
        (
            format!(
                "/output/shop/worker?task={}&file=stdout",
                task.as_str().unwrap()
            ),
            404,
        ),
        (
            format!(
                "/output/shop/web?task={}&file=other",
                task.as_str().unwrap()
            ),
            400,
        ),
    ] {
        assert_eq!(http::get(site.address, &path).status, status, "{path}");
    }

    let found = master("/?q=worker").text();
    assert!(
        found.contains("/ui/shop/worker\"") && !found.contains("idle-"),
        "{found}"
    );
    assert_has(
        &master("/manual/operate/sharing.md").text(),
        "<h2 id=\"fair-shares\">",
    );
    assert_eq!(master("/manual/%2E%2E/README.md").status, 404);

    let home = format!("http://{}", site.address);
    let only = master("/ui/services");
    assert_eq!(only.header("location"), Some(format!("{home}/").as_str()));
    let second = start_scheduler(&site.cluster, "second", &["--name=second"]);
    subscribed(&second);
    eventually("the master lists both schedulers", || {
        master("/ui/services")
            .text()
            .matches("\"../ui/scheduler/")
            .count()
            == 2
    });
}

#[test]
fn links_between_master_and_scheduler_follow_their_public_addresses() {
    let cluster = tests::cluster::Cluster::start();
    let flags = [
        "--public_url=https://example.com/services",
        "--master_public_url=https://example.com/mesos/",
    ];
    let scheduler = start_scheduler(&cluster, "scheduler", &flags);
    let (master, address) = (cluster.address, subscribed(&scheduler));
    let mesos = |arguments, input| run(&mut mesos_at(master), 0, arguments, input);
    mesos(
        "deploy -",
        "service: web\ncommand: exec sleep 600\nrollout: {min_uptime: 0}",
    );
    let front = http::get(master, "/").text();
    let link = front
        .split('"')
        .find(|part| part.ends_with("/ui/web"))
        .unwrap();
    let redirect = http::get(master, link.trim_start_matches('.'));
    assert_eq!(
        redirect.header("location"),
        Some("https://example.com/services/ui/web")
    );
    let page = http::get(address, "/ui/web").text();
    assert_has(&page, "https://example.com/mesos/task/");
    assert!(!page.contains(&master.to_string()), "{page}");

    mesos("remove web", "");
    let page = http::get(address, "/deployments").text();
    assert_has(&page, "a removal");
    assert_eq!(page.matches(">127.0.0.1<").count(), 2, "{page}");
}
