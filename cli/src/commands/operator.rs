//! Code that the commands for operators share: making calls and parsing arguments.

use std::error::Error;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use messages::v1::master::{Call, Response, call::Type};
use model::resources::advice;
use model::{Resources, Role};

/// Interval for checking whether the cluster has carried out a change.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Error for `--json` together with a change.
pub(super) const ONLY_LISTS_HAVE_JSON: &str =
    "--json works only for the list, without a subcommand";

/// Returns a call of this type without arguments.
pub(super) fn call(kind: Type) -> Call {
    Call {
        r#type: Some(kind.into()),
        ..Call::default()
    }
}

/// Makes a call. Explains a refusal by the ACLs, for which Apache Mesos gives no reason.
pub(super) async fn send(cluster: &Cluster, call: Call) -> Result<Response, Box<dyn Error>> {
    let name = call.r#type().as_str_name();
    cluster.call(call).await.map_err(|error| match error {
        ClusterError::Refused { status: 403, text } if cluster.is_from_init() => {
            format!("The master forbids {name}.\n{text}").into()
        }
        ClusterError::Refused { status: 403, text } => {
            let advice = "Set MESOS_PRINCIPAL and MESOS_SECRET to a principal that --acls allows.";
            let message = format!("The master forbids {name}. {advice}\n{text}");
            message.trim_end().into()
        }
        error => error.into(),
    })
}

/// Parses resources such as `cpus:1;mem:32`, and explains common mistakes.
pub(super) fn parse_resources(text: &str) -> Result<Resources, String> {
    if let Some(advice) = advice(text) {
        return Err(advice);
    }
    let resources = Resources::parse(text, &Role::any())
        .map_err(|error| format!("{error}. An example is 'cpus:1;mem:512'"))?;
    if resources.is_empty() {
        return Err("expected at least one resource, such as 'cpus:1;mem:512'".to_owned());
    }
    if resources.iter().any(|it| !it.is_unreserved()) {
        return Err("the role is an argument of its own: leave it out here".to_owned());
    }
    Ok(resources)
}
