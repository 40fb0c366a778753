//! Pages and APIs behind nginx.

use std::process::Command;

use regex::Regex;
use serde_json::{Value, json};
use tests::Part;
use tests::browser::{Browser, PROXY_HOST};
use tests::cluster::{Cluster, address};
use tests::masters::Masters;
use tests::process::Process;
use tests::zookeeper::ZooKeeperServer;

use super::nginx::Nginx;
use super::{Task, run_in_shell};

fn require_tools() {
    Nginx::require_installed();
    Part::Browser.require_file("chromium");
}

fn curl(nginx: &Nginx, url: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--insecure", "--no-buffer", "--compressed"])
        .args(["--noproxy", "*", "--resolve"])
        .arg(format!("{PROXY_HOST}:{}:127.0.0.1", nginx.port))
        .arg(url);
    curl
}

/// Returns the status and the body of a response.
fn fetch(curl: &mut Command) -> (u16, String) {
    let output = curl.args(["--write-out", "\n%{http_code}"]).output();
    let output = String::from_utf8(output.unwrap().stdout).unwrap();
    let (body, status) = output.rsplit_once('\n').unwrap();
    (status.parse().unwrap(), body.to_owned())
}

fn post(nginx: &Nginx, url: &str, call: &Value) -> Command {
    let mut curl = curl(nginx, url);
    curl.args(["--header", "Content-Type: application/json", "--data"])
        .arg(call.to_string());
    curl
}

