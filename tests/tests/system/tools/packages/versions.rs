//! The versions of the packages.

use std::path::Path;

use actors::model::release::RELEASE;

use super::{packages, require_tools, system};
use crate::loopback::packages::run;

#[test]
fn the_packages_and_the_programs_have_one_number() {
    require_tools();
    packages();
    let script = r#"dpkg-deb --field target/packages/*.deb Version | cut -d - -f 1
        rpm --query --queryformat '%{VERSION}\n' --package target/packages/*.rpm
        for name in mesos mesos-{master,agent,scheduler,run}; do "$PROGRAMS/$name" --version | cut -d ' ' -f 2-; done"#;
    assert_eq!(
        run(script, Path::new("/")),
        format!("{RELEASE}\n").repeat(7)
    );
}

#[test]
fn each_commit_is_an_upgrade_whatever_its_clock_shows() {
    require_tools();
    let script = r#"cp --parents Cargo.toml packaging/version "$folder" && cd "$folder" && git init --quiet
        before=1.12.0
        for seconds in 1800000000 1800000000 1700000000 1800000001; do
          GIT_COMMITTER_DATE=@$seconds git -c user.name=test -c user.email=test@localhost commit --allow-empty -m next
          version=$(packaging/version)
          dpkg --compare-versions "$version" gt "$before"
          [ "$(rpm --eval "%{lua: print(rpm.vercmp('$version', '$before'))}")" = 1 ]
          before=$version
        done"#;
    run(script, tempfile::tempdir().unwrap().path());
}

#[test]
fn a_later_release_is_replaced_only_on_request() {
    require_tools();
    let script = r#"mkdir -p "$folder/later/DEBIAN"
        dpkg-deb --field target/packages/*.deb | sed 's/^Version: .*/Version: 99.0.0-1/' > "$folder/later/DEBIAN/control"
        dpkg-deb --build "$folder/later"
        cp target/packages/*.deb "$folder/own.deb"
        chroot "$folder" dpkg --install later.deb
        if chroot "$folder" dpkg --install own.deb 2>&1; then exit 1; fi
        [ ! -e "$folder/usr/bin/mesos" ]
        MESOS_DOWNGRADE=1 chroot "$folder" dpkg --install own.deb"#;
    let printed = run(script, system().path());
    let refusal = format!("has Mesos 99.0.0, and Mesos {RELEASE} may not read its state");
    assert!(printed.contains(&refusal), "{printed}");
}

#[test]
fn running_daemons_from_before_the_last_release_are_not_replaced() {
    require_tools();
    let script = r#"cp target/packages/*.deb "$folder/own.deb"
        cp packaging/before-install "$folder/rpm-script"
        unshare --pid --fork --mount-proc="$folder/proc" chroot "$folder" bash -eu -c '
          pretend() { printf "%s\n" \#!/bin/sh "echo mesos $1" | install /dev/stdin /usr/bin/mesos; }
          touch /usr/bin/mesos-run
          cp /usr/bin/bash /usr/sbin/mesos-agent
          exec 3< <(exec /usr/sbin/mesos-agent -c "echo; sleep 1000; :")
          read -r <&3
          pretend 1.14.0
          if sh /rpm-script || dpkg --install own.deb; then exit 1; fi
          pretend 1.15.0
          sh /rpm-script
          pretend 1.14.0
          kill $!; wait $! || true
          dpkg --install own.deb' 2>&1"#;
    let printed = run(script, system().path());
    let refusal = "Mesos 1.14.0, whose process";
    assert_eq!(printed.matches(refusal).count(), 2, "{printed}");
    assert!(
        printed.contains("Upgrade the cluster to 1.15 first"),
        "{printed}"
    );
}
