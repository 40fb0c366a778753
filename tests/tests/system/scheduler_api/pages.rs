//! The buttons of the scheduler's pages, in a real browser.

use tests::browser::Browser;

use super::{Site, eventually};

#[test]
fn buttons_scale_restart_roll_back_trigger_undo_and_remove() {
    let Some(mut browser) = Browser::start() else {
        return;
    };
    let site = Site::start(30_400);
    let web = "service: web\ncommand: exec sleep 600\nports: []\nrollout: {min_uptime: 0}";
    site.deploy(
        0,
        &format!("{web}\n---\njob: nightly\ncommand: exec sleep 600"),
    );
    let version = || site.get("/v1/workloads/web")["version"].take();
    let press = |browser: &mut Browser, label: &str| {
        let before = version();
        browser.click("button", label);
        eventually(label, || version() != before);
        site.wait_for_deployments();
    };
    browser.open(&format!("http://{}/ui/web", site.address));
    browser.eval("window.prompt = () => '2'");
    press(&mut browser, "Scale");
    browser.wait_for_text("2/2, running");
    browser.check_looks("scheduler-service");
    press(&mut browser, "Restart");
    site.deploy(0, &format!("{web}\ninstances: 3\nmem: 40"));
    browser.open(&format!("http://{}/ui/web", site.address));
    press(&mut browser, "Roll back");
    let app = site.get("/v2/apps/web")["app"].take();
    assert_eq!(
        (app["mem"].as_f64(), app["instances"].as_u64()),
        (Some(32.0), Some(3))
    );

    site.mesos(0, "deploy --no-wait -", &format!("{web}\ncpus: 1000"));
    browser.open(&format!("http://{}/", site.address));
    browser.check_looks("scheduler-overview");
    browser.eval("window.isFirstLoad = true");
    press(&mut browser, "Undo");
    browser.wait_until("!window.isFirstLoad && document.readyState == 'complete'");

    browser.open(&format!("http://{}/ui/nightly", site.address));
    browser.click("button", "Run now");
    browser.wait_for_text("ct:");
    browser.click("button", "Kill runs");
    browser.wait_for_text("last run was killed");
    browser.click("button", "Remove");
    browser.wait_until("location.pathname == '/' && !document.querySelector('#jobs a')");
}
