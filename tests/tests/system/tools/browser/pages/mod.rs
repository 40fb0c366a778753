//! Tests the web pages in a real browser, directly and behind a reverse proxy.

mod nginx;
mod proxy;
mod teams;
mod tour;

use std::net::SocketAddr;
use std::process::Command;

use serde_json::Value;
use tests::browser::Browser;
use tests::http;
use tests::process::{Process, program};

/// A running task named `<b>web` that has written some output, with the paths of its pages.
struct Task {
    execute: Process,
    page: String,
    framework_page: String,
    agent_page: String,
}

impl Task {
    fn start(master: SocketAddr) -> Self {
        let mut command = Command::new(program("mesos-execute"));
        command.arg(format!("--master={master}")).args([
            "--name=<b>web",
            "--command=echo output of the task; exec sleep 600",
        ]);
        let execute = Process::start(&mut command);
        execute.wait_for_line("TASK_RUNNING");
        let state: Value = http::get(master, "/state").json();
        let framework = state["frameworks"][0]["id"].as_str().unwrap();
        let agent = state["slaves"][0]["id"].as_str().unwrap();
        Self {
            execute,
            page: format!("task/{framework}/%3Cb%3Eweb"),
            framework_page: format!("framework/{framework}"),
            agent_page: format!("agent/{agent}"),
        }
    }
}

/// Opens the shell on a task's page, enters a command, and waits for its output.
fn run_in_shell(browser: &mut Browser, command: &str, output: &str) {
    browser.click("button", "Open a shell");
    browser.wait_until("!document.querySelector('#shell input').disabled");
    browser.eval(&format!(
        "document.querySelector('#shell input').value = {};
         document.querySelector('#shell form').requestSubmit()",
        Value::from(command)
    ));
    browser.wait_for_text(output);
}
