//! The master's button that drains an agent.

use tests::browser::Browser;

use crate::loopback::scheduler_api::ServiceCluster;
use crate::loopback::scheduler_api::drains::{assert_has_moved, deploy_web, first_agent};

#[test]
fn the_masters_button_leads_through_the_scheduler() {
    let mut browser = Browser::start();
    let mut site = ServiceCluster::start(31_300);
    deploy_web(site.address);
    let agent = first_agent(&site);
    site.cluster.add_agent(&["--hostname=localhost"]);
    browser.open(&format!("http://{}/agent/{agent}", site.cluster.address));
    browser.click("button", "Drain…");
    browser.wait_for_text("Instances to move");
    browser.check_looks("scheduler-evacuation");
    browser.click("button", "Move them");
    browser.wait_for_text("Go on with the drain");
    browser.click("a", "Go on with the drain");
    browser.wait_until("document.querySelector('button[data-call]')");
    browser.click("button", "Drain");
    browser.wait_until("document.querySelector('dd .state.drained')");
    assert_has_moved(site.address);
}
