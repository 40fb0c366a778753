//! Installs the packages on clean systems, and follows the guide there.

mod by_hand;
mod closed;
mod folder;
mod machines;
mod old_glibc;
mod old_kernel;
mod versions;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tests::Part;
use tests::machines::Machines;
use tests::once;
use tests::page::Page;
use tests::process::program;

/// Plays the administrator of a machine that gets the packages.
const PRELUDE: &str = r#"
apt() { DEBIAN_FRONTEND=noninteractive apt-get -yqq "$@"; }

start_task() {
  mesos execute --name=long --checkpoint --command='echo $$ > /tmp/task; exec sleep 100000' > execute.log 2>&1 &
  wait_until 'test -s /tmp/task'
  task=$(cat /tmp/task)
  agent=$(systemctl show --property MainPID mesos-agent)
}
# Fails unless the task has survived a restart of the agent, with its cgroup and its limits.
task_goes_on() {
  kill -0 "$task"
  [ "$(systemctl show --property MainPID mesos-agent)" != "$agent" ]
  local group=/sys/fs/cgroup$(sed s/0::// "/proc/$task/cgroup")
  [ "$(cat "$group/memory.max")" != max ]
  [[ $group = */mesos.slice/containers/* ]]
}
check_units() {
  local problems
  problems=$(systemd-analyze verify --man=no mesos{-master.service,-agent.service,-scheduler.service,.slice} 2>&1 | grep mesos || true)
  [ -z "$problems" ] || { echo "$problems"; exit 1; }
}
# Fails unless a job survives a restart of the scheduler, and then runs.
scheduler_keeps_its_jobs() {
  printf 'job: greet\ncommand: echo hello\n' | mesos deploy -
  systemctl restart mesos-scheduler
  wait_until 'mesos status greet'
  mesos trigger greet
  systemctl disable --now mesos-scheduler
}
# Makes a closed cluster of this machine, with the kernel's own systemd and version 2 of cgroups.
closed_cluster_runs_a_task() {
  rm -r /etc/mesos-agent/isolation /var/lib/mesos/*
  apt install ./mesos_*.deb
  ip address add 10.0.0.1/24 dev lo
  mesos init
  mesos run 'id -un' | grep -x nobody
}
is_removed() {
  if command -v mesos-master || systemctl is-active mesos-agent; then exit 1; fi
  [ -s /etc/mesos/zk ] && [ -d /var/lib/mesos/slaves ] && [ -f /etc/mesos-agent/isolation ]
}
"#;

/// Returns the folder of this repository.
fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a shell script in the repository, with the path of a folder in `$folder`. Returns what it prints.
fn run(script: &str, folder: &Path) -> String {
    // The programs of the tests are built for this machine's C library.
    let script = format!("export GLIBC=$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)\n{script}");
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", &script])
        .current_dir(repository())
        .env("folder", folder)
        .env("PROGRAMS", program("mesos-master").parent().unwrap())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{script}\n{printed}\n{errors}");
    printed
}

/// Returns whether `./test` has prepared what is needed to make packages and to install them.
fn is_prepared() -> bool {
    let files = [
        "target/debian",
        "target/linux/boot",
        "/usr/bin/rpmbuild",
        "/usr/bin/help2man",
    ];
    files
        .iter()
        .all(|file| Part::Packages.has(repository().join(file)))
}

/// Makes the packages, once for all tests.
fn packages() {
    once::in_this_run("packages", || drop(run("packaging/build", Path::new("/"))));
}

/// Boots clean machines, which have the `.deb` in `/root`. Returns `None` if the test is skipped.
fn machines(count: u8) -> Option<Machines> {
    Part::Machines
        .is_selected()
        .then(|| Machines::start(count, &uncompressed_deb()))?
}

/// Returns the `.deb` without compression, which each machine would have to undo.
fn uncompressed_deb() -> PathBuf {
    once::in_this_run("uncompressed", || {
        packages();
        let script = r#"rm -rf target/uncompressed && mkdir target/uncompressed
            dpkg-deb --raw-extract target/packages/*.deb "$folder/files"
            dpkg-deb -Znone --build "$folder/files" target/uncompressed"#;
        run(script, tempfile::tempdir().unwrap().path());
    });
    repository().join(run("echo -n target/uncompressed/*.deb", Path::new("/")))
}

/// Creates the files of a clean system.
fn system() -> TempDir {
    packages();
    let system = tempfile::tempdir().unwrap();
    // Only whole machines need Java, which is most of the bytes.
    let script =
        "tar -c -C target/debian --exclude=./usr/{lib/jvm,share/java} . | tar -x -C $folder";
    run(script, system.path());
    system
}

#[test]
fn the_guide_works_on_a_clean_machine() {
    if !is_prepared() {
        return;
    }
    uncompressed_deb();
    let folder = tempfile::tempdir().unwrap();
    let guide = fs::read_to_string(repository().join("docs/operate/by-hand.md")).unwrap();
    let (_, guide) = guide
        .split_once("<!-- runs in: a virtual machine -->")
        .unwrap();
    fs::write(folder.path().join("guide"), guide).unwrap();
    let page = Page::read(&folder.path().join("guide")).unwrap();
    let script = format!(
        "{PRELUDE}{}\nclosed_cluster_runs_a_task\necho done > /files/done\n",
        page.script
    );
    fs::write(folder.path().join("script"), script).unwrap();
    let console = run(
        r#"mkdir -p "$folder"/{results,files/target/{packages,newer}}
        cp target/uncompressed/*.deb "$folder/files/target/newer/"
        # The real package must replace one with the version of the earlier releases.
        dpkg-deb --raw-extract target/uncompressed/*.deb "$folder/older"
        sed -i 's/^Version: .*/Version: 1.12.0/' "$folder/older/DEBIAN/control"
        dpkg-deb -Znone --build "$folder/older" "$folder/files/target/packages"
        tests/tests/system/packages/boot target/debian target/linux "$folder"/{script,files,results}"#,
        folder.path(),
    );
    let results = folder.path().join("results");
    assert!(results.join("done").exists(), "{console}");
    page.check_output(&results).unwrap();
}

#[test]
fn the_packages_name_what_they_need() {
    if !is_prepared() {
        return;
    }
    packages();
    run(
        r#"deb=$(dpkg-deb --field target/packages/mesos_*.deb)
        grep "^Depends: .*libc6 (>= $GLIBC)" <<< "$deb"
        grep '^Recommends: .*curl' <<< "$deb"
        rpm=$(rpm --query --package --requires --recommends target/packages/mesos-*.rpm)
        grep "^glibc >= $GLIBC" <<< "$rpm"
        grep /usr/bin/curl <<< "$rpm"
        # Debian 10 can't unpack zstd, which is the default of Ubuntu.
        [[ $(ar t target/packages/mesos_*.deb) = *data.tar.xz ]]"#,
        Path::new("/"),
    );
}

#[test]
fn an_rpm_keeps_the_configuration() {
    if !is_prepared() {
        return;
    }
    run(
        r#"rpm --root "$folder" --initdb
        manage() { rpm --root "$folder" --nodeps "$@"; }
        # The real package must replace one with the version of the earlier releases.
        VERSION=1.12.0 packaging/build "$folder/older"
        manage --install "$folder"/older/*.rpm
        chroot "$folder" mesos-init-wrapper master --version
        echo zk://10.0.0.1:2181/mesos > "$folder/etc/mesos/zk"
        echo r1 > "$folder/etc/mesos-slave/attributes/rack"
        echo 5mins > "$folder/etc/mesos-agent/executor_registration_timeout"
        manage --upgrade target/packages/mesos-*.rpm
        grep 10.0.0.1 "$folder/etc/mesos/zk"
        manage --erase mesos
        [ ! -e "$folder/usr/sbin/mesos-master" ]
        grep 10.0.0.1 "$folder/etc/mesos/zk.rpmsave"
        grep 5mins "$folder/etc/mesos-agent/executor_registration_timeout""#,
        system().path(),
    );
}

/// Starts a daemon in a system with the package and these files. Returns its flags.
fn flags(daemon: &str, port: u16, files: &[(&str, &str)]) -> Value {
    let system = system();
    run(
        r#"dpkg-deb -x target/packages/mesos_*.deb "$folder""#,
        system.path(),
    );
    for (path, content) in files {
        let path = system.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let answer = run(
        &format!(
            r#"unshare --net --mount --pid --fork --kill-child bash -c '
              ip link set lo up
              mount -t proc proc "$folder/proc"
              chroot "$folder" mesos-init-wrapper {daemon} > "$folder/log" 2>&1 &
              curl --silent --fail --retry 30 --retry-delay 1 --retry-all-errors 127.0.0.1:{port}/flags ||
                cat "$folder/log"'"#
        ),
        system.path(),
    );
    let answer: Value = serde_json::from_str(&answer).unwrap_or_else(|_| panic!("{answer}"));
    answer["flags"].clone()
}

/// The configuration of an agent, as a book and a Puppet module for Apache Mesos write it.
#[test]
fn the_configuration_of_apache_mesos_is_understood() {
    if !is_prepared() {
        return;
    }
    let agent = flags(
        "slave",
        5052,
        &[
            (
                "etc/default/mesos",
                "LOGS=/var/log/mesos\nULIMIT=\"-n 8192\"\nIP=127.0.0.1\n",
            ),
            (
                "etc/default/mesos-slave",
                "MASTER=`cat /etc/mesos/zk`\nMESOS_port=5052\nMESOS_LOG_DIR=/tmp/log\nMESOS_gc_delay=1days\n",
            ),
            ("etc/mesos-slave/work_dir", "/tmp/mesos\n"),
            ("etc/mesos-slave/containerizers", "mesos\n"),
            ("etc/mesos-slave/executor_registration_timeout", "5mins\n"),
            ("etc/mesos-slave/gc_delay", "2days\n"),
            ("etc/mesos-slave/?no-hostname_lookup", ""),
            ("etc/mesos-slave/?no-logger", ""),
            ("etc/mesos-slave/attributes/rack", "r1\n"),
            ("etc/mesos-slave/resources/cpus", "3\n"),
            ("etc/mesos-slave/resources/mem.dpkg-old", "3\n"),
        ],
    );
    for (flag, value) in [
        ("master", "zk://localhost:2181/mesos"),
        ("log_dir", "/tmp/log"),
        ("work_dir", "/tmp/mesos"),
        ("executor_registration_timeout", "5mins"),
        ("gc_delay", "2days"),
        ("hostname_lookup", "false"),
        ("attributes", "rack:r1"),
        ("resources", "cpus:3"),
    ] {
        assert_eq!(agent[flag], value, "{flag}");
    }
}

#[test]
fn a_master_is_configured_for_several_machines() {
    if !is_prepared() {
        return;
    }
    let master = flags(
        "master",
        5060,
        &[
            ("etc/mesos/zk", "zk://user:password@127.0.0.1:2181/mesos\n"),
            (
                "etc/default/mesos-master",
                "PORT=5060\nCLUSTER='east 1'\n[ -f /none ] && PORT=1\n",
            ),
            ("etc/mesos-master/quorum", "2\n"),
        ],
    );
    assert_eq!(master["zk"], "zk://****@127.0.0.1:2181/mesos");
    assert_eq!(master["cluster"], "east 1");
    assert_eq!(master["quorum"], "2");
    assert_eq!(master["work_dir"], "/var/lib/mesos");
}
