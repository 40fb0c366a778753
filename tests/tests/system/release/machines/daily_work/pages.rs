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
        ("shop/web@", "index.html"),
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
    browser.wait_for_text("index.html");
    browser.click("button", "Open a shell");
    browser.wait_until("document.querySelector('#shell pre').textContent.includes('$')");
}
