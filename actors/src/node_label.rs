//! The label by which `mesos actors` finds a framework's node, and reads its actors.

use std::net::SocketAddr;

use messages::v1::{FrameworkInfo, Label};
use model::host_secret::hash;
use runtime::Node;
use runtime::http::Response;
use serde::{Deserialize, Serialize};

/// The label's key, with the version of its format.
const KEY: &str = "mesos.node.v1";

/// The label's value, as JSON. The master shows it to those who may see the framework.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeLabel {
    /// The address at which the workers reach the node.
    pub address: SocketAddr,
    /// The node's certificate, in PEM format.
    pub certificate: String,
    /// The bearer token that opens the data of the page of actors, and nothing else.
    pub token: String,
}

impl NodeLabel {
    /// The only endpoint that the node serves.
    const PATH: &str = "/__actors__/data";

    /// Reads a framework's label. Returns `None` if it has none, or a malformed one.
    pub fn of(framework: &FrameworkInfo) -> Option<Self> {
        let mut labels = framework.labels.iter().flat_map(|it| &it.labels);
        serde_json::from_str(labels.find(|it| it.key == KEY)?.value()).ok()
    }

    /// Closes all endpoints of a node, except for the view of its actors. Returns the label that opens that view.
    pub(super) fn guard(node: &Node, certificate: &str) -> Label {
        let label = Self {
            address: node.address(),
            certificate: certificate.to_owned(),
            token: node.uuid().simple().to_string(),
        };
        // The time that a comparison of hashes takes tells nothing about the token.
        let expected = hash(&format!("Bearer {}", label.token));
        node.guard(move |_, endpoint, request| {
            let given = request.header("authorization").map(hash);
            if endpoint == Self::PATH && given.as_ref() == Some(&expected) {
                return Ok(None);
            }
            let text =
                "This port is for a framework's workers, and for `mesos actors FRAMEWORK`.\n";
            Err(Response::text(403, text))
        });
        Label {
            key: KEY.to_owned(),
            value: serde_json::to_string(&label).ok(),
        }
    }
}
