//! Goes through all pages in one browser, as a new user would.

use serde_json::{Value, json};
use tests::browser::Browser;
use tests::cluster::Cluster;
use tests::http;
use tests::scheduler::{Scheduler, command_task, framework_info};

use super::{run_in_shell, teams};

/// Holds 60 MB, and writes colours, markup, a progress bar and a folder.
const HUNGRY: &str = r#"mkdir -p a/b; echo 1 > 'a/b/<i>.txt'
printf '\033[31mred\033[0m <img src=x> \033]0;title\007plain\n10%%\r99%%\n'
text=$(head -c 60000000 /dev/zero | tr '\0' x); sleep 600"#;

/// A script that returns the names of the tasks in the first table, without their markup and padding.
const LISTED: &str = r#"[...document.querySelector('table').querySelectorAll('a[href*="task/"]')]
    .map((link) => link.textContent.replace(/<b>|W+/g, '')).join()"#;

/// Returns a name with markup that is wider than any window.
fn long(name: &str) -> String {
    format!("<b>{name}{}", "W".repeat(200))
}

/// Launches tasks on the agent of a host, and waits until each has the given state.
fn launch(scheduler: &mut Scheduler, host: &str, tasks: &[(&str, &str, &str)]) {
    let is_there = |offer: &&Value| offer["hostname"] == host;
    let find = |event: &Value| {
        event["offers"]["offers"]
            .as_array()?
            .iter()
            .find(is_there)
            .cloned()
    };
    let offer = find(&scheduler.wait_for("OFFERS", |event| find(event).is_some())).unwrap();
    let infos = tasks.iter().map(|(id, command, _)| {
        let mut task = command_task(id, &offer, command);
        task["name"] = long(id).into();
        task["resources"][1]["scalar"]["value"] = 512.into();
        task
    });
    scheduler.launch(&offer, &Vec::from_iter(infos), 3600.0);
    for (id, _, state) in tasks {
        scheduler.wait_for_state(id, state);
    }
}

#[test]
fn a_new_user_finds_the_way_through_all_pages() {
    let mut browser = Browser::start();
    let mut cluster = Cluster::master(&[
        "--agent_ping_timeout=3secs",
        "--max_agent_ping_timeouts=3",
        &format!("--cluster={}", long("cluster")),
    ]);
    let mut info = framework_info(&long("framework"));
    info["checkpoint"] = true.into();
    let mut scheduler = Scheduler::subscribe(cluster.address, &info);
    let resources = "--resources=cpus:4;mem:4096;disk:4096";
    cluster.add_agent(&["--hostname=node2", resources]);
    launch(
        &mut scheduler,
        "node2",
        &[("stranded", "sleep 600", "TASK_RUNNING")],
    );
    cluster.agents[0].0.kill();
    let attributes = format!("--attributes=rack:{}", "W".repeat(200));
    let agent = cluster.add_agent(&["--hostname=node1", resources, &attributes]);
    let tasks = [
        ("idle", "sleep 600", "TASK_RUNNING"),
        ("hungry", HUNGRY, "TASK_RUNNING"),
        ("broken", "echo the cause >&2; exit 1", "TASK_FAILED"),
    ];
    launch(&mut scheduler, "node1", &tasks);
    let home = format!("http://{}/", cluster.address);

    browser.open(&home);
    browser.wait_until(&format!("{LISTED}.startsWith('hungry,idle')"));
    browser.check_looks("overview");
    browser.click("#tasks a", "hungry");
    check_task(&mut browser);
    check_usage_endpoints(&cluster, &scheduler.framework);

    browser.open(&home);
    check_tables(&mut browser);
    browser.open(&home);
    check_missing_agent(&mut browser);

    browser.open(&format!("http://{agent}/?state=running&sort=mem"));
    browser.wait_until(&format!("{LISTED} == 'hungry,idle'"));
    browser.wait_until("document.querySelectorAll('.graph svg').length == 3");
    browser.check_looks("machine");

    browser.open(&format!("{home}task/{}/later", scheduler.framework));
    browser.wait_for_text("Unknown task");
    browser.check_looks("unknown");
    browser.open(&format!("{home}framework/{}", scheduler.framework));
    browser.wait_until("document.querySelector('#explain td')");
    browser.check_looks("framework");
    browser.click("button", "Tear down");
    browser.wait_until("document.querySelector('dd .state.completed')");
    teams::check(&mut browser, &cluster);
}

