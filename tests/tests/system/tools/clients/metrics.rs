//! `/metrics`, and the alert rules and the dashboard that use it.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use regex::Regex;
use serde_json::{Value, json};
use tests::cluster::{Cluster, address};
use tests::encryption::{self, Certificates};
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program};
use tests::scheduler::{Scheduler, command_task};
use tests::{Part, http};

use crate::loopback::monitoring::metrics::repository;

fn read(file: &str) -> String {
    fs::read_to_string(repository().join(file)).unwrap()
}

/// Runs `promtool` beside the alert rules, and asserts that it succeeds.
#[track_caller]
fn promtool(arguments: &[&str], input: &str) {
    let path = repository().join("target/clients/bin/promtool");
    Part::Clients.require_file(&path);
    let mut child = Command::new(path)
        .args(arguments)
        .current_dir(repository().join("packaging/monitoring"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let written = child.stdin.take().unwrap().write_all(input.as_bytes());
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "promtool {arguments:?}: {text}");
    written.unwrap();
}

/// Waits until a daemon's metrics contain each of `wanted`, checks their form, and returns them.
#[track_caller]
fn scrape(daemon: SocketAddr, wanted: &[&str]) -> String {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    let text = loop {
        let text = http::get(daemon, "/metrics").text();
        match wanted.iter().find(|line| !text.contains(**line)) {
            Some(line) => assert!(may_retry(deadline), "no {line} in\n{text}"),
            None => break text,
        }
    };
    let mut series = BTreeSet::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        assert!(line.starts_with("mesos_"), "{line}");
        assert!(!line.starts_with("mesos_undescribed"), "{line}");
        assert!(series.insert(line.rsplit_once(' ').unwrap().0), "{line}");
    }
    promtool(&["check", "metrics"], &text);
    text
}

