//! A plan is made again whenever a fact changes that it depends on.

use std::time::Duration;

use scheduler_core::spec::{Job, Kind};
use scheduler_core::state::Obstacle;

use crate::cluster::{Cluster, job, name, put, service};
use crate::networks::{self, member};
use crate::routers::address;
use crate::seeds::restore;

/// Lets eight seconds pass. After each batch, planning everything again must change nothing.
fn assert_plans_stay_complete(cluster: &mut Cluster) {
    for _ in 0..32 {
        cluster.step();
        cluster.scheduler.audit_plans(cluster.now).unwrap();
    }
}

#[test]
fn the_search_after_a_restore_may_end_while_the_master_reports_its_tasks() {
    let mut cluster = Cluster::new(1);
    cluster.withheld.insert("a0".to_owned());
    cluster.start(put("web", service("web", 1, |_| {})));
    let export = cluster.records.clone();
    restore(&mut cluster, export);
    let restored = cluster.scheduler.state().restored.clone().unwrap();
    let left = restored.until.unwrap().since(cluster.now);
    cluster.restart_after(left - Duration::from_secs(2));
    cluster.withheld.clear();
    assert_plans_stay_complete(&mut cluster);
    assert_eq!(cluster.count("web"), 1);
}

#[test]
fn a_version_that_waits_for_its_job_does_not_depend_on_an_agent_that_joins_its_network() {
    // The next list of agents becomes due at another moment of the join each time.
    for seconds in 1..5 {
        let mut cluster = networks::cluster(2);
        cluster.deploy(put("shop/db", member("db", "a0")));
        let mut next = member("next", "a0");
        if let Kind::Service(service) = &mut next.kind {
            service.jobs.push(name("migrate"));
        }
        let migrate = put("migrate", job("slow", Job::default()));
        cluster.change(vec![migrate, put("shop/db", next)]).unwrap();
        cluster.pass(10);

        cluster.withheld.insert("a1".to_owned());
        cluster.start(put("shop/app", member("app", "a1")));
        cluster.pass(seconds);
        cluster.routers.get_mut(&address("a1")).unwrap().is_silent = true;
        cluster.withheld.clear();
        assert_plans_stay_complete(&mut cluster);
        let waits = Obstacle::Dependency(name("migrate"));
        assert_eq!(cluster.workload("shop/db").obstacle, Some(waits));
    }
}
