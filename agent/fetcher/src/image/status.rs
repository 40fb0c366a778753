//! The meaning of a registry's error responses.

use std::io::{self, ErrorKind};

use images::{Registry, WaitCause};
use serde_json::Value;

use super::http::Response;
use super::manifest;
use super::retry::Transient;

/// Turns a response without success into an error. `refusal` explains the credentials that its server got.
pub(super) fn check(
    response: Response,
    registry: &Registry,
    refusal: Option<&str>,
) -> io::Result<Response> {
    let (status, server) = (response.status(), response.server());
    if status.is_success() {
        return Ok(response);
    }
    let retry_after = response.retry_after();
    let delay = retry_after.map(|it| format!(", and asks to wait {} seconds", it.as_secs()));
    let (message, delay) = (message(response), delay.unwrap_or_default());
    let text = |problem: &str| {
        format!("the registry {registry} {problem} ({server} answers {status}{message}{delay})")
    };
    let transient = |cause, problem| {
        io::Error::other(Transient {
            text: text(problem),
            cause,
            retry_after,
        })
    };
    Err(match status.as_u16() {
        401 | 403 => io::Error::other(text(refusal.unwrap_or("denies access"))),
        400 if !registry.has_tls => io::Error::other(text(
            "refuses the request: if it has TLS, name it in --docker_registry with https://, or give it a folder in \
             --docker_certs_dir",
        )),
        404 => io::Error::new(
            ErrorKind::NotFound,
            text("lacks a part of it: push it again"),
        ),
        416 => io::Error::new(
            ErrorKind::UnexpectedEof,
            text("has fewer bytes than the manifest says"),
        ),
        429 => transient(
            WaitCause::RateLimit,
            "limits the rate of pulls: log in, use a mirror, or wait",
        ),
        // Cloudflare, which is in front of several registries, reports their failures from 520 on.
        408 | 500 | 502..=504 | 520..=524 => transient(WaitCause::ServerError, "has a failure"),
        _ => io::Error::other(text("refuses the request")),
    })
}

/// Returns the first message in the body of a registry's error, after a colon.
fn message(response: Response) -> String {
    let body = manifest::read(response).unwrap_or_default();
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let places = ["/errors/0/message", "/details", "/error_description"];
    let message = places.iter().find_map(|it| body.pointer(it)?.as_str());
    message.map(|it| format!(": {it:.200}")).unwrap_or_default()
}
