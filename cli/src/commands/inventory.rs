//! The resources of an agent, from which reservations and volumes are made.

use std::error::Error;
use std::time::Duration;

use client::cluster::Cluster;
use client::login::{Login, LoginError};
use messages::v1::master::response::get_agents::Agent;
use messages::v1::master::{Call, call::Type};
use messages::v1::{AgentId, OperationState};
use model::resources::ResourceError;
use model::{Resource, Resources, Role};
use tokio::time::{Instant, sleep};
use webui::format::amounts;

use super::operator::{POLL_INTERVAL, call, send};
use crate::agent_name::{find_agent, label};

/// Maximum time to wait for an agent to apply an operation.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);

/// An agent's resources.
pub(super) struct Inventory {
    pub(super) id: AgentId,
    pub(super) host: String,
    /// The host with the name of its machine, for lists.
    pub(super) label: String,
    pub(super) total: Resources,
    /// Resources of tasks and executors. Offers don't count: the master rescinds them for an operator.
    pub(super) used: Resources,
}

impl Inventory {
    pub(super) fn of(agent: &Agent) -> Result<Self, ResourceError> {
        let mut used = Resources::from_proto(&agent.allocated_resources)?;
        used.unallocate();
        Ok(Self {
            id: agent.agent_info.id.clone().unwrap_or_default(),
            host: agent.agent_info.hostname.clone(),
            label: label(agent),
            total: Resources::from_proto(&agent.total_resources)?.non_revocable(),
            used,
        })
    }

    /// Reads the resources of the only agent with this name.
    pub(super) async fn find(cluster: &Cluster, name: &str) -> Result<Self, Box<dyn Error>> {
        Ok(Self::of(&find_agent(cluster, name).await?)?)
    }

    /// Returns the resources that no task or volume uses: those reserved for `role`, or else the
    /// unreserved ones.
    pub(super) fn free(&self, role: Option<&Role>) -> Resources {
        let unused = &self.total - &self.used;
        unused.filter(|it| it.reservation_role() == role && !it.is_persistent_volume())
    }

    /// Makes a call that changes the agent's resources, and waits until the agent has applied it. The
    /// master responds before that.
    pub(super) async fn apply(&self, cluster: &Cluster, call: Call) -> Result<(), Box<dyn Error>> {
        // The deletion of another volume may take long.
        let earlier = self.pending_operations(cluster).await?;
        send(cluster, call).await?;
        let (host, deadline) = (&self.host, Instant::now() + OPERATION_TIMEOUT);
        while (self.pending_operations(cluster).await?.iter()).any(|it| !earlier.contains(it)) {
            if Instant::now() > deadline {
                return Err(format!(
                    "The master has accepted the change, but {host} has not confirmed it within \
                     {OPERATION_TIMEOUT:?}. It may still happen. Is the agent connected, and what \
                     does its log say?"
                )
                .into());
            }
            sleep(POLL_INTERVAL).await;
        }
        // The master forgets an operator's operation when it ends, so only its effect can be seen.
        if Self::find(cluster, &self.id.value).await?.total == self.total {
            return Err(format!("{host} has not applied the change. Its log says why").into());
        }
        Ok(())
    }

    /// Returns the UUIDs of the operators' operations that the agent has not completed.
    async fn pending_operations(
        &self,
        cluster: &Cluster,
    ) -> Result<Vec<messages::v1::Uuid>, Box<dyn Error>> {
        let response = send(cluster, call(Type::GetOperations)).await?;
        let operations = response.get_operations.unwrap_or_default().operations;
        let pending = operations.into_iter().filter(|operation| {
            operation.framework_id.is_none()
                && operation.agent_id.as_ref() == Some(&self.id)
                && operation.latest_status.state() == OperationState::OperationPending
        });
        Ok(pending.map(|it| it.uuid).collect())
    }
}

/// Returns the user's principal. The master requires it in new reservations and volumes.
pub(super) fn principal() -> Result<Option<String>, LoginError> {
    Ok(Login::new(None, None)?.principal)
}

