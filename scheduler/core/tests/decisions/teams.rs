//! The limits of a team, for its definitions and for the growth of its volumes.

use std::sync::Arc;

use extensions::team_usage::{Item, Measured, TeamUsage, UsageTable};
use scheduler_core::request::{Change, Refusal, Request};
use scheduler_core::spec::Job;
use scheduler_core::teams::{Storage, with_definitions};
use scheduler_core::{Input, Scheduler};

use crate::cluster::{Cluster, config, job, name, put, service};
use crate::group_volumes::{consumer, deploy_all, id_of};
use crate::networks::{self, member};
use crate::publishing::{refusal, server};
use crate::routers::address;
use crate::volumes::database;

/// Returns the master's table, in which the team `shop` has one limit.
fn table(item: Item, limit: f64) -> UsageTable {
    let mut usage = TeamUsage::default();
    (usage.has_shares, usage[item].limit) = (true, Some(limit));
    [("shop".to_owned(), usage)].into()
}

fn limit(cluster: &mut Cluster, item: Item, limit: f64) {
    cluster.feed(Input::Teams(Arc::new(table(item, limit))));
    cluster.step();
}

#[test]
fn a_request_beyond_a_limit_is_refused_with_the_use_and_nothing_is_stored() {
    let published = |port| server("web", Some(port), &[]);
    let plain = || service("web", 1, |_| {});
    let mut with_disk = plain();
    with_disk.task.resources.disk = 10.0;
    for (item, first, second) in [
        (Item::Networks, member("a", "a0"), member("b", "a0")),
        (Item::PublishedPorts, published(8000), published(8001)),
        (Item::UnpreemptibleCpus, plain(), plain()),
        (Item::UnpreemptibleMem, plain(), plain()),
        (Item::Disk, with_disk.clone(), with_disk),
        (Item::Disk, database("a", 1), database("b", 1)),
    ] {
        let mut cluster = networks::cluster(2);
        // A service counts before it runs.
        cluster.withheld = cluster.free.keys().cloned().collect();
        cluster.start(put("shop/one/web", first));
        let usage = with_definitions(&table(item, 0.0), cluster.scheduler.state());
        let used = usage["shop"][item].used;
        limit(&mut cluster, item, used);

        let text = refusal(&mut cluster, vec![put("shop/two/web", second.clone())]);
        let figures = format!("uses {0} of {0} ", item.format(used));
        let advice = format!("`mesos teams add shop --limit={}:", item.key());
        assert!(text.contains(&figures) && text.contains(&advice), "{text}");
        cluster.start(put("shopping/web", second));
    }
}

#[test]
fn a_new_limit_stops_nothing_and_allows_changes_that_need_no_more() {
    let mut cluster = Cluster::new(2);
    let web = |command, count| put("shop/web", service(command, count, |_| {}));
    cluster.deploy(web("old", 3));
    limit(&mut cluster, Item::UnpreemptibleCpus, 0.01);
    cluster.pass(60);
    assert_eq!(cluster.count("old"), 3);
    cluster.deploy(web("new", 3));
    refusal(&mut cluster, vec![web("new", 4)]);
    cluster.deploy(web("new", 2));
    cluster.deploy(Change::Stop(name("shop/web")));
}

#[test]
fn tasks_that_are_ending_make_no_room_for_a_definition_above_the_limit() {
    let mut cluster = Cluster::new(2);
    let web = |count| put("shop/web", service("web", count, |_| {}));
    cluster.deploy(web(4));
    let each = cluster.workload("shop/web").spec().task.resources.cpus;
    limit(&mut cluster, Item::UnpreemptibleCpus, 3.0 * each);
    cluster.loses_calls = true;
    cluster.start(web(1));
    assert_eq!(cluster.workload("shop/web").tasks().count(), 4);
    let mut force = |change| {
        cluster.request(Request::Deploy {
            changes: vec![change],
            force: true,
            dry_run: false,
        })
    };
    assert!(matches!(force(web(4)), Err(Refusal::Limit(_))));
    force(web(3)).unwrap();
}

