//! Asks the master for its agents. Offers only tell what is free, not what exists.

use std::error::Error;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::http_client::{Endpoint, fetch};
use http::HeaderValue;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use messages::binary;
use messages::v1::master::response::get_agents;
use messages::v1::master::{Call, Response, call};
use runtime::Node;

const PROTOBUF: &str = "application/x-protobuf";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// Returns the `Authorization` header for a principal and its secret.
pub(super) fn basic((principal, secret): &(String, String)) -> Option<HeaderValue> {
    let encoded = STANDARD.encode(format!("{principal}:{secret}"));
    let mut value = HeaderValue::try_from(format!("Basic {encoded}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Returns the agents of the master at `host:port`. Those that have not returned to it since its
/// election are inactive.
pub(super) async fn list(
    node: &Node,
    master: &str,
    authorization: Option<HeaderValue>,
) -> Result<Vec<get_agents::Agent>, Box<dyn Error>> {
    let call = Call {
        r#type: Some(call::Type::GetAgents.into()),
        ..Call::default()
    };
    let mut request = http::Request::post("/")
        .header(CONTENT_TYPE, PROTOBUF)
        .header(ACCEPT, PROTOBUF);
    if let Some(authorization) = authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    let (endpoint, request) = (
        Endpoint::at(master, "/api/v1")?,
        request.body(binary::encode(&call))?,
    );
    let response = fetch::fetch(
        node,
        &endpoint,
        request,
        RESPONSE_TIMEOUT,
        MAX_RESPONSE_BYTES,
    )
    .await?;
    if !response.status().is_success() {
        return Err(format!("the master answered {}", response.status()).into());
    }
    let response: Response = binary::decode_bytes(response.into_body())?;
    let listed = response.get_agents.unwrap_or_default();
    let inactive = |agent_info| get_agents::Agent {
        agent_info,
        ..get_agents::Agent::default()
    };
    let recovered = listed.recovered_agents.into_iter().map(inactive);
    Ok(listed.agents.into_iter().chain(recovered).collect())
}
