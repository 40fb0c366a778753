//! Pulls from registries, and the ways to log in.

use std::sync::atomic::{AtomicUsize, Ordering};

use images::{Pull, Store};
use serde_json::json;

use super::mock::Mock;
use super::{Bench, assert_fails, image, pull, request, text};

pub(crate) async fn pull_with(
    store: &Store,
    name: &str,
    secret: &str,
) -> Result<String, images::Error> {
    let pull = Pull {
        secret: Some(secret.as_bytes()),
        ..request(name)
    };
    Ok(text(&store.pull(pull, |_| {}).await?))
}

#[tokio::test]
async fn tokens_are_renewed_and_not_sent_to_the_storage_of_blobs() {
    let image = image("with a token");
    let storage = Mock::start(&image, |it| match it.authorization {
        None => it.serve(),
        Some(_) => it.respond("400 Bad Request", b""),
    });
    // Each token is good for one request.
    let issued = AtomicUsize::new(0);
    let tokens = Mock::start(&image, move |it| {
        let scope = "service=mock&scope=repository%3Aapp%3Apull";
        let has_password = it.authorization.as_deref() == Some("Basic YTpi");
        let refresh = format!("{scope}&grant_type=refresh_token&client_id=mesos&refresh_token=r");
        let key = match () {
            () if it.target == format!("/token?{scope}") && has_password => "token",
            () if it.target == "/token" && it.form == refresh => "access_token",
            () => return it.respond("401 Unauthorized", br#"{"details": "no such user"}"#),
        };
        let token = issued.fetch_add(1, Ordering::SeqCst).to_string();
        it.respond("200 OK", json!({key: token}).to_string().as_bytes());
    });
    let (used, storage_url) = (AtomicUsize::new(0), storage.url.clone());
    let challenge = format!(
        "401 Unauthorized\r\nWWW-Authenticate: Bearer realm=\"{}/token\",service=\"mock\"",
        tokens.url
    );
    let registry = Mock::start(&image, move |it| {
        if it.authorization != Some(format!("Bearer {}", used.load(Ordering::SeqCst))) {
            return it.respond(&challenge, b"");
        }
        used.fetch_add(1, Ordering::SeqCst);
        match it.target.contains("/blobs/") {
            true => it.redirect(&storage_url),
            false => it.serve(),
        }
    });
    let bench = Bench::with_registry(&registry.url);
    let store = bench.open();
    for entry in [json!({"auth": "YTpi"}), json!({"identitytoken": "r"})] {
        let secret = json!({"auths": {&registry.url: entry}}).to_string();
        assert_eq!(
            pull_with(&store, "app", &secret).await.unwrap(),
            "with a token"
        );
    }
    // The second pull had the layer already.
    assert_eq!(storage.count("/blobs/"), 3);
    assert_fails(pull(&store, "app").await, "401 Unauthorized: no such user");
}
