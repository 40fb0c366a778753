//! Instances stay spread over agents and zones, whatever is offered or fails.

use model::{Resources, Role};
use scheduler_core::request::{AfterKill, Change, Request};
use scheduler_core::spec::{Constraint, Kind, Operator, Spec};

use crate::cluster::{Cluster, name, put, service};
use crate::gates::force;
use crate::rollouts::checked;

/// Returns a cluster with an agent in each of these zones.
fn zoned(zones: &str) -> Cluster {
    let mut cluster = Cluster::new(zones.len());
    let ids = cluster.free.keys().cloned();
    cluster.zones = ids.zip(zones.chars().map(String::from)).collect();
    cluster
}

fn spread(count: u32, zones: Option<u32>) -> Spec {
    let mut spec = service("web", count, |_| {});
    spec.task.constraints.push(Constraint {
        field: "zone".to_owned(),
        operator: Operator::GroupBy(zones),
    });
    spec
}

/// Returns the zones of the running tasks on reachable agents, sorted.
fn zones(cluster: &Cluster) -> String {
    let agents = cluster.agents().into_iter();
    let reachable = agents.filter(|it| !cluster.unreachable.contains(*it));
    let mut zones = Vec::from_iter(reachable.map(|it| cluster.zones[it].as_str()));
    zones.sort_unstable();
    zones.concat()
}

#[test]
fn zones_are_filled_and_emptied_evenly() {
    for number in [None, Some(2)] {
        let mut cluster = zoned("xxxy");
        cluster.deploy(put("web", spread(4, number)));
        assert_eq!(zones(&cluster), "xxyy");
        // The instances of one zone become the youngest.
        let kill = Request::Kill {
            ids: cluster.tasks_on("a3"),
            then: AfterKill::Replace,
            force: false,
        };
        cluster.request(kill).unwrap();
        cluster.pass(10);
        cluster.deploy(Change::Scale(name("web"), 2));
        assert_eq!(zones(&cluster), "xy");
    }
}

#[test]
fn a_lost_zone_holds_up_no_other_and_gets_its_share_back() {
    let mut cluster = zoned("xyz");
    cluster.deploy(put("web", spread(6, Some(3))));
    cluster.cut_off("a2");
    cluster.pass(20);
    assert_eq!(zones(&cluster), "xxxyyy");
    cluster.heal();
    cluster.pass(10);
    assert_eq!(zones(&cluster), "xxyyzz");
}

#[test]
fn a_drained_instance_is_replaced_in_its_zone() {
    let mut cluster = zoned("xyyx");
    cluster.deploy(put("web", spread(2, None)));
    let agent = cluster.agents()[0].to_owned();
    cluster
        .request(Request::Evacuate(agent.as_str().into()))
        .unwrap();
    cluster.pass(10);
    assert!(cluster.tasks_on(&agent).is_empty());
    assert_eq!(zones(&cluster), "xy");
}

#[test]
fn instances_spread_while_one_agent_is_offered_at_a_time() {
    let mut cluster = Cluster::new(3);
    cluster.offers_one_agent = true;
    cluster.deploy(put("web", service("one", 6, |_| {})));
    assert_eq!(cluster.agents(), ["a0", "a0", "a1", "a1", "a2", "a2"]);
}

/// Scales a service to `count` instances after the last list of agents has shown them all full.
fn scale_after_a_full_list(cluster: &mut Cluster, spec: Spec, count: u32) {
    let empty = cluster.free.clone();
    for free in cluster.free.values_mut() {
        *free = Resources::parse("mem:1", &Role::any()).unwrap();
    }
    cluster.start(put("web", spec));
    cluster.pass(10);
    cluster.loses_lists = true;
    force(cluster, vec![Change::Scale(name("web"), 0)]);
    cluster.pass(60);

    cluster.free = empty;
    cluster.offers_one_agent = true;
    cluster.deploy(Change::Scale(name("web"), count));
}

// Seed 49000124 of `teams`.
#[test]
fn instances_spread_although_an_old_list_of_agents_shows_a_full_cluster() {
    let mut cluster = Cluster::new(3);
    scale_after_a_full_list(&mut cluster, service("one", 1, |_| {}), 3);
    assert_eq!(cluster.agents(), ["a0", "a1", "a2"]);
}

// Seed 49000285 of `teams`.
#[test]
fn instances_reach_a_zone_that_an_old_list_of_agents_shows_full() {
    let mut cluster = zoned("xxy");
    scale_after_a_full_list(&mut cluster, spread(1, None), 2);
    assert_eq!(zones(&cluster), "xy");
}

#[test]
fn an_agent_that_is_never_offered_holds_up_no_launch() {
    let mut cluster = Cluster::new(2);
    cluster.withheld.insert("a1".to_owned());
    cluster.deploy(put("web", service("one", 3, |_| {})));
    assert_eq!(cluster.agents(), ["a0"; 3]);
}

#[test]
fn an_agent_on_which_launches_fail_is_tried_last_and_fails_no_rollout() {
    let mut cluster = Cluster::new(3);
    cluster.deploy(put("web", service("one", 9, |_| {})));
    cluster.broken.insert("a2".to_owned());
    cluster.deploy(put("web", service("two", 9, |_| {})));
    assert_eq!(cluster.launched.len(), 9 + 9 + 3);
}

#[test]
fn scaling_down_gives_an_instance_that_the_spread_needs_time_to_recover() {
    for (recovers, kept) in [(true, ["a0", "a1"]), (false, ["a0", "a0"])] {
        let mut cluster = Cluster::new(2);
        let mut spec = checked("web", 3);
        if let Kind::Service(service) = &mut spec.kind {
            service.health_checks[0].max_failures = 100;
        }
        cluster.deploy(put("web", spec));
        assert_eq!(cluster.agents(), ["a0", "a0", "a1"]);
        let lonely = cluster.tasks_on("a1")[0].clone();
        cluster.sick.insert(lonely);
        cluster.pass(5);
        cluster.start(Change::Scale(name("web"), 2));
        cluster.pass(5);
        if recovers {
            cluster.sick.clear();
        }
        cluster.pass(30);
        assert_eq!(cluster.agents(), kept);
    }
}
