//! Schedulers in a cluster whose connections are encrypted.

use tests::cluster::address;
use tests::encryption::{self, Certificates, command, curl};
use tests::process::Process;
use tests::zookeeper::ZooKeeperServer;

use crate::loopback::scheduler_api::{assert_has, eventually, run};

#[test]
fn commands_and_standbys_reach_the_leader_by_tls() {
    let zookeeper = ZooKeeperServer::start();
    let certificates = Certificates::create();
    let settings = certificates.settings(&["VERIFY_CERT=true"]);
    let cluster = encryption::start_master(&settings, &[]);
    let start = || {
        Process::start(
            command(&settings, "mesos-scheduler")
                .args(["--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=0"])
                .arg(format!("--master={}", cluster.address))
                .arg(format!("--zk={}", zookeeper.url("/mesos"))),
        )
    };
    let leader = start();
    leader.wait_for_line("this scheduler leads");
    let standby = start();
    standby.wait_for_line("another scheduler leads");
    let (leader_at, standby_at) = (address(&leader), address(&standby));
    let get = |url: String| curl(&["--fail", &url], &certificates.path("ca.pem"));
    eventually("the master has the leader's URL", || {
        let frameworks = get(format!("https://{}/frameworks", cluster.address));
        frameworks
            .unwrap()
            .contains(&format!("https://{leader_at}"))
    });
    assert!(get(format!("http://{leader_at}/ping")).is_err());

    let mesos = |scheduler: &str, arguments, input| {
        let mut mesos = command(&settings, "mesos");
        mesos.env("MESOS_MASTER", cluster.address.to_string());
        run(mesos.env("MESOS_SCHEDULER", scheduler), 0, arguments, input)
    };
    assert_has(&mesos("", "deploy -", "job: a\ncommand: x"), "a: new job");
    assert_has(
        &mesos(&format!("https://{standby_at}"), "status a", ""),
        "no run yet",
    );
}
