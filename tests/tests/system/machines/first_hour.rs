//! Two people try `mesos-local` on one computer, with and without `sudo`.

use tests::images::{Registry, TestImage};
use tests::machines::Machine;
use tests::process::Process;

use super::machines;

const DEPLOY: &str = "mesos deploy - <<END
service: shop/db
command: echo $USER >> data/db; exec sleep infinity
ports: []
volumes: [{path: data, size: 10MB}]
---
job: shop/backup
command: echo backing up
END";

const READ_DATABASE: &str = "mesos exec shop/db -- cat data/db 2> /dev/null";

/// A service that tries to write to a read-only volume.
const READ_ONLY: &str = "mesos deploy - <<END
service: guarded/reader
command: touch data/file && exit 1; exec sleep infinity
ports: []
volumes: [{path: data, name: shared, size: 10MB, read_only: true}]
END";

fn start(machine: &Machine, user: &str, command: &str) -> Process {
    let local = machine.spawn_as(user, command);
    local.wait_for_line("Ready");
    local
}

#[track_caller]
fn run_as(machine: &Machine, user: &str, command: &str) -> String {
    let outcome = machine.try_as(user, command);
    assert!(outcome.status.success(), "{command}\n{outcome:#?}");
    outcome.printed
}

fn wait_as(machine: &Machine, user: &str, command: &str) -> String {
    machine.wait_until(&format!("runuser --login {user} --command '{command}'"))
}

fn stop(machine: &Machine, user: &str, mut local: Process) {
    machine.run(&format!("pkill -INT --oldest -u {user} -f '^mesos-local'"));
    assert!(local.wait().success(), "{}", local.printed());
}

#[track_caller]
fn assert_closed_to_bob(machine: &Machine) {
    for port in [5050, 5051, 8080] {
        let request = format!("curl -s 127.0.0.1:{port}/health");
        assert!(run_as(machine, "bob", &request).contains("another user's"));
        assert!(!run_as(machine, "ann", &request).contains("another user's"));
    }
    let outcome = machine.try_as("bob", "mesos run --master=127.0.0.1:5050 id < /dev/null");
    assert!(!outcome.status.success(), "{outcome:#?}");
    assert!(outcome.printed.contains("another user's"), "{outcome:#?}");
}

#[test]
fn a_local_cluster_is_private_lasts_and_protects() {
    let mut machines = machines(1);
    machines[1].run("apt install ./mesos_*.deb; useradd -m ann; useradd -m bob");
    without_root(&mut machines[1]);
    with_sudo(&machines[1]);
}

fn without_root(machine: &mut Machine) {
    let anns = start(machine, "ann", "exec mesos-local");
    anns.wait_for_line("Not available without root");
    run_as(machine, "ann", DEPLOY);
    run_as(machine, "ann", "mesos trigger shop/backup");
    run_as(
        machine,
        "ann",
        "mesos run --name=early 'echo kept' < /dev/null",
    );
    run_as(machine, "ann", "mesos quota set shop --limit=cpus:1");
    assert_closed_to_bob(machine);
    let listing = machine.try_as("bob", "ls ~ann/.local/state/mesos/work");
    assert!(!listing.status.success());
    let refused = machine.try_as("ann", READ_ONLY);
    assert!(!refused.status.success(), "{refused:#?}");
    assert!(refused.printed.contains("volume read-only"), "{refused:#?}");
    run_as(machine, "ann", "mesos remove guarded --destroy-volumes");

    let _bobs = start(machine, "bob", "exec mesos-local --port=6050");
    run_as(machine, "bob", DEPLOY);
    assert_eq!(wait_as(machine, "bob", READ_DATABASE), "bob");
    run_as(machine, "bob", "mesos remove shop/db --destroy-volumes");
    assert_eq!(wait_as(machine, "ann", READ_DATABASE), "ann");

    stop(machine, "ann", anns);
    machine.reboot();
    let anns = start(machine, "ann", "exec mesos-local");
    wait_as(machine, "ann", &format!("{READ_DATABASE} | wc -l | grep 2"));
    let output = wait_as(machine, "ann", "mesos logs shop/backup");
    assert_eq!(output, "backing up");
    assert_eq!(wait_as(machine, "ann", "mesos logs early-1"), "kept");
    assert!(run_as(machine, "ann", "mesos quota").contains("shop"));

    stop(machine, "ann", anns);
    let anns = start(machine, "ann", "exec mesos-local --port=7050 --ip=10.0.0.1");
    anns.wait_for_line("Anybody on another machine");
    wait_as(machine, "ann", &format!("{READ_DATABASE} | wc -l | grep 3"));
    let refusal = run_as(machine, "bob", "curl -s 10.0.0.1:7050/state");
    assert!(refusal.contains("another user's"), "{refusal}");
    stop(machine, "ann", anns);
}

fn with_sudo(machine: &Machine) {
    let registry = Registry::start_on(machine);
    registry.push("tools:1", &TestImage::busybox());
    let url = registry.url();
    let command = format!("SUDO_UID=$(id -u ann) exec mesos-local --docker_registry={url}");
    let local = start(machine, "root", &command);
    let printed = local.printed();
    assert!(!printed.contains("Not available"), "{printed}");
    assert_closed_to_bob(machine);

    let run =
        |arguments: &str| machine.try_as("ann", &format!("mesos run {arguments} < /dev/null"));
    let of_task = run("--user=nobody 'curl -s 127.0.0.1:5050/version'");
    assert!(of_task.printed.contains("build_date"), "{of_task:#?}");
    let confined = run("--user=root --image=tools:1 'cat /proc/self/status'").printed;
    assert!(confined.contains("Seccomp:\t2"), "{confined}");
    assert!(confined.contains("00000000a80425fb"), "{confined}");
    for user in ["root", "ann"] {
        let request = r"printf 'GET /version HTTP/1.0\r\n\r\n'; sleep 1";
        let from_image = run(&format!(
            "--user={user} --image=tools:1 \"({request}) | nc 127.0.0.1 5050\""
        ));
        let printed = from_image.printed;
        assert!(printed.contains("closed to containers"), "{printed}");
    }
    let greedy = run("--mem=32 'python3 -c \"b = bytearray(200 << 20)\"'");
    assert!(!greedy.status.success(), "{greedy:#?}");
    assert!(
        greedy.printed.to_lowercase().contains("memory"),
        "{greedy:#?}"
    );

    run_as(machine, "ann", READ_ONLY);
    run_as(machine, "ann", super::DEPLOY);
    let page = machine.wait_until("curl -sf 127.0.0.1:8000");
    assert_eq!(page, "hello");
    stop(machine, "root", local);
}
