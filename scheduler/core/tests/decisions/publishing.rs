//! `uses`, `publish`, and the proxies.

use messages::v1::TaskState;
use scheduler_core::Input;
use scheduler_core::proxy::{ConnectFailure, PublishedPort, Report};
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{Constraint, EnvValue, Job, Kind, Operator, Port, Spec};
use scheduler_core::state::{Obstacle, Outcome, PortFault};

use crate::cluster::{Cluster, command, job, name, put, service};
use crate::gates::{force, task_of};
use crate::restored::restore_records;
use crate::rollouts::checked;

pub(crate) const fn tcp(number: u16) -> PublishedPort {
    PublishedPort::tcp(number)
}

pub(crate) fn server(text: &str, publish: Option<u16>, uses: &[&str]) -> Spec {
    let mut spec = service(text, 2, |_| {});
    spec.task.ports.push(Port {
        name: Some("main".to_owned()),
        publish,
        ..Port::default()
    });
    spec.task.uses = uses.iter().map(|it| name(it)).collect();
    spec
}

/// Lets time pass while all proxies answer, and those on the agent `taken` can't listen.
pub(crate) fn serve(cluster: &mut Cluster, seconds: u64, taken: Option<&str>) {
    for _ in 0..seconds {
        let routing = cluster.routing.clone();
        for task in routing.proxies.keys() {
            let agent = &cluster.running[task.as_str()].agent_id.value;
            let failure = (taken == Some(agent)).then(|| "it is taken".to_owned());
            let ports = routing.lists.keys().map(|port| (*port, failure.clone()));
            let report = Some(Report {
                ports: ports.collect(),
                lists: routing.lists.clone(),
                ..Report::default()
            });
            cluster.feed(Input::ProxyReported(task.clone(), report));
        }
        cluster.pass(1);
    }
}

fn variable(cluster: &Cluster, of: &str, wanted: &str) -> String {
    let task = cluster.launched.iter().rfind(|it| command(it) == of);
    let environment = task.unwrap().command.clone().unwrap().environment.unwrap();
    let found = environment.variables.iter().find(|it| it.name == wanted);
    found.unwrap().value().to_owned()
}

pub(crate) fn refusal(cluster: &mut Cluster, changes: Vec<Change>) -> String {
    let before = cluster.records.clone();
    let refusal = cluster.change(changes).unwrap_err().to_string();
    assert!(cluster.records == before);
    refusal
}

#[test]
fn a_used_service_starts_first_and_keeps_its_number() {
    let mut cluster = Cluster::new(2);
    let mut migrate = job("work", Job::default());
    migrate.task.uses.push(name("shop/db"));
    let all = vec![
        put("shop/db", server("db", None, &[])),
        put("shop/migrate", migrate),
        put("shop/web", server("web", Some(8000), &["shop/db"])),
    ];
    cluster.change(all).unwrap();
    let trigger = Request::Trigger {
        name: name("shop/migrate"),
        arguments: None,
        env: [].into(),
    };
    cluster.request(trigger).unwrap();
    cluster.pass(20);
    assert_eq!(cluster.routing.proxies.len(), 2);
    assert_eq!(
        cluster.launched.len(),
        4,
        "only the database and the proxies"
    );
    serve(&mut cluster, 20, None);
    assert!(cluster.scheduler.state().deployments.is_empty());
    let port: u16 = variable(&cluster, "web", "DB_PORT").parse().unwrap();
    assert_eq!(variable(&cluster, "work", "DB_PORT_MAIN"), port.to_string());
    let host = variable(&cluster, "web", "DB_HOST");
    assert_eq!(
        variable(&cluster, "web", "DB_ADDRESS"),
        format!("{host}:{port}")
    );

    let before = cluster.routing.clone();
    cluster.restart_after(std::time::Duration::from_secs(1));
    serve(&mut cluster, 7, None);
    assert_eq!(cluster.routing, before);
    cluster.start(put("shop/db", server("db2", Some(5432), &[])));
    serve(&mut cluster, 30, None);
    let routing = &cluster.routing;
    assert_eq!(routing.proxies, before.proxies);
    assert_eq!(routing.lists[&tcp(port)].len(), 2);
    assert_ne!(routing.lists[&tcp(port)], before.lists[&tcp(port)]);
    assert_eq!(routing.lists[&tcp(port)], routing.lists[&tcp(5432)]);

    let all = ["shop/db", "shop/migrate", "shop/web"].map(|it| Change::Remove(name(it)));
    cluster.change(all.into()).unwrap();
    cluster.pass(10);
    assert!(cluster.running.is_empty());
    assert!(cluster.scheduler.state().workloads.is_empty());
    assert!(cluster.scheduler.state().secrets.is_empty());
}

