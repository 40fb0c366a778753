//! Images from files of `docker save`.

use std::fs;

use serde_json::json;
use tests::images::{Layer, digest};

use super::{Bench, assert_fails, image, pull, text};

#[tokio::test]
async fn all_layouts_are_read() {
    let bench = Bench::new();
    bench.save("team/app:1", &image("tagged"));
    bench.save("packed", &image("packed"));
    bench.run("cd saved; gzip packed.tar; mv packed.tar.gz packed:latest.tar");

    let (mut oci, mut entries) = (Layer::new(), Vec::new());
    for tag in ["1", "2"] {
        let (manifest, blobs) = image(tag).parts();
        let annotations = json!({"org.opencontainers.image.ref.name": tag});
        entries.push(json!({"digest": digest(&manifest), "size": 1, "annotations": annotations}));
        for blob in blobs.into_iter().chain([manifest]) {
            oci = oci.file(&format!("blobs/{}", digest(&blob).replace(':', "/")), blob);
        }
    }
    let oci = oci.file("index.json", json!({"manifests": entries}).to_string());
    let pinned = format!("oci@{}", digest(&image("1").parts().0));
    for name in ["oci:2", "oci:3", &pinned] {
        fs::write(bench.path(&format!("saved/{name}.tar")), oci.tar()).unwrap();
    }

    let legacy = Layer::new()
        .file(
            "./repositories",
            r#"{"legacy": {"latest": "c", "old": "a"}}"#,
        )
        .file("./a/json", "{}")
        .file("./a/layer.tar", Layer::new().file("text", "legacy").tar())
        .file("./b/json", r#"{"parent": "a"}"#)
        .file("./b/layer.tar", Layer::new().file("text", "covered").tar())
        .file("./c/json", r#"{"parent": "b", "config": {"Cmd": ["top"]}}"#)
        .symlink("./c/layer.tar", "../a/layer.tar");
    fs::write(bench.path("saved/legacy.tar"), legacy.tar()).unwrap();

    let store = bench.open();
    for (name, expected) in [
        ("team/app:1", "tagged"),
        ("packed", "packed"),
        ("oci:2", "2"),
        (&pinned, "1"),
        ("legacy:latest", "legacy"),
    ] {
        assert_eq!(text(&pull(&store, name).await.unwrap()), expected);
    }
    assert_eq!(
        pull(&store, "legacy").await.unwrap().image().config.cmd,
        ["top"]
    );

    fs::write(
        bench.path("saved/exported.tar"),
        Layer::new().folder("bin").tar(),
    )
    .unwrap();
    bench.save("changed", &image("before"));
    bench.run("cd saved; sed -i s/before/after!/ changed.tar; head -c 3000 legacy.tar > cut.tar");
    for (name, words) in [
        ("missing", "docker save -o"),
        ("oci:3", "no image with the tag 'oci:3', only [1, 2]"),
        ("exported", "not `docker export`"),
        ("changed", "the image is damaged"),
        ("cut", "cut off"),
    ] {
        assert_fails(pull(&store, name).await, words);
    }
}

#[tokio::test]
async fn files_in_hdfs_come_through_hadoops_client() {
    let bench = Bench::with_registry("hdfs://cluster/images/");
    bench.save("app", &image("from HDFS"));
    let saved = bench.path("saved").display().to_string();
    bench.install(
        "hadoop",
        &format!("cp {saved}/${{3#hdfs://cluster/images/}} $4"),
    );
    let store = bench.open();
    assert_eq!(text(&pull(&store, "app").await.unwrap()), "from HDFS");
    assert_fails(pull(&store, "missing").await, "'hadoop' failed");
}
