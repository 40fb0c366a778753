//! The scheduler's pages: in a real browser, with many services, and beside a second scheduler.

use serde_json::{Value, json};
use tests::browser::Browser;
use tests::http;

use super::{Site, assert_has, eventually, start_scheduler, subscribed};

const WEB: &str = "service: shop/web\ncommand: echo serving $((6 * 7)); exec sleep 600\nports: []
rollout: {min_uptime: 0, canary: 1}";

/// A service that fails once, and then waits for longer than the test takes.
const BROKEN: &str =
    "service: shop/worker\ncommand: echo \"<b>cause $((2 * 4))\" >&2; exit 3\nports: []
backoff: {initial: 1h, max: 1h}";

/// A job that prints its argument, and sleeps if it has none.
const JOB: &str = "job: shop/report\ncommand: sh -c 'echo report $0; [ $0 != sh ] || sleep 600'";

#[test]
fn the_pages_lead_to_trouble_and_output_and_their_buttons_work() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let site = Site::start(30_400);
    site.deploy(0, &format!("{WEB}\n---\n{JOB}"));
    site.mesos(0, "deploy --no-wait -", BROKEN);
    let (master, home) = (site.cluster.address, format!("http://{}/", site.address));

    browser.open(&format!("http://{master}/"));
    browser.wait_until("document.querySelector('.brief tr:first-child .in_trouble')");
    browser.wait_until("completed.innerText.includes('exited with status 3')");
    browser.check_looks("front-page-with-services");
    browser.click(".brief a", "shop/worker");
    browser.wait_until("output.innerText.includes('<b>cause 8')");
    browser.open(&format!("http://{master}/"));
    browser.click("nav a", "Services");
    browser.wait_until("document.querySelector('#services tbody tr:first-child .in_trouble')");
    browser.check_looks("scheduler-overview");
    browser.click("#services a", "shop/worker");
    browser.wait_until("output.innerText.includes('<b>cause 8')");
    browser.check_looks("scheduler-failing");
    browser.click(".lists a", "Deployments");
    browser.click("button", "Undo");
    site.wait_for_deployments();

    check_service(&mut browser, &site, &format!("{home}ui/shop/web"));

    site.mesos(0, "trigger shop/report -- first", "");
    browser.open(&format!("{home}ui/shop/report"));
    browser.click("button", "Run now");
    browser.wait_until("output.innerText.includes('report sh')");
    browser.click("button", "Kill runs");
    browser.wait_for_text("last run was killed");
    browser.click("#runs tbody tr:last-child a", "Output");
    browser.wait_until("output.innerText.includes('report first')");
    browser.check_looks("scheduler-job");
    browser.click("button", "Remove");
    browser.wait_until("location.pathname == '/' && !document.querySelector('#jobs a')");
}

fn check_service(browser: &mut Browser, site: &Site, page: &str) {
    let status = || site.get("/v1/workloads/shop/web");
    let press = |browser: &mut Browser, selector: &str, label: &str| {
        let before = status()["version"].take();
        browser.click(selector, label);
        eventually(label, || status()["version"] != before);
        site.wait_for_deployments();
    };
    browser.open(page);
    browser.wait_until("output.innerText.includes('serving 42')");
    browser.wait_for_text("/ 32 MB");
    press(browser, "button", "Restart");
    browser.eval("window.prompt = () => '2'");
    press(browser, "button", "Scale");

    site.mesos(0, "deploy --no-wait -", &format!("{WEB}\nmem: 40"));
    for text in ["Canaries: 1 of 1", "2 old", "mem: 32 -> 40"] {
        browser.wait_for_text(text);
    }
    browser.check_looks("scheduler-canary");
    browser.click("#rollout button", "Promote");
    site.wait_for_deployments();
    // The three earlier versions have one definition.
    browser.wait_until("document.querySelectorAll('#versions button').length == 1");
    press(browser, "#versions button", "Roll back");
    let app = site.get("/v2/apps/shop/web")["app"].take();
    assert_eq!(
        (app["mem"].as_f64(), app["instances"].as_u64()),
        (Some(32.0), Some(2))
    );

    // An instance's name leads to the master's page of its task, and that leads back.
    browser.click("#instances a", "shop/web@");
    browser.wait_until("document.title.startsWith('shop/web@')");
    browser.click("dd a", "shop/web");
    browser.wait_until(&format!("location.href == '{page}'"));
}

#[test]
fn searches_take_names_and_trouble_comes_first_among_many() {
    let site = Site::start(27_200);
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
        ("/ui/shop".to_owned(), 302),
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

    let home = format!("http://{}", site.address);
    let only = master("/ui/services");
    assert_eq!(only.header("location"), Some(format!("{home}/").as_str()));
    let second = start_scheduler(&site.cluster, "second", &["--name=second"]);
    let second_home = format!("http://{}", subscribed(&second));
    eventually("the master lists both schedulers", || {
        let list = master("/ui/services").text();
        list.contains(&format!("\"{home}/\"")) && list.contains(&format!("\"{second_home}/\""))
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
    let mesos = |arguments, input| super::run(&mut super::mesos_at(master), 0, arguments, input);
    mesos(
        "deploy -",
        "service: web\ncommand: exec sleep 600\nrollout: {min_uptime: 0}",
    );
    assert_has(
        &http::get(master, "/").text(),
        "https://example.com/services/ui/web",
    );
    let page = http::get(address, "/ui/web").text();
    assert_has(&page, "https://example.com/mesos/task/");
    assert!(!page.contains(&master.to_string()), "{page}");

    mesos("remove web", "");
    let page = http::get(address, "/deployments").text();
    assert_has(&page, "a removal");
    assert_eq!(page.matches(">127.0.0.1<").count(), 2, "{page}");
}
