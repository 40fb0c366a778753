//! Actors of the last release on today's runtime, between hosts with faults.

use tests::hosts::Network;
use tests::process::Process;

use crate::loopback::earlier_releases::actors::{EXIT, RESPONSE, Talk};

#[test]
fn a_request_gets_its_response_whatever_the_askers_address() {
    let network = Network::create(2);
    let talk = Talk::compile();
    let asker = &network.hosts[0];
    let (_server, pid) = talk.serve(&network.hosts[1]);
    let ask = |address: &str| talk.start(asker, &[address, &pid]).wait_for_line(RESPONSE);
    // Hosts have no route for IPv6, so the pids of the second have `::1`.
    for address in ["127.0.0.1:0", "[::]:0", "none"] {
        ask(address);
    }

    // The server still trusts its connection to the same address before the reboot.
    let _before = talk.subscribe(asker, &pid);
    asker.power_off();
    asker.power_on();
    // Without the firewall, the earlier subscription would reach the new client, which has the same pid.
    asker.ignore_new_connections();
    ask(&format!("{}:7001", asker.ip));
    ask(&format!("{}:7002", asker.ip));
}

#[test]
fn links_end_without_a_gap_after_a_power_cut_and_cuts_in_one_direction() {
    let network = Network::create(5);
    let [server, mortal, watcher, deaf, mute] = &network.hosts[..] else {
        panic!("five hosts")
    };
    let talk = Talk::compile();
    let ((_server, pid), (_mortal, mortal_pid)) = (talk.serve(server), talk.serve(mortal));
    let clients = [
        talk.subscribe(watcher, &mortal_pid),
        talk.subscribe(deaf, &pid),
        talk.subscribe(mute, &pid),
    ];
    assert!(!clients.iter().any(Process::has_ended));
    mortal.power_off();
    deaf.ignore(&[server]);
    server.ignore(&[mute]);
    // A gap makes a client fail.
    for mut client in clients {
        client.wait_for_line(EXIT);
        assert!(client.wait().success());
    }
}
