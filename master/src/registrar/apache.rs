//! The registry of Apache Mesos, when a cluster moves from its masters to ours.
//!
//! While they run, each of our masters copies their leader's registry to its disk. When they have
//! stopped, the first of ours that leads writes its copy to ZooKeeper.

use std::time::Duration;

use bytes::Bytes;
use client::http_client::Endpoint;
use client::http_client::fetch::fetch;
use http::{Request, StatusCode};
use journal::LogError;
use messages::json;
use messages::registry::Registry;
use runtime::Node;
use zookeeper::ZooKeeper;
use zookeeper::election::apache_leader;

use crate::capabilities::capabilities;

/// Endpoint of Apache Mesos that returns its registry.
const REGISTRY_PATH: &str = "/registrar(1)/registry";
/// Maximum time for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of a registry. That of 50,000 agents has about 50 MB.
const MAX_REGISTRY_BYTES: usize = 1 << 30;

/// Returns the address of the leading master of Apache Mesos, and its registry. `None` if no master of
/// Apache Mesos runs, or none leads yet.
pub(super) async fn fetch_registry(
    node: &Node,
    zookeeper: &dyn ZooKeeper,
) -> Result<Option<(String, Registry)>, LogError> {
    let failed = |reason: String| LogError::Storage(reason);
    let session = zookeeper.connect().await;
    let session = session.map_err(|error| failed(error.to_string()))?;
    let leader = apache_leader(&*session).await;
    let Some(leader) = leader.map_err(|error| failed(error.to_string()))? else {
        return Ok(None);
    };
    let (_, address) = leader.pid().split_once('@').unwrap_or_default();
    let failed = |reason: &dyn ToString| {
        let reason = reason.to_string();
        LogError::Storage(format!("http://{address}{REGISTRY_PATH}: {reason}"))
    };
    let endpoint = Endpoint::at(address, REGISTRY_PATH).map_err(|error| failed(&error))?;
    let request = Request::new(Bytes::new());
    let response = fetch(
        node,
        &endpoint,
        request,
        RESPONSE_TIMEOUT,
        MAX_REGISTRY_BYTES,
    )
    .await;
    let response = response.map_err(|error| failed(&error))?;
    if response.status() != StatusCode::OK {
        return Err(failed(&response.status()));
    }
    let registry: Registry = json::from_json(response.body()).map_err(|error| failed(&error))?;
    check_features(&registry)?;
    // The registry is empty until the master has read it.
    let is_read = registry.master.is_some();
    Ok(is_read.then(|| (address.to_owned(), registry)))
}

/// Fails if our master can't lead with this registry.
fn check_features(registry: &Registry) -> Result<(), LogError> {
    let needed = &registry.minimum_capabilities;
    let own = capabilities();
    let is_missing = |name: &&str| own.iter().all(|it| it.r#type().as_str_name() != *name);
    let names = needed.iter().map(|it| it.capability.as_str());
    let missing: Vec<_> = names.filter(is_missing).collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(LogError::Refused(format!(
        "The registry of Apache Mesos needs features that this master lacks: {}. Stop using them \
         before you stop the masters of Apache Mesos",
        missing.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_with_missing_features_is_not_copied() {
        let with = |capability: &str| Registry {
            minimum_capabilities: vec![messages::registry::MinimumCapability {
                capability: capability.to_owned(),
            }],
            ..Default::default()
        };
        let error = check_features(&with("FUTURE")).unwrap_err();
        assert!(error.to_string().contains("FUTURE"), "{error}");
        check_features(&with("QUOTA_V2")).unwrap();
        check_features(&with("AGENT_DRAINING")).unwrap();
    }
}