#[test]
fn canaries_are_listed_and_no_instance_is_when_it_gets_its_signal() {
    let mut cluster = Cluster::new(2);
    cluster.start(put("web", server("old", Some(8000), &[])));
    serve(&mut cluster, 20, None);
    let mut next = server("new", Some(8000), &[]);
    if let Kind::Service(service) = &mut next.kind {
        service.rollout.canary = 1;
    }
    let id = cluster.start(put("web", next));
    serve(&mut cluster, 20, None);
    assert_eq!(cluster.routing.lists[&tcp(8000)].len(), 3);
    cluster.request(Request::Promote(name("web"))).unwrap();
    let outcome = cluster.finish(&id, |cluster| {
        let (web, list) = (cluster.workload("web"), &cluster.routing.lists[&tcp(8000)]);
        assert!(list.len() >= 2);
        for instance in web
            .tasks()
            .filter(|it| it.kill_at > scheduler_core::Timestamp(0))
        {
            assert!(!list.contains(&web.address_of(instance, 0).unwrap()));
        }
    });
    assert_eq!(outcome, Outcome::Succeeded);
}

#[test]
fn a_port_that_is_taken_on_an_agent_is_shown_and_keeps_its_users_away() {
    let mut cluster = Cluster::new(2);
    let taken = cluster.free.keys().next().unwrap().clone();
    let db = put("db", server("db", Some(5432), &[]));
    cluster
        .change(vec![db, put("web", server("web", None, &["db"]))])
        .unwrap();
    serve(&mut cluster, 60, Some(&taken));
    let reason = format!("on {taken}, it is taken");
    let fault = PortFault::Taken {
        port: tcp(5432),
        reason,
    };
    assert_eq!(cluster.workload("db").port_fault, Some(fault));
    let hosts = cluster.workload("web").tasks().map(|it| &it.agent.host);
    assert_eq!(hosts.filter(|it| **it != taken).count(), 2);
    serve(&mut cluster, 2, None);
    assert_eq!(cluster.workload("db").port_fault, None);
}

