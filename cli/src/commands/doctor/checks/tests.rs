use std::time::Duration;

use serde_json::{Value, json};

use super::super::probe::Answer;
use super::*;

fn daemon(kind: Kind, hostname: &str, ip: &str, mut metrics: Value) -> Daemon {
    let all = metrics.as_object_mut().unwrap();
    all.entry("daemon/open_to_all").or_insert(json!(0));
    Daemon {
        kind,
        hostname: hostname.to_owned(),
        address: format!("{ip}:5051"),
        version: "1.12.0".to_owned(),
        answer: Ok(Answer {
            clock: Some((-1.0, 0.5)),
            metrics: serde_json::from_value(metrics).unwrap(),
            ..Answer::default()
        }),
    }
}

fn agent(metrics: Value) -> Daemon {
    daemon(Kind::Agent, "node1", "192.0.2.2", metrics)
}

fn cluster(agents: Vec<Daemon>) -> Facts {
    let master = daemon(Kind::Leader, "head", "192.0.2.1", json!({}));
    Facts {
        agents: agents.len(),
        daemons: [vec![master], agents].concat(),
        ..Facts::default()
    }
}

/// Returns a line for each finding that is not `Ok`, and checks that it has advice.
fn faults(facts: &Facts) -> String {
    let findings = all(facts).into_iter().filter(|it| it.level != Level::Ok);
    let lines = findings.map(|it| {
        assert!(!it.advice.is_empty(), "{it:?}");
        format!("{:?} {}", it.level, it.text)
    });
    Vec::from_iter(lines).join("\n")
}

#[test]
fn an_agent_that_an_earlier_master_has_lost_is_probed_or_gets_advice() {
    use crate::commands::doctor::suspects;
    use crate::roster::Views;

    let master = "c40cc11e-271d-4a07-9943-6cabdf3aa3ff";
    for (suffix, state, probed, advice) in [
        ("192.0.2.5-S4", "unreachable", "192.0.2.5:5051", SEE_OUTAGES),
        ("192.0.2.5-S4", "gone", "", ""),
        ("S4", "unreachable", "", "mesos drain --gone ID"),
    ] {
        let mut facts = cluster(vec![agent(json!({}))]);
        let lost =
            json!({"id": format!("{master}-{suffix}"), "state": state, "reason": "", "tasks": 0});
        facts.missing = vec![serde_json::from_value(lost).unwrap()];
        let suspects = suspects::of(&facts, &Views(Vec::new()));
        let addresses: String = suspects.into_iter().map(|lost| lost.address).collect();
        assert_eq!(addresses, probed);
        assert!(daemons::agents(&facts)[0].advice.contains(advice));
    }
}

#[test]
fn only_our_earlier_releases_upgrade_while_tasks_run() {
    for (version, advice) in [("1.11.0", "migrating.md"), ("1.12.0", "Tasks keep running")] {
        let mut facts = cluster(vec![agent(json!({}))]);
        facts.daemons[0].version = "1.15.0".to_owned();
        facts.daemons[1].version = version.to_owned();
        assert!(daemons::versions(&facts)[0].advice.contains(advice));
    }
}

#[test]
fn metrics_reveal_faults() {
    let disk = |free| json!({"system/disk_total_bytes": 100, "system/disk_free_bytes": free});
    let days = |days| json!({"runtime/tls_certificate_days_left": days});
    for (metrics, expected) in [
        (disk(10), ""),
        (disk(5), "Warn Nearly full: agent node1 (5% free)"),
        (disk(0), "Fail Nearly full: agent node1 (0% free)"),
        (
            json!({"slave/executor_directory_max_allowed_age_secs": 0}),
            "Warn Too full to keep old sandboxes: agent node1",
        ),
        (
            json!({"slave/disk_pressure": 1}),
            "Fail Refusing new tasks, because less than --disk_reserve is free: agent node1",
        ),
        (json!({"system/disk_wait_secs": 5}), ""),
        (
            json!({"system/disk_wait_secs": 30}),
            "Fail The disk of the work directory hangs: agent node1",
        ),
        (
            json!({"daemon/copy_damaged": 1}),
            "Fail The local copy of the state in ZooKeeper is damaged: agent node1",
        ),
        (days(31), ""),
        (days(20), "Warn Near their end: agent node1 (20 d 0 h left)"),
        (days(-1), "Fail Near their end: agent node1 (expired)"),
        (
            json!({"daemon/acls_damaged": 1}),
            "Fail A changed file can't be used: agent node1 (--acls)",
        ),
        (
            json!({"scheduler/state_unusable": 1}),
            "Fail Could not take over, because its key or its version doesn't fit the state: agent node1",
        ),
        (
            json!({"daemon/open_to_all": 1}),
            "Warn Whoever reaches these can run commands: agent node1 (192.0.2.2:5051)",
        ),
    ] {
        assert_eq!(faults(&cluster(vec![agent(metrics)])), expected);
    }
}