/// Returns the metrics of a master that has a framework, roles and quota, and those of its agent.
fn scrape_busy_cluster(cluster: &Cluster) -> String {
    let limits = json!({"mem": {"value": 1024}, "cpus": {"value": 2}});
    let quotas = ["a-b", "a/b"].map(|role| json!({"role": role, "limits": limits}));
    let call = json!({"type": "UPDATE_QUOTA", "update_quota": {"quota_configs": quotas}});
    assert_eq!(http::post(cluster.address, "/api/v1", &call).status, 200);
    let info = json!({"user": tests::user(), "name": "my \"app\"/ü", "roles": ["a/b"],
        "capabilities": [{"type": "MULTI_ROLE"}]});
    let mut framework = Scheduler::subscribe(cluster.address, &info);
    let offer = framework.offer();
    let tasks = [("stays", "sleep 600"), ("fails", "false")];
    let tasks = tasks.map(|(id, command)| command_task(id, &offer, command));
    framework.launch(&offer, &tasks, 0.0);
    framework.wait_for_state("fails", "TASK_FAILED");
    let id = &framework.framework;
    let labels = format!(r#"framework="my \"app\"/ü",framework_id="{id}""#);
    let master = [
        &format!("mesos_framework_tasks{{{labels},state=\"running\"}} 1\n"),
        &format!("mesos_framework_tasks_ended_total{{{labels},state=\"failed\"}} 1\n"),
        "# TYPE mesos_master_tasks_ended_total counter\n",
        "mesos_role_quota_limit{resource=\"mem\",role=\"a-b\"} 1073741824\n",
        "mesos_role_quota_limit{resource=\"cpus\",role=\"a/b\"} 2\n",
        "mesos_role_dominant_share{role=\"a/b\"}",
        "# TYPE mesos_allocator_run_duration_seconds histogram\n",
        "mesos_system_disk_free_bytes",
    ];
    let agent = [
        "mesos_agent_resources{resource=\"mem\",revocable=\"false\"} 4294967296\n",
        "mesos_agent_tasks_ended_total{state=\"failed\"} 1\n",
        "mesos_system_disk_free_bytes",
    ];
    let text = scrape(cluster.address, &master) + &scrape(cluster.agents[0].1, &agent);
    framework.teardown();
    text
}

/// Returns the metrics of a master with a certificate and ACLs, whose ZooKeeper doesn't respond.
fn scrape_waiting_master(folder: &Path) -> String {
    let certificates = Certificates::create();
    let zookeeper = TcpListener::bind("127.0.0.1:0").unwrap();
    let (acls, work_dir) = (folder.join("acls.json"), folder.join("waiting"));
    fs::write(&acls, "{}").unwrap();
    let settings = certificates.settings(&["SUPPORT_DOWNGRADE=true"]);
    let master = Process::start(
        encryption::command(&settings, "mesos-master")
            .args(["--ip=127.0.0.1", "--port=0", "--quorum=1"])
            .arg(format!("--zk=zk://{}/m", zookeeper.local_addr().unwrap()))
            .arg(format!("--acls=file://{}", acls.display()))
            .arg(format!("--work_dir={}", work_dir.display())),
    );
    let wanted = [
        "mesos_master_zookeeper_connected 0\n",
        "mesos_daemon_file_damaged{file=\"acls\"} 0\n",
    ];
    scrape(address(&master), &wanted)
}

#[test]
fn daemons_serve_all_that_alerts_dashboard_and_docs_use() {
    let cluster = Cluster::start();
    let folder = cluster.folder.path();
    let mut served = scrape_busy_cluster(&cluster) + &scrape_waiting_master(folder);
    let scheduler = Process::start(
        Command::new(program("mesos-scheduler"))
            .args(["--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=0"])
            .arg(format!("--master={}", cluster.address))
            .arg(format!("--work_dir={}", folder.join("scheduler").display())),
    );
    served += &scrape(address(&scheduler), &["mesos_scheduler_subscribed 1\n"]);
    let workloads = json!([
        {"service": "a/b", "command": "sleep 600", "instances": 0},
        {"job": "a/c #1", "command": "true", "schedule": "0 0 1 1 *"},
    ]);
    let deployed = http::post(address(&scheduler), "/v1/workloads", &workloads);
    assert_eq!(deployed.status, 200, "{}", deployed.text());
    let of_workloads = [
        "mesos_scheduler_service_instances_wanted{name=\"a/b\"} 0\n",
        "mesos_scheduler_job_last_success_timestamp_seconds{name=\"a/c #1\"} 0\n",
    ];
    served += &scrape(address(&scheduler), &of_workloads);
    assert_eq!(http::get(cluster.address, "/metrics/other").status, 404);

    let name = Regex::new(r"\bmesos_[a-z_]*[a-z]\b").unwrap();
    let served: BTreeSet<_> = name.find_iter(&served).map(|it| it.as_str()).collect();
    for file in [
        "packaging/monitoring/alerts.yml",
        "packaging/monitoring/dashboard.json",
        "docs/operate/monitoring.md",
    ] {
        let text = read(file);
        let mut used: BTreeSet<_> = name.find_iter(&text).map(|it| it.as_str()).collect();
        // Only a cluster from `mesos init` has this daemon, so `three_servers.rs` and `outages.rs` check its metrics.
        used.remove("mesos_membership_machine_lagging");
        used.remove("mesos_membership_backup_failed");
        assert!(!used.is_empty(), "{file}");
        assert_eq!(&used - &served, BTreeSet::new(), "{file}");
    }
}

#[test]
fn an_agent_reports_the_fullest_cache_of_the_fetcher() {
    let mut cluster = Cluster::master(&[]);
    let cache = cluster.folder.path().join("cache");
    for (user, file, bytes) in [("0", "a", 300), ("0", "b", 400), ("1000", "a", 500)] {
        fs::create_dir_all(cache.join(user)).unwrap();
        fs::write(cache.join(user).join(file), vec![0; bytes]).unwrap();
    }
    let folder = format!("--fetcher_cache_dir={}", cache.display());
    cluster.add_agent(&[&folder, "--fetcher_cache_size=1KB"]);
    let agent = cluster.agents[0].1;
    scrape(agent, &["mesos_agent_fetcher_cache_used_bytes 700\n"]);
    let metrics = http::get(agent, "/metrics/snapshot").json();
    assert_eq!(
        metrics["containerizer/fetcher/cache_size_used_bytes"],
        700.0
    );
    assert_eq!(
        metrics["containerizer/fetcher/cache_size_total_bytes"],
        1024.0
    );
}

#[test]
fn alert_rules_pass_their_tests_and_queries_are_valid() {
    let cases = read("packaging/monitoring/alerts.test.yml");
    for line in read("packaging/monitoring/alerts.yml").lines() {
        if let Some((_, name)) = line.split_once("- alert: ") {
            assert!(cases.contains(&format!("alertname: {name}\n")), "{name}");
        }
    }
    promtool(&["test", "rules", "alerts.test.yml"], "");
    promtool(&["check", "config", "prometheus.yml"], "");

    let dashboard = read("packaging/monitoring/dashboard.json").replace("$__rate_interval", "1m");
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|it| it["targets"].as_array()).flatten();
    let rules = targets.enumerate();
    let rules = rules.map(|(n, it)| json!({"record": format!("query{n}"), "expr": it["expr"]}));
    let rules = json!({"groups": [{"name": "dashboard", "rules": Vec::from_iter(rules)}]});
    promtool(&["check", "rules", "/dev/stdin"], &rules.to_string());
}

