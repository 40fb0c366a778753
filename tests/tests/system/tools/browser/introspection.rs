//! The page of actors in a browser.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use tests::browser::Browser;
use tests::cluster::Cluster;
use tests::http;
use tests::scheduler::{Scheduler, framework_info};

use crate::loopback::introspection::launch_slowly;

/// A name that would become an element if a page took it for markup.
const MARKUP: &str = "<img src=x>";

fn respond(server: &TcpListener) {
    let (mut socket, _) = server.accept().unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        socket.read_exact(&mut byte).unwrap();
        head.extend(byte);
    }
    let response = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nConnection: close\r\n\r\nx";
    socket.write_all(response).unwrap();
}

#[test]
fn the_page_shows_the_actor_that_holds_up_a_launch() {
    let mut browser = Browser::start();
    let cluster = Cluster::start();
    let (master, agent) = (cluster.address, cluster.agents[0].1);
    let sender = format!("{MARKUP}{}@127.0.0.1:{}", "x".repeat(200), master.port());
    let headers = [("Libprocess-From", sender.as_str())];
    http::call(master, "POST", "/master/Unknown", &headers, b"");

    browser.open(&format!("http://{master}/__actors__"));
    browser.click("button", "Trace the next launch");
    browser.wait_for_text("Recording");
    let mut scheduler = Scheduler::subscribe(master, &framework_info("test"));
    let server = launch_slowly(&mut scheduler, MARKUP);
    browser.wait_for_text("not finished");

    browser.click("#waterfall a", &agent.to_string());
    browser.wait_for_text("slave(1) has been waiting for \"launch container\"");
    browser.click(".opener", "slave(1)");
    browser.wait_until("document.querySelector('.details [title$=RunTaskMessage]')");
    browser.check_looks("actors-of-an-agent");

    respond(&server);
    scheduler.wait_for_state(MARKUP, "TASK_RUNNING");
    browser.open(&format!("http://{master}/__actors__/"));
    browser.wait_for_text("UPDATE TASK_RUNNING → scheduler");
    browser.wait_for_text(&format!("Launch of {MARKUP}"));
    browser.wait_for_text("launch container: fetch");
    browser.wait_for_text("the actor does not take this message");
    let picture = browser.eval("document.querySelector('#flows svg').textContent");
    for flow in [
        "schedulers → master",
        "master → hierarchical-allocator",
        "master → slave",
    ] {
        assert!(
            picture.as_str().unwrap().contains(flow),
            "{flow}: {picture}"
        );
    }
    assert_eq!(browser.eval("document.images.length"), 0);
    let saved = "fetch(document.getElementById('save-otlp').href).then((it) => it.json())";
    assert!(browser.eval(saved)["resourceSpans"].is_array());
    browser.wait_until("document.querySelector('#flows table').textContent.includes('AddAgent')");
    browser.check_looks("actors-of-a-master");

    let task = "%3Cimg%20src%3Dx%3E";
    browser.open(&format!(
        "http://{master}/task/{}/{task}",
        scheduler.framework
    ));
    browser.wait_for_text("task-executor(1) waits for: subscribe");
    browser.wait_for_text("Its messages: Acknowledged");
    browser.check_looks("executor-of-a-task");
}