#[test]
fn unknown_names_circles_and_the_numbers_of_others_are_refused() {
    let cluster = &mut Cluster::new(1);
    let db = put("db", server("db", Some(5432), &[]));
    cluster
        .change(vec![db, put("web", server("web", None, &["db"]))])
        .unwrap();
    serve(cluster, 30, None);
    for (change, expected) in [
        (
            put("a", server("a", None, &["bd"])),
            "uses: names 'bd', which is not",
        ),
        (
            put("db", server("db", None, &["web"])),
            "circle, db -> web -> db",
        ),
        (
            put("a", server("a", Some(5432), &[])),
            "5432: 'db' has that port",
        ),
        (Change::Remove(name("db")), "'web' uses 'db'"),
        (Change::Remove(name("mesos-proxy")), "belongs to the proxy"),
    ] {
        let refusal = refusal(cluster, vec![change]);
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn a_circle_names_the_job_that_is_part_of_it() {
    let mut migrate = job("work", Job::default());
    migrate.task.uses.push(name("web"));
    let mut web = server("web", None, &[]);
    if let Kind::Service(service) = &mut web.kind {
        service.jobs.push(name("migrate"));
    }
    let changes = vec![put("migrate", migrate), put("web", web)];
    let refusal = refusal(&mut Cluster::new(1), changes);
    assert!(refusal.contains("web -> migrate -> web:"), "{refusal}");
}

fn open_ports(cluster: &Cluster) -> Vec<u16> {
    cluster.routing.lists.keys().map(|it| it.number).collect()
}

#[test]
fn a_port_without_an_available_instance_leads_to_those_that_may_run() {
    let mut cluster = Cluster::new(2);
    let mut spec = checked("db", 2);
    spec.task.ports[0].publish = Some(5432);
    if let Kind::Service(service) = &mut spec.kind {
        (service.unreachable, service.health_checks[0].max_failures) = (None, 1000);
    }
    cluster.start(put("db", spec));
    serve(&mut cluster, 20, None);
    let both = cluster.routing.lists[&tcp(5432)].clone();
    cluster.cut_off("a0");
    serve(&mut cluster, 5, None);
    assert!(matches!(&*cluster.routing.lists[&tcp(5432)], [only] if only.starts_with("a1:")));
    cluster.sick.extend(cluster.tasks_on("a1"));
    serve(&mut cluster, 5, None);
    assert_eq!((&cluster.routing.lists[&tcp(5432)], both.len()), (&both, 2));
}

#[test]
fn the_ports_of_a_version_stay_until_its_instances_are_replaced() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", server("old", Some(8000), &[])));
    serve(cluster, 20, None);
    let before = cluster.routing.lists[&tcp(8000)].clone();
    let mut next = server("new", Some(9000), &[]);
    if let Kind::Service(service) = &mut next.kind {
        service.jobs.push(name("migrate"));
        service.rollout.canary = 1;
    }
    force(
        cluster,
        vec![
            put("migrate", job("slow", Job::default())),
            put("web", next),
        ],
    );
    serve(cluster, 20, None);
    assert_eq!(
        (open_ports(cluster), &cluster.routing.lists[&tcp(8000)]),
        (vec![8000], &before)
    );
    let taken = refusal(
        cluster,
        vec![put("other", server("other", Some(8000), &[]))],
    );
    assert!(taken.contains("'web' has that port"), "{taken}");
    cluster.end(&task_of(cluster, "slow"), TaskState::TaskFinished);
    serve(cluster, 20, None);
    assert_eq!(open_ports(cluster), [8000, 9000]);
    cluster.request(Request::Promote(name("web"))).unwrap();
    assert_eq!(open_ports(cluster), [8000, 9000]);
    serve(cluster, 20, None);
    assert_eq!(open_ports(cluster), [9000]);
}

#[test]
fn a_number_that_is_no_longer_published_closes_after_its_last_user() {
    let cluster = &mut Cluster::new(2);
    let db = |publish| put("db", server("db", publish, &[]));
    force(
        cluster,
        vec![db(Some(5432)), put("web", server("web", None, &["db"]))],
    );
    serve(cluster, 30, None);
    let mut before = 5432;
    for publish in [Some(5433), None] {
        cluster.start(db(publish));
        serve(cluster, 30, None);
        cluster.restart_after(std::time::Duration::ZERO);
        serve(cluster, 10, None);
        assert_eq!(cluster.routing.lists[&tcp(before)].len(), 2);
        cluster.start(Change::Restart(name("web")));
        serve(cluster, 30, None);
        let number: u16 = variable(cluster, "web", "DB_PORT").parse().unwrap();
        assert!(number != before && publish.is_none_or(|it| it == number));
        assert_eq!(open_ports(cluster), [number]);
        before = number;
    }
}

#[test]
fn a_faulty_proxy_shows_in_the_status_of_a_service_and_of_its_users() {
    let cluster = &mut Cluster::new(1);
    let (db, web) = (server("db", Some(5432), &[]), server("web", None, &["db"]));
    force(cluster, vec![put("db", db), put("web", web)]);
    serve(cluster, 40, None);
    let faults = |it: &Cluster| ["db", "web"].map(|name| it.workload(name).port_fault.clone());
    let (proxy, host) = (proxy_on(cluster, "a0"), || "a0".to_owned());
    let full = Report {
        ports: [(tcp(5432), None)].into(),
        full: [tcp(5432)].into(),
        ..Report::default()
    };
    for (report, fault) in [
        (None, PortFault::ProxySilent(host())),
        (Some(full), PortFault::ProxyFull(host())),
    ] {
        cluster.feed(Input::ProxyReported(proxy.clone(), report));
        cluster.step();
        assert_eq!(faults(cluster), [Some(fault.clone()), Some(fault)]);
        serve(cluster, 1, None);
        assert_eq!(faults(cluster), [None, None]);
    }
    cluster.broken.insert(host());
    cluster.end(proxy.as_str(), TaskState::TaskFailed);
    cluster.pass(10);
    let missing = Some(PortFault::ProxyMissing(host()));
    assert_eq!(faults(cluster), [missing.clone(), missing]);
}

#[test]
fn failed_connections_show_in_the_status_and_stop_no_instance() {
    let cluster = &mut Cluster::new(1);
    let (db, web) = (server("db", Some(5432), &[]), server("web", None, &["db"]));
    force(cluster, vec![put("db", db), put("web", web)]);
    serve(cluster, 40, None);
    let (routing, launches) = (cluster.routing.clone(), cluster.launched.len());
    let (both, failure) = (&routing.lists[&tcp(5432)], ConnectFailure::Refused);
    let fault = |addresses: &[String]| {
        Some(PortFault::Unanswered {
            port: tcp(5432),
            host: "a0".to_owned(),
            addresses: addresses.iter().cloned().collect(),
            failure,
        })
    };
    // A user is affected only if no instance is left.
    for (failing, expected) in [
        (&both[..1], [fault(&both[..1]), None]),
        (&both[..], [fault(both), fault(both)]),
        (&["former:1".to_owned()][..], [None, None]),
        (&both[..], [fault(both), fault(both)]),
        (&[][..], [None, None]),
    ] {
        let failing = failing.iter().map(|it| (it.clone(), failure));
        let report = Report {
            ports: [(tcp(5432), None)].into(),
            failing: [(tcp(5432), failing.collect())].into(),
            lists: routing.lists.clone(),
            ..Report::default()
        };
        cluster.feed(Input::ProxyReported(proxy_on(cluster, "a0"), Some(report)));
        cluster.pass(30);
        let faults = ["db", "web"].map(|name| cluster.workload(name).port_fault.clone());
        assert_eq!(faults, expected);
        assert_eq!(
            (&cluster.routing, cluster.launched.len()),
            (&routing, launches)
        );
    }
}

pub(crate) fn proxy_on(cluster: &Cluster, agent: &str) -> model::TaskId {
    let mut all = cluster.routing.proxies.keys();
    let proxy = all.find(|it| cluster.running[it.as_str()].agent_id.value == agent);
    proxy.unwrap().clone()
}

#[test]
fn a_rollout_keeps_the_last_instance_that_a_silent_proxy_knows_and_does_not_fail_for_it() {
    for (fails_over, kept) in [(false, 1), (true, 2)] {
        let cluster = &mut Cluster::new(2);
        cluster.start(put("web", server("old", Some(8000), &[])));
        serve(cluster, 20, None);
        if fails_over {
            cluster.restart_after(std::time::Duration::ZERO);
            cluster.step();
        }
        let silent = proxy_on(cluster, "a1");
        cluster.feed(Input::ProxyReported(silent.clone(), None));
        let mut next = server("new", Some(8000), &[]);
        if let Kind::Service(service) = &mut next.kind {
            service.rollout.progress_timeout = Some(std::time::Duration::from_secs(30));
        }
        let id = cluster.start(put("web", next));
        for _ in 0..100 {
            cluster.routing.proxies.remove(&silent);
            serve(cluster, 1, None);
        }
        assert_eq!((cluster.count("old"), cluster.count("new")), (kept, 2));
        let awaited = Obstacle::Dependency(name("mesos-proxy"));
        assert_eq!(cluster.workload("web").obstacle, Some(awaited));
        cluster.routing.proxies.insert(silent, String::new());
        serve(cluster, 20, None);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!((cluster.count("old"), cluster.count("new")), (0, 2));
    }
}

#[test]
fn a_rollout_does_not_wait_for_a_proxy_that_is_gone_and_that_the_master_has_not_reported() {
    let cluster = &mut Cluster::new(2);
    let pinned = |command| {
        let mut spec = server(command, Some(8000), &[]);
        spec.task.constraints.push(Constraint {
            field: "hostname".to_owned(),
            operator: Operator::Is("a0".to_owned()),
        });
        put("web", spec)
    };
    cluster.start(pinned("old"));
    serve(cluster, 20, None);
    let gone = proxy_on(cluster, "a1");
    cluster.away.insert("a1".to_owned());
    cluster.sick.insert(gone.to_string());
    cluster.restart_after(std::time::Duration::ZERO);
    cluster.feed(Input::ProxyReported(gone.clone(), None));
    cluster.start(pinned("new"));
    for _ in 0..30 {
        cluster.routing.proxies.remove(&gone);
        serve(cluster, 1, None);
    }
    assert_eq!((cluster.count("old"), cluster.count("new")), (0, 2));
}

#[test]
fn a_proxy_that_crashes_gets_its_place_on_a_full_agent_back() {
    let cluster = &mut Cluster::new(1);
    force(cluster, vec![put("web", server("web", Some(8000), &[]))]);
    serve(cluster, 10, None);
    force(cluster, vec![put("worker", service("worker", 50, |_| {}))]);
    serve(cluster, 10, None);
    let workers = cluster.count("worker");
    for _ in 0..3 {
        let proxy = cluster.routing.proxies.keys().next().unwrap().clone();
        cluster.end(proxy.as_str(), TaskState::TaskFailed);
        cluster.pass(10);
        assert_eq!(
            (cluster.routing.proxies.len(), cluster.count("worker")),
            (1, workers)
        );
    }
}

#[test]
fn a_long_value_of_env_is_not_multiplied() {
    let mut cluster = Cluster::new(1);
    let mut web = server("web", None, &[]);
    let env = [("PORT", "1".repeat(1000)), ("MANY", "${PORT}".repeat(100))];
    web.task.env = env.map(|it| (it.0.to_owned(), EnvValue::Text(it.1))).into();
    web.task.expands_addresses = true;
    cluster.deploy(put("web", web));
    assert_eq!(variable(&cluster, "web", "MANY"), "${PORT}".repeat(100));
}

#[test]
fn references_take_the_addresses_and_leave_other_text() {
    let mut cluster = Cluster::new(1);
    let mut web = server("web", None, &["db"]);
    let env = [
        ("URL", "${DB_PORT} ${PORT} ${HOST} $${PORT}"),
        ("PORT", "1${DB_PORT}"),
    ];
    web.task.env = env
        .map(|it| (it.0.to_owned(), EnvValue::Text(it.1.to_owned())))
        .into();
    web.task.expands_addresses = true;
    let all = vec![put("db", server("db", Some(5432), &[])), put("web", web)];
    cluster.change(all).unwrap();
    serve(&mut cluster, 40, None);
    assert_eq!(
        variable(&cluster, "web", "URL"),
        "5432 15432 ${HOST} ${PORT}"
    );
}

// Seed 20028.
#[test]
fn one_failed_check_of_a_proxy_does_not_release_its_last_instance() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", server("old", Some(8000), &[])));
    serve(cluster, 20, None);
    let task_id = proxy_on(cluster, "a1");
    cluster.is_cut_from_agents = true;
    cluster.step();
    let check = scheduler_core::CheckId {
        task_id: task_id.clone(),
        check: scheduler_core::CheckRef::Health(0),
    };
    cluster.feed(Input::Probed(check, Err("no response".to_owned())));
    cluster.start(put("web", server("new", Some(8000), &[])));
    for _ in 0..30 {
        cluster.routing.proxies.remove(&task_id);
        serve(cluster, 1, None);
    }
    assert_eq!((cluster.count("old"), cluster.count("new")), (1, 2));
}

