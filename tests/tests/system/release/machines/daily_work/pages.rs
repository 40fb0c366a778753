//! The web pages, as a member sees them through the gateway.

use tests::Part;
use tests::browser::Browser;

use crate::machines::daily_work::{Office, deploy_site};

/// Returns whether all links of the open page stay on its host. Those to the instances of services are plain HTTP.
const LINKS_STAY: &str =
    "[...document.links].every((it) => it.protocol != 'https:' || it.host == location.host)";

#[test]
fn a_member_sees_true_totals_and_only_her_own_buttons() {
    Part::Browser.require();
    let office = Office::open();
    let (server, laptop) = (office.server(), office.laptop());
    server.run(&deploy_site("billing", "cpus: 1.6"));
    server
        .run("mesos maintenance schedule 10.0.0.1 --in=2days; mesos authority add-name localhost");
    laptop.run(&deploy_site("shop/web", "cpus: 0.1"));
    laptop.run("echo correct-horse | mesos logins password; mesos authority show > authority.pem");
    laptop.wait_until(
        "curl -f --cacert authority.pem -u ann:correct-horse https://localhost:15055/mesos/state",
    );
    laptop.run("mesos agents | grep -F 1.7; mesos maintenance | grep 10.0.0.1");

    let mut browser = Browser::start_by(laptop.in_network("sh"));
    browser.open("https://ann:correct-horse@localhost:15055/");
    browser.open("http://localhost:15055/");
    for (number, (link, text)) in [
        ("Mesos", "1.7"),
        ("Maintenance", "10.0.0.1"),
        ("Agents", "1.7"),
        ("machine1", "Resources"),
        ("shop/web@", "hello"),
        ("mesos-scheduler", "Allocated"),
        ("Services", "Deployments"),
        ("shop/web", "Restart"),
        ("Tasks", "shop/web@"),
    ]
    .into_iter()
    .enumerate()
    {
        browser.eval("window.isFormer = true");
        browser.click("a", link);
        browser.wait_until("!window.isFormer && document.querySelector('footer')");
        browser.wait_for_text(text);
        browser.screenshot(&format!("member-{number}"));
        assert_eq!(
            browser.eval("document.getElementById('login').textContent"),
            "ann"
        );
        assert_eq!(browser.eval(LINKS_STAY), true, "{link}");
        let html = browser.html();
        for hidden in [
            "billing",
            ">Drain",
            ">Kill<",
            ">Tear down<",
            ">Actors<",
            "mesos drain",
        ] {
            assert!(!html.contains(hidden), "{link} has {hidden}");
        }
    }
    browser.click("a", "shop/web@");
    browser.click("summary", "Show it");
    browser.wait_for_text("http.server");
    browser.click("button", "Open a shell");
    browser.wait_until("document.querySelector('#shell pre').textContent.includes('$')");
}

#[test]
fn mesos_ui_opens_on_her_work_for_her_alone() {
    const ADDRESS: &str = "http://127.0.0.1:15056";
    Part::Browser.require();
    let office = Office::open();
    let (server, laptop) = (office.server(), office.laptop());
    server.run(&deploy_site("billing", "cpus: 0.1"));
    laptop.run(&deploy_site("web", "cpus: 0.1"));
    laptop.run(
        "echo '{\"job\": \"dump\", \"command\": \"echo no space; exit 1\", \"retries\": 0}' | mesos deploy -
        ! mesos trigger dump
        mesos run --detach --name=fit --array=1-3 'test {} != 2'
        ! mesos wait fit",
    );
    let ui = laptop.spawn_as("root", "mesos ui --port=15056");
    ui.wait_for_line(ADDRESS);

    let status = |user, arguments: &str| {
        let command = format!("curl -s -o /dev/null -w '%{{http_code}}' {arguments}");
        laptop
            .try_as(user, &command.replace("URL", ADDRESS))
            .printed
    };
    for (user, arguments, expected) in [
        ("root", "URL/mesos/", "200"),
        ("nobody", "URL/mesos/", "403"),
        ("root", "-H 'Host: other.example' URL/mesos/", "403"),
        (
            "root",
            "-X POST -H 'Sec-Fetch-Site: same-site' URL/services/v1/stop/shop/web",
            "403",
        ),
        ("root", "URL/to/10.0.0.1:5051/state", "404"),
    ] {
        assert_eq!(status(user, arguments), expected, "{user}: {arguments}");
    }

    let mut browser = Browser::start_by(laptop.in_network("sh"));
    browser.open(ADDRESS);
    let listed = browser.eval(
        "[...document.querySelectorAll('.brief td.name')].map((it) => it.textContent).join()",
    );
    assert_eq!(listed, "shop/dump,shop/fit,shop/web");
    for (name, path) in [
        ("front", "mesos/"),
        ("tasks", "mesos/ui/tasks"),
        ("agents", "mesos/ui/agents"),
        ("agent", "mesos/agent/machine1"),
        ("frameworks", "mesos/ui/frameworks"),
        ("roles", "mesos/ui/roles"),
        ("maintenance", "mesos/ui/maintenance"),
        ("overview", "services/"),
        ("deployments", "services/deployments"),
        ("teams", "services/teams"),
        ("batch", "services/batches/shop/fit"),
        ("job", "services/ui/shop/dump"),
        ("group", "services/ui/shop"),
        ("manual", "mesos/manual/run/batches.md"),
        ("service", "services/ui/shop/web"),
    ] {
        browser.open(&format!("{ADDRESS}/{path}"));
        assert_eq!(
            browser.eval("document.getElementById('login').textContent"),
            "ann",
            "{path}"
        );
        assert!(!browser.html().contains("billing"), "{path}");
        if matches!(name, "batch" | "job") {
            assert!(browser.html().contains(">machine"), "{path}");
        }
        browser.check_looks(&format!("ui-{name}"));
    }
    browser.click("a", "Files, graphs and shell");
    browser.click("button", "Open a shell");
    browser.wait_until("document.querySelector('#shell pre').textContent.includes('$')");
    browser.eval(
        "document.querySelector('#shell input').value = 'echo answer-$((6 * 7))';
         document.querySelector('#shell form').requestSubmit()",
    );
    browser.wait_for_text("answer-42");
    browser.check_looks("ui-task");
}
