//! Passes a request on to the leader. As with Marathon, clients need not know which scheduler leads.

use std::time::Duration;

use client::http_client::fetch::FetchError;
use client::http_client::{Client, Endpoint};
use runtime::Node;
use runtime::http::{Body, Method, Request, Response};
use scheduler_api::FORWARDED_FOR;

use super::options::url;

/// Maximum time for the leader's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Marks a request that was passed on, so that two schedulers can't send it back and forth.
const FORWARDED: &str = "x-marathon-via";

/// The leader checks the client's credentials again.
const REQUEST_HEADERS: [&str; 3] = ["accept", "authorization", "content-type"];

const RESPONSE_HEADERS: [&str; 7] = [
    "Allow",
    "Content-Type",
    "Location",
    "Marathon-Deployment-Id",
    "Retry-After",
    "WWW-Authenticate",
    "Warning",
];

/// Returns the response of the leader at `host:port`.
pub(super) async fn forward(node: Node, leader: String, request: Request) -> Response {
    if request.header(FORWARDED).is_some() {
        return unavailable("the leader is changing");
    }
    // Streams have no end to wait for, and pages belong to the leader's address.
    let is_page = request
        .header("accept")
        .is_some_and(|it| it.contains("text/html"));
    if *request.method() == Method::Get && (is_page || request.path() == "v2/events") {
        let location = url(&leader, &node) + request.target();
        return Response::empty(307).with("Location", location);
    }
    match ask(node, &leader, &request).await {
        Ok(response) => response,
        Err(error) => {
            let reason = format!("the leader at {leader} does not respond: {error}");
            let was_sent = !matches!(
                error.downcast_ref::<FetchError>(),
                Some(FetchError::Unreachable(_))
            );
            if !was_sent || *request.method() == Method::Get {
                return unavailable(&reason);
            }
            // Clients repeat a request after a 503, which could run a job twice.
            let message = format!("{reason}. It may have made the change");
            Response {
                status: 502,
                ..Response::json(&serde_json::json!({ "message": message }))
            }
        }
    }
}

async fn ask(
    node: Node,
    leader: &str,
    request: &Request,
) -> Result<Response, Box<dyn std::error::Error>> {
    let mut copy = http::Request::builder()
        .method(request.method().name())
        .header(FORWARDED, "1.1 mesos-scheduler");
    if let Some(peer) = request.peer() {
        copy = copy.header(FORWARDED_FOR, peer.ip().to_string());
    }
    for name in REQUEST_HEADERS {
        if let Some(value) = request.header(name) {
            copy = copy.header(name, value);
        }
    }
    let (endpoint, copy) = (
        Endpoint::at(leader, request.target())?,
        copy.body(request.body().clone())?,
    );
    let client = Client::new(node, None).with_timeout(RESPONSE_TIMEOUT);
    let response = client.send(&endpoint, copy).await?;
    let mut headers = Vec::new();
    for name in RESPONSE_HEADERS {
        let values = response.headers().get_all(name).into_iter();
        headers.extend(values.filter_map(|value| Some((name, value.to_str().ok()?.to_owned()))));
    }
    Ok(Response {
        status: response.status().as_u16(),
        headers,
        body: Body::Full(response.into_body()),
    })
}

/// Returns a 503 in Marathon's form.
pub(super) fn unavailable(reason: &str) -> Response {
    let message = serde_json::json!({ "message": format!("{reason}: try again") });
    Response {
        status: 503,
        ..Response::json(&message)
    }
    .with("Retry-After", "1")
}