/// Returns the root of a PATH or MOUNT disk, or `None` for the root disk and other resources.
pub(super) fn disk_root(resource: &Resource) -> Option<&str> {
    let source = resource.disk()?.source.as_ref()?;
    let path = source.path.as_ref().and_then(|it| it.root.as_deref());
    path.or(source.mount.as_ref().and_then(|it| it.root.as_deref()))
}

/// Returns whether a resource is space on the disk with this root. `None` is the root disk.
pub(super) fn is_on_disk(resource: &Resource, root: Option<&str>) -> bool {
    let has_source = resource.disk().is_some_and(|disk| disk.source.is_some());
    let is_same = |a: &str, b: &str| a.trim_end_matches('/') == b.trim_end_matches('/');
    resource.name() == "disk"
        && match root {
            Some(root) => disk_root(resource).is_some_and(|it| is_same(it, root)),
            None => !has_source,
        }
}

/// Selects `wanted` from `pool`, with the reservations and disks that it has there. The error
/// describes the shortage.
pub(super) fn take(
    pool: &Resources,
    wanted: &Resources,
    disk: Option<&str>,
) -> Result<Resources, String> {
    let shortage = || {
        format!(
            "Wanted: {}. Available: {}",
            describe(wanted),
            describe(pool)
        )
    };
    let others = wanted.filter(|it| it.name() != "disk");
    let mut taken = pool.find(&others).ok_or_else(shortage)?;
    let size = wanted.disk();
    if size.is_zero() {
        return match disk {
            Some(_) => Err("--disk needs an amount of `disk` among the resources".to_owned()),
            None => Ok(taken),
        };
    }
    let mut disks = pool.iter().filter(|it| is_on_disk(it, disk));
    let found = disks.find(|it| it.amount() >= Some(size));
    let found = found.ok_or_else(shortage)?;
    if found.is_exclusive() && found.amount() != Some(size) {
        return Err(format!("A MOUNT disk can't be divided. {}", shortage()));
    }
    taken.add_one(found.with_amount(size));
    Ok(taken)
}

/// Formats resources without their reservations: `2 cpus, 1 GB disk in /mnt/a, ports [80-81]`.
pub(super) fn describe(resources: &Resources) -> String {
    let mut plain = Resources::new();
    for resource in resources {
        let mut resource = resource.without_volume();
        resource.set_reservations(Vec::new());
        plain.add_one(resource);
    }
    let text = |resource: &Resource| {
        let Some(amount) = resource.amount() else {
            return format!("{} {}", resource.name(), resource.value());
        };
        let amount = amounts([(resource.name(), amount.to_f64())]);
        match disk_root(resource) {
            Some(root) => format!("{amount} in {root}"),
            None => amount,
        }
    };
    match plain.is_empty() {
        true => "nothing".to_owned(),
        false => Vec::from_iter(plain.iter().map(text)).join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resources(text: &str) -> Resources {
        Resources::parse(text, &Role::any()).unwrap()
    }

    fn pool() -> Resources {
        let mount = r#"[{"name": "disk", "type": "SCALAR", "scalar": {"value": 2048}, "role": "a",
            "disk": {"source": {"type": "MOUNT", "mount": {"root": "/mnt/a"}}}}]"#;
        resources("cpus(a):4;disk(a):1024;ports(a):[80-90]") + resources(mount)
    }

    #[test]
    fn taken_resources_keep_their_reservation() {
        let taken = take(&pool(), &resources("cpus:1;disk:10;ports:[81-82]"), None);
        assert_eq!(
            taken,
            Ok(resources("cpus(a):1;disk(a):10;ports(a):[81-82]"))
        );
    }

    #[test]
    fn a_mounted_disk_is_taken_only_by_name_and_whole() {
        let take = |wanted, disk| take(&pool(), &resources(wanted), disk).map(|it| describe(&it));
        assert_eq!(
            take("disk:2048", Some("/mnt/a/")).unwrap(),
            "2 GB disk in /mnt/a"
        );
        assert!(take("disk:2048", None).unwrap_err().contains("Available"));
        assert!(
            take("disk:10", Some("/mnt/a"))
                .unwrap_err()
                .contains("can't be divided")
        );
        assert!(take("cpus:1", Some("/mnt/a")).is_err());
    }
}
