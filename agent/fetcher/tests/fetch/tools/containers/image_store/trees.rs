//! The files of an image, as overlayfs and a copy show them.

use std::os::unix::fs::symlink;
use std::path::Path;

use images::Lease;
use tests::Part;
use tests::docker::Engine;
use tests::hosts::Network;
use tests::images::{Layer, TestImage};

use crate::image_store::trees::list;
use crate::image_store::{Bench, pull};
use crate::root::image_store::Mount;

/// The attribute `security.capability` with `cap_net_raw=ep`.
const NET_RAW: [u8; 20] = [
    1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
];

/// Returns an image of 100 layers that has every kind of file and of change in the folder `t`.
fn varied() -> TestImage {
    let lower = Layer::new()
        .folder("t")
        .file("t/gone", "")
        .file("t/gone-tree/a/b", "");
    let lower = lower
        .file("t/opaque/old", "")
        .file("t/opaque/inner/old", "");
    let lower = lower
        .file("t/to-folder", "")
        .file("t/to-file/old", "")
        .file("t/back/old", "");
    let lower = lower
        .folder("t/merged")
        .mode(0o700)
        .attribute("user.old", "1")
        .file("t/merged/old", "");
    let lower = lower
        .file("t/first", "shared")
        .hard_link("t/second", "t/first")
        .hard_link("t/third", "t/first");
    let lower = lower.file("t/setuid", "").owner(1234, 2345).mode(0o6755);
    let lower = lower
        .file("t/ping", "")
        .owner(1, 1)
        .attribute("security.capability", NET_RAW);
    let lower = lower.file("t/noted", "").attribute("user.note", "a\nb\0c");
    let lower = lower
        .folder("t/sticky")
        .mode(0o1777)
        .device("t/null", 1, 3)
        .pipe("t/pipe");
    let lower = lower
        .symlink("t/absolute", "/t/merged")
        .owner(5, 6)
        .symlink("t/to-real", "merged");
    let lower = lower
        .file(&format!("t/{}/ü", "long".repeat(50)), "")
        .owner(100_000, 100_000);
    let upper = Layer::new()
        .folder("t")
        .whiteout("t/gone")
        .whiteout("t/gone-tree")
        .whiteout("t/back");
    let upper = upper
        .folder("t/opaque")
        .opaque("t/opaque")
        .file("t/opaque/inner/new", "");
    let upper = upper
        .file("t/to-folder/new", "")
        .file("t/to-file", "")
        .file("t/to-real/new", "");
    let upper = upper
        .folder("t/merged")
        .owner(7, 8)
        .attribute("user.new", "2")
        .file("t/merged/new", "new");
    let again = Layer::new().file("t/back/new", "").file("t/count", "again");
    let image = TestImage::busybox()
        .layer(lower)
        .layer(upper)
        .layer(again.clone());
    let numbered = (4..99).map(|number| {
        let layer = Layer::new().file(&format!("t/many/{number}"), "");
        layer.file("t/count", number.to_string())
    });
    numbered.fold(image, TestImage::layer).layer(again)
}

#[track_caller]
fn assert_same(root: &Path, expected: &Path, with_attributes: bool) {
    let [found, expected] = [root, expected].map(|it| list(&it.join("t"), "t", with_attributes));
    let only =
        |a: &[String], b: &[String]| Vec::from_iter(a.iter().filter(|it| !b.contains(it)).cloned());
    assert_eq!(only(&found, &expected), only(&expected, &found));
}

fn mount(bench: &Bench, lease: &Lease) -> Mount {
    let links = lease
        .folders()
        .into_iter()
        .rev()
        .enumerate()
        .map(|(number, folder)| {
            let link = bench.path(&number.to_string());
            symlink(folder, &link).unwrap();
            link.display().to_string()
        });
    let options = format!("lowerdir={}", links.collect::<Vec<_>>().join(":"));
    Mount::new(bench.path("overlay"), "overlay", &options)
}

#[tokio::test]
async fn overlay_and_copy_have_the_files_that_docker_has() {
    tests::Part::Root.require();
    let mut bench = Bench::new();
    let archive = varied().save(&bench.path("saved"), "varied");
    let store = bench.open();
    assert!(store.supports_overlay());
    let lease = pull(&store, "varied").await.unwrap();
    assert_eq!(
        [lease.image().layers.len(), lease.folders().len()],
        [100, 99]
    );
    let overlay = mount(&bench, &lease);
    store.copy(&lease, &bench.path("copy")).await.unwrap();
    assert_same(&bench.path("copy"), &overlay.0, true);
    let lines = list(&overlay.0.join("t"), "t", true).join("\n");
    assert!(lines.contains("t/setuid 106755 1234:2345") && lines.contains("security.capability"));

    // This file system has no extended attributes, so it can't mark opaque folders.
    let _disk = Mount::new(bench.path("ramfs"), "ramfs", "");
    bench.options.folder = bench.path("ramfs");
    let plain = bench.open();
    assert!(!plain.supports_overlay());
    let plain_lease = pull(&plain, "varied").await.unwrap();
    plain
        .copy(&plain_lease, &bench.path("plain"))
        .await
        .unwrap();
    assert_same(&bench.path("plain"), &overlay.0, false);

    for lease in [&lease, &plain_lease] {
        let read = |path: &str| lease.read(Path::new(path), 5);
        assert_eq!(read("/../t/absolute/new").unwrap().unwrap(), b"new");
        assert_eq!(read("t/merged/../count").unwrap().unwrap(), b"again");
        for path in [
            "t/gone",
            "t/gone-tree/a/b",
            "t/opaque/inner/old",
            "t/back/old",
        ] {
            assert_eq!(read(path).unwrap(), None, "{path}");
        }
        assert!(
            ["t/pipe", "t/merged", "t/first"]
                .iter()
                .all(|it| read(it).is_err())
        );
    }

    Part::Containers.require_file("dockerd");
    let network = Network::create(1);
    let engine = Engine::start(&network);
    engine.docker(&["load", "--input", archive.to_str().unwrap()]);
    let run = "run --detach --pull=never --network=none varied sleep 1000";
    let container = engine.docker(&run.split(' ').collect::<Vec<_>>());
    let root = format!("/proc/{}/root", engine.inspect(&container)["State"]["Pid"]);
    assert_same(&overlay.0, Path::new(&root), true);
    engine.docker(&["rm", "--force", &container]);
    let saved = bench.path("saved/busybox.tar");
    engine.docker(&["save", "--output", saved.to_str().unwrap(), "busybox"]);
    let lease = pull(&store, "busybox").await.unwrap();
    assert_eq!(lease.image().config.env, ["FROM_IMAGE=image"]);
}
