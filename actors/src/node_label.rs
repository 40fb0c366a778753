//! The label by which `mesos actors` finds a framework's node, and reads its actors and traces.

use std::net::SocketAddr;

use messages::v1::{FrameworkInfo, Label};
use model::host_secret::hash;
use runtime::Node;
use runtime::http::Response;
use serde::{Deserialize, Serialize};

use crate::workers::WORKER_ACTORS_PATH;

/// The label's key, with the version of its format.
const KEY: &str = "mesos.node.v1";

/// The only endpoints that a guarded node serves.
const OPEN_ENDPOINTS: [&str; 3] = ["/__actors__/data", "/__actors__/traces", WORKER_ACTORS_PATH];

/// The label's value, as JSON. The master shows it to those who may see the framework.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeLabel {
    /// The node's address.
    pub address: SocketAddr,
    /// The node's certificate, in PEM format. Empty if the node doesn't encrypt.
    pub certificate: String,
    /// The bearer token that opens the actors and traces of a guarded node, and nothing else.
    pub token: String,
}

impl NodeLabel {
    pub(crate) fn new(node: &Node, certificate: &str) -> Self {
        Self {
            address: node.address(),
            certificate: certificate.to_owned(),
            token: node.uuid().simple().to_string(),
        }
    }

    /// Reads a framework's label. Returns `None` if it has none, or a malformed one.
    pub fn of(framework: &FrameworkInfo) -> Option<Self> {
        let mut labels = framework.labels.iter().flat_map(|it| &it.labels);
        serde_json::from_str(labels.find(|it| it.key == KEY)?.value()).ok()
    }

    pub(crate) fn add_to(&self, framework: &mut FrameworkInfo) {
        framework.labels.get_or_insert_default().labels.push(Label {
            key: KEY.to_owned(),
            value: serde_json::to_string(self).ok(),
        });
    }

    /// Closes all endpoints of the label's node, except for those that its token opens.
    pub(crate) fn guard(&self, node: &Node) {
        // The time that a comparison of hashes takes tells nothing about the token.
        let expected = hash(&format!("Bearer {}", self.token));
        node.guard(move |_, endpoint, request| {
            let given = request.header("authorization").map(hash);
            if OPEN_ENDPOINTS.contains(&endpoint) && given.as_ref() == Some(&expected) {
                return Ok(None);
            }
            let text =
                "This port is for a framework's workers, and for `mesos actors FRAMEWORK`.\n";
            Err(Response::text(403, text))
        });
    }
}
