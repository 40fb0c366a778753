//! The volumes of a group in confined images, with their owners, their subpaths and the files that are kept in them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::thread;

use serde_json::json;
use tests::agent::Agent;
use tests::cluster::address;
use tests::http;
use tests::images::{Layer, TestImage};

use super::{ImageHost, PROVIDER};
use crate::loopback::scheduler_api::{assert_has, eventually};

/// Number of files in the image's `/srv`. Their copy takes long enough for launches to overlap.
const IMAGE_FILES: usize = 300;

/// The scheduler's flag with which `user` selects any user of a confined image, as in a team.
const IN_TEAM: &str = "--group_users=shop=nobody";
/// The flag with which a task has no more rights than its `user`.
const AS_OWN_USER: &str = "--user=nobody";

/// A machine whose tasks are not root, and the folder of an application.
struct Shop {
    agent: Agent,
    machine: ImageHost,
}

impl Shop {
    fn start(flag: &str) -> Self {
        let machine = ImageHost::with_flag(flag);
        #[rustfmt::skip]
        let layer = Layer::new()
            .folder("srv").mode(0o775).owner(33, 33)
            .folder("db").mode(0o1777).owner(70, 70)
            .folder("conf").file("conf/default.conf", "image");
        let add = |layer: Layer, index| layer.file(&format!("srv/{index}"), "image").owner(33, 33);
        let image = TestImage::busybox().layer((0..IMAGE_FILES).fold(layer, add));
        image.save(machine.folder.path(), "shop");
        fs::create_dir_all(machine.folder.path().join("laptop/app")).unwrap();
        let flags = [
            PROVIDER,
            "--isolation=docker/confinement,disk/du",
            "--enforce_container_disk_quota",
            "--container_disk_watch_interval=100ms",
        ];
        let agent = machine.add_agent(5051, &flags);
        Self { agent, machine }
    }

