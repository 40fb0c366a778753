//! Claims for room, and rebalancing.

use model::Scalar;
use model::claims::{ClaimReport, ClaimState, ClaimStatus};
use scheduler_core::Input;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{Constraint, Count, Operator};
use scheduler_core::state::Outcome;

use crate::cluster::{Cluster, name, put, service};
use crate::group_volumes::consumer;
use crate::volumes::database;

/// Returns a cluster that offers only its first `free` agents of three.
fn busy(free: usize) -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.withheld = cluster.free.keys().skip(free).cloned().collect();
    cluster
}

fn claimed_agents(cluster: &Cluster) -> Vec<&str> {
    let agents = cluster.free.keys().map(String::as_str);
    agents
        .filter(|it| cluster.claims.claims["web"].agents.contains(&(*it).into()))
        .collect()
}

#[test]
fn a_claim_names_the_agents_that_suit_and_ends_with_its_launches() {
    let mut unique = service("web", 3, |_| {});
    unique.task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Unique,
    });
    for (spec, is_per_agent) in [
        (unique, false),
        (service("web", 0, |it| it.count = Count::PerAgent), true),
    ] {
        let mut cluster = busy(1);
        cluster.start(put("web", spec));
        cluster.pass(5);
        let claim = &cluster.claims.claims["web"];
        assert_eq!(
            (claim.count, claim.distinct, claim.deferred),
            (2, true, false)
        );
        assert_eq!(claimed_agents(&cluster), ["a1", "a2"]);
        cluster.withheld.clear();
        cluster.step();
        assert!(cluster.claims.claims.is_empty());
        assert_eq!(cluster.claims.per_new_agent.is_empty(), !is_per_agent);
    }
}

#[test]
fn a_failing_service_leaves_two_agents_at_most() {
    for (failing, claimed) in [(1, 3), (2, 2), (3, 4)] {
        let mut cluster = busy(failing);
        cluster.add_agent();
        cluster.withheld.insert("a3".to_owned());
        cluster.start(put(
            "web",
            service("crash", 1, |it| it.rollout.max_failures = None),
        ));
        cluster.pass(1500);
        cluster.withheld = cluster.free.keys().cloned().collect();
        cluster.pass(3);
        assert_eq!(claimed_agents(&cluster).len(), claimed);
    }
}

#[test]
fn a_rollout_that_finds_no_room_says_so() {
    let mut cluster = busy(0);
    let id = cluster.start(put("web", service("web", 1, |_| {})));
    cluster.pass(5);
    let mut report = ClaimReport::default();
    report.claims.insert(
        "web".to_owned(),
        ClaimStatus::new(ClaimState::Waiting, "it is next"),
    );
    cluster.feed(Input::ClaimsReported(report));
    let outcome = cluster.finish(&id, |_| {});
    assert!(
        matches!(&outcome, Outcome::Failed { reason, .. } if reason.contains("for lack of room: it is next")),
        "{outcome:?}"
    );
}

/// Returns a cluster whose five instances are all on the first of three agents.
fn uneven() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("web", 5, |_| {})));
    cluster.add_agent();
    cluster.add_agent();
    cluster.pass(35);
    assert_eq!(
        cluster.workload("web").imbalance.as_deref(),
        Some("a0 has 5 instances, and a1 has 0")
    );
    cluster
}

#[test]
fn rebalancing_moves_only_the_surplus_and_keeps_all_instances_available() {
    let mut cluster = uneven();
    cluster.request(Request::Rebalance(name("web"))).unwrap();
    for _ in 0..400 {
        cluster.step();
        let web = cluster.workload("web");
        assert!(
            web.tasks()
                .filter(|it| web.is_available(it, cluster.now))
                .count()
                >= 5
        );
    }
    let web = cluster.workload("web");
    assert_eq!((&web.imbalance, &web.rebalance), (&None, &None));
    assert_eq!(
        (
            cluster.tasks_on("a0").len(),
            cluster.running.len(),
            cluster.launched.len()
        ),
        (2, 5, 8)
    );
}

#[test]
fn rebalancing_ends_without_a_stop_if_the_better_agents_have_no_room() {
    let mut cluster = uneven();
    cluster.withheld = ["a1".to_owned(), "a2".to_owned()].into();
    cluster.request(Request::Rebalance(name("web"))).unwrap();
    cluster.pass(10);
    assert_eq!(claimed_agents(&cluster), ["a1", "a2"]);
    cluster.pass(90);
    assert!(cluster.workload("web").rebalance.is_none() && cluster.claims.claims.is_empty());
    assert_eq!((cluster.running.len(), cluster.launched.len()), (5, 5));

    cluster.deploy(put("db", database("db", 1)));
    let refusal = cluster.request(Request::Rebalance(name("db"))).unwrap_err();
    assert!(refusal.to_string().contains("stay with their volumes"));
}

#[test]
fn an_instance_claims_the_disk_space_of_a_further_volume_of_its_group() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(consumer("web", 1, &["html"]));
    cluster.withheld.insert("a0".to_owned());
    cluster.start(consumer("web", 1, &["html", "uploads"]));
    cluster.pass(10);
    let needs = &cluster.claims.claims["shop/web@volumes"].needs;
    assert!(needs.get("disk") > Scalar::ZERO, "{needs:?}");
}

#[test]
fn a_database_goes_on_and_claims_its_growth_only_if_its_agent_is_large_enough() {
    for (cpus, may_get_room) in [(2.0, true), (3.0, false)] {
        let (mut cluster, mut spec) = (Cluster::new(1), database("db", 1));
        cluster.deploy(put("db", spec.clone()));
        cluster.deploy(put("web", service("web", 1, |_| {})));
        spec.task.resources.cpus = cpus;
        cluster.start(put("db", spec));
        cluster.pass(30);
        let waiting = cluster.workload("db").waiting.as_ref().unwrap();
        assert_eq!(
            (cluster.count("db"), waiting.may_get_room),
            (1, may_get_room)
        );
        assert_eq!(
            cluster.claims.claims.contains_key("db@volumes"),
            may_get_room
        );
    }
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "no claim covers the reservation")]
fn a_stopped_database_claims_its_reservation_back_from_another_framework() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("db", database("db", 1)));
    cluster.deploy(Change::Scale(name("db"), 0));
    cluster.withheld.insert("a0".to_owned());
    cluster.start(Change::Scale(name("db"), 1));
    cluster.pass(10);
    assert!(cluster.workload("db").waiting.is_some());
    let mut claims = cluster.claims.claims.values();
    assert!(
        claims.any(|claim| claim.needs.get("cpus") > Scalar::ZERO),
        "no claim covers the reservation"
    );
}
