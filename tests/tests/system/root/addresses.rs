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

/// Starts a daemon in a network namespace of its own after these commands.
fn start(commands: &[&str], daemon: &str, flags: &[&str], work_dir: &Path) -> Process {
    let mut command = Command::new("unshare");
    command
        .args(["--net", "sh", "-c"])
        .arg(commands.join(" && ") + " && exec \"$0\" \"$@\"")
        .arg(program(daemon))
        .args(flags)
        .arg("--no-hostname_lookup")
        .args((daemon == "mesos-agent").then_some("--launcher=posix"))
        .arg(format!("--work_dir={}", work_dir.display()));
    Process::start(&mut command)
}

/// Returns the IP address on which a daemon listens, and ends the daemon.
fn ip_of(mut daemon: Process) -> String {
    let ip = address(&daemon).ip();
    daemon.terminate();
    ip.to_string()
}

fn chosen(commands: &[&str], master: &str, work_dir: &Path) -> String {
    let flag = format!("--master={master}");
    ip_of(start(commands, "mesos-agent", &[&flag], work_dir))
}

fn ip_of_master(flags: &[&str], work_dir: &Path) -> String {
    ip_of(start(&[PRIVATE, PUBLIC], "mesos-master", flags, work_dir))
}

#[test]
fn daemons_stay_on_loopback_and_say_how_to_admit_others() {
    Part::Root.require();
    for (daemon, flags) in [
        ("mesos-master", &[][..]),
        ("mesos-agent", &["--master=127.0.0.1:5050"]),
        ("mesos-scheduler", &[]),
    ] {
        // Other files in the folder are no sign of an earlier release.
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("log")).unwrap();
        for _ in 0..2 {
            let process = start(&[PRIVATE, PUBLIC], daemon, flags, folder.path());
            process.wait_for_line("to admit others, set --ip");
            assert_eq!(ip_of(process), "127.0.0.1", "{daemon}");
        }
    }
}

#[test]
fn a_setting_with_an_address_or_further_masters_opens_a_daemon() {
    Part::Root.require();
    let zk = "--zk=zk://localhost:2181/mesos";
    for (flags, expected) in [
        (&["--hostname=10.0.0.4"][..], "10.0.0.4"),
        (&["--hostname=10.0.0.4", "--ip=auto"], "10.0.0.4"),
        (&["--hostname=label.invalid"], "127.0.0.1"),
        (&["--advertise_ip=203.0.113.4"], "203.0.113.4"),
        (&[zk, "--quorum=1"], "127.0.0.1"),
        (&[zk, "--quorum=2"], "203.0.113.4"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(ip_of_master(flags, folder.path()), expected, "{flags:?}");
    }
}

#[test]
fn an_upgrade_neither_opens_nor_closes_a_daemon() {
    Part::Root.require();
    let of_release_1_15 = |first: &str| {
        let folder = tempfile::tempdir().unwrap();
        let identity = format!(r#"{{"has_moved":false,"first":["{first}","{first}"]}}"#);
        fs::write(folder.path().join(".identity-1.json"), identity).unwrap();
        folder
    };
    let bare = of_release_1_15("203.0.113.4");
    let packaged = of_release_1_15("127.0.0.1");
    for _ in 0..2 {
        assert_eq!(ip_of_master(&[], bare.path()), "203.0.113.4");
        let flags = ["--ip=auto", "--hostname=10.0.0.4"];
        assert_eq!(ip_of_master(&flags, packaged.path()), "127.0.0.1");
    }
    assert_eq!(ip_of_master(&["--ip=auto"], bare.path()), "127.0.0.1");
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
