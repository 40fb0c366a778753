//! A service in a [kept cluster](super::kept_cluster) whose volume has uploaded files, from release 1.15 on.

use tests::machines::Machines;

use super::assert_refused;
use super::kept_cluster::LAPTOP;

/// The folder of the service file, which is part of a fixture.
const IN_FOLDER: &str = "mkdir -p ~/ann-wiki/pages; cd ~/ann-wiki";

/// Deploys two files, and changes one of them in the volume. The agent has the image already, which keeps a fixture small.
const DEPLOY: &str = r#"
echo uploaded | tee pages/edited > pages/untouched
host=$(mesos ps --state=running | grep lab/ledger/db@ | grep -Po '10\.0\.0\.\d')
cat > wiki.yaml <<END
service: docs/wiki
image: busybox
command: [sleep, '3000000']
kill_grace: 1s
volumes: [{path: /pages, name: pages}]
files: [{from: pages, path: /pages, keep: true}]
constraints: [hostname IS $host]
END
mesos deploy wiki.yaml
mesos exec docs/wiki -- sh -c 'echo edited > /pages/edited'"#;

/// Adds the service to a cluster that has [`kept_work`](super::kept_work).
pub(crate) fn create(machines: &Machines) {
    machines[LAPTOP].run(&format!("{IN_FOLDER}\n{DEPLOY}"));
}

/// Checks that the volume still tells the file that its program has changed from the one that it hasn't.
pub(crate) fn check(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    let read = "mesos exec docs/wiki -- cat /pages/edited /pages/untouched 2> /dev/null";
    assert_eq!(laptop.wait_until(read), "edited\nuploaded");
    let change = format!(
        "{IN_FOLDER}; echo later | tee pages/edited > pages/untouched; mesos deploy wiki.yaml"
    );
    assert_refused(laptop, &change, "edited");
    laptop.run(&format!(
        "{IN_FOLDER}; echo uploaded > pages/edited; mesos deploy wiki.yaml"
    ));
    assert_eq!(laptop.wait_until(read), "edited\nlater");
}
