//! Images that come from other servers than their registry: mirrors, and the `urls` of layers.

use serde_json::{Value, json};

use super::mock::{ClosedPort, Exchange, Mock};
use super::{Bench, assert_fails, large, pull, text};

/// Returns a bench with a registry, a password for it, and mirrors of it.
fn bench(registry: &str, mirrors: &[&str]) -> Bench {
    let mut bench = Bench::with_registry(registry);
    let address = registry.trim_start_matches("http://");
    let mirror = |url: &&str| format!("{address}={url}/cache").parse().unwrap();
    bench.options.registries.mirrors = mirrors.iter().map(mirror).collect();
    let config = json!({"auths": {address: {"auth": "YTpi"}}});
    bench.options.docker_config = Some(config.to_string());
    bench
}

fn ask_for_password(it: &mut Exchange) {
    it.respond("401 No\r\nWWW-Authenticate: Basic", b"");
}

#[tokio::test]
async fn a_mirror_spares_the_registry() {
    let (closed, registry) = (ClosedPort::new(), Mock::start(&large(), Exchange::serve));
    let mirror = Mock::start(&large(), Exchange::serve);
    let bench = bench(&registry.url, &[&closed.url(), &mirror.url]);
    assert_eq!(text(&pull(&bench.open(), "app").await.unwrap()), "whole");
    assert_eq!(
        mirror.count("/v2/cache/app/manifests/latest?ns=127.0.0.1"),
        1
    );
    assert_eq!([mirror.count("/blobs/"), registry.count("/")], [3, 0]);
}

#[tokio::test]
async fn the_registry_makes_up_for_a_mirror_which_gets_no_password() {
    let faults: [fn(&mut Exchange); 6] = [
        ask_for_password,
        |it| it.respond("404 No", b""),
        |it| it.respond("503 No", b""),
        |it| it.respond("200 OK", b"<html>"),
        |it| it.serve_range(0, 100_000),
        |it| {
            if it.is_for_large_layer() {
                it.content[1000] ^= 1;
            }
            it.serve();
        },
    ];
    let registry = Mock::start(&large(), |it| match it.authorization {
        Some(_) => it.serve(),
        None => ask_for_password(it),
    });
    for fault in faults {
        let mirror = Mock::start(&large(), fault);
        let bench = bench(&registry.url, &[&mirror.url]);
        assert_eq!(text(&pull(&bench.open(), "app").await.unwrap()), "whole");
        assert!(mirror.count("/") > 0 && mirror.authorizations().is_empty());
    }
}

#[tokio::test]
async fn a_mirrors_error_is_reported_where_the_registry_is_out_of_reach() {
    let mirror = Mock::start(&large(), |it| it.respond("404 No", b""));
    let closed = ClosedPort::new();
    let bench = bench(&closed.url(), &[&mirror.url]);
    let result = pull(&bench.open(), "app").await;
    assert_fails(result, "has no repository 'cache/app'");
}

#[tokio::test]
async fn a_layer_that_the_registry_lacks_comes_from_its_urls_and_is_verified() {
    let elsewhere = Mock::start(&large(), |it| match it.target.split('/').nth(1) {
        Some("right") => it.serve(),
        Some("wrong") => it.respond("200 OK", b"other bytes"),
        _ => ask_for_password(it),
    });
    let url = elsewhere.url.clone();
    let registry = Mock::start(&large(), move |it| {
        if it.authorization.is_none() {
            return ask_for_password(it);
        } else if it.is_for_large_layer() {
            return it.respond("404 No", b"");
        } else if it.target.contains("/manifests/") {
            let mut manifest: Value = serde_json::from_slice(&it.content).unwrap();
            let (name, layer) = (it.target.split('/').nth(2), &mut manifest["layers"][1]);
            let own = format!(
                "{url}/{}/{}",
                name.unwrap(),
                layer["digest"].as_str().unwrap()
            );
            layer["urls"] = json!(["ftp://unsupported.invalid/a", format!("{url}/private"), own]);
            it.content = manifest.to_string().into_bytes();
        }
        it.serve();
    });
    let bench = bench(&registry.url, &[]);
    let store = bench.open();
    assert_fails(pull(&store, "wrong").await, "received wrong bytes");
    assert_eq!(text(&pull(&store, "right").await.unwrap()), "whole");
    assert!(elsewhere.authorizations().is_empty());
}
