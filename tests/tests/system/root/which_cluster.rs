//! Tests which `mesos-local` the commands of several users find, with and without `sudo`.

use std::process::Command;

use tests::Part;
use tests::process::{Process, program};

/// Runs in new namespaces. The clusters' agents are called by the clusters' names.
const SCRIPT: &str = r#"
ip link set lo up
umask 022
cp -a /etc etc
mount --bind etc /etc
rm -rf /etc/mesos
for folder in /run /mnt /sys/fs/cgroup; do mount -t tmpfs -o mode=755 none $folder; done
cd /mnt
echo root:x:0:0::/root:/bin/sh > /etc/passwd
install -d -m 1777 work
for user in ann:61001 bob:61002; do
  echo "${user%:*}:x:${user#*:}:${user#*:}::/mnt/${user%:*}:/bin/sh" >> /etc/passwd
  install -d -o ${user#*:} ${user%:*}
done
as() { HOME=/mnt/$1 setpriv --reuid=$1 --regid=$(id -u $1) --clear-groups "${@:2}"; }
# As `sudo --preserve-env`, which passes her folders on.
sudo_of() { SUDO_UID=$(id -u $1) HOME=/mnt/$1 XDG_STATE_HOME=/mnt/$1/.local/state "${@:2}"; }
start() {
  "${@:2}" mesos-local --port=0 --no-scheduler --hostname=$1 --work_dir=/mnt/work/$1 > $1.log 2>&1 &
  until grep -qs Ready $1.log; do kill -0 $! || { cat $1.log; exit 1; }; sleep 0.05; done
}
prints() {
  output=$("${@:2}" 2>&1) || true
  grep -qe "$1" <<< "$output" || { echo "${*:2} printed: $output"; exit 1; }
}

(umask 077; start by-sudo sudo_of ann)
[ -z "$(ls -A ann)" ]
prints by-sudo as ann mesos agents
prints by-sudo sudo_of ann mesos agents
prints 'no mesos-local of yours' as bob mesos --master=local agents
prints 'no mesos-local of yours' sudo_of bob mesos --master=local agents

start of-bob as bob
prints of-bob as bob mesos agents
prints of-bob sudo_of bob mesos agents
prints by-sudo as ann mesos --master=local agents
prints 'no mesos-local of yours' unshare --net env SUDO_UID=61001 mesos --master=local agents

# The package's file names no cluster, unless ZooKeeper runs there.
mkdir /etc/mesos
echo zk://localhost:2181/mesos > /etc/mesos/zk
as bob mesos quota set shop --limit=cpus:1
echo zk://me:password@127.0.0.2:2181/mesos > /etc/mesos/zk
prints '--master=file:///etc/mesos/zk ' as bob mesos quota remove shop
mkdir /etc/mesos/cluster
echo 127.0.0.2:5050 > /etc/mesos/cluster/masters
prints '--master=local ' as bob mesos quota remove shop
prints shop as bob mesos quota
"#;

#[test]
fn commands_find_only_the_local_clusters_of_their_user() {
    Part::Root.require();
    let folder = tempfile::tempdir().unwrap();
    let programs = program("mesos").with_file_name("");
    let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", programs.display());
    let mut command = Command::new("unshare");
    command
        .args([
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--mount-proc",
            "--kill-child",
        ])
        .args(["bash", "-euo", "pipefail", "-c", SCRIPT])
        .current_dir(folder.path())
        .env_clear()
        .env("PATH", path);
    let mut script = Process::start(&mut command);
    assert!(script.wait().success());
}
