//! A scheduler that reaches its master under another address than the advertised one.

use std::net::Ipv4Addr;

use serde_json::json;
use tests::cluster::Cluster;

use super::{ServiceCluster, eventually, start_scheduler, subscribed};

#[test]
fn the_agents_are_listed_at_the_address_of_the_subscription() {
    // Nothing listens at the advertised address.
    let mut cluster = Cluster::master(&["--advertise_ip=127.0.0.2"]);
    cluster.address.set_ip(Ipv4Addr::LOCALHOST.into());
    let scheduler = start_scheduler(&cluster, "scheduler", &[]);
    let site = ServiceCluster {
        address: subscribed(&scheduler),
        scheduler,
        cluster,
    };
    let service = json!([{"service": "probe", "command": "sleep 600"}]);
    let answer = site.call("POST", "/v1/workloads", &service);
    assert!(answer.status < 300, "{}", answer.text());
    // Only the list of agents can tell that.
    eventually("the status says that there are no agents", || {
        let status = site.get("/v1/workloads/probe").to_string();
        status.contains("the cluster has no agents")
    });
}
