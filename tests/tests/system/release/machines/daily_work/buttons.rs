//! A member presses each button through `mesos ui`, and `mesos` shows the effect.

use tests::Part;
use tests::browser::Browser;
use tests::machines::Machine;

use crate::machines::daily_work::{Office, deploy_site};

const ADDRESS: &str = "http://127.0.0.1:15056";

#[test]
fn each_button_of_a_member_has_its_effect() {
    Part::Browser.require();
    let office = Office::open();
    let laptop = office.laptop();
    let ui = laptop.spawn_as("root", "mesos ui --port=15056");
    ui.wait_for_line(ADDRESS);
    let mut browser = Browser::start_by(laptop.in_network("sh"));
    browser.open(ADDRESS);
    for press in [
        of_a_service,
        of_a_rollout,
        of_a_job,
        of_a_batch,
        of_a_volume,
    ] {
        press(&mut browser, laptop);
    }
    browser.click("footer a", "Help");
    browser.click(".manual a", "Tutorial");
    browser.wait_until("document.querySelector('.manual #start-a-cluster')");
}

#[test]
fn status_opens_one_connection_to_the_gateway() {
    let office = Office::open();
    office.laptop().run(&deploy_site("web", "cpus: 0.1"));
    // A connection that has been closed is still listed for a minute.
    office.laptop().run(
        "ports() { ss -Htan 'dport = :15055' dst 127.0.0.0/8 | awk '{ print $4 }' | sort; }
        ports > before; mesos status; test $(ports | comm -13 before - | wc -l) = 1",
    );
}

/// Goes to the page of a service, job or batch by the search.
fn search(browser: &mut Browser, name: &str) {
    browser.eval(&format!(
        "document.querySelector('header input').value = '{name}'; document.querySelector('header form').submit()"
    ));
    browser.wait_until(&format!(
        "location.search == '?q={name}' && document.querySelectorAll('.brief td.name').length == 1"
    ));
    browser.click(".brief td a", name);
    browser.wait_until(&format!("document.title == 'shop/{name}'"));
}

fn of_a_service(browser: &mut Browser, laptop: &Machine) {
    laptop.run(&deploy_site("web", "cpus: 0.1"));
    search(browser, "web");
    for label in ["Restart", "Replace"] {
        laptop.run("mesos status web | grep -o 'web@[0-9a-f]*' > instance");
        browser.wait_until("document.querySelector('h1 .running') && document.querySelectorAll('#instances tbody tr').length == 1");
        browser.click("button", label);
        laptop.wait_until(
            "mesos status web > now; grep '1/1, running$' now && ! grep -f instance now",
        );
        // The page stays until its successor has arrived.
        browser.eval("window.isStale = true; location.reload()");
        browser.wait_until("!window.isStale");
    }
    browser.wait_until("document.readyState == 'complete' && (window.prompt = () => '2')");
    browser.click("button", "Scale");
    laptop.wait_until("mesos status web | grep '2/2, running'");
    browser.click("button", "Stop");
    laptop.wait_until("mesos status web | grep '0/0, stopped'");
    browser.click("dd a", "shop");
    browser.wait_until("document.title == 'shop'");
    browser.click("button", "Start");
    browser.wait_until(
        "document.querySelectorAll('#addresses a[href^=\"http://10.0.0.1:\"]').length == 2",
    );
}

fn of_a_rollout(browser: &mut Browser, laptop: &Machine) {
    let deploy = |mem: u32| {
        laptop.run(&format!(
            "echo '{{\"service\": \"api\", \"command\": \"sleep 999\", \"mem\": {mem}, \"rollout\": {{\"canary\": 1, \"min_uptime\": 0}}}}' | mesos deploy -"
        ))
    };
    let await_mem = |mem: u32| {
        laptop.wait_until(&format!(
            "mesos status api | grep '1/1, running$' && mesos show api | grep 'mem: {mem}'"
        ))
    };
    deploy(40);
    deploy(41);
    search(browser, "api");
    browser.click("#rollout button", "Promote");
    await_mem(41);
    deploy(42);
    browser.wait_for_text("mem: 41 -> 42");
    browser.click("#rollout button", "Roll back");
    await_mem(41);
    deploy(43);
    browser.click("nav a", "Deployments");
    browser.click("button", "Undo");
    await_mem(41);
    search(browser, "api");
    browser.click("#versions tr:last-child button", "Roll back");
    await_mem(40);
}

fn of_a_job(browser: &mut Browser, laptop: &Machine) {
    laptop.run(
        "echo '{\"job\": \"dump\", \"command\": \"echo dumping; sleep 999\"}' | mesos deploy -",
    );
    search(browser, "dump");
    browser.click("button", "Run now");
    browser.wait_until("output.innerText.includes('dumping')");
    browser.click("button", "Kill runs");
    laptop.wait_until("mesos status dump | grep 'last run was killed'");
    browser.click("button", "Remove");
    laptop.wait_until("! mesos status dump");
}

fn of_a_batch(browser: &mut Browser, laptop: &Machine) {
    laptop.run("mesos run --detach --name=fit --array=1-1200 --at-most=1 'sleep 999 {}'");
    search(browser, "fit");
    browser.wait_for_text("waiting 1199");
    for (label, effect) in [
        ("Cancel waiting", "1 running, 0 waiting"),
        ("Cancel", "0 running, 0 waiting"),
        ("Retry", "1 running, 1199 waiting"),
    ] {
        browser.click("button", label);
        laptop.wait_until(&format!("mesos status fit | grep '{effect}'"));
        browser.wait_for_text(effect);
    }
}

fn of_a_volume(browser: &mut Browser, laptop: &Machine) {
    laptop.run(&deploy_site("db", "volumes: [{path: data, size: 10MB}]"));
    browser.open(&format!("{ADDRESS}/services/ui/shop"));
    browser.wait_until("document.querySelector('#volumes .in_use')");
    browser.check_looks("ui-group-with-volume");
    laptop.run("mesos scale db 0");
    browser.click("#volumes button", "Destroy");
    laptop.wait_until("! mesos status db | grep VOLUME");
}
