//! A user's `mesos-local`, whose folder can be kept as the fixture of a release.

use std::fs;
use std::path::Path;

use tests::machines::Machine;
use tests::process::Process;

const USER: &str = "eve";

/// The fixture's file.
const ARCHIVE: &str = "local.tar.gz";

/// Without the package's `zk`, commands ask 127.0.0.1, as they do after a build from the sources.
const INSTALL: &str =
    "apt install ./mesos_*.deb; rm /etc/mesos/zk; useradd --create-home --uid 1500 eve";

/// Stores a secret, a service with a volume, a job with a run, and a batch with results.
const DEPLOY: &str = r#"
echo -n hello | mesos secret set greeting
mesos deploy - <<'END'
service: notes
command: echo $GREETING > greeting; echo started; exec sleep 1000000
env: {GREETING: {secret: greeting}}
volumes: [{path: data, size: 10MB}]
---
job: report
command: echo reported
END
mesos exec notes -- sh -c 'echo 42 > data/orders'
mesos trigger report
mesos run --detach --name=squares --array=1-3 --collect=result 'echo $(({} * {})) > result'
mesos logs squares --follow"#;

fn start(machine: &Machine) -> Process {
    let local = machine.spawn_as(USER, "exec mesos-local --resources='cpus:2;mem:1024'");
    local.wait_for_line("Ready");
    local
}

/// Repeats a script as the cluster's user until it succeeds, and returns its output.
fn wait_until(machine: &Machine, script: &str) -> String {
    machine.wait_until(&format!(
        "runuser --login {USER} --command 'set -e; {script}'"
    ))
}

/// Runs a cluster with the machine's package, ends it with Ctrl-C, and writes its files to a folder.
pub(crate) fn save(machine: &Machine, folder: &Path) {
    machine.run(INSTALL);
    let mut local = start(machine);
    let outcome = machine.try_as(USER, DEPLOY);
    assert!(outcome.status.success(), "{outcome:?}");
    check(machine);
    machine.run("pkill -INT --oldest --full '^mesos-local'");
    assert!(local.wait().success());
    machine.run(
        "tar -czf /fixture.tar.gz --sparse --acls --numeric-owner --ignore-failed-read -C / tmp/mesos home/eve",
    );
    fs::create_dir_all(folder).unwrap();
    fs::copy(machine.path("/fixture.tar.gz"), folder.join(ARCHIVE)).unwrap();
    let now = machine.run("date +%s");
    fs::write(folder.join("local-time"), now + "\n").unwrap();
}

/// Starts the saved cluster with the machine's package, an hour after it was saved, and checks that it has all its data,
/// also after a reboot.
pub(crate) fn open(machine: &mut Machine, folder: &Path) {
    let saved = fs::read_to_string(folder.join("local-time")).unwrap();
    let now = machine.run("date +%s");
    machine.step_clock(saved.trim().parse::<i64>().unwrap() + 3600 - now.parse::<i64>().unwrap());
    fs::copy(folder.join(ARCHIVE), machine.path("/fixture.tar.gz")).unwrap();
    machine.run(INSTALL);
    machine.run("tar -xf /fixture.tar.gz --acls -C /");
    let _local = start(machine);
    check(machine);
    machine.run("test ! -e /tmp/mesos/work; ! find /home/eve -name latest -xtype l | grep .");
    machine.reboot();
    let _local = start(machine);
    check(machine);
}

fn check(machine: &Machine) {
    let read = "mesos exec notes -- cat greeting data/orders 2> /dev/null";
    assert_eq!(wait_until(machine, read), "hello\n42");
    wait_until(machine, "mesos status report | grep succeeded");
    let collect =
        "rm -rf out; mesos logs squares --output=out > /dev/null 2>&1; cat out/*.files/result";
    assert_eq!(wait_until(machine, collect), "1\n4\n9");
}
