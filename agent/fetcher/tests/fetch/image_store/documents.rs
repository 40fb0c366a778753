//! Manifests as builders write them, and configurations that earlier releases have stored.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use tests::images::{architecture, digest};

use super::mock::Mock;
use super::{Bench, assert_fails, image, pull, request, text};

#[tokio::test]
async fn manifests_are_accepted_and_refused_as_in_docker() {
    type Change = fn(&mut Value);
    let index: Change = |it| {
        let unknown = json!({"digest": "sha512:00", "platform": {"os": "windows"}});
        let platform =
            json!({"OS": "linux", "Architecture": std::env::consts::ARCH, "variant": null});
        let own = json!({"digest": digest(it.to_string().as_bytes()), "platform": platform});
        *it = json!({"Manifests": [unknown, own], "annotations": null});
    };
    let attachment: Change = |it| {
        let entry = json!({"mediaType": "application/vnd.in-toto+json", "digest": digest(b"")});
        it["layers"].as_array_mut().unwrap().insert(0, entry);
    };
    let cases: [(Change, Option<&str>); 7] = [
        (index, None),
        (attachment, None),
        (|it| it["layers"][0]["size"] = Value::Null, None),
        (|it| it["layers"][0]["size"] = 1_000_000.into(), None),
        (
            |it| it["layers"][0]["size"] = "1".into(),
            Some("layers[0].size"),
        ),
        (
            |it| it["layers"][0]["digest"] = Value::Null,
            Some("the digest '' is not"),
        ),
        (
            |it| it["layers"][0]["mediaType"] = "tar+gzip+encrypted".into(),
            Some("encrypted"),
        ),
    ];
    for (change, failure) in cases {
        let mock = Mock::start(&image(architecture()), move |it| {
            if it.target.ends_with("/latest") {
                let mut manifest = serde_json::from_slice(&it.content).unwrap();
                change(&mut manifest);
                it.content = manifest.to_string().into_bytes();
            }
            it.serve();
        });
        let bench = Bench::with_registry(&mock.url);
        let result = pull(&bench.open(), "app").await;
        match failure {
            None => assert_eq!(text(&result.unwrap()), architecture()),
            Some(words) => assert_fails(result, words),
        }
    }
}

/// Makes the only record of a store look as earlier releases wrote it for an image with the key `user`.
fn make_old(bench: &Bench) {
    let mut records = bench.options.folder.join("v1/images").read_dir().unwrap();
    let path = records.next().unwrap().unwrap().path();
    let mut record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    record.as_object_mut().unwrap().remove("version").unwrap();
    record["image"]["config"]["user"] = "".into();
    fs::write(path, record.to_string()).unwrap();
}

#[tokio::test]
async fn an_image_of_an_earlier_release_gets_its_user_and_runs_without_its_registry() {
    let (image, is_up) = (image("old"), Arc::new(AtomicBool::new(true)));
    let (image, flag) = (image.config(json!({"user": "1234"})), Arc::clone(&is_up));
    let mock = Mock::start(&image, move |it| match flag.load(Ordering::SeqCst) {
        true => it.serve(),
        false => it.respond("403 No", b""),
    });
    let bench = Bench::with_registry(&mock.url);
    let store = bench.open();
    let user = async || {
        let lease = pull(&store, "app").await.unwrap();
        lease.image().config.user.clone()
    };
    assert_eq!(user().await, "1234");
    make_old(&bench);
    assert_eq!([user().await, user().await], ["1234"; 2]);
    // No layer was read again. The manifest only tells the digest, if the tag has not moved.
    assert_eq!([mock.count("/manifests/"), mock.count("/blobs/")], [2, 4]);

    make_old(&bench);
    is_up.store(false, Ordering::SeqCst);
    assert_eq!([user().await, user().await], [""; 2]);
    assert_eq!(mock.count("/blobs/"), 5);

    let bench = Bench::new();
    bench.save("app", &image);
    let store = bench.open();
    pull(&store, "app").await.unwrap();
    make_old(&bench);
    let lease = pull(&store, "app").await.unwrap();
    assert_eq!(lease.image().config.user, "1234");
}

#[tokio::test]
async fn a_description_needs_no_layer_and_its_name_later_needs_no_registry() {
    let check = json!({"Test": ["CMD", "true"], "Retries": 7});
    let image = image("first").config(json!({"Healthcheck": check}));
    let mock = Mock::start(&image, |it| it.serve());
    let bench = Bench::with_registry(&mock.url);
    let store = bench.open();
    let described = store.describe(request("app:1"), |_| {}).await.unwrap();
    let failures = described
        .config
        .health_check
        .as_ref()
        .unwrap()
        .timing
        .failures;
    assert_eq!((failures, mock.count("/blobs/")), (Some(7), 1));

    let name = described.pinned_name(&"app:1".parse().unwrap()).to_string();
    assert!(name.ends_with(&digest(&image.parts().0)), "{name}");
    pull(&store, &name).await.unwrap();
    let requests = mock.count("/v2/");
    drop(store);
    assert_eq!(text(&pull(&bench.open(), &name).await.unwrap()), "first");
    assert_eq!(mock.count("/v2/"), requests);
}
