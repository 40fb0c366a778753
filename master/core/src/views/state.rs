//! `/state`: the entire state of the master in V0's JSON.

use std::collections::BTreeMap;

use messages::v1;
use messages::v1::master_info::capability::Type as Capability;
use serde::Serialize;

use super::About;
use super::agent::{AgentView, recovered_agents};
use super::framework::write_frameworks;
use super::output::{Json, Output};
use crate::snapshot::Snapshot;

/// Writes the response of `/state`.
pub async fn state<W: Output>(snapshot: &Snapshot, about: &About, out: &mut W) {
    let agents = snapshot.agents.registered().values();
    let mut json = Json::new(out);
    json.begin_object();
    json.members(&MasterView::of(snapshot, about));
    json.list(
        "slaves",
        Box::new(agents.map(|agent| AgentView::of(snapshot, agent))),
    )
    .await;
    json.list("recovered_slaves", recovered_agents(snapshot, None))
        .await;
    write_frameworks(snapshot, None, &mut json).await;
    json.end_object();
}

/// The fields about the master itself.
#[derive(Serialize)]
struct MasterView<'a> {
    #[serde(flatten)]
    version: &'a v1::VersionInfo,
    start_time: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    elected_time: Option<f64>,
    id: &'a str,
    pid: &'a str,
    hostname: &'a str,
    capabilities: Vec<Capability>,
    activated_slaves: f64,
    deactivated_slaves: f64,
    unreachable_slaves: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    domain: Option<&'a v1::DomainInfo>,
    leader: &'a str,
    leader_info: LeaderView<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log_dir: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    external_log_file: Option<&'a str>,
    flags: &'a BTreeMap<String, String>,
    orphan_tasks: [(); 0],
}

impl<'a> MasterView<'a> {
    fn of(snapshot: &'a Snapshot, about: &'a About) -> Self {
        let (info, agents) = (&*snapshot.info, &snapshot.agents);
        let (registered, active) = (agents.registered().len(), agents.active());
        let flag = |name: &str| about.flags.get(name).map(String::as_str);
        Self {
            version: &about.version,
            start_time: snapshot.started.seconds(),
            elected_time: snapshot.elected.map(|time| time.seconds()),
            id: &info.id,
            pid: info.pid(),
            hostname: info.hostname(),
            capabilities: info.capabilities.iter().map(|it| it.r#type()).collect(),
            activated_slaves: active as f64,
            deactivated_slaves: registered.saturating_sub(active) as f64,
            unreachable_slaves: agents.unreachable().len() as f64,
            domain: info.domain.as_ref(),
            leader: info.pid(),
            leader_info: LeaderView {
                id: &info.id,
                pid: info.pid(),
                port: info.port,
                hostname: info.hostname(),
                domain: info.domain.as_ref(),
            },
            cluster: about.cluster.as_deref(),
            log_dir: flag("log_dir"),
            external_log_file: flag("external_log_file"),
            flags: &about.flags,
            orphan_tasks: [],
        }
    }
}

#[derive(Serialize)]
struct LeaderView<'a> {
    id: &'a str,
    pid: &'a str,
    port: u32,
    hostname: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    domain: Option<&'a v1::DomainInfo>,
}