fn check_task(browser: &mut Browser) {
    for text in [
        "red <img src=x> plain\n99%",
        "mkdir -p a/b",
        "512 MB requested",
        "It runs.",
    ] {
        browser.wait_for_text(text);
    }
    let colours = "[...output.children].slice(0, 2).map((it) => it.style.color)";
    assert_eq!(browser.eval(colours), json!(["var(--ansi-1)", ""]));
    assert_eq!(
        browser.eval("document.querySelector('main img, h1 b')"),
        Value::Null
    );

    browser.click("#files a", "a/");
    browser.click("#files a", "b/");
    browser.wait_until("files.querySelector('a').textContent == '<i>.txt'");
    let download = "fetch(files.querySelector('a').href).then((it) => it.text())";
    assert_eq!(browser.eval(download), "1\n");
    browser.click("#folder a", "sandbox");
    browser.wait_until("files.innerText.includes('stderr')");

    run_in_shell(browser, "cd a; echo in ${PWD##*/}; sleep 600", "in a\n");
    browser.click("#shell button", "Ctrl-C");
    browser.wait_for_text("^C");
    run_in_shell(browser, "ls b", "<i>.txt");
    browser.check_looks("task");
    run_in_shell(browser, "exit", "The shell has ended.");
}

fn check_usage_endpoints(cluster: &Cluster, framework: &str) {
    let top = cluster.get("/master/usage?limit=1");
    let (task, agent) = (&top["tasks"][0], &top["agents"][0]);
    assert_eq!(
        (&task["task_id"], &task["hostname"]),
        (&json!("hungry"), &json!("node1"))
    );
    assert_eq!(task["requested"]["mem_bytes"], 512 << 20);
    assert_eq!(
        (
            top["tasks"].as_array().unwrap().len(),
            &top["agents_reporting"]
        ),
        (1, &json!(1))
    );
    assert!(agent["used"]["mem_bytes"].as_u64() > task["used"]["mem_bytes"].as_u64());
    let history = cluster.get(&format!(
        "/master/usage/history?framework_id={framework}&task_id=hungry"
    ));
    assert!(history["samples"][0]["mem_bytes"].is_u64(), "{history}");
    for (path, status) in [
        ("usage?sort=size", 400),
        ("usage?limit=1001", 400),
        ("usage/history", 400),
        ("usage/history?agent_id=none", 404),
        ("shell", 405),
    ] {
        let answer = http::get(cluster.address, &format!("/master/{path}"));
        assert_eq!(answer.status, status, "{path}: {}", answer.text());
    }
}

fn check_tables(browser: &mut Browser) {
    let expect = |browser: &mut Browser, names: &str| {
        browser.wait_until(&format!("{LISTED} == '{names}'"));
    };
    browser.click(".counts a", "failed");
    expect(browser, "broken");
    browser.click(".filters a", "all");
    browser.wait_until("location.search == '?state=all'");
    browser.click("th a", "Task");
    expect(browser, "broken,hungry,idle,stranded");
    browser.click("th a", "Task");
    expect(browser, "stranded,idle,hungry,broken");
    browser.check_looks("tasks");
    browser.click("td a", "broken");
    browser.wait_until("output.innerText.includes('the cause')");
    browser.eval("document.querySelector('[name=q]').value = 'IDLE'; document.forms[0].submit()");
    expect(browser, "idle");
    browser.click("nav a", "Frameworks");
    browser.wait_until("document.title == 'Frameworks' && document.querySelector('td')");
    browser.check_looks("frameworks");
    browser.click("nav a", "Agents");
    browser.click("td.name a", "node1");
    browser.wait_until("document.querySelectorAll('.graph svg').length == 3");
    browser.check_looks("agent");
}

fn check_missing_agent(browser: &mut Browser) {
    browser.click(".counts a.bad", "missing 1");
    browser.wait_until("document.title == 'Agents'");
    browser.wait_for_text("health check timed out");
    assert!(!browser.text().contains("node1"));
    browser.check_looks("agents");
    browser.click("td a", "node2");
    browser.wait_until(&format!("{LISTED} == 'stranded'"));
    browser.wait_until("document.querySelector('#tasks .state.unreachable')");
    browser.wait_for_text("health check timed out");
    browser.check_looks("missing-agent");
}
