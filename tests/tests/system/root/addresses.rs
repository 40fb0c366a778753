//! The address that a daemon chooses on a machine with two networks.

use std::fs;
use std::path::Path;
use std::process::Command;

use tests::Part;
use tests::cluster::address;
use tests::process::{Process, program};

const PRIVATE: &str = "ip link set lo up && ip link add private type veth peer name public && \
    ip link set private up && ip link set public up && ip address add 10.0.0.4/24 dev private";
const PUBLIC: &str =
    "ip address add 203.0.113.4/24 dev public && ip route add default via 203.0.113.254";

/// Starts an agent in a network namespace of its own after these commands, and returns its IP address.
fn chosen(commands: &[&str], master: &str, work_dir: &Path) -> String {
    let mut command = Command::new("unshare");
    command
        .args(["--net", "sh", "-c"])
        .arg(commands.join(" && ") + " && exec \"$0\" \"$@\"")
        .arg(program("mesos-agent"))
        .args(["--ip=auto", "--launcher=posix", "--no-hostname_lookup"])
        .arg(format!("--master={master}"))
        .arg(format!("--work_dir={}", work_dir.display()));
    let mut agent = Process::start(&mut command);
    let ip = address(&agent).ip();
    agent.terminate();
    ip.to_string()
}

#[test]
fn a_new_daemon_follows_its_route_to_the_cluster_and_an_old_one_keeps_its_address() {
    Part::Root.require();
    let folder = tempfile::tempdir().unwrap();
    let [new, alone, joined] = ["new", "alone", "joined"].map(|it| folder.path().join(it));
    let (both, masters) = ([PRIVATE, PUBLIC], "10.0.0.1:5050,10.0.0.2:5050");
    assert_eq!(chosen(&[PRIVATE], masters, &alone), "10.0.0.4");
    assert_eq!(chosen(&both, masters, &new), "10.0.0.4");
    assert_eq!(chosen(&both, "203.0.113.1:5050", &new), "10.0.0.4");

    // As an earlier release has left it.
    fs::remove_file(new.join("address")).unwrap();
    assert_eq!(chosen(&both, masters, &new), "203.0.113.4");

    assert_eq!(chosen(&both, "localhost:5050", &joined), "127.0.0.1");
    assert_eq!(chosen(&both, masters, &joined), "10.0.0.4");
}
