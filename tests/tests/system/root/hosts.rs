//! The hosts in namespaces that other tests rely on.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::Duration;

use tests::hosts::{Boot, Cut, Host, Network};
use tests::process::Process;

#[test]
fn a_host_can_be_cut_off_and_return() {
    let network = Network::create(2);
    let [one, two] = &network.hosts[..] else {
        panic!("two hosts")
    };
    let connect = |from: &Host| {
        let script = format!("true <> /dev/tcp/{}/1; true", two.ip);
        let mut command = from.command("timeout");
        command.args(["2", "bash", "-c", &script]);
        Process::start(&mut command).wait().code()
    };
    // Nobody listens, so a packet that arrives is answered at once.
    assert_eq!(connect(one), Some(0));
    network.isolate(&[0]);
    assert_eq!(connect(one), Some(124));
    let from_here = TcpStream::connect_timeout(&(two.ip, 1).into(), Duration::from_secs(5));
    assert_eq!(from_here.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    network.heal();
    assert_eq!(connect(one), Some(0));

    let [first, second] = [(); 2].map(|()| Cut::between(&[one], &[two]));
    first.heal();
    assert_eq!(connect(one), Some(124));
    second.heal();
    assert_eq!(connect(one), Some(0));
}

#[test]
fn a_reboot_ends_processes_and_changes_the_boot_id() {
    let network = Network::create(1);
    let (host, folder) = (&network.hosts[0], tempfile::tempdir().unwrap());
    let boot = Boot::begin(host, folder.path());
    let mut command = boot.command("sh");
    command.args(["-c", "cat /proc/sys/kernel/random/boot_id; exec sleep 1000"]);
    let mut first = Process::start(&mut command);
    let id = first.line(0);
    host.power_off();
    assert!(!first.wait().success());

    host.power_on();
    let _next = Boot::begin(host, folder.path());
    let next_id = Process::start(&mut command).line(0);
    assert!(next_id != id && next_id.len() == id.len(), "{next_id}");
    let from_here = TcpStream::connect_timeout(&(host.ip, 1).into(), Duration::from_secs(5));
    assert_eq!(from_here.unwrap_err().kind(), ErrorKind::ConnectionRefused);
}
