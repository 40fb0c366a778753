//! Imports that create their volumes, and the export and import of a whole group.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{QUICK, ServiceCluster, assert_has, eventually};

/// Defines `shop/NAME`, which appends a line to the log in its volume whenever it starts.
fn writer(name: &str, more: &str) -> String {
    format!(
        "service: shop/{name}\nports: []\ncpus: 0.1\n{more}\n{QUICK}\n\
         command: echo {name} >> data/log; exec sleep 600\n"
    )
}

fn await_log(site: &ServiceCluster, service: &str, wanted: &str) {
    let status = site.get(&format!("/v1/workloads/shop/{service}"));
    let work_dir = site.cluster.folder.path().join("agent-1");
    let log = work_dir
        .join(status["volumes"][0]["folder"].as_str().unwrap())
        .join("log");
    eventually(&format!("{service} has the log {wanted}"), || {
        fs::read_to_string(&log).is_ok_and(|it| it.split_whitespace().eq(wanted.split(' ')))
    });
}

fn file(site: &ServiceCluster, name: &str) -> String {
    site.cluster.folder.path().join(name).display().to_string()
}

#[test]
fn a_folder_and_a_plain_archive_become_volumes_before_any_task_runs() {
    let site = ServiceCluster::start(25_800);
    let (folder, archive) = (file(&site, "seed"), file(&site, "seed.tar"));
    fs::create_dir(&folder).unwrap();
    fs::write(Path::new(&folder).join("log"), "seed\n").unwrap();
    let packed = Command::new("tar")
        .args(["-C", &folder, "-cf", &archive, "log"])
        .status();
    assert!(packed.unwrap().success());

    let cut = file(&site, "cut.tar");
    fs::write(&cut, &fs::read(&archive).unwrap()[..1024]).unwrap();
    assert_has(
        &site.mesos(1, &format!("volumes import shop/orders {cut}"), ""),
        "cut off",
    );
    assert_eq!(site.get("/v1/volumes"), serde_json::json!([]));

    let printed = site.mesos(
        0,
        &format!("volumes import shop/orders {folder} --size=20MB"),
        "",
    );
    assert_has(&printed, "No service or job names shop/orders yet");
    site.deploy(
        0,
        &writer("db", "volumes: [{path: data, name: orders, size: 20}]"),
    );
    await_log(&site, "db", "seed db");

    site.deploy(
        0,
        &writer("own", "instances: 0\nvolumes: [{path: data, size: 10}]"),
    );
    site.mesos(0, &format!("volumes import shop/own {archive}"), "");
    site.mesos(0, "scale shop/own 1", "");
    await_log(&site, "own", "seed own");
}

#[test]
fn a_group_is_exported_and_imported_by_one_command_each() {
    let site = ServiceCluster::start(25_900);
    let all = [
        writer("db", "volumes: [{path: data, name: orders}]"),
        writer("web", "after: [db]\nvolumes: [{path: data, size: 10}]"),
    ];
    site.deploy(0, &all.join("---\n"));
    await_log(&site, "web", "web");
    let folder = file(&site, "shop");
    let printed = site.mesos(0, &format!("volumes export shop {folder}"), "");
    let steps: Vec<_> = printed.lines().filter(|it| it.starts_with("St")).collect();
    assert_eq!(
        steps,
        [
            "Stopping shop/web",
            "Stopping shop/db",
            "Starting shop/db",
            "Starting shop/web"
        ]
    );
    await_log(&site, "db", "db db");

    let import = format!("volumes import shop {folder}");
    assert_has(&site.mesos(1, &import, ""), "Add --replace");
    let path = Path::new(&folder).join("2-web.tar");
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() - 512]).unwrap();
    assert_has(
        &site.mesos(1, &format!("{import} --replace"), ""),
        "2-web.tar",
    );
    fs::write(&path, whole).unwrap();
    site.mesos(0, "restart shop/db", "");
    await_log(&site, "db", "db db db");

    site.mesos(0, &format!("{import} --replace"), "");
    await_log(&site, "db", "db db");
    await_log(&site, "web", "web web");

    // A service takes only its own volumes from the folder, and a volume none.
    let import = |name| format!("volumes import {name} {folder} --replace");
    for service in ["shop/web", "shop/db"] {
        let printed = site.mesos(0, &import(service), "");
        assert_has(&printed, &format!("Imported 1 volume into {service}"));
    }
    assert_has(&site.mesos(1, &import("shop/orders"), ""), "is one volume");
}
