//! The parts of the specification that only some plugins and clients need.

use std::net::UdpSocket;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::{CniCluster, addresses, in_networks};

/// Time between the packets of a client.
const SEND_INTERVAL: Duration = Duration::from_millis(20);

#[test]
fn a_static_address_and_search_domains_come_from_plugins_of_an_older_version() {
    let mut site = CniCluster::start(&[]);
    site.networks.add(&json!({
        "name": "fixed", "cniVersion": "1.1.0", "cniVersions": ["0.4.0", "1.0.0"],
        "plugins": [{
            "type": "bridge", "bridge": "cni1", "capabilities": {"ips": true}, "ipam": {"type": "static"},
            "dns": {"search": ["shop.test"], "options": ["ndots:3"]},
        }],
    }));
    let request = json!({"name": "fixed", "ip_addresses": [{"ip_address": "10.77.1.5/24"}]});
    let command = "ip address show eth0 | grep 10.77.1.5/24 && \
                   grep -x 'search shop.test' /etc/resolv.conf && grep -x 'options ndots:3' /etc/resolv.conf";
    site.launch("fixed", command, &in_networks(&[request]));
    let status = site.scheduler.wait_for_state("fixed", "TASK_RUNNING");
    assert_eq!(addresses(&status), ["fixed 10.77.1.5"]);
    site.scheduler.wait_for_state("fixed", "TASK_FINISHED");
}

#[test]
fn a_client_that_keeps_sending_udp_reaches_each_new_task() {
    let mut site = CniCluster::start(&[]);
    let delegate = site.networks.bridge(1);
    site.networks.add(
        &json!({"name": "stats", "type": "mesos-cni-port-mapper", "chain": "STATS", "delegate": delegate}),
    );
    let (client, target) = (UdpSocket::bind("0.0.0.0:0").unwrap(), site.address(31000));
    let (_is_running, ended) = mpsc::channel::<()>();
    thread::spawn(move || {
        while ended.recv_timeout(SEND_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let _ = client.send_to(b"hello", target);
        }
    });
    let mapping = json!({"host_port": 31000, "container_port": 8125, "protocol": "udp"});
    let fields = in_networks(&[json!({"name": "stats", "port_mappings": [mapping]})]);
    let receive = "python3 -c 'from socket import *; it = socket(type=SOCK_DGRAM); it.bind((\"\", 8125)); it.recv(9)'";
    for id in ["first", "second"] {
        site.launch(id, receive, &fields);
        site.scheduler.wait_for_state(id, "TASK_FINISHED");
    }
    site.assert_nothing_is_left();
}