/// Asserts that all links and files of a page are served. `curl` removes `..` as browsers do.
fn assert_links_work(nginx: &Nginx, url: &str) {
    let (status, page) = fetch(&mut curl(nginx, url));
    assert_eq!(status, 200, "{url}: {page}");
    let (folder, _) = url.rsplit_once('/').unwrap();
    let links = Regex::new(r#"(?:href|src|action)="([^"]*)""#).unwrap();
    assert!(links.find_iter(&page).count() > 10, "{page}");
    for link in links.captures_iter(&page) {
        assert!(link[1].starts_with('.'), "{url}: {}", &link[0]);
        let (status, _) = fetch(&mut curl(nginx, &format!("{folder}/{}", &link[1])));
        assert_eq!(status, 200, "{url}: {}", &link[0]);
    }
}

/// Asserts that a framework receives its first event, which is too small to fill a proxy's buffer.
fn assert_events_arrive(nginx: &Nginx, root: &str) {
    let info = json!({"user": "root", "name": "proxied"});
    let call = json!({"type": "SUBSCRIBE", "subscribe": {"framework_info": info}});
    let mut subscribe = post(nginx, &format!("{root}api/v1/scheduler"), &call);
    Process::start(&mut subscribe).wait_for_line("SUBSCRIBED");
}

#[test]
fn pages_work_below_a_path_with_the_defaults_of_nginx() {
    require_tools();
    let mut cluster = Cluster::master(&[&format!("--allowed_hosts={PROXY_HOST}")]);
    cluster.add_agent(&["--resources=cpus:1;mem:512"]);
    let task = Task::start(cluster.address);
    let master = cluster.address;
    let nginx = Nginx::start(&format!(
        "server {{
            listen @LISTEN@;
            location /site/mesos/ {{ proxy_pass http://{master}/; }}
            location /bare {{
                proxy_pass http://{master}/;
                proxy_set_header X-Forwarded-Prefix /bare;
            }}
            location / {{ return 404; }}
        }}"
    ));
    let proxy = format!("http://{PROXY_HOST}:{}", nginx.port);
    let root = format!("{proxy}/site/mesos/");
    for page in [
        "",
        "master/",
        "ui/tasks",
        &task.page,
        &task.framework_page,
        &task.agent_page,
    ] {
        assert_links_work(&nginx, &format!("{root}{page}"));
    }
    let mut browser = Browser::start();
    browser.open(&format!("{root}{}", task.framework_page));
    browser.wait_for_text("no: ");
    browser.click("#tasks a", "<b>web");
    browser.wait_for_text("output of the task");
    browser
        .wait_until("document.querySelector('.graph svg') && document.querySelector('#files a')");
    let page = browser.html();
    for part in [&format!("{root}master/files/download?"), ">live</span>"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    run_in_shell(&mut browser, "echo $((6 * 7)) by proxy", "42 by proxy");
    let (_, page) = fetch(&mut curl(&nginx, &format!("{proxy}/bare")));
    assert!(page.contains(r#""/bare/assets/style.css""#), "{page}");
    let (_, state) = fetch(&mut curl(&nginx, &format!("{root}state")));
    let state: Value = serde_json::from_str(&state).unwrap();
    assert_eq!(state["activated_slaves"], 1.0);

    assert_events_arrive(&nginx, &root);
    browser.click("button", "Kill");
    task.execute.wait_for_line("TASK_KILLED");
}

#[test]
fn refusals_name_the_flag_that_admits_a_proxy() {
    require_tools();
    let allowed = format!("--allowed_hosts=other.example.com,{PROXY_HOST}");
    let (mut closed, mut open) = (Cluster::master(&[]), Cluster::master(&[&allowed]));
    for (daemon, expected) in [
        (closed.add_agent(&[]), 403),
        (closed.address, 403),
        (open.add_agent(&[&allowed]), 200),
        (open.address, 200),
    ] {
        let nginx = Nginx::start(&format!(
            "server {{
                listen @LISTEN@;
                location /host/ {{ proxy_pass http://{daemon}/; proxy_set_header Host $host; }}
                location /default/ {{ proxy_pass http://{daemon}/; }}
            }}"
        ));
        let proxy = format!("http://{PROXY_HOST}:{}", nginx.port);
        for path in ["host", "default"] {
            let call = |origin: &str| {
                let url = format!("{proxy}/{path}/api/v1");
                let mut call = post(&nginx, &url, &json!({"type": "GET_HEALTH"}));
                fetch(call.arg("--header").arg(format!("Origin: {origin}")))
            };
            let (status, text) = call(&proxy);
            assert_eq!(status, expected, "{path}: {text}");
            assert_eq!(text.contains("--allowed_hosts"), status == 403, "{text}");
            assert_eq!(call("http://elsewhere.example.com").0, 403);
        }
        let (status, text) = fetch(&mut curl(&nginx, &format!("{proxy}/host/help")));
        assert_eq!(status, expected, "{text}");
    }
}

#[test]
fn the_documented_configuration_and_open_pages_follow_the_leader() {
    require_tools();
    let zookeeper = ZooKeeperServer::start();
    let mut masters = Masters::new(&zookeeper.url("/mesos"));
    masters.flags = vec![
        "--hostname=127.0.0.1".to_owned(),
        format!("--allowed_hosts={PROXY_HOST}"),
    ];
    masters.start(2);
    let _agent = masters.add_agent();
    let task = Task::start(address(&masters.processes[0]));
    let follower = address(&masters.processes[1]).to_string();

    let documented = include_str!("../../../../../../docs/apache/operating.md");
    let (_, documented) = documented.split_once("```nginx").unwrap();
    let (documented, _) = documented.split_once("```").unwrap();
    let servers = Regex::new(r"10\.0\.0\.\d:5050").unwrap();
    let configuration = servers
        .replace_all(documented, &follower)
        .replace("listen 443", "listen @LISTEN@")
        .replace("/etc/nginx/", "")
        .replace("resolver 10.0.0.53;", "");
    let nginx = Nginx::start(&configuration);
    let root = format!("https://{PROXY_HOST}:{}/mesos/", nginx.port);
    assert_links_work(&nginx, &root);
    assert_events_arrive(&nginx, &root);
    let mut browser = Browser::start();
    browser.open(&format!("{root}{}", task.page));
    browser.wait_for_text("output of the task");
    browser.click("button", "Kill");
    task.execute.wait_for_line("TASK_KILLED");

    // Without a proxy, the page finds the next leader by itself.
    let former = address(&masters.processes[0]);
    browser.open(&format!("http://{former}/ui/agents?sort=mem"));
    browser.wait_until("performance.getEntriesByName(location.origin + '/ui/masters').length");
    masters.replace_leader();
    browser.wait_until(&format!(
        "location.href == 'http://{follower}/ui/agents?sort=mem'"
    ));
    browser.wait_until("document.querySelector('.state.active')");
}
