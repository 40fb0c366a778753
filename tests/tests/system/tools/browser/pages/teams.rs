//! The pages of roles and maintenance, and the buttons of an agent.

use std::process::Command;

use tests::browser::Browser;
use tests::cluster::Cluster;
use tests::process::program;

/// Drains the agent on `node1`, offers it again, and schedules its maintenance.
pub(super) fn check(browser: &mut Browser, cluster: &Cluster) {
    browser.click("nav a", "Agents");
    browser.click("td.name a", "node1");
    browser.click("button", "Drain");
    browser.wait_until("document.querySelector('dd .state.drained')");
    assert_eq!(cluster.metric("master/slaves_deactivated"), 1.0);

    browser.click("nav a", "Maintenance");
    browser.wait_until("document.querySelector('td .state.drained')");
    browser.check_looks("maintenance");
    browser.click("td.name a", "node1");
    browser.click("button", "Reactivate");
    browser.wait_until("document.querySelector('dd .state.active')");
    assert_eq!(cluster.metric("master/slaves_deactivated"), 0.0);

    for line in [
        "roles weight <b>eng 2.5",
        "quota set <b>eng/web --limit=mem:2048",
        "maintenance schedule node1 --at=4000000000 --duration=2hrs",
    ] {
        let mut mesos = Command::new(program("mesos"));
        mesos.env("MESOS_MASTER", cluster.address.to_string());
        let output = mesos.args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    browser.click("nav a", "Roles");
    for text in ["<b>eng/web", "2.5", "2 GB mem"] {
        browser.wait_for_text(text);
    }
    browser.check_looks("roles");
    browser.click("nav a", "Maintenance");
    browser.wait_for_text("2096-10-02 07:06 UTC (in ");
    browser.click("#schedule th a", "Start");
    browser.wait_until("document.querySelector('#schedule [aria-sort=descending]')");
    browser.check_looks("schedule");
}
