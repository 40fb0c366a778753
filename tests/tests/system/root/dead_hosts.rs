//! Agents that restart slowly, and hosts that die, with short timeouts for pings.

use std::net::SocketAddr;
use std::process::Command;

use tests::agent::Agent;
use tests::cluster::{metric, wait_for_metric};
use tests::hosts::{Host, Network};
use tests::process::{Process, program};

#[test]
fn a_dead_host_is_noticed_and_a_stopped_agent_is_awaited_also_by_the_next_master() {
    let network = Network::create(4);
    let [head, stopped, first_dead, second_dead] = &network.hosts[..] else {
        panic!()
    };
    let folder = tempfile::tempdir().unwrap();
    let command = |host: &Host, name| -> Command {
        let mut command = host.command(program(name));
        command.args([&format!("--ip={}", host.ip), "--no-hostname_lookup"]);
        command
    };
    let start_master = || {
        let mut command = command(head, "mesos-master");
        command
            .arg(format!("--work_dir={}/master", folder.path().display()))
            .args(["--agent_ping_timeout=1secs", "--max_agent_ping_timeouts=4"])
            .arg("--agent_restart_timeout=10mins");
        let master = Process::start(&mut command);
        master.wait_for_line("recovered the registry");
        master
    };
    let mut master = start_master();
    let address = SocketAddr::from((head.ip, 5050));
    let mut agents = [stopped, first_dead, second_dead].map(|host| {
        let mut command = command(host, "mesos-agent");
        command.arg(format!("--master={address}"));
        Agent::start(&mut command, &folder.path().join(host.ip.to_string()))
    });
    wait_for_metric(address, "master/slaves_active", |count| count == 3.0);

    // The stopped agent has been silent for longer than the host that is given up.
    agents[0].terminate();
    master.wait_for_line("an agent disconnected");
    first_dead.power_off();
    wait_for_metric(address, "master/slaves_unreachable", |count| count >= 1.0);
    assert_eq!(metric(address, "master/slaves_unreachable"), 1.0);

    master.terminate();
    second_dead.power_off();
    let master = start_master();
    master.wait_for_line("health check timed out after master failover");
    agents[0].restart(5051);
    wait_for_metric(address, "master/slaves_active", |count| count == 1.0);
    wait_for_metric(address, "master/slaves_unreachable", |count| count == 2.0);
    assert_eq!(metric(address, "master/recovery_slave_removals"), 1.0);
}
