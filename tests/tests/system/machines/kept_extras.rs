//! The work of a [kept cluster](super::kept_cluster) besides [`kept_work`], from release 1.14 on: a run that was due at a restore, an interrupted
//! move, an image's own volume, a further network, and the teams' limits.

use serde_json::json;
use tests::images::TestImage;
use tests::machines::{Machine, Machines};

use super::kept_cluster::{self, AGENT, LAPTOP};
use super::kept_work::{self, as_member};

/// Deploys a daily job whose first run is due, and waits because no agent suits it.
const DEPLOY_DUE_JOB: &str = "mesos deploy --no-wait - <<'END'
job: shop/nightly
command: date
schedule: R//P1D
constraints: [hostname IS nowhere]
END";

const SET_LIMITS: &str = "mesos teams add lab --limit='disk:3000;networks:2'
mesos teams add shop --limit=published_ports:7";

/// Kills a move before the instance, which ignores SIGTERM, has stopped. The new copy exists by then, and is empty.
const INTERRUPT_MOVE: &str = r#"
mesos deploy - <<'END'
service: lab/notes
command: trap '' TERM; exec sleep 2000000
kill_grace: 10s
volumes: [{path: data, size: 10MB}]
constraints: ['hostname LIKE 10.0.0.[34]']
END
mesos exec lab/notes -- sh -c 'echo before > data/notes'
host=$(mesos ps --state=running | grep lab/notes@ | grep -Po '10\.0\.0\.\K\d')
exec 3< <(exec mesos volumes move lab/notes 10.0.0.$((7 - host)) 2>&1)
sed /^Stopping/q <&3
kill -KILL $!"#;

/// Deploys a service and a job with the image `notepad`. Their agent has its layer already, which keeps a fixture small.
const DEPLOY_IMAGE: &str = r#"
host=$(mesos ps --state=running | grep lab/ledger/db@ | grep -Po '10\.0\.0\.\d')
mesos deploy - <<END
service: lab/site/cache
image: notepad
command: [httpd, -f, -p, '8080', -h, /pad]
kill_grace: 1s
private_network: true
networks: [ledger]
constraints: [hostname IS $host]
---
job: lab/report
image: notepad
command: date
constraints: [hostname IS $host]
END
mesos exec lab/site/cache -- sh -c 'echo cached > /pad/page'
mesos trigger lab/report"#;

/// Adds images with a `VOLUME` to those of [`kept_work::provide_image`]. Only release 1.14 has made a volume of `/tmp`.
pub(crate) fn provide_images(machines: &Machines) {
    kept_work::provide_image(machines);
    for (name, path) in [("scratch-pad", "/tmp"), ("notepad", "/pad")] {
        let image = TestImage::busybox().config(json!({"Volumes": {path: {}}}));
        for number in 1..=AGENT {
            image.save(&machines[number].path("/srv/images"), name);
        }
    }
}

/// Adds all of this and [`kept_work`] to a running cluster.
pub(crate) fn create(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    restore_with_due_run(machines);
    provide_images(machines);
    kept_work::create(machines);
    laptop.run(SET_LIMITS);
    laptop.run(&as_member(INTERRUPT_MOVE));
    laptop.run(&as_member(DEPLOY_IMAGE));
    // The move counts as interrupted when its lease has expired.
    laptop.wait_until("mesos status lab/notes | grep 'was interrupted'");
    laptop.wait_until("mesos exec lab/notes -- sh -c 'echo after >> data/notes'");
    check(machines);
}

/// Restores a backup in which a run is due, as in "Undo a mistake" of the manual.
fn restore_with_due_run(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    laptop.run(DEPLOY_DUE_JOB);
    laptop.wait_until("mesos status shop/nightly | grep 'waits since'");
    machines[1].run("mesos backup --output=older.tar.gz");
    for number in [2, 3] {
        machines[number]
            .run("systemctl disable --now mesos-scheduler mesos-master mesos-membership");
    }
    let token = machines[1].run(
        r"mesos init --restore=older.tar.gz --force 2>&1 | grep -Eo 'mesos1-server-\S+' | sort -u",
    );
    for number in [2, 3] {
        machines[number].run(&format!("mesos join {token}"));
    }
    laptop.wait_until("mesos status shop/nightly | grep 'waits since'");
    laptop.run(r#"echo '{"job": "shop/nightly", "command": "date", "schedule": "R//P1D"}' | mesos deploy -"#);
    laptop.wait_until("mesos status shop/nightly | grep succeeded");
    kept_cluster::check(machines);
}

/// Waits until the services work, and checks that the cluster has all that [`create`] has added to [`kept_work`].
pub(crate) fn check(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    let member = |script| laptop.wait_until(&as_member(script));

    // The file is in the image's volume, and the request crosses the further network.
    let page = member("mesos exec lab/ledger/web -- wget -qO- site-cache:8080/page 2> /dev/null");
    assert_eq!(page, "cached");

    // The instance has its old copy, and not the empty one of the move.
    let notes = member("mesos exec lab/notes -- cat data/notes 2> /dev/null");
    assert_eq!(notes, "before\nafter");
    member("mesos status lab/notes | grep 'was interrupted'");
    member("mesos volumes | grep 'lab/notes@.* unfinished copy'");

    laptop.run(&as_member("mesos trigger lab/report"));
    check_records(laptop);
}

/// Checks the records that only the cluster of release 1.14 has.
pub(crate) const RECORDS_OF_1_14: &[&str] = &[
    "mesos status shop/nightly | grep 'was skipped'",
    "mesos status lab/site/cache | grep -E '^tmp +lab/site/cache@'",
    "[[ $(mesos status lab/report) = *succeeded* && $(mesos status lab/report) != *sha256:* ]]",
];

/// Checks the same records as [`create`] makes them now.
pub(crate) const RECORDS: &[&str] = &[
    "mesos status shop/nightly | grep succeeded",
    "mesos status lab/site/cache | grep -E '^pad +lab/site/cache@'",
    "mesos status lab/report | grep succeeded",
];

/// Checks what a backup has, too.
pub(crate) fn check_records(administrator: &Machine) {
    for command in [
        "mesos status lab/site/cache | grep 'lab/ledger as site-cache'",
        "mesos status lab/site/cache | grep sha256:",
        // Only the batches that the scheduler hosts expire.
        "mesos status lab/finished | grep ^Expires",
        "mesos teams | grep -E '^lab .* of 3000 MB +2 of 2 '",
        "mesos teams | grep -E '^shop .* of 7$'",
    ] {
        administrator.wait_until(command);
    }
}
