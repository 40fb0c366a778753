//! Collection of unused layers.

use std::time::Duration;

use images::{GcConfig, Pruned};
use tests::images::{Layer, TestImage};

use crate::image_store::{Bench, image, pull, text, wait_until};

#[tokio::test]
async fn layers_stay_while_they_are_used_or_excluded() {
    tests::Part::Root.require();
    let mut bench = Bench::new();
    bench.options.gc = Some(GcConfig {
        headroom: 1.0,
        watch_interval: Duration::ZERO,
        excluded: vec!["by-flag:latest".parse().unwrap()],
    });
    let store = bench.open();
    let mut leases = Vec::new();
    for name in ["by-flag", "by-call", "unused", "used"] {
        let base = TestImage::empty().layer(Layer::new().file("base", ""));
        bench.save(name, &base.layer(Layer::new().file("text", name)));
        leases.push(pull(&store, name).await.unwrap());
    }
    bench.run("rm -r saved");
    // A restarted agent has only the description of its container's image.
    let recovered = leases.pop().unwrap().image().clone();
    drop(leases);
    let used = store.lease(recovered);
    let pruned = store.prune(&["by-call".to_owned()]).await.unwrap();
    assert_eq!(
        pruned,
        Pruned {
            images: 1,
            layers: 1
        }
    );
    assert_eq!([bench.count("layers"), bench.count("staging")], [4, 0]);
    assert_eq!(text(&used), "used");
    assert_eq!(text(&pull(&store, "by-call").await.unwrap()), "by-call");
    assert!(pull(&store, "unused").await.is_err());

    drop(used);
    tokio::spawn(store.clone().watch_disk());
    wait_until(|| store.statistics().layers_pruned == 3).await;
    assert_eq!(text(&pull(&store, "by-flag").await.unwrap()), "by-flag");
}

#[tokio::test]
async fn an_image_whose_layer_or_record_is_lost_is_pulled_again() {
    tests::Part::Root.require();
    let bench = Bench::new();
    bench.save("app", &image("again"));
    let store = bench.open();
    for damage in [
        "true",
        "rm -r store/v1/layers/*",
        "truncate -s 9 store/v1/images/*",
    ] {
        bench.run(damage);
        assert_eq!(text(&pull(&store, "app").await.unwrap()), "again");
    }
    assert_eq!(store.statistics().pulls_succeeded, 3);
}
