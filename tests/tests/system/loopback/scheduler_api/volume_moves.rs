//! `mesos volumes export`, `import` and `move`.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{QUICK, ServiceCluster, assert_has, eventually};

const DATABASE: &str = "service: db\nports: []\nvolumes: [{path: data, size: 100}]\ncommand: |\n  \
    mkdir -pm 700 data/db && ln -sfn db data/link && echo start >> data/db/log && exec sleep 600\n";

/// Returns the volume of `db` that is no old copy, and its folder.
fn volume(site: &ServiceCluster) -> (Value, PathBuf) {
    let status: Value = serde_json::from_str(&site.mesos(0, "status db --json", "")).unwrap();
    let mut all = status["volumes"].as_array().unwrap().iter();
    let volume = all.find(|it| it["state"] != "old copy").unwrap();
    (volume.clone(), volume["folder"].as_str().unwrap().into())
}

fn starts(folder: &Path) -> usize {
    fs::read_to_string(folder.join("link/log")).map_or(0, |it| it.lines().count())
}

fn wait_for_starts(site: &ServiceCluster, folder: &Path, count: usize) {
    eventually("the database has logged its start", || {
        site.get("/v1/workloads/db")["availability"]["available"] == 1 && starts(folder) == count
    });
}

#[test]
fn an_import_brings_an_export_back_and_changes_nothing_if_it_is_refused() {
    let site = ServiceCluster::start(24_900);
    site.deploy(0, &format!("{DATABASE}{QUICK}"));
    let (_, folder) = volume(&site);
    wait_for_starts(&site, &folder, 1);
    fs::write(folder.join("db/table"), vec![7; 20 << 20]).unwrap();
    let file = |name: &str| site.cluster.folder.path().join(name).display().to_string();
    let export = format!("volumes export db {}", file("db.tar"));
    assert_has(&site.mesos(1, &export, ""), "`mesos stop db`");
    site.mesos(0, "scale db 0", "");
    assert_has(&site.mesos(0, &export, ""), "Copied 20 MB");
    assert_has(&site.mesos(1, &export, ""), "exists");

    fs::write(folder.join("later"), "").unwrap();
    let import = format!("volumes import db {}", file("db.tar"));
    assert_has(&site.mesos(1, &import, ""), "Add --replace");
    let archive = fs::read(file("db.tar")).unwrap();
    let mut damaged = archive.clone();
    damaged[10 << 20] ^= 1;
    for (bad, words) in [
        (&archive[..10 << 20], "cut off"),
        (&damaged, "checksum is wrong"),
        (&archive[1024..], "data follows its end"),
    ] {
        fs::write(file("bad.tar"), bad).unwrap();
        let refusal = site.mesos(
            1,
            &format!("volumes import db {} --replace", file("bad.tar")),
            "",
        );
        assert_has(&refusal, words);
        assert_has(&refusal, "Nothing has changed");
        assert_eq!(folder.read_dir().unwrap().count(), 3);
    }

    // This is left if the agent dies while it exchanges the data.
    fs::create_dir(folder.join(".mesos-import-unfinished")).unwrap();
    site.mesos(0, "scale db 1 --no-wait", "");
    eventually("the launch fails", || {
        site.mesos(0, "status db", "")
            .contains("an import into it has not finished")
    });
    site.mesos(0, "scale db 0", "");
    site.mesos(0, &format!("{import} --replace"), "");
    assert_eq!(folder.read_dir().unwrap().count(), 2);
    site.mesos(0, "scale db 1", "");
    wait_for_starts(&site, &folder, 2);
}

#[test]
fn a_move_follows_a_constraint_and_keeps_the_old_copy() {
    let mut site = ServiceCluster::start(25_600);
    site.deploy(0, &format!("{DATABASE}{QUICK}"));
    let (old, old_folder) = volume(&site);
    wait_for_starts(&site, &old_folder, 1);
    assert_has(&site.mesos(1, "drain 127.0.0.1", ""), "`mesos volumes move");
    site.cluster
        .add_agent(&["--hostname=large", "--resources=cpus:1;mem:512;disk:200"]);
    site.cluster
        .add_agent(&["--hostname=small", "--resources=cpus:1;mem:512;disk:50"]);
    assert_has(
        &site.mesos(1, "volumes move db small", ""),
        "small is too full",
    );
    assert_eq!(starts(&old_folder), 1);

    let pinned = format!("{DATABASE}{QUICK}\nconstraints: [hostname IS large]");
    assert_has(&site.deploy(0, &pinned), "stays there with its volume");
    assert_has(&site.mesos(0, "status db", ""), "`mesos volumes move db@");
    wait_for_starts(&site, &old_folder, 2);
    let destroy = format!("volumes destroy {}", old["id"].as_str().unwrap());
    assert_has(&site.mesos(0, "volumes move db large", ""), &destroy);
    let (new, folder) = volume(&site);
    assert_eq!(
        (&new["host"], &new["instance"]),
        (&"large".into(), &old["instance"])
    );
    wait_for_starts(&site, &folder, 3);
    assert_eq!(folder.join("db").metadata().unwrap().mode() & 0o777, 0o700);
    assert_has(
        &site.mesos(0, "volumes move db large", ""),
        "is on large already",
    );

    assert_eq!(starts(&old_folder), 2);
    let list = site.mesos(0, "volumes", "");
    let rows: Vec<_> = list.lines().collect();
    assert_has(rows[1], " in use, newest ");
    assert_has(rows[2], " old copy ");
    assert!(!list.contains('?'), "both copies are measured: {list}");
    site.mesos(0, &format!("{destroy} --yes"), "");
    eventually("the old copy is gone", || {
        site.get("/v1/volumes")[1].is_null() && !old_folder.exists()
    });
}
