//! A team's work in a [kept cluster](super::kept_cluster): a Compose project, batches, a backup and an archive.

use std::fs;

use tests::images::TestImage;
use tests::machines::Machines;

use super::kept_cluster::{AGENT, LAPTOP};

/// Begins each script of the team's member.
const AS_MEMBER: &str = "export HOME=/root/ann-lab; mkdir -p ~/ledger; cd ~/ledger";

/// Deploys a project with a group's volume, a private network and an upload. Writes a line before and after a move of
/// the volume, so the old copy and the archive lack the second.
const DEPLOY_AND_MOVE: &str = r#"
mkdir site
echo welcome > site/index.html
cat > compose.yaml <<'END'
services:
  db:
    image: busybox
    command: httpd -f -p 8080 -h /data
    stop_grace_period: 1s
    volumes: [data:/data]
  web:
    image: busybox
    command: httpd -f -p 8080 -h /site
    stop_grace_period: 1s
    volumes: [./site:/site:ro]
volumes:
  data:
END
mesos deploy compose.yaml
mesos exec lab/ledger/db -- sh -c 'echo before > /data/orders'
mesos scale lab/ledger/db 0
mesos volumes export lab/ledger/data ~/data.tar
mesos scale lab/ledger/db 1
host=$(mesos ps --state=running | grep lab/ledger/db@ | grep -Po '10\.0\.0\.\K\d')
mesos volumes move lab/ledger/db 10.0.0.$((host % 4 + 1))"#;

/// Runs one batch to its end. The second command of another waits for a file.
const SUBMIT_BATCHES: &str = r#"
install /dev/stdin square.sh <<'END'
#!/bin/sh
echo command $1
echo $(($1 * $1)) > result
END
mesos run --detach --name=finished --array=1-3 --file=square.sh --collect=result './square.sh {}'
mesos logs finished --follow
mesos run --detach --name=waiting --array=1-3 --at_most=1 'until [ {} != 2 -o -e /srv/go ]; do sleep 0.2; done; echo {}'"#;

pub(super) fn as_member(script: &str) -> String {
    format!("{AS_MEMBER}\n{script}")
}

/// Puts the project's image into `/srv/images`, which is the agents' registry and no part of a fixture.
pub(crate) fn provide_image(machines: &Machines) {
    for number in 1..=AGENT {
        let folder = machines[number].path("/srv/images");
        fs::create_dir_all(&folder).unwrap();
        TestImage::busybox().save(&folder, "busybox");
    }
}

/// Adds the team `lab` and its work to a running cluster, and then makes a backup.
pub(crate) fn create(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    provide_image(machines);
    for number in 1..=AGENT {
        machines[number].run(
            "echo /srv/images > /etc/mesos-agent/docker_registry; systemctl restart mesos-agent",
        );
    }
    let token = laptop.run(
        r"mesos teams add lab bob --quota='cpus:3;mem:2048' 2>&1 | grep -Eo 'mesos1-member-\S+'",
    );
    (1..=AGENT).for_each(|number| _ = machines[number].wait_until("id team-lab"));
    laptop.run(&as_member(&format!("mesos login {token}")));
    laptop.wait_until(&as_member("mesos status && mesos run true"));
    laptop.run(&as_member(DEPLOY_AND_MOVE));
    laptop.wait_until(&as_member("mesos status lab/ledger/db | grep 1/1"));
    laptop.run(&as_member(
        "mesos exec lab/ledger/db -- sh -c 'echo after >> /data/orders'",
    ));
    laptop.run(&as_member(SUBMIT_BATCHES));
    check(machines);
    machines[1].run("mesos backup --output=backup.tar.gz");
}

/// Checks that all is as [`create`] left it.
pub(crate) fn check(machines: &Machines) {
    check_data(machines);
    // A reboot puts the second command behind the third.
    machines[LAPTOP].wait_until(&as_member(
        "mesos status waiting | tee /dev/stderr | grep -E '(1 done, 1 running, 1|2 done, 1 running, 0) waiting, 0 failed'",
    ));
}

/// Waits until the project serves the moved volume's data, and collects the results of the finished batch.
pub(crate) fn check_data(machines: &Machines) {
    let member = |script| machines[LAPTOP].wait_until(&as_member(script));
    let orders = member("mesos exec lab/ledger/web -- wget -qO- db:8080/orders 2> /dev/null");
    assert_eq!(orders, "before\nafter");
    let page = member("mesos exec lab/ledger/db -- wget -qO- web:8080 2> /dev/null");
    assert_eq!(page, "welcome");

    member("rm -rf out; mesos logs finished --output=out");
    assert_eq!(member("cat out/*.files/result"), "1\n4\n9");
}

/// Lets the waiting batch end.
pub(crate) fn finish_batch(machines: &Machines) {
    let laptop = &machines[LAPTOP];
    (1..=AGENT).for_each(|number| _ = machines[number].run("touch /srv/go"));
    laptop.run(&as_member("mesos logs waiting --follow --output=rest"));
    assert_eq!(laptop.run(&as_member("cat rest/*.stdout")), "1\n2\n3");
}

/// Imports the archive, and restores the backup on a new machine. That ends the cluster.
pub(crate) fn use_up(machines: &mut Machines) {
    let laptop = &machines[LAPTOP];
    // `wireguard-go` ignores a machine's false clock, so its handshakes look expired, and a deployment would wait for them.
    laptop.run(&as_member(
        "mesos scale lab/ledger/db 0
        mesos volumes import lab/ledger/data ~/data.tar --replace
        mesos scale lab/ledger/db 1 --no-wait",
    ));
    let read = as_member("mesos exec lab/ledger/db -- cat /data/orders 2> /dev/null");
    assert_eq!(laptop.wait_until(&read), "before");

    let backup = fs::read(machines[1].path("/root/backup.tar.gz")).unwrap();
    (2..=AGENT).for_each(|number| machines[number].cut_power());
    machines.install(1);
    fs::write(machines[1].path("/root/backup.tar.gz"), backup).unwrap();
    machines[1]
        .run("apt install ./mesos_*.deb; mesos init --restore=backup.tar.gz --servers 10.0.0.1");
    let status = machines[1].wait_until("mesos status");
    for name in [
        "shop/db",
        "lab/ledger/db",
        "lab/ledger/web",
        "lab/finished",
        "lab/waiting",
    ] {
        assert!(status.contains(name), "{name} is not in:\n{status}");
    }
}
