//! A container's request to join the private networks of groups. The crate `agent-network-linux` carries it out.

use std::collections::BTreeSet;

use agent_network::Applicant;
use extensions::networks::{NETWORK, own_names, requested_group};
use messages::v1::NetworkInfo;

use super::not_joined;
use crate::containerizer::ContainerConfig;
use crate::isolator::IsolatorError;

/// Returns the request, unless the container asks for no group's network.
pub(super) fn applicant(
    config: &ContainerConfig,
    requests: &[NetworkInfo],
    hostname: &str,
) -> Result<Option<Applicant>, IsolatorError> {
    let groups: Result<Vec<_>, _> = requests.iter().filter_map(requested_group).collect();
    let groups = groups.map_err(refuse)?;
    let Some((group, further)) = groups.split_first() else {
        return Ok(None);
    };
    if groups.iter().collect::<BTreeSet<_>>().len() < groups.len() {
        return Err(refuse(
            "network_infos names a group twice; remove one entry",
        ));
    }
    // The IDs can be trusted: only the agent sets these variables, and a task's own are in its command.
    let variable = |name: &str| {
        let found = config.environment.iter().find(|it| it.0 == name);
        found.map_or("", |it| it.1.as_str())
    };
    let names = requests
        .iter()
        .filter(|it| it.name() == NETWORK)
        .flat_map(own_names);
    Ok(Some(Applicant {
        container: config.container_id.clone(),
        framework: variable("MESOS_FRAMEWORK_ID").into(),
        executor: variable("MESOS_EXECUTOR_ID").into(),
        group: group.clone(),
        further: further.to_vec(),
        hostname: hostname.to_owned(),
        own_names: names.collect::<Result<_, _>>().map_err(refuse)?,
    }))
}

fn refuse(reason: impl ToString) -> IsolatorError {
    not_joined(NETWORK, &reason.to_string())
}

impl From<agent_network_linux::Error> for IsolatorError {
    fn from(error: agent_network_linux::Error) -> Self {
        use agent_network_linux::Error;
        match error {
            Error::File {
                action,
                path,
                reason,
            } => Self::File {
                action,
                path,
                reason,
            },
            Error::System { action, reason } => Self::System { action, reason },
            Error::Invalid(text) => Self::Invalid(text),
            Error::State(error) => Self::State(error),
        }
    }
}
