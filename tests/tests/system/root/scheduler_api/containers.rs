//! Secrets as files.

use tests::Part;

use crate::loopback::scheduler_api::{ServiceCluster, assert_has};

#[test]
fn a_job_gets_a_secret_as_a_file() {
    Part::Root.require();
    let site =
        ServiceCluster::with_agent_flags(30_200, &["--isolation=filesystem/linux,volume/secret"]);
    site.mesos(0, "secret set token", "hunter2");
    site.deploy(
        0,
        "job: reader\ncommand: tr a-z A-Z < token\nvolumes: [{path: token, secret: token}]",
    );
    site.mesos(0, "trigger reader", "");
    assert_has(&site.mesos(0, "logs reader", ""), "HUNTER2");
    assert!(!site.cluster.get("/state").to_string().contains("hunter2"));
}
