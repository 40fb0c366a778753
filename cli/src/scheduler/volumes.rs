//! The persistent volumes of services, for `mesos volumes` and `mesos status`.

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::agent_client::AgentClient;
use client::cluster::Cluster;
use http::Method;
use messages::v1::agent::{Call, call};
use messages::v1::master::response::get_agents::Agent;
use scheduler_core::VolumeId;
use scheduler_formats::status::VolumeStatus;

use super::Scheduler;
use crate::agent_name::id_of;
use crate::ask_agents::{address_of, login_for_agents, master_flags, within};
use crate::output::some_of;

/// Maximum time for asking agents for their folders.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

/// The consequence of marking an agent as gone, for the volumes of other frameworks.
pub(crate) const FOREIGN_LOSS: &str =
    "A framework such as Marathon starts its tasks on new, empty volumes once their agent is gone.";

/// The volumes of all schedulers that answer.
pub(crate) struct ServiceVolumes<'a> {
    schedulers: Vec<Scheduler<'a>>,
    /// Each volume with the index of its scheduler, by the volume's ID.
    volumes: BTreeMap<VolumeId, (VolumeStatus, usize)>,
}

impl<'a> ServiceVolumes<'a> {
    pub(crate) async fn read(cluster: &'a Cluster) -> Self {
        let schedulers = Scheduler::all(cluster, |it| it.connected)
            .await
            .unwrap_or_default();
        let mut volumes = BTreeMap::new();
        for (index, scheduler) in schedulers.iter().enumerate() {
            let own = scheduler.get::<Vec<VolumeStatus>>("volumes").await;
            for volume in own.unwrap_or_default() {
                volumes.entry(volume.id.clone()).or_insert((volume, index));
            }
        }
        Self {
            schedulers,
            volumes,
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<&VolumeStatus> {
        self.volumes.get(id).map(|(volume, _)| volume)
    }

    /// Returns the volume whose unfinished move has created the one with this ID.
    pub(crate) fn copied_to(&self, id: &str) -> Option<&VolumeStatus> {
        self.iter()
            .find(|it| it.copy.as_ref().is_some_and(|it| it.as_str() == id))
    }

    /// Returns the copy with this ID, or one of the instance or group's volume with this name if that has no other copies.
    pub(crate) fn named(&self, text: &str) -> Option<&VolumeStatus> {
        let mut own = self.iter().filter(|it| it.instance_name() == text);
        let first = own.next().filter(|it| !self.has_other_copies(it));
        self.get(text)
            .or(first.filter(|first| own.all(|it| it.owner() == first.owner())))
    }

    /// Returns whether a text names a volume, or an instance, service or group that has one.
    pub(crate) fn has_name(&self, text: &str) -> bool {
        let group = format!("{text}/");
        let is_named = |it: &VolumeStatus| {
            let mut names = it.consumers.iter().flatten().chain([&it.service]);
            names.any(|it| it == text || it.starts_with(&group)) || it.instance_name() == text
        };
        self.get(text).is_some() || self.iter().any(is_named)
    }

    /// Returns whether the volume of a copy has further ones.
    pub(crate) fn has_other_copies(&self, copy: &VolumeStatus) -> bool {
        let is_same = |it: &VolumeStatus| {
            (&it.service, it.owner(), &it.path) == (&copy.service, copy.owner(), &copy.path)
        };
        self.iter().any(|it| it.id != copy.id && is_same(it))
    }

    /// Describes what happens to the volumes on these agents if they leave for good. Returns `None` if they have none.
    pub(crate) fn loss_of(&self, agents: &[String]) -> Option<String> {
        let there = self
            .iter()
            .filter(|it| it.is_in_force() && agents.iter().any(|id| id == it.agent_id.as_str()));
        let names: Vec<_> = there.map(VolumeStatus::title).collect();
        names.first()?;
        Some(format!(
            "It has the only current copy of {}. The services wait until the machine joins again, or until \
             `mesos volumes import VOLUME FILE` or `mesos abandon NAME`.",
            some_of(&names)
        ))
    }

    /// Describes the persistent volumes on these agents that belong to other frameworks. Returns `None` if they have none.
    pub(crate) fn foreign_loss<'b>(
        &self,
        agents: impl Iterator<Item = &'b Agent>,
    ) -> Option<String> {
        let disks = agents.flat_map(|agent| &agent.total_resources);
        let ids = disks
            .filter_map(|resource| Some(resource.disk.as_ref()?.persistence.as_ref()?.id.clone()));
        let foreign: Vec<_> = ids.filter(|id| self.get(id).is_none()).collect();
        foreign.first()?;
        Some(format!(
            "It has the persistent volumes {}. {FOREIGN_LOSS}",
            some_of(&foreign)
        ))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &VolumeStatus> {
        self.volumes.values().map(|(volume, _)| volume)
    }

    /// Has a volume destroyed by its scheduler, with the others of its instance.
    pub(crate) async fn destroy(&self, id: &str) -> Result<(), Box<dyn Error>> {
        let scheduler = (self.volumes.get(id)).and_then(|(_, index)| self.schedulers.get(*index));
        let scheduler = scheduler.ok_or("No scheduler has this volume.")?;
        let path = format!("volumes/{id}");
        Ok(scheduler.call(Method::DELETE, &path, Bytes::new()).await?)
    }
}

/// Makes the folders of volumes absolute, if their agents tell their `--work_dir`.
pub(crate) async fn resolve_folders(cluster: &Cluster, volumes: &mut [VolumeStatus]) {
    if volumes.is_empty() {
        return;
    }
    let mut agents = cluster.agents().await.unwrap_or_default().agents;
    agents.retain(|agent| {
        agent.active
            && volumes
                .iter()
                .any(|it| it.agent_id.as_str() == id_of(agent))
    });
    let login = &login_for_agents(cluster, &master_flags(cluster).await);
    let call = &Call {
        r#type: Some(call::Type::GetFlags.into()),
        ..Call::default()
    };
    let answers = within(AGENT_TIMEOUT, &agents, |agent| async move {
        let client = AgentClient::new(address_of(agent), login.clone()).ok()?;
        let flags = client.call(call, AGENT_TIMEOUT).await.ok()?.get_flags?;
        let flag = flags.flags.into_iter().find(|it| it.name == "work_dir")?;
        Some((id_of(agent), flag.value?))
    });
    let work_dirs = HashMap::<_, _>::from_iter(answers.await.into_iter().flatten());
    for volume in volumes {
        if let Some((folder, work_dir)) = volume
            .folder
            .as_mut()
            .zip(work_dirs.get(volume.agent_id.as_str()))
        {
            *folder = Path::new(work_dir).join(&*folder).display().to_string();
        }
    }
}