#[test]
fn a_framework_that_returns_between_two_reads_is_not_called_hidden() {
    let metrics = json!({"master/frameworks_connected": 1});
    let mut facts = cluster(Vec::new());
    facts.daemons = vec![daemon(Kind::Leader, "head", "192.0.2.1", metrics)];
    assert!(faults(&facts).contains("Hidden from you"));
    facts.shows_frameworks = true;
    assert!(!faults(&facts).contains("Hidden from you"));
}

#[test]
fn loopback_is_a_fault_only_beside_other_addresses() {
    let local = |kind| {
        daemon(
            kind,
            "localhost",
            "127.0.1.1",
            json!({"daemon/open_to_all": 1}),
        )
    };
    let mut facts = cluster(vec![local(Kind::Agent)]);
    assert_eq!(
        faults(&facts),
        "Fail Other machines can't use what these advertise: agent localhost (127.0.1.1:5051)"
    );
    facts.daemons[0] = local(Kind::Leader);
    assert_eq!(faults(&facts), "");
}

#[test]
fn a_slow_response_is_no_wrong_clock() {
    let with = |clock| {
        let mut agent = agent(json!({}));
        agent.answer.as_mut().unwrap().clock = Some(clock);
        faults(&cluster(vec![agent]))
    };
    assert_eq!(with((-4.0, 4.0)), "");
    assert!(with((90.5, 92.0)).ends_with("most others: agent node1 (1 min 30 s ahead)"));
    assert!(with((-12.0, -11.0)).ends_with("agent node1 (10 s behind)"));
}

#[test]
fn a_leader_with_a_wrong_clock_is_outvoted() {
    let mut facts = cluster(vec![agent(json!({}))]);
    facts.daemons[0].answer.as_mut().unwrap().clock = Some((90.5, 92.0));
    assert!(faults(&facts).ends_with("others: master head (1 min 30 s ahead)"));
}

#[test]
fn the_report_on_many_agents_stays_short() {
    let mut old = agent(json!({}));
    old.version = "1.11.0".to_owned();
    old.answer = Err("timed out".to_owned());
    let mut facts = cluster(vec![old; 9_000]);
    facts.unasked = 1_000;
    let text = faults(&facts);
    assert!(text.len() < 1_000, "{text}");
    assert!(
        text.contains("agent node1 (timed out), … (9000 in all)"),
        "{text}"
    );
    assert!(text.contains("1000 daemons were not asked"), "{text}");
    assert!(
        text.contains("Behind 1.12.0: agent node1 (1.11.0)"),
        "{text}"
    );
}

#[test]
fn each_server_of_zookeeper_must_serve() {
    let with = |down: usize, masters: usize, has_credentials| {
        let server = |n| (format!("zk{n}:2181"), (n < down).then(|| "down".to_owned()));
        let mut facts = cluster(vec![agent(json!({}))]);
        facts.ensemble = Some(Ensemble {
            servers: (0..3).map(server).collect(),
            has_credentials,
            masters: Some(vec![Default::default(); masters]),
        });
        faults(&facts)
    };
    assert_eq!(with(0, 2, true), "");
    assert_eq!(with(1, 2, true), "Fail Not serving: zk0:2181 (down)");
    assert!(with(2, 2, true).starts_with("Fail Not serving"));
    assert_eq!(with(0, 0, true), "Fail No master stands for election");
    assert!(with(0, 2, false).starts_with("Warn Whoever reaches ZooKeeper"));
}

