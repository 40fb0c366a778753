//! The scheduler's pages in a browser.

use tests::browser::Browser;

use crate::loopback::scheduler_api::pages::{BROKEN, WEB};
use crate::loopback::scheduler_api::{ServiceCluster, eventually};

/// A job that prints its argument, and sleeps if it has none.
const JOB: &str = "job: shop/report\ncommand: sh -c 'echo report $0; [ $0 != sh ] || sleep 600'";

#[test]
fn the_pages_lead_to_trouble_and_output_and_their_buttons_work() {
    let mut browser = Browser::start();
    let site = ServiceCluster::start(30_400);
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
    browser.wait_until("location.pathname == '/services' && document.querySelector('tbody tr:first-child .in_trouble')");
    browser.check_looks("scheduler-services");
    browser.click("tbody a", "shop/worker");
    browser.wait_until("output.innerText.includes('<b>cause 8')");
    browser.check_looks("scheduler-failing");
    browser.click("nav a", "Deployments");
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
    browser.click("button", "Stop");
    browser.click("button", "Start");
    browser.wait_for_text("Stop");
    browser.click("button", "Remove");
    browser.wait_until("location.pathname == '/' && !document.querySelector('#jobs a')");
}

fn check_service(browser: &mut Browser, site: &ServiceCluster, page: &str) {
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

    browser.wait_until("new Set(output.innerText.match(/web@\\w+ serving 42/g)).size >= 2");
    let search = |text| {
        format!(
            "{{ const field = document.querySelector('.tabs input'); field.value = '{text}'; field.dispatchEvent(new Event('input')) }}"
        )
    };
    browser.eval(&search("nowhere"));
    browser.wait_until("output.innerText == ''");
    browser.eval(&search("SERVING"));
    browser.wait_until("output.innerText.includes('serving 42')");
    browser.click(".tabs button", "stdout");
    browser.wait_until("output.innerText == 'serving 42\\n'");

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

    press(browser, "button", "Stop");
    assert_eq!(status()["is_stopped"], true);
    press(browser, "button", "Start");
    assert_eq!(status()["availability"]["available"], 2);

    // An instance's name leads to the master's page of its task, and that leads back.
    browser.click("#instances a", "shop/web@");
    browser.wait_until("document.title.startsWith('shop/web@')");
    browser.click("dd a", "shop/web");
    browser.wait_until(&format!("location.href == '{page}'"));
}
