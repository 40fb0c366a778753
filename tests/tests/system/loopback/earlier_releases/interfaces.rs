//! The flags, routes and metrics of the releases.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::time::Instant;

use tests::cluster::{Cluster, address, endpoints};
use tests::http;
use tests::process::{EVENT_TIMEOUT, Process, program};
use tests::scheduler::{Scheduler, framework_info};

use super::lines_of_releases;

/// Asserts that each line of a fixture passes a check.
fn assert_all(name: &str, mut is_present: impl FnMut(&str) -> bool) {
    let mut missing = lines_of_releases(name);
    missing.retain(|line| !is_present(line));
    assert!(missing.is_empty(), "missing from {name}: {missing:#?}");
}

/// Returns the flags in the help of a command, such as `mesos registry show`.
fn flags(command: &str) -> BTreeSet<String> {
    let mut words = command.split(' ');
    let mut help = Command::new(program(words.next().unwrap()));
    let mut help = Process::start(help.args(words).arg("--help"));
    help.wait();
    let flag = regex::Regex::new(r"(?m)^ {2,6}(?:-\w, )?--(?:\[no-\])?([\w-]+)").unwrap();
    let help = help.printed();
    flag.captures_iter(&help)
        .map(|it| it[1].to_owned())
        .collect()
}

/// Returns whether a program knows a flag that its help omits. It names the first unknown flag, or all,
/// when it refuses to start.
fn accepts(command: &str, flag: &str) -> bool {
    let mut words = command.split(' ');
    let mut command = Command::new(program(words.next().unwrap()));
    command
        .args(words)
        .args([&format!("--{flag}=x"), "--no_such_flag"]);
    let mut refusal = Process::start(&mut command);
    refusal.wait();
    let is_unknown = |flag: &str| {
        let sentences = [
            format!("unknown flag '{flag}'"),
            format!("no flag --{}", flag.replace('_', "-")),
            format!("unexpected argument '--{flag}'"),
        ];
        sentences.iter().any(|it| refusal.printed().contains(it))
    };
    let is_switch = refusal.printed().contains("unexpected value 'x'");
    is_switch || is_unknown("no_such_flag") && !is_unknown(flag)
}

#[test]
fn their_flags_are_still_there() {
    let mut known = BTreeMap::new();
    assert_all("flags.txt", |line| {
        let (command, flag) = line.split_once(" --").unwrap();
        let known = known.entry(command.to_owned());
        known.or_insert_with(|| flags(command)).contains(flag) || accepts(command, flag)
    });
}

#[test]
fn their_routes_and_metrics_are_still_there() {
    let cluster = Cluster::start();
    // Some metrics exist only for a framework and its role.
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("name"));
    scheduler.offer();
    let mut command = Command::new(program("mesos-scheduler"));
    command
        .args(["--ip=127.0.0.1", "--port=0"])
        .arg(format!("--master={}", cluster.address));
    let work_dir = cluster.folder.path().join("scheduler");
    let process = Process::start(command.arg(format!("--work_dir={}", work_dir.display())));
    process.wait_for_line("subscribed");
    // The allocator updates its metrics at intervals. A timer has statistics from its second run on,
    // which the second framework causes.
    let deadline = Instant::now() + EVENT_TIMEOUT;
    for name in ["roles/*/shares/dominant", "allocation_run_latency_ms/count"] {
        while cluster.get("/metrics/snapshot")[format!("allocator/mesos/{name}")].is_null() {
            assert!(Instant::now() < deadline, "the allocator has no {name}");
        }
    }
    let daemons = [
        ("master", cluster.address),
        ("agent", cluster.agents[0].1),
        ("scheduler", address(&process)),
    ];
    for (daemon, address) in daemons {
        let routes = endpoints(address, &[]);
        assert_all(&format!("{daemon}-routes.txt"), |route| {
            routes.iter().any(|it| it == route)
        });
        let metrics = http::get(address, "/metrics/snapshot").json();
        assert_all(&format!("{daemon}-metrics.txt"), |name| {
            metrics[name].is_number()
        });
    }
    let metrics = cluster.get("/metrics/snapshot");
    let prefix = format!("master/frameworks/name/{}", scheduler.framework);
    assert_all("framework-metrics.txt", |name| {
        metrics[format!("{prefix}/{name}")].is_number()
    });
}