#[test]
fn services_that_lack_instances_or_share_one_host_are_named() {
    for ((wanted, available, hosts), deployment, expected) in [
        ((3, 3, 2), None, ""),
        ((1, 2, 1), Some("d"), ""),
        ((0, 0, 0), None, ""),
        ((3, 3, 1), None, "Warn All instances on one host: web (3/3)"),
        ((3, 1, 1), None, "Warn Short of instances: web (1/3)"),
        ((3, 0, 0), Some("d"), "Warn Short of instances: web (0/3)"),
        ((3, 0, 0), None, "Fail No instance is available: web (0/3)"),
    ] {
        let counts = json!({"wanted": wanted, "available": available, "hosts": hosts});
        let status = json!({"name": "web", "availability": counts, "deployment": deployment});
        let mut facts = cluster(vec![agent(json!({}))]);
        facts.survey.workloads = vec![serde_json::from_value(status).unwrap()];
        assert_eq!(faults(&facts), expected);
    }
}

#[test]
fn a_closed_port_is_a_fault_and_proxies_on_one_host_are_none() {
    let two = json!({"wanted": 2, "available": 2, "hosts": 1});
    let mut facts = cluster(vec![agent(json!({}))]);
    facts.survey.workloads = serde_json::from_value(json!([
        {"name": "mesos-proxy", "availability": two},
        {"name": "logs", "availability": two, "is_per_agent": true},
        {"name": "shop/web", "availability": two, "port_fault": "port 80: on node1, in use"},
    ]))
    .unwrap();
    let found = services(&facts).into_iter();
    let found = Vec::from_iter(found.map(|it| format!("{} {}", it.text, it.advice)));
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!(
        found[0],
        "A published port may not work: shop/web (port 80: on node1, in use) \
         `mesos why shop/web` explains it."
    );
    assert!(found[1].starts_with("All instances on one host: shop/web (2/2) They"));
}

#[test]
fn a_blocked_tunnel_is_a_fault_also_for_a_job() {
    let status = json!({"name": "shop/backup", "network_fault": "no UDP port 61001"});
    let mut facts = cluster(vec![agent(json!({}))]);
    facts.survey.workloads = vec![serde_json::from_value(status).unwrap()];
    assert_eq!(
        faults(&facts),
        "Fail A private network may not work: shop/backup (no UDP port 61001)"
    );
}

#[test]
fn a_crash_loop_is_named_even_while_its_instance_runs() {
    let one = json!({"wanted": 1, "available": 1, "hosts": 1});
    let status = json!({"name": "web", "availability": one, "crashes": 3});
    let mut facts = cluster(vec![agent(json!({}))]);
    facts.survey.workloads = vec![serde_json::from_value(status).unwrap()];
    assert_eq!(
        faults(&facts),
        "Warn Instances keep ending: web (3 in a row)"
    );
}

#[test]
fn all_that_is_behind_the_newest_daemon_is_named() {
    let mut scheduler = daemon(Kind::Scheduler, "head", "192.0.2.1", json!({}));
    scheduler.version = "1.13.0".to_owned();
    let proxies =
        json!([{"host": "old", "release": "1.12.0"}, {"host": "new", "release": "1.13.0"}]);
    scheduler.answer.as_mut().unwrap().proxies = serde_json::from_value(proxies).unwrap();
    assert_eq!(
        faults(&cluster(vec![scheduler])),
        "Warn Behind 1.13.0: master head (1.12.0)\nWarn Behind 1.13.0: proxy old (1.12.0)"
    );
}

#[test]
fn a_team_is_starved_once_its_waiting_batch_is_ten_minutes_old() {
    let counts =
        json!({"done": 0, "running": 0, "waiting": 3, "failed": 0, "cancelled": 0, "lost": 0});
    let batch = json!({
        "id": "0000000000000001", "name": "lab/fit", "command": "fit", "resources": "cpus:1", "state": "waiting",
        "counts": counts, "wait": {"room": {"is_queued": false}}, "created": 0, "collect": [], "is_collected": false,
    });
    let mut facts = cluster(vec![agent(json!({}))]);
    facts.survey.idle_batches = vec![serde_json::from_value(batch).unwrap()];
    facts.time = Duration::from_secs(599).into();
    assert_eq!(faults(&facts), "");
    facts.time = Duration::from_secs(600).into();
    let found = faults(&facts);
    assert!(
        found.starts_with("Warn No command of its team runs, and lab/fit is 10"),
        "{found}"
    );
}
