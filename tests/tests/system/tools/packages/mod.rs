//! Installs the packages on clean systems, and follows the guide there.

mod versions;

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;
use tests::{Part, once};

use crate::loopback::packages::{repository, run};

/// Panics unless `./test` has prepared what is needed to make packages and to install them.
pub(crate) fn require_tools() {
    let files = [
        "target/debian",
        "target/linux/boot",
        "/usr/bin/rpmbuild",
        "/usr/bin/help2man",
    ];
    for file in files {
        Part::Packages.require_file(repository().join(file));
    }
}

/// Makes the packages, once for all tests. They are not compressed, which each machine would have to undo.
pub(crate) fn packages() {
    once::in_this_run("packages", || {
        drop(run("UNCOMPRESSED=1 packaging/build", Path::new("/")))
    });
}

/// Creates the files of a clean system.
pub(crate) fn system() -> TempDir {
    packages();
    let system = tempfile::tempdir().unwrap();
    // Only whole machines need Java, which is most of the bytes.
    let script =
        "tar -c -C target/debian --exclude=./usr/{lib/{cni,jvm},share/java} . | tar -x -C $folder";
    run(script, system.path());
    system
}

#[test]
fn the_packages_name_what_they_need() {
    require_tools();
    packages();
    run(
        r#"deb=$(dpkg-deb --field target/packages/mesos_*.deb)
        grep "^Depends: .*libc6 (>= $GLIBC)" <<< "$deb"
        grep '^Recommends: .*curl' <<< "$deb"
        rpm=$(rpm --query --package --requires --recommends target/packages/mesos-*.rpm)
        grep "^glibc >= $GLIBC" <<< "$rpm"
        grep /usr/bin/curl <<< "$rpm""#,
        Path::new("/"),
    );
}

#[test]
fn an_rpm_keeps_the_configuration() {
    require_tools();
    run(
        r#"rpm --root "$folder" --initdb
        manage() { rpm --root "$folder" --nodeps "$@"; }
        # The real package must replace one with the version of the earlier releases, whose programs never run here.
        for name in mesos mesos-{containerizer,executor} libmesos.so; do install -D /bin/true "$folder/programs/$name"; done
        PROGRAMS=$folder/programs VERSION=1.12.0 packaging/build "$folder/older"
        # Debian 10 can't unpack zstd, which is the default of Ubuntu.
        [[ $(ar t "$folder"/older/*.deb) = *data.tar.xz ]]
        manage --install "$folder"/older/*.rpm
        echo zk://10.0.0.1:2181/mesos > "$folder/etc/mesos/zk"
        echo r1 > "$folder/etc/mesos-slave/attributes/rack"
        echo 5mins > "$folder/etc/mesos-agent/executor_registration_timeout"
        manage --upgrade target/packages/mesos-*.rpm
        chroot "$folder" mesos-init-wrapper master --version
        grep 10.0.0.1 "$folder/etc/mesos/zk"
        manage --erase mesos
        [ ! -e "$folder/usr/sbin/mesos-master" ]
        grep 10.0.0.1 "$folder/etc/mesos/zk.rpmsave"
        grep 5mins "$folder/etc/mesos-agent/executor_registration_timeout""#,
        system().path(),
    );
}

#[test]
fn an_rpm_waits_for_the_registry_of_apache_mesos_and_keeps_its_settings() {
    require_tools();
    run(
        r#"rpm --root "$folder" --initdb
        manage() { rpm --root "$folder" --nodeps "$@"; }
        cat > "$folder/apache.spec" <<'END'
Name: mesos
Version: 1.11.0
Release: 2.0.1
Summary: stands in for Apache Mesos
License: none
%description
%install
install -D /dev/null %{buildroot}/usr/bin/mesos-init-wrapper
install -D /dev/null %{buildroot}/etc/mesos-master/work_dir
%files
/usr/bin/mesos-init-wrapper
%config(noreplace) /etc/mesos-master/work_dir
END
        rpmbuild -bb --quiet --define "_topdir $folder/apache" "$folder/apache.spec"
        manage --install "$folder"/apache/RPMS/*/*.rpm
        echo /srv/master > "$folder/etc/mesos-master/work_dir"
        install -D /dev/null "$folder/srv/master/replicated_log/CURRENT"
        (manage --upgrade target/packages/mesos-*.rpm 2>&1 || true) | grep "Copy its master's registry"
        [ ! -e "$folder/usr/bin/mesos" ]
        touch "$folder/srv/master/registry_copy"
        manage --upgrade target/packages/mesos-*.rpm
        grep /srv/master "$folder/etc/mesos-master/work_dir"
        manage --erase mesos
        grep /srv/master "$folder/etc/mesos-master/work_dir""#,
        system().path(),
    );
}

/// Starts a daemon in a system with the package and these files. Returns its flags, which it must serve at `address`.
fn flags(daemon: &str, address: &str, files: &[(&str, &str)]) -> Value {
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
              ip address add 10.0.0.1/24 dev lo
              ip route add default dev lo src 10.0.0.1
              mount -t proc proc "$folder/proc"
              chroot "$folder" mesos-init-wrapper {daemon} > "$folder/log" 2>&1 &
              curl --silent --fail --retry 30 --retry-delay 1 --retry-all-errors --noproxy "*" {address}/flags ||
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
    require_tools();
    let agent = flags(
        "slave",
        "127.0.0.1:5052",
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
    require_tools();
    let master = flags(
        "master",
        "10.0.0.1:5060",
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