/// Runs `promtool`'s unit tests on a cluster whose daemons all stop responding after ten minutes.
fn test_dead_cluster(expressions: &[Value]) {
    let rules = repository().join("packaging/monitoring/alerts.yml");
    let mut series = Vec::new();
    for (job, metric) in [
        ("master", "master_elected"),
        ("agent", "agent_registered"),
        ("scheduler", "scheduler_subscribed"),
    ] {
        let labels = format!(r#"{{job="mesos-{job}", instance="{job}"}}"#);
        series.push(json!({"series": format!("up{labels}"), "values": "1x10 0x50"}));
        series.push(json!({"series": format!("mesos_{metric}{labels}"), "values": "1x10 stale"}));
    }
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": expressions});
    let file = json!({"rule_files": [rules], "tests": [test]});
    promtool(&["test", "rules", "/dev/stdin"], &file.to_string());
}

#[test]
fn dead_daemons_raise_critical_alerts_and_show_on_the_dashboard() {
    let expect = |query: &str, time: &str, value: Option<u32>| {
        let samples = Vec::from_iter(value.map(|it| json!({"labels": "{}", "value": it})));
        json!({"expr": query, "eval_time": time, "exp_samples": samples})
    };
    let mut expressions = vec![
        expect("count(ALERTS)", "9m", None),
        expect("count(ALERTS)", "50m", Some(5)),
    ];
    for (alert, count) in [
        ("DaemonDown", 3),
        ("NoLeader", 1),
        ("SchedulerNotSubscribed", 1),
    ] {
        let query = format!(r#"count(ALERTS{{alertname="Mesos{alert}", alertstate="firing"}})"#);
        expressions.push(expect(&query, "50m", Some(count)));
    }
    let dashboard = read("packaging/monitoring/dashboard.json");
    let dashboard = dashboard
        .replace("$__rate_interval", "1m")
        .replace("$cluster", ".*");
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    for panel in dashboard["panels"].as_array().unwrap() {
        let title = panel["title"].as_str().unwrap();
        for target in panel["targets"].as_array().into_iter().flatten() {
            let query = target["expr"].as_str().unwrap();
            // Other panels must have no value: a zero would look like good news.
            let values = match title {
                "Leading masters" => Some((1, 0)),
                "Daemons down" => Some((0, 3)),
                _ => None,
            };
            expressions.extend(values.map(|it| expect(query, "9m", Some(it.0))));
            expressions.push(expect(query, "50m", values.map(|it| it.1)));
        }
        if panel["type"] == "stat" {
            // Otherwise Grafana shows the last value before the failure.
            assert_eq!(panel["targets"][0]["instant"], true, "{title}");
            assert_eq!(
                panel["fieldConfig"]["defaults"]["noValue"], "unknown",
                "{title}"
            );
        }
    }
    test_dead_cluster(&expressions);
}
