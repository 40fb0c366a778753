//! Pulls from registries, and the ways to log in.

use std::fs;

use images::Pull;
use serde_json::json;
use tests::encryption::{Certificates, LOOPBACK};
use tests::images::{Access, Layer, PASSWORD, Packing, Registry, TestImage, USER, digest};

use crate::image_store::registries::pull_with;
use crate::image_store::{Bench, assert_fails, image, noise, pull, request, text};

#[tokio::test]
async fn images_come_by_tag_digest_and_platform_and_share_their_layers() {
    let registry = Registry::start();
    let bench = Bench::with_registry(&registry.url());
    let store = bench.open();
    let base = Layer::new().file("base", noise(300_000));
    let on_base = |packing, text: &str| {
        let top = Layer::new().file("text", text).packing(packing);
        TestImage::empty()
            .layer(base.clone().packing(packing))
            .layer(top)
    };
    let config = json!({"Entrypoint": "run", "Cmd": ["a"], "Env": null, "User": "app", "Labels": {"a": "b"}});
    let first = on_base(Packing::Zstd, "zstd").config(config);
    let name = registry.push("team/app:1", &first);
    let lease = pull(&store, &name).await.unwrap();
    assert_eq!(text(&lease), "zstd");
    assert_eq!(lease.image().id.to_string(), digest(&first.parts().1[0]));
    let config = &lease.image().config;
    assert_eq!([&config.entrypoint, &config.cmd], [&["run"], &["a"]]);
    assert_eq!([&config.user, &config.labels["a"]], ["app", "b"]);

    // The tag moves on. Only a task that asks gets the new image.
    registry.push("team/app:1", &on_base(Packing::Plain, "plain"));
    assert_eq!(text(&pull(&store, &name).await.unwrap()), "zstd");
    let fresh = Pull {
        cached: false,
        ..request(&name)
    };
    assert_eq!(text(&store.pull(fresh, |_| {}).await.unwrap()), "plain");
    assert_eq!(text(&pull(&store, &name).await.unwrap()), "plain");
    let pinned = format!("team/app:1@{}", digest(&first.parts().0));
    assert_eq!(text(&pull(&store, &pinned).await.unwrap()), "zstd");

    let foreign = image("foreign").architecture("mips64");
    registry.push_index("both", &[&foreign, &on_base(Packing::Gzip, "own")]);
    assert_eq!(text(&pull(&store, "both").await.unwrap()), "own");
    assert_eq!([bench.count("layers"), bench.count("staging")], [4, 0]);

    registry.push_index("foreign:index", &[&foreign]);
    registry.push("foreign:single", &foreign);
    for (name, words) in [
        ("foreign:index", "only for [linux/mips64]"),
        ("foreign:single", "only for [linux/mips64]"),
        ("team/app:2", "not the tag '2': its tags include [1]"),
        (&format!("team/app@{}", digest(b"")), "not the digest"),
        ("team/ap", "has no repository 'team/ap'"),
        ("Team/App", "lower-case"),
    ] {
        assert_fails(pull(&store, name).await, words);
    }
    let statistics = store.statistics();
    assert_eq!(
        [statistics.pulls_succeeded, statistics.pulls_failed],
        [4, 5]
    );
}

#[tokio::test]
async fn a_private_registry_needs_its_certificate_and_a_password() {
    let certificates = Certificates::create();
    certificates.add("own", None, &[LOOPBACK]);
    // One certificate from a private authority, and one that is signed by itself.
    for (shown, trusted) in [("node", "ca"), ("own", "own")] {
        let path = |name, kind| certificates.path(&format!("{name}.{kind}"));
        let access = Access {
            tls: Some((path(shown, "pem"), path(shown, "key"))),
            has_password: true,
        };
        let registry = Registry::start_with(&access);
        let name = registry.push("app", &image("private"));
        let bench = Bench::with_registry(&registry.url());
        let store = bench.open();
        assert_fails(pull(&store, &name).await, "SSL_CERT_FILE");
        fs::copy(path(trusted, "pem"), bench.path("trusted.pem")).unwrap();
        let right = registry.docker_config(PASSWORD);
        assert_eq!(pull_with(&store, &name, &right).await.unwrap(), "private");
        // The stored image doesn't spare other tasks the login.
        assert_fails(pull(&store, &name).await, "needs credentials");
        let wrong = pull_with(&store, &name, &registry.docker_config("wrong")).await;
        assert_fails(wrong, "refuses the credentials from the image's secret");
        assert_fails(pull_with(&store, &name, "alice:x").await, "is not JSON");

        let plain = Bench::with_registry(&registry.url().replace("https", "http"));
        assert_fails(pull(&plain.open(), &name).await, "with https://");
    }
}

#[tokio::test]
async fn the_agents_credentials_come_from_its_flag_or_a_helper() {
    let access = Access {
        has_password: true,
        ..Access::default()
    };
    let registry = Registry::start_with(&access);
    let name = registry.push("app", &image("private"));
    let answer = json!({"Username": USER, "Secret": PASSWORD});
    let address = &registry.address;
    let helper = |name: &str| json!({"credHelpers": {address: name}}).to_string();
    for (config, failure) in [
        (registry.docker_config(PASSWORD), None),
        (
            registry.docker_config("wrong"),
            Some("from --docker_config"),
        ),
        (helper("right"), None),
        (helper("empty"), Some("credentials not found")),
        (helper("missing"), Some("install it in the agent's PATH")),
    ] {
        let mut bench = Bench::with_registry(&registry.url());
        let script = format!("test \"$1 $(cat)\" = 'get {address}' && echo '{answer}'");
        bench.install("docker-credential-right", &script);
        bench.install(
            "docker-credential-empty",
            "echo credentials not found; exit 1",
        );
        bench.options.docker_config = Some(config);
        let store = bench.open();
        match failure {
            None => assert_eq!(text(&pull(&store, &name).await.unwrap()), "private"),
            Some(words) => {
                assert_fails(pull(&store, &name).await, words);
                // A task can't use the agent's helpers by naming them.
                assert!(pull_with(&store, &name, &helper("right")).await.is_err());
            }
        }
    }
}