    /// Returns a path beside the definitions.
    fn path(&self, name: &str) -> PathBuf {
        self.machine.folder.path().join("laptop/app").join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn deploy(&self, kind: &str, name: &str, keys: &str, script: &str) {
        let (file, script) = (format!("{name}.yaml"), json!(script));
        let rest = match kind {
            "service" => "ports: [], rollout: {min_uptime: 100ms, handover: 0},",
            _ => "",
        };
        let text = format!(
            "---\n{{{kind}: shop/{name}, image: shop, mem: 64, command: {script}, {rest} {keys}}}"
        );
        self.write(&file, &text);
        let deploy = format!("deploy --timeout=60 {}", self.path(&file).display());
        self.machine.mesos(0, &deploy, "");
    }

    /// Runs a job that must succeed, and returns its log.
    fn trigger(&self, name: &str) -> String {
        self.machine.mesos(0, &format!("trigger shop/{name}"), "");
        self.machine.mesos(0, &format!("logs shop/{name}"), "")
    }

    fn run(&self, name: &str, keys: &str, script: &str) -> String {
        self.deploy("job", name, keys, script);
        self.trigger(name)
    }

    /// Runs a script in a service's container.
    fn exec(&self, name: &str, script: &str) -> String {
        self.machine
            .mesos(0, &format!("exec shop/{name} sh"), script)
    }
}

#[test]
fn consumers_find_one_whole_copy_of_the_image_and_leave_owners_and_modes_alone() {
    let shop = Shop::start(IN_TEAM);
    let look = "echo $(ls -A /srv | wc -l) $(stat -c %u:%a /srv)";
    let whole = format!("{IMAGE_FILES} 33:775");
    let users = ["root", "33", "101", "app"];
    for user in users {
        let keys = format!("user: '{user}', volumes: [{{path: /srv, name: html}}]");
        shop.deploy("job", &format!("as-{user}"), &keys, look);
    }
    thread::scope(|scope| {
        for user in users {
            let (shop, whole) = (&shop, &whole);
            scope.spawn(move || assert_has(&shop.trigger(&format!("as-{user}")), whole));
        }
    });
    let keys = "volumes: [{path: /srv, name: other, read_only: true}]";
    let script = format!("{look}; ! touch /srv/a && ! touch $MESOS_SANDBOX/volume-other/a");
    assert_has(&shop.run("reader", keys, &script), &whole);

    // The first user has no such folder in its image, and the volume is still empty when the database comes.
    let backup = "user: app, volumes: [{path: /backup, name: db}]";
    assert_has(
        &shop.run("backup", backup, "stat -c %u:%a /backup"),
        "1234:755",
    );
    let keys = "user: '70', volumes: [{path: /db, name: db}]";
    shop.deploy("service", "db", keys, "chmod 700 /db; exec sleep 600");
    eventually("it closes its folder", || {
        shop.exec("db", "stat -c %u:%a /db").contains("70:700")
    });
    assert_has(&shop.trigger("backup"), "70:700");
    let keys = "volumes: [{path: /db, name: db, read_only: true}]";
    assert_has(&shop.run("same-image", keys, "stat -c %u:%a /db"), "70:700");
}

#[test]
fn subpaths_and_nested_mounts_follow_no_link_out_of_a_volume() {
    for shop in [IN_TEAM, AS_OWN_USER].into_iter().map(Shop::start) {
        mount_nested(&shop);
    }
}

fn mount_nested(shop: &Shop) {
    shop.write("../conf/own.conf", "own");
    shop.write("../conf/inner/hidden", "");
    shop.write("inner/shown", "");
    shop.write("note", "note");
    let keys = "user: app, \
        volumes: [{path: /conf/data/deep, name: v, subpath: a/b}, {path: /conf/data, name: w, read_only: true}, {path: /srv, name: x}], \
        files: [{from: ../conf, path: /conf, upload: true, read_only: true}, {from: inner, path: /conf/inner, upload: true}, \
                {from: note, path: /srv/in/note}]";
    let script = "echo $(ls /conf /conf/inner) $(cat /srv/in/note); echo new > /conf/data/deep/file && ! touch /conf/a";
    let found = shop.run("nested", keys, script);
    assert_has(&found, "/conf: data inner own.conf /conf/inner: shown note");

    let outside = shop.machine.folder.path().display();
    let plant = format!("ln -s {outside} /v/link; cat /file");
    let keys = "volumes: [{path: /v, name: v}, {path: /file, name: v, subpath: a/b/file}]";
    assert_has(&shop.run("planter", keys, &plant), "new");
    shop.deploy(
        "job",
        "misled",
        "volumes: [{path: /v, name: v, subpath: link/made}]",
        "true",
    );
    assert_has(
        &shop.machine.mesos(1, "trigger shop/misled", ""),
        "'link' is a symbolic link",
    );
    assert!(!shop.machine.folder.path().join("made").exists());
}

#[test]
fn kept_files_take_the_users_changes_and_keep_those_of_tasks() {
    for shop in [IN_TEAM, AS_OWN_USER].into_iter().map(Shop::start) {
        keep_files(&shop);
    }
}

fn keep_files(shop: &Shop) {
    for name in [
        "conf/both",
        "conf/own",
        "conf/theirs",
        "conf/gone",
        "key.json",
    ] {
        shop.write(name, "1");
    }
    fs::set_permissions(shop.path("key.json"), Permissions::from_mode(0o600)).unwrap();
    fs::create_dir(shop.path("empty")).unwrap();
    let keys = "user: app, \
        volumes: [{path: /conf, name: conf}, {path: /key.json, name: key, subpath: key.json}, {path: /srv, name: empty}], \
        files: [{from: conf, path: /conf, keep: true}, {from: key.json, path: /key.json, keep: true}, \
                {from: empty, path: /srv, keep: true}]";
    shop.deploy("service", "web", keys, "exec sleep 600");
    let look = "echo $(cd /conf; grep . * .*~ 2>/dev/null) $(cat /key.json) $(stat -c %u:%a /key.json /srv) $(ls -A /srv)";
    assert_has(
        &shop.exec("web", look),
        "both:1 gone:1 own:1 theirs:1 1 1234:600 1234:755\n",
    );
    shop.exec(
        "web",
        "set -e; for it in both theirs new; do echo task > /conf/$it; done",
    );
    let unchanged = shop.run("look", keys, look);
    assert_has(&unchanged, "both:task gone:1 new:task own:1 theirs:task 1 ");

    for name in ["conf/both", "conf/own", "key.json"] {
        shop.write(name, "2");
    }
    fs::remove_file(shop.path("conf/gone")).unwrap();
    let spared = shop.run("look", keys, look);
    assert_has(&spared, "both:task gone:1 new:task own:1 theirs:task 2 ");
    assert_has(&spared, "because of \"/conf/both\"");
    let keys = &keys.replace("keep: true", "keep: replace");
    assert_has(
        &shop.run("look", keys, look),
        "\"/conf/both\" has changed both",
    );
    // The service has run all the time.
    let merged =
        "both:2 new:task own:2 theirs:task .both.saved-1~:task .gone.saved-1~:1 2 1234:600";
    assert_has(&shop.exec("web", look), merged);
    shop.deploy("service", "web", keys, "exec sleep 600");
    assert_has(&shop.exec("web", look), merged);
    shop.machine.mesos(0, "rollback shop/web", "");
    let former = "both:1 gone:1 new:task own:1 theirs:task .both.saved-1~:task .gone.saved-1~:1 1 ";
    assert_has(&shop.exec("web", look), former);
}

#[test]
fn a_volume_without_a_size_has_no_quota_and_takes_a_large_import() {
    let shop = Shop::start(IN_TEAM);
    let keys = "volumes: [{path: /data, name: data}]";
    shop.deploy("service", "db", keys, "exec sleep 600");
    shop.exec("db", "head -c 5000000 /dev/urandom > /data/large");
    let mut id = String::new();
    eventually("the agent measures the volume", || {
        let usage = http::get(address(&shop.agent), "/monitor/statistics").json();
        let mut disks = usage[0]["statistics"]["disk_statistics"]
            .as_array()
            .into_iter()
            .flatten();
        let large = disks.find(|it| it["used_bytes"].as_u64() >= Some(5_000_000));
        large.is_some_and(|it| {
            assert!(it["limit_bytes"].is_null(), "{it}");
            id = it["persistence"]["id"].as_str().unwrap().to_owned();
            true
        })
    });
    shop.exec("db", "true");
    shop.machine.mesos(0, "scale shop/db 0", "");
    let archive = shop.path("data.tar").display().to_string();
    shop.machine
        .mesos(0, &format!("volumes export {id} {archive}"), "");
    shop.run("wipe", keys, "echo > /data/large");
    shop.machine
        .mesos(0, &format!("volumes import {id} {archive} --replace"), "");
    assert_has(&shop.run("look", keys, "wc -c /data/large"), "5000000");
}
