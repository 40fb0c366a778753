//! Finds the volume that a user names.

use std::error::Error;
use std::time::Duration;

use clap::Args;
use client::agent_client::AgentError;
use client::cluster::Cluster;
use client::volume_client::VolumeClient;
use extensions::transfers::Usage;
use http::StatusCode;
use model::{Resource, Role};
use scheduler_formats::status::VolumeStatus;

use super::role_of;
use super::steps::retry;
use crate::agent_name::names;
use crate::ask_agents::address_of;
use crate::commands::inventory::Inventory;
use crate::output::some_of;

/// Time for an agent to release a volume whose task has ended.
pub(super) const RELEASE_TIMEOUT: Duration = Duration::from_secs(15);

/// The arguments that identify a volume.
#[derive(Debug, Args)]
pub(super) struct VolumeName {
    /// The volume's whole ID, its name with its group, or the whole name of the instance that has it.
    pub(super) id: String,
    /// Its agent, if several volumes have this ID, or if an import creates it.
    #[arg(long)]
    pub(super) host: Option<String>,
    /// Its role, if several volumes have this ID.
    #[arg(long)]
    role: Option<Role>,
}

/// A volume with its agent.
pub(super) struct FoundVolume {
    pub(super) agent: Inventory,
    pub(super) resource: Resource,
    /// The volume's ID and host, for messages.
    pub(super) title: String,
    pub(super) client: VolumeClient,
}

impl VolumeName {
    /// Names a volume whose ID is unique in the cluster, as those of a scheduler are.
    pub(super) fn unique(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            host: None,
            role: None,
        }
    }

    /// Finds the volume. Returns an error if a task uses it.
    pub(super) async fn find_idle(&self, cluster: &Cluster) -> Result<FoundVolume, Box<dyn Error>> {
        let found = self.find(cluster).await?;
        if found.agent.used.contains_one(&found.resource) {
            let title = found.title;
            return Err(
                format!("A task uses {title}. End it first: `mesos volumes` names it").into(),
            );
        }
        Ok(found)
    }

    /// Finds the volume among those that the master lists.
    pub(super) async fn find(&self, cluster: &Cluster) -> Result<FoundVolume, Box<dyn Error>> {
        let id = self.id.as_str();
        let mut found = Vec::new();
        for agent in cluster.agents().await?.agents {
            if self
                .host
                .as_ref()
                .is_some_and(|host| !names(&agent).iter().any(|it| it.contains(host)))
            {
                continue;
            }
            for resource in Inventory::of(&agent)?.total {
                let has_role =
                    self.role.is_none() || resource.reservation_role() == self.role.as_ref();
                if resource.persistence_id() == Some(id) && has_role {
                    found.push(FoundVolume {
                        agent: Inventory::of(&agent)?,
                        title: format!("the volume '{id}' on {}", agent.agent_info.hostname),
                        client: VolumeClient::new(
                            cluster.client(),
                            address_of(&agent),
                            role_of(&resource),
                            id,
                        ),
                        resource,
                    });
                }
            }
        }
        if found.len() > 1 {
            let flags = |it: &FoundVolume| {
                format!("--host={} --role={}", it.agent.host, role_of(&it.resource))
            };
            let flags = some_of(&Vec::from_iter(found.iter().map(flags)));
            return Err(format!("Several volumes have the ID '{id}'. Add one of: {flags}").into());
        }
        let missing = || format!("Found no volume '{id}'. `mesos volumes` lists them").into();
        found.pop().ok_or_else(missing)
    }
}

impl FoundVolume {
    /// Asks the agent about the volume's data.
    pub(super) async fn measure(&self) -> Result<Usage, String> {
        self.client.usage().await.map_err(|error| {
            let advice = match &error {
                AgentError::Refused { status, .. } if *status == StatusCode::NOT_FOUND => {
                    " An agent of Apache Mesos can't copy volumes: upgrade it."
                }
                _ => "",
            };
            format!(
                "Can't read {}: {}.{advice}",
                self.title,
                error.to_string().trim_end_matches('.')
            )
        })
    }
}

/// Returns whether a scheduler's copy has the latest data, and the master lists it.
pub(super) async fn is_within_reach(
    cluster: &Cluster,
    copy: &VolumeStatus,
) -> Result<bool, Box<dyn Error>> {
    let agents = cluster.agents().await?.agents;
    let resources = agents.iter().flat_map(|it| &it.total_resources);
    let mut ids = resources.filter_map(|it| Some(&it.disk.as_ref()?.persistence.as_ref()?.id));
    Ok(!copy.is_outdated && ids.any(|id| id == copy.id.as_str()))
}

/// Finds and measures a copy whose tasks have just been stopped.
pub(super) async fn find_released(
    cluster: &Cluster,
    copy: &VolumeStatus,
) -> Result<(FoundVolume, Usage), Box<dyn Error>> {
    let find = async || {
        let found = VolumeName::unique(copy.id.as_str())
            .find_idle(cluster)
            .await?;
        match found.measure().await? {
            usage if usage.is_in_use => Err(format!("A task uses {}.", found.title).into()),
            usage => Ok((found, usage)),
        }
    };
    retry(RELEASE_TIMEOUT, find, |_| true).await
}

/// Returns the volume with this ID, or the group's volume with this name, or those of the instance with this name, or
/// those of the only instance of the service or job with this name, or else those that it shares. Returns none if nothing
/// has the name.
pub(super) fn select<'a>(
    all: impl Iterator<Item = &'a VolumeStatus>,
    text: &str,
) -> Result<Vec<&'a VolumeStatus>, String> {
    let is_named = |it: &&VolumeStatus| match it.consumers {
        _ if it.id.as_str() == text => true,
        Some(_) => it.service == text && it.is_current,
        None => it.is_in_force() && (it.instance_name() == text || it.service == text),
    };
    let (found, mut others): (Vec<_>, Vec<_>) = all.partition(is_named);
    if found.is_empty() {
        others.retain(|it| it.is_current && it.consumers.iter().flatten().any(|it| it == text));
        return Ok(others);
    }
    let describe = |it: &&VolumeStatus| match it.consumers {
        Some(_) => format!("{} (on {})", it.id, it.host),
        None => format!("{} (on {})", it.instance_name(), it.host),
    };
    let mut instances: Vec<_> = found.iter().map(describe).collect();
    instances.sort();
    instances.dedup();
    if instances.len() > 1 {
        return Err(format!(
            "{text} has several instances. Name one of: {}",
            some_of(&instances)
        ));
    }
    Ok(found)
}

/// Returns a client for a scheduler's copy.
pub(crate) async fn client_of(
    cluster: &Cluster,
    copy: &VolumeStatus,
) -> Result<VolumeClient, Box<dyn Error>> {
    Ok(VolumeName::unique(copy.id.as_str())
        .find(cluster)
        .await?
        .client)
}
