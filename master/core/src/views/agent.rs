//! Agents in V0's JSON.

use std::collections::BTreeMap;

use messages::v1;
use messages::v1::agent_info::capability::Type as Capability;
use model::endpoint::V0;
use model::ids::AgentId;
use model::{Resources, Role};
use runtime_core::Pid;
use serde::Serialize;

use super::output::{Items, Json, Output};
use super::v0;
use crate::agents::Agent;
use crate::snapshot::Snapshot;

/// Writes the response of `/slaves`: all agents, or only the one with the ID `only`.
pub async fn agents<W: Output>(snapshot: &Snapshot, only: Option<&str>, out: &mut W) {
    let mut json = Json::new(out);
    json.begin_object();
    let registered = snapshot.agents.registered().values();
    let registered = registered.filter(|agent| only.is_none_or(|id| agent.id().as_str() == id));
    let registered = registered.map(|agent| FullAgentView::of(snapshot, agent));
    json.list("slaves", Box::new(registered)).await;
    json.list("recovered_slaves", recovered_agents(snapshot, only))
        .await;
    json.end_object();
}

/// Returns the agents that have not reregistered since this master was elected: all, or only the
/// one with the ID `only`.
pub(super) fn recovered_agents<'a>(
    snapshot: &'a Snapshot,
    only: Option<&'a str>,
) -> Items<'a, AgentInfoView<'a>> {
    let recovered = snapshot.agents.recovered().iter();
    let recovered = recovered.filter(move |(id, _)| only.is_none_or(|only| id.as_str() == only));
    Box::new(recovered.map(|(id, info)| AgentInfoView {
        id,
        hostname: &info.hostname,
        port: info.port(),
        attributes: V0(&info.attributes),
        domain: info.domain.as_ref(),
    }))
}

/// The agent's own description. Nothing else is known of agents that have not reregistered.
#[derive(Serialize)]
pub(super) struct AgentInfoView<'a> {
    id: &'a AgentId,
    hostname: &'a str,
    port: i32,
    attributes: V0<'a, [v1::Attribute]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    domain: Option<&'a v1::DomainInfo>,
}

/// A registered agent.
#[derive(Serialize)]
pub(super) struct AgentView<'a> {
    #[serde(flatten)]
    info: AgentInfoView<'a>,
    pid: &'a Pid,
    registered_time: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    reregistered_time: Option<f64>,
    resources: V0<'a, Resources>,
    #[serde(serialize_with = "v0")]
    used_resources: Resources,
    #[serde(serialize_with = "v0")]
    offered_resources: Resources,
    #[serde(serialize_with = "v0")]
    reserved_resources: BTreeMap<Role, Resources>,
    #[serde(serialize_with = "v0")]
    unreserved_resources: Resources,
    active: bool,
    deactivated: bool,
    version: &'a str,
    capabilities: Vec<Capability>,
    #[serde(skip_serializing_if = "Option::is_none")]
    drain_info: Option<v1::DrainInfo>,
    #[serde(skip_serializing_if = "Option::is_none")]
    estimated_drain_start_time_seconds: Option<f64>,
}

impl<'a> AgentView<'a> {
    pub(super) fn of(snapshot: &Snapshot, agent: &'a Agent) -> Self {
        let (info, total) = (agent.info(), agent.total());
        Self {
            info: AgentInfoView {
                id: agent.id(),
                hostname: info.hostname(),
                port: info.port(),
                attributes: V0(info.attributes()),
                domain: info.domain(),
            },
            pid: agent.pid(),
            registered_time: agent.registered().seconds(),
            reregistered_time: agent.reregistered().map(|time| time.seconds()),
            resources: V0(total),
            used_resources: agent.total_used(),
            offered_resources: snapshot.offered_on(agent),
            reserved_resources: total.reserved(),
            unreserved_resources: total.unreserved(),
            active: agent.is_active(),
            deactivated: agent.deactivation().is_some(),
            version: agent.version(),
            capabilities: agent.capabilities().iter().collect(),
            drain_info: agent.deactivation().and_then(|it| it.drain),
            estimated_drain_start_time_seconds: agent.drain_started().map(|time| time.seconds()),
        }
    }
}

/// An agent in `/slaves`. Includes its resources in full, as requests to `/unreserve` and similar
/// endpoints need them.
#[derive(Serialize)]
struct FullAgentView<'a> {
    #[serde(flatten)]
    agent: AgentView<'a>,
    reserved_resources_full: BTreeMap<Role, Vec<v1::Resource>>,
    unreserved_resources_full: Vec<v1::Resource>,
    used_resources_full: Vec<v1::Resource>,
    offered_resources_full: Vec<v1::Resource>,
}

impl<'a> FullAgentView<'a> {
    fn of(snapshot: &Snapshot, agent: &'a Agent) -> Self {
        let reserved = agent.total().reserved().into_iter();
        let view = AgentView::of(snapshot, agent);
        Self {
            reserved_resources_full: reserved
                .map(|(role, resources)| (role, resources.to_proto_endpoint()))
                .collect(),
            unreserved_resources_full: agent.total().unreserved().to_proto_endpoint(),
            used_resources_full: agent.total_used().to_proto_endpoint(),
            offered_resources_full: view.offered_resources.to_proto_endpoint(),
            agent: view,
        }
    }
}
