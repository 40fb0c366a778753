//! Faults that last for minutes or hit all hosts, which random ones rarely do.

use std::time::Duration;

use zookeeper::model::Settings;

use crate::cluster;
use crate::faults::{Fault, Kind, LEADER, agent, framework, master};
use crate::plan::Plan;
use crate::seams::Seams;

const MINUTE: Duration = Duration::from_secs(60);

/// Creates the plan of a cluster with three masters and without faults. Its jobs start at any time
/// until `end`.
fn calm(end: Duration) -> Plan {
    let mut plan = Plan::basic(1);
    plan.masters = 3;
    plan.zookeeper = Some(Settings::default());
    plan.quiet_from = end;
    plan.faults.clear();
    for framework in &mut plan.frameworks {
        let count = u32::try_from(framework.jobs.len()).unwrap();
        for (number, job) in (0..).zip(&mut framework.jobs) {
            job.from = end * number / count;
        }
    }
    plan
}

/// Repeats a fault that lasts for `lasts`, with pauses of the same length, until `end`.
fn again_and_again(kind: &Kind, lasts: Duration, end: Duration) -> Vec<Fault> {
    let starts = (0..).map(|round| lasts * 2 * round);
    let starts = starts.take_while(|at| *at < end);
    let fault = |at| Fault {
        at,
        lasts,
        kind: kind.clone(),
    };
    starts.map(fault).collect()
}

fn check(mut plan: Plan) {
    plan.faults.sort_by_key(|fault| fault.at);
    let outcome = cluster::run(&plan, Seams::default(), false);
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
}

#[test]
fn a_hundred_agents_lose_their_network_every_other_second() {
    let mut plan = calm(MINUTE);
    plan.agents = plan.agents.iter().cycle().take(100).cloned().collect();
    let outages = |number| {
        let kind = Kind::Lose(LEADER.to_owned(), agent(number));
        again_and_again(&kind, Duration::from_secs(1), MINUTE)
    };
    plan.faults = (0..100).flat_map(outages).collect();
    check(plan);
}

#[test]
fn zookeeper_comes_and_goes_for_minutes() {
    let mut plan = calm(5 * MINUTE);
    plan.faults = again_and_again(&Kind::NoQuorum, Duration::from_secs(3), 5 * MINUTE);
    check(plan);
}

#[test]
fn zookeeper_is_slow_for_minutes() {
    let mut plan = calm(5 * MINUTE);
    plan.zookeeper = Some(Settings {
        latency: Duration::from_secs(1),
        lag: Duration::from_secs(5),
        ..Settings::default()
    });
    check(plan);
}

#[test]
fn a_leader_behind_a_firewall_steps_down_and_a_standby_behind_one_changes_nothing() {
    let ends = |host: String| {
        let mut plan = calm(2 * MINUTE);
        plan.faults = vec![Fault {
            at: MINUTE / 6,
            lasts: MINUTE,
            kind: Kind::Firewall(host),
        }];
        let outcome = cluster::run(&plan, Seams::default(), false);
        assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
        outcome.hardships.get("DaemonEnds").copied().unwrap_or(0)
    };
    assert_eq!(ends(LEADER.to_owned()), 1);
    // Exactly one of the three leads.
    assert_eq!((0..3).map(master).map(ends).sum::<u64>(), 1);
}

#[test]
fn a_framework_does_not_hear_the_master_for_minutes() {
    let mut plan = calm(3 * MINUTE);
    plan.faults = vec![Fault {
        at: MINUTE / 6,
        lasts: 2 * MINUTE,
        kind: Kind::LoseOneWay(LEADER.to_owned(), framework(0)),
    }];
    check(plan);
}