// Seed 22897.
#[test]
fn a_proven_canary_shows_that_a_proxy_is_starting() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", server("old", Some(8000), &[])));
    serve(cluster, 20, None);
    let mut next = server("new", Some(8000), &[]);
    if let Kind::Service(service) = &mut next.kind {
        service.rollout.canary = 1;
    }
    cluster.start(put("web", next));
    serve(cluster, 20, None);
    assert_eq!(cluster.workload("web").obstacle, Some(Obstacle::Promotion));
    cluster.is_silent = true;
    cluster.end(
        proxy_on(cluster, "a1").as_str(),
        messages::v1::TaskState::TaskFailed,
    );
    cluster.pass(5);
    let awaited = Obstacle::Dependency(name("mesos-proxy"));
    assert_eq!(cluster.workload("web").obstacle, Some(awaited));
}

// Seed 31028. The audit after each step judges this.
#[test]
fn a_removed_proxy_is_not_missed_on_an_agent_that_appears() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", server("web", Some(8000), &[])));
    serve(cluster, 20, None);
    cluster.end(
        proxy_on(cluster, "a1").as_str(),
        messages::v1::TaskState::TaskFailed,
    );
    cluster.pass(5);
    cluster.away.extend(["a0".to_owned(), "a1".to_owned()]);
    cluster.start(Change::Remove(name("web")));
    cluster.start(put("other", service("other", 1, |_| {})));
    cluster.pass(10);
    cluster.add_agent();
    cluster.pass(10);
    assert_eq!(cluster.tasks_on("a2").len(), 1);
}

#[test]
fn no_proxy_starts_beside_one_that_a_restored_state_has_not_adopted() {
    for [kept, crashed] in [["a0", "a1"], ["a1", "a0"]] {
        let cluster = &mut Cluster::new(2);
        force(cluster, vec![put("web", server("web", Some(8000), &[]))]);
        serve(cluster, 10, None);
        let export = cluster.records.clone();
        cluster.end(proxy_on(cluster, kept).as_str(), TaskState::TaskFailed);
        // Proxies are adopted last, and this service is unknown to the export.
        cluster.deploy(put("later", service("later", 1, |_| {})));
        cluster.pass(10);

        cluster.end(proxy_on(cluster, crashed).as_str(), TaskState::TaskFailed);
        restore_records(cluster, export);
        cluster.restart_after(std::time::Duration::from_secs(1));
        cluster.pass(60);
        for agent in [kept, crashed] {
            let mut proxies = cluster.tasks_on(agent);
            proxies.retain(|task| task.starts_with("mesos-proxy"));
            assert_eq!(proxies.len(), 1, "{agent}");
        }
    }
}
