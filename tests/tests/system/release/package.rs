//! The package that users get: this commit's, with the release profile. `.ci/release package` builds it.

use tests::machines::Machines;

use super::package_in;
use crate::machines::kept_cluster::{self, LAPTOP};
use crate::machines::kept_work;

#[test]
fn the_real_package_runs_services_a_compose_project_and_batches() {
    let mut machines = Machines::start(LAPTOP, &package_in("target/real-package"));
    kept_cluster::create(&machines);
    kept_work::create(&machines);
    let log = machines[1].run("journalctl --unit=mesos-master --no-pager");
    assert!(
        log.contains("listening at") && !log.contains("unoptimised"),
        "{log}"
    );
    kept_work::use_up(&mut machines);
}
