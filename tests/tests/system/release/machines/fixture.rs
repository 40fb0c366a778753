//! The test machines do what other tests rely on.

use std::fs;
use std::time::Duration;

use tests::guide::Guide;
use tests::machines::Machine;

use crate::machines::machines;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Starts a cluster without ZooKeeper on each machine, with the recommended isolators.
const CLUSTERS: &str = r#"
## Clusters
<!-- on: 10.0.0.1 10.0.0.2 -->
```sh
apt install ./mesos_*.deb
: > /etc/mesos/zk
cd /etc/mesos-agent
echo 127.0.0.1:5050 > master
echo docker > image_providers
echo cgroups/cpu,cgroups/mem,cgroups/pids,disk/du,filesystem/linux,volume/secret,namespaces/pid,namespaces/ipc,docker/confinement > isolation
echo 4096 > cgroups_pids_limit
echo true > enforce_container_disk_quota
systemctl enable --now mesos-master mesos-agent
```
<!-- wait until: mesos agents | grep -q active -->
```console
$ mesos run 'echo on $(hostname)'
on NAME
…
```
<!-- copy: NAME from on (machine\d) -->
<!-- on: 10.0.0.1 -->
```sh
echo NAME > copied
```
"#;

const LONG_TASK: &str = "mesos execute --name=long --checkpoint --command='sleep 100000'";

/// Returns the whole years by which the wall clock of a machine is ahead.
fn years_ahead(machine: &Machine) -> u64 {
    let real = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let seconds: u64 = machine.run("date +%s").parse().unwrap();
    (seconds - real) / YEAR.as_secs()
}

#[test]
fn machines_run_tasks_and_are_rebooted_and_replaced() {
    let mut machines = machines(2);
    Guide::new(CLUSTERS.to_owned()).follow("Clusters", &machines);
    assert_eq!(machines[1].run("cat copied"), "machine2");
    let denied = machines[1].try_as("nobody", "cat /root/copied");
    assert!(denied.printed.contains("Permission denied"), "{denied:?}");
    assert_eq!(denied.status.code(), Some(1));

    // A reboot leaves the disk, and nothing else. The other machine does not notice.
    let tasks = [1, 2].map(|number| machines[number].spawn_as("root", LONG_TASK));
    for task in &tasks {
        task.wait_for_line("TASK_RUNNING");
    }
    let boot = machines[1].run("touch /tmp/file; cat /proc/sys/kernel/random/boot_id");
    machines[1].reboot();
    assert_ne!(machines[1].run("cat /proc/sys/kernel/random/boot_id"), boot);
    machines[1].run("test -e copied; test ! -e /tmp/file");
    assert_eq!(machines[1].run("pgrep -cxf 'sleep 100000' || true"), "0");
    assert_eq!(machines[2].run("pgrep -cxf 'sleep 100000'"), "1");

    // Clocks move for running programs, too.
    machines[2].run("systemd-run --on-calendar=yearly touch /root/new-year");
    machines.advance_clocks(2 * YEAR);
    machines[2].wait_until("test -e new-year");
    machines[2].step_clock(-i64::try_from(YEAR.as_secs()).unwrap());
    assert_eq!([1, 2].map(|number| years_ahead(&machines[number])), [2, 1]);
    machines[2].run("mesos run true");

    // After a power cut, the peer of a connection still trusts it.
    let listen = "import socket; s = socket.create_server((\"\", 7)); print(\"listening\"); c = s.accept(); \
        print(\"accepted\"); c[0].recv(1)";
    let server = machines[2].spawn_as("root", &format!("python3 -uc '{listen}'"));
    server.wait_for_line("listening");
    let _client = machines[1].spawn_as("root", "cat < /dev/tcp/10.0.0.2/7");
    server.wait_for_line("accepted");
    machines[2].cut_power();
    let connections = machines[1].run("ss --no-header --tcp dst 10.0.0.2:7");
    assert!(connections.starts_with("ESTAB"), "{connections}");

    machines.install(2);
    assert!(!machines[2].try_as("root", "which mesos").status.success());
    assert_eq!(years_ahead(&machines[2]), 2);

    // Nothing is left.
    let (disk, name) = (machines[1].path("/"), machines.cgroup().to_owned());
    let cgroups = || {
        let tops = fs::read_dir("/sys/fs/cgroup").unwrap();
        let tops = tops.map(|top| top.unwrap().path());
        tops.filter(|top| top.ends_with(&name) || top.join(&name).exists())
            .count()
    };
    assert!(disk.exists() && cgroups() > 0);
    drop(machines);
    assert!(!disk.exists() && cgroups() == 0);
}