#[test]
fn a_new_leader_lets_a_team_shrink_but_not_grow_until_it_knows_the_limits() {
    let mut cluster = Cluster::new(2);
    let web = |count| put("shop/web", service("web", count, |_| {}));
    cluster.deploy(web(2));
    let mut config = config();
    config.groups.roles = [("shop".to_owned(), "teams/shop".parse().unwrap())].into();
    cluster.scheduler = Scheduler::new(config, cluster.scheduler.state().clone(), cluster.now);
    let answer = cluster.change(vec![web(3)]);
    assert!(matches!(answer, Err(Refusal::Unavailable(_))), "{answer:?}");
    cluster.start(put("blog/web", service("web", 1, |_| {})));
    cluster.start(web(1));
    cluster.feed(Input::Teams(Arc::default()));
    cluster.start(put("shop/other", service("other", 3, |_| {})));
}

#[test]
fn a_stopped_service_counts_with_its_reservation() {
    let mut cluster = Cluster::new(1);
    let spec = database("db", 1);
    limit(
        &mut cluster,
        Item::UnpreemptibleCpus,
        spec.task.resources.cpus,
    );
    cluster.deploy(put("shop/first", spec.clone()));
    cluster.deploy(Change::Stop(name("shop/first")));
    refusal(&mut cluster, vec![put("shop/second", spec.clone())]);
    cluster.deploy(put("shop/first", spec));
}

#[test]
fn further_runs_of_a_concurrent_job_count() {
    let mut cluster = Cluster::new(1);
    let concurrent = Job {
        concurrent: true,
        ..Job::default()
    };
    let spec = job("sleep", concurrent);
    limit(
        &mut cluster,
        Item::UnpreemptibleCpus,
        2.0 * spec.task.resources.cpus,
    );
    cluster.change(vec![put("shop/report", spec)]).unwrap();
    for is_allowed in [true, true, false] {
        let answer = cluster.request(Request::Trigger {
            name: name("shop/report"),
            arguments: None,
            env: Default::default(),
        });
        assert_eq!(answer.is_ok(), is_allowed);
    }
}

#[test]
fn a_team_above_all_limits_gets_one_container_to_clean_up() {
    let mut cluster = Cluster::new(1);
    let mut table = table(Item::UnpreemptibleCpus, 0.0);
    let disk = &mut table.get_mut("shop").unwrap()[Item::Disk];
    (disk.used, disk.limit) = (200.0, Some(100.0));
    cluster.feed(Input::Teams(Arc::new(table)));
    let one_off = service("shell", 1, |_| {}).one_off();
    cluster
        .change(vec![put("shop/first", one_off.clone())])
        .unwrap();
    refusal(&mut cluster, vec![put("shop/second", one_off)]);
}

#[test]
fn only_a_volume_that_keeps_growing_above_the_limit_loses_its_writers() {
    let mut cluster = networks::cluster(1);
    let services = vec![
        consumer("db", 1, &["data"]),
        consumer("logger", 1, &["logs"]),
    ];
    deploy_all(&mut cluster, services);
    let (mut storage, agent) = (Storage::default(), address("a0"));
    storage.ask(&[agent].into(), std::time::Duration::ZERO);
    for (data, logs, running) in [
        (10, 80, 2),
        // The team is told first, however far it is above its limit.
        (10, 900, 2),
        (20, 950, 2),
        (21, 960, 1),
        // The logger was started again, and the first measurement after its stop may be of its former task.
        (30, 1100, 2),
        (30, 1200, 1),
    ] {
        if logs == 1100 {
            cluster.deploy(Change::Scale(name("shop/logger"), 1));
        }
        let sizes = [("data", data), ("logs", logs)];
        let volumes = sizes.map(|(it, size)| (id_of(&cluster, it).to_string(), size << 20));
        let measured = Measured {
            volumes: volumes.into(),
            ..Measured::default()
        };
        storage.record(agent, measured);
        let (mut table, state) = (table(Item::Disk, 100.0), cluster.scheduler.state());
        storage.add_to(&mut table, state, &Default::default());
        assert_eq!(table["shop"][Item::Disk].used, (data + logs) as f64);
        let requests = storage.stop_growth(&table, state);
        // The master's table comes more often than a measurement.
        assert!(storage.stop_growth(&table, state).is_empty());
        for request in requests {
            cluster.request(request).unwrap();
        }
        cluster.pass(30);
        assert_eq!((cluster.running.len(), cluster.count("db")), (running, 1));
        assert_eq!(
            cluster
                .volumes()
                .iter()
                .filter(|it| it.contains(".volume-"))
                .count(),
            2
        );
    }
}
