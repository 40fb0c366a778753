//! Challenges in unusual places, tokens that expire, and the servers that get credentials.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use super::mock::{Exchange, Mock};
use super::{Bench, assert_fails, image, pull, text};

/// The header for the user `a` with the password `b`.
const PASSWORD: &str = "Basic YTpi";

fn config(url: &str) -> Option<String> {
    Some(json!({"auths": {url: {"auth": "YTpi"}}}).to_string())
}

/// Answers a request for a token, or refuses any other with a challenge.
fn challenge(it: &mut Exchange, grant: &str) {
    match it.target.starts_with("/token") {
        true => it.respond("200 OK", grant.as_bytes()),
        false => {
            let challenge = r#"Bearer realm="/token",scope="repository:example:pull""#;
            it.respond(&format!("401 No\r\nWWW-Authenticate: {challenge}"), b"");
        }
    }
}

#[tokio::test]
async fn the_target_of_a_redirect_gets_only_its_own_credentials() {
    let new = Mock::start(&image("moved"), |it| {
        match (it.authorization.as_deref(), it.target.contains("private")) {
            (Some("Bearer new"), false) | (Some(PASSWORD), true) => it.serve(),
            (_, true) => it.respond("401 No\r\nWWW-Authenticate: Basic", b""),
            (_, false) => challenge(it, r#"{"Token": "new"}"#),
        }
    });
    let target = new.url.clone();
    let old = Mock::start(&image(""), move |it| match it.authorization.as_deref() {
        Some(PASSWORD) => it.redirect(&target),
        _ => it.respond("401 No\r\nWWW-Authenticate: Basic", b""),
    });
    let mut bench = Bench::with_registry(&old.url);
    bench.options.docker_config = config(&old.url);
    let store = bench.open();
    assert_eq!(text(&pull(&store, "public").await.unwrap()), "moved");
    assert_fails(pull(&store, "private").await, "needs credentials");
    assert_eq!(new.authorizations(), ["Bearer new"]);

    let login = json!({"auth": "YTpi"});
    let both = json!({"auths": {&old.url: login, &new.url: login}});
    let mut bench = Bench::with_registry(&old.url);
    bench.options.docker_config = Some(both.to_string());
    let lease = pull(&bench.open(), "private").await.unwrap();
    assert_eq!(text(&lease), "moved");
}

#[tokio::test]
async fn a_token_server_cannot_pass_the_password_on() {
    let other = Mock::start(&image(""), |it| challenge(it, r#"{"token": "t"}"#));
    let target = other.url.clone();
    let registry = Mock::start(&image("any"), move |it| match it.authorization.as_deref() {
        Some("Bearer t") => it.serve(),
        Some(_) => it.redirect(&target),
        None => challenge(it, ""),
    });
    let mut bench = Bench::with_registry(&registry.url);
    bench.options.docker_config = config(&registry.url);
    pull(&bench.open(), "app").await.unwrap();
    assert_eq!((other.count("/token"), other.authorizations()), (1, vec![]));
}

#[tokio::test]
async fn a_challenge_may_come_only_from_the_root() {
    for refusal in ["401 No", "403 No", "404 No"] {
        let registry = Mock::start(&image("hidden"), move |it| match &it.authorization {
            Some(_) => it.serve(),
            None if it.target.starts_with("/v2/app") => it.respond(refusal, b""),
            None => challenge(it, r#"{"token": "t"}"#),
        });
        let bench = Bench::with_registry(&registry.url);
        assert_eq!(text(&pull(&bench.open(), "app").await.unwrap()), "hidden");
        assert_eq!(registry.count("scope=repository%3Aapp%3Apull"), 1);
    }
}

#[tokio::test]
async fn a_token_is_renewed_before_it_expires_and_after_a_refusal_without_a_challenge() {
    // Each token is good for one request. With the true lifetime, no request is refused.
    for (lifetime, blob_requests) in [(json!(1e-9), 2), (json!("300"), 4)] {
        let (issued, used) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let registry = Mock::start(&image("renewed"), move |it| {
            let Some(token) = &it.authorization else {
                let token = issued.fetch_add(1, Ordering::SeqCst).to_string();
                let grant = json!({"token": token, "expires_in": lifetime});
                return challenge(it, &grant.to_string());
            };
            let number = token.trim_start_matches("Bearer ").parse().unwrap();
            match used.swap(number, Ordering::SeqCst) == number {
                true => it.respond("400 Bad Request", br#"{"errors": [{"code": "DENIED"}]}"#),
                false => it.serve(),
            }
        });
        let bench = Bench::with_registry(&registry.url);
        assert_eq!(text(&pull(&bench.open(), "app").await.unwrap()), "renewed");
        assert_eq!(registry.count("/blobs/"), blob_requests);
    }
}
