//! Faults that are not fixed yet. Each test states the right behaviour, and its last assertion fails.

use scheduler_core::spec::Job;

use crate::cluster::{Cluster, job, put};
use crate::group_volumes::{consumer, with};

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "the job must get both volumes")]
fn a_job_can_use_the_volumes_of_services_that_were_deployed_one_by_one() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(consumer("db", 1, &["data"]));
    // The offer of the database's agent comes two seconds after the other agent's.
    cluster.withheld.insert(cluster.agents()[0].to_owned());
    cluster.start(consumer("web", 1, &["uploads"]));
    cluster.pass(2);
    cluster.withheld.clear();
    cluster.pass(10);
    assert_eq!(cluster.count("web"), 1);

    let backup = with(job("work", Job::default()), &["data", "uploads"]);
    let answer = cluster.change(vec![put("shop/backup", backup)]);
    assert_eq!(answer.err(), None, "the job must get both volumes");
}
