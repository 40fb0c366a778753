//! Follows the advice for a service whose machine is lost, and copies data as the commands do.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::cluster::Cluster;
use client::volume_client::VolumeClient;
use futures_util::stream;
use model::Resources;
use serde_json::json;
use tokio::time::sleep;

use super::{Operator, PAUSE, Reply, names_agent, request};
use crate::faults;
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::Remedy;
use crate::volumes::archive_of;

/// Number of times that the operator looks for a volume on its agent.
const ATTEMPTS: u32 = 10;

impl Operator {
    /// Takes one of the two ways on that the advice about a lost machine names.
    pub(super) async fn rescue(&mut self, workload: usize, advice: &str) -> Option<()> {
        let name = &self.site.plan.name(workload);
        // After a restore, a service may wait for an agent on which no copy is known. No archive replaces that.
        let has_lost_copy = self
            .call("POST", format!("/v1/preview-abandon/{name}"))
            .await?;
        let has_lost_copy = has_lost_copy.as_array().is_some_and(|it| !it.is_empty());
        match (
            self.site.plan.remedy,
            advice.split_once("`mesos volumes import "),
        ) {
            (Some(Remedy::Import), Some((_, rest))) if has_lost_copy => {
                self.import(rest.split_once(" FILE`")?.0).await
            }
            _ if has_lost_copy => self.abandon(name).await,
            _ => {
                self.give_up_unknown_copies(workload, advice);
                self.abandon(name).await
            }
        }
    }

    /// Notes the end of a workload's copies on the agent that an advice names. A restored state can't list them.
    fn give_up_unknown_copies(&self, workload: usize, advice: &str) {
        let copies: Vec<_> = self.scene.observer.with_rules(|rules| {
            let truth = &rules.truth;
            let lost = truth.tasks_of(workload).filter(|task| {
                truth.is_forgotten(task) && names_agent(advice, task.launch.agent, truth)
            });
            lost.flat_map(|task| task.launch.volumes().cloned())
                .collect()
        });
        copies
            .into_iter()
            .for_each(|id| self.note(Fact::GivenUp(id)));
    }

    /// Does what `mesos abandon` does: it names the copies, and then gives up exactly those.
    pub(super) async fn abandon(&mut self, name: &str) -> Option<()> {
        let named = self
            .call("POST", format!("/v1/preview-abandon/{name}"))
            .await?;
        let ids: Vec<_> = named
            .as_array()?
            .iter()
            .filter_map(|it| it["id"].as_str())
            .collect();
        ids.iter()
            .for_each(|it| self.note(Fact::GivenUp((*it).to_owned())));
        let mut abandon = request("POST", format!("/v1/abandon/{name}"));
        abandon.body = json!({"copies": ids});
        matches!(self.send(abandon).await, Reply::Answered(200..=299, _))
            .then(|| self.note_success("Abandon"))
    }

    /// Imports an archive into a volume of a group.
    async fn import(&mut self, volume: &str) -> Option<()> {
        let (group, name) = volume.rsplit_once('/')?;
        let list = self.call("GET", "/v1/volumes".to_owned()).await?;
        let mut copies = list.as_array()?.iter();
        let lost = copies.find(|it| it["service"] == volume && it["is_current"] == true)?;
        let mut begin = request("POST", "/v1/imports".to_owned());
        begin.body = json!({"target": {"group": {"group": group, "name": name}}});
        let Reply::Answered(200, begun) = self.send(begin).await else {
            return None;
        };
        let id = begun["id"].as_str()?;
        let has_room = |it: &serde_json::Value| it["imported"].is_object();
        let status = self
            .await_move(&format!("/v1/imports/{id}"), has_room)
            .await?;
        let imported: BTreeMap<String, String> =
            serde_json::from_value(status["imported"].clone()).ok()?;
        let new = imported.values().next()?;
        let path = format!("/v1/volumes/{new}/move");
        self.insist("POST", format!("{path}/stop?id={id}")).await;
        if self.fill(new, archive_of("backup")).await.is_none() {
            self.insist("DELETE", format!("{path}?id={id}")).await;
            return None;
        }
        self.note(Fact::GivenUp(lost["id"].as_str()?.to_owned()));
        let status = self.insist("POST", format!("{path}/finish?id={id}")).await;
        (status == 200).then(|| self.note_success("Import"))
    }

    /// Copies a volume's archive into another volume, through their agents.
    pub(super) async fn copy(&self, from: &str, to: &str) -> Option<()> {
        let (mut export, mut archive) = (self.locate(from).await?.export().await.ok()?, Vec::new());
        while let Some(piece) = export.next().await.ok()? {
            archive.extend(piece);
        }
        self.fill(to, archive).await
    }

    async fn fill(&self, id: &str, archive: Vec<u8>) -> Option<()> {
        let archive = stream::iter([Bytes::from(archive)]);
        self.locate(id)
            .await?
            .import(archive, false)
            .await
            .ok()
            .map(drop)
    }

    /// Returns a client for a volume, once its agent has its folder and no task on it.
    async fn locate(&self, id: &str) -> Option<VolumeClient> {
        for _ in 0..ATTEMPTS {
            if let Some(client) = self.find_volume(id).await
                && client.usage().await.is_ok_and(|it| !it.is_in_use)
            {
                return Some(client);
            }
            sleep(PAUSE).await;
        }
        None
    }

    async fn find_volume(&self, id: &str) -> Option<VolumeClient> {
        let master = format!(
            "{}:5050",
            faults::master(self.scene.visible.leader()?.number)
        );
        let cluster = Cluster::on(self.node.clone(), &master, None);
        cluster
            .agents()
            .await
            .ok()?
            .agents
            .iter()
            .find_map(|agent| {
                let total = Resources::from_proto_lossy(&agent.total_resources);
                let role = total
                    .iter()
                    .find(|it| it.persistence_id() == Some(id))?
                    .reservation_role()?;
                let (_, address) = agent.pid().split_once('@')?;
                Some(VolumeClient::new(
                    cluster.client(),
                    address,
                    role.as_str(),
                    id,
                ))
            })
    }
}
