//! The retries of a run, across outages and removals.

use std::time::Duration;

use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{Job, Spec};

use crate::cluster::{Cluster, job, name, put};
use crate::group_volumes::with;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn failing(retry_seconds: u64) -> Spec {
    let settings = Job {
        retries: 1,
        retry_delay: Duration::from_secs(retry_seconds),
        ..Job::default()
    };
    job("crash", settings)
}

/// Returns a cluster in which the first attempt of a run of `shop/job` has just failed.
fn after_first_attempt(spec: Spec) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.change(vec![put("shop/job", spec)]).unwrap();
    let trigger = Request::Trigger {
        name: name("shop/job"),
        arguments: None,
        env: Default::default(),
    };
    cluster.request(trigger).unwrap();
    while cluster.workload("shop/job").runs.active[0].failures == 0 {
        cluster.step();
    }
    cluster
}

#[test]
fn a_leader_whose_clock_is_ahead_of_the_former_waits_for_the_rest_of_a_retry_delay() {
    let mut cluster = after_first_attempt(failing(100));
    cluster.pass(45);
    cluster.restart_after(DAY);
    cluster.pass(50);
    assert_eq!(cluster.launched.len(), 1, "the retry is early");
    assert!(cluster.workload("shop/job").obstacle.is_some());
    cluster.pass(15);
    assert_eq!(cluster.launched.len(), 2, "the delay has begun again");
}

#[test]
fn a_removal_of_the_group_starts_no_retry_that_has_an_offer_in_the_same_batch() {
    let mut cluster = after_first_attempt(with(failing(10), &["dumps"]));
    cluster.withheld.insert("a0".to_owned());
    cluster.pass(15);
    assert!(cluster.workload("shop/job").waiting.is_some());
    cluster.withheld.clear();
    let removal = vec![
        Change::Remove(name("shop/job")),
        Change::DestroyVolumes(name("shop")),
    ];
    cluster.change(removal).unwrap();
    cluster.pass(10);
    assert_eq!(cluster.launched.len(), 1);
    assert!(cluster.is_pristine());
}
