//! Frameworks in V0's JSON, with their offers and executors.

use std::sync::Arc;

use messages::v1;
use messages::v1::framework_info::capability::Type as Capability;
use model::endpoint::V0;
use model::ids::{AgentId, ExecutorId, FrameworkId, OfferId};
use model::{Resource, Resources, Role};
use runtime_core::Pid;
use serde::Serialize;

use super::output::{Json, Output};
use super::task::task_list;
use super::v0;
use crate::connection::Connection;
use crate::executor::Executor;
use crate::frameworks::Framework;
use crate::offers::Offer;
use crate::snapshot::Snapshot;

/// Writes the response of `/frameworks`: all frameworks, or only the one with the ID `only`.
pub async fn frameworks<W: Output>(snapshot: &Snapshot, only: Option<&str>, out: &mut W) {
    let mut json = Json::new(out);
    json.begin_object();
    write_frameworks(snapshot, only, &mut json).await;
    json.end_object();
}

/// Writes the frameworks of `/frameworks` and `/state`.
pub(super) async fn write_frameworks<W: Output>(
    snapshot: &Snapshot,
    only: Option<&str>,
    json: &mut Json<'_, W>,
) {
    let is_wanted = |it: &&Arc<Framework>| only.is_none_or(|id| it.id().as_str() == id);
    let registered = snapshot.frameworks.registered().values();
    let completed = snapshot.frameworks.completed().values();
    let lists: [(&str, Vec<_>); 3] = [
        ("frameworks", registered.filter(is_wanted).collect()),
        (
            "completed_frameworks",
            completed.filter(is_wanted).collect(),
        ),
        ("unregistered_frameworks", Vec::new()),
    ];
    for (name, frameworks) in lists {
        json.begin_list(name);
        for framework in frameworks {
            write_framework(framework, snapshot, json).await;
        }
        json.end_list();
    }
}

async fn write_framework<W: Output>(
    framework: &Framework,
    snapshot: &Snapshot,
    json: &mut Json<'_, W>,
) {
    json.begin_object();
    json.members(&FrameworkView::of(framework, snapshot));
    let tasks = framework.tasks().values();
    let tasks = tasks.map(|it| &**it);
    task_list("tasks", Box::new(tasks), json).await;
    let tasks = framework.unreachable_tasks().values();
    let tasks = tasks.map(|it| &**it);
    task_list("unreachable_tasks", Box::new(tasks), json).await;
    let tasks = framework.completed_tasks().iter();
    let tasks = tasks.map(|it| &**it);
    task_list("completed_tasks", Box::new(tasks), json).await;
    let offers = snapshot.offers_to(framework).map(OfferView::of);
    json.list("offers", Box::new(offers)).await;
    let executors = framework.executors().values();
    let executors = executors.map(|it| ExecutorView::of(it, framework.id()));
    json.list("executors", Box::new(executors)).await;
    json.end_object();
    json.pause().await;
}

/// The fields of a framework that `/state-summary` shows too.
#[derive(Serialize)]
pub(super) struct FrameworkSummary<'a> {
    id: &'a FrameworkId,
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pid: Option<&'a Pid>,
    #[serde(serialize_with = "v0")]
    used_resources: Resources,
    #[serde(serialize_with = "v0")]
    offered_resources: Resources,
    capabilities: Vec<Capability>,
    hostname: &'a str,
    webui_url: &'a str,
    active: bool,
    connected: bool,
    recovered: bool,
}

impl<'a> FrameworkSummary<'a> {
    pub(super) fn of(framework: &'a Framework, snapshot: &Snapshot) -> Self {
        let info = framework.info();
        let capabilities = info.capabilities.iter();
        Self {
            id: framework.id(),
            name: &info.name,
            pid: framework.connection().and_then(Connection::pid),
            used_resources: snapshot.used_by(framework),
            offered_resources: snapshot.offered_to(framework),
            capabilities: capabilities.map(|it| it.r#type()).collect(),
            hostname: info.hostname(),
            webui_url: info.webui_url(),
            active: framework.is_active(),
            connected: framework.is_connected(),
            recovered: framework.is_recovered(),
        }
    }
}

/// A framework without its lists of tasks, offers and executors.
#[derive(Serialize)]
struct FrameworkView<'a> {
    #[serde(flatten)]
    summary: FrameworkSummary<'a>,
    user: &'a str,
    failover_timeout: f64,
    checkpoint: bool,
    registered_time: f64,
    unregistered_time: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<&'a str>,
    #[serde(serialize_with = "v0")]
    resources: Resources,
    #[serde(skip_serializing_if = "Option::is_none")]
    reregistered_time: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    roles: Option<&'a [String]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<V0<'a, v1::Labels>>,
    offer_constraints: v1::scheduler::OfferConstraints,
}

impl<'a> FrameworkView<'a> {
    fn of(framework: &'a Framework, snapshot: &'a Snapshot) -> Self {
        let info = framework.info();
        let summary = FrameworkSummary::of(framework, snapshot);
        let [registered, reregistered] = [framework.registered(), framework.reregistered()];
        let is_multi_role = framework.capabilities().multi_role();
        Self {
            user: &info.user,
            failover_timeout: info.failover_timeout(),
            checkpoint: info.checkpoint(),
            registered_time: registered.seconds(),
            unregistered_time: framework.unregistered().unwrap_or_default().seconds(),
            principal: info.principal.as_deref(),
            resources: summary.used_resources.clone() + &summary.offered_resources,
            reregistered_time: (registered != reregistered).then(|| reregistered.seconds()),
            roles: is_multi_role.then_some(&info.roles),
            role: (!is_multi_role).then(|| info.role()),
            labels: info.labels.as_ref().map(V0),
            offer_constraints: framework.offer_constraints().cloned().unwrap_or_default(),
            summary,
        }
    }
}

#[derive(Serialize)]
struct OfferView<'a> {
    id: &'a OfferId,
    framework_id: &'a FrameworkId,
    allocation_info: AllocationView<'a>,
    slave_id: &'a AgentId,
    resources: V0<'a, Resources>,
}

#[derive(Serialize)]
struct AllocationView<'a> {
    role: &'a Role,
}

impl<'a> OfferView<'a> {
    fn of(offer: &'a Offer) -> Self {
        Self {
            id: offer.id(),
            framework_id: offer.framework(),
            allocation_info: AllocationView { role: offer.role() },
            slave_id: offer.agent(),
            resources: V0(offer.resources()),
        }
    }
}

#[derive(Serialize)]
struct ExecutorView<'a> {
    executor_id: &'a ExecutorId,
    name: &'a str,
    framework_id: &'a FrameworkId,
    #[serde(serialize_with = "v0")]
    command: v1::CommandInfo,
    resources: V0<'a, Resources>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<V0<'a, v1::Labels>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    r#type: Option<v1::executor_info::Type>,
    slave_id: &'a AgentId,
}

impl<'a> ExecutorView<'a> {
    fn of(executor: &'a Executor, framework: &'a FrameworkId) -> Self {
        let (info, resources) = (executor.info(), executor.resources());
        let allocation = resources.iter().next().map(Resource::allocation);
        Self {
            executor_id: executor.id(),
            name: info.name(),
            framework_id: framework,
            command: info.command.clone().unwrap_or_default(),
            resources: V0(resources),
            role: allocation.map(|role| role.map_or("", |role| role.as_str())),
            labels: info.labels.as_ref().map(V0),
            r#type: info.r#type.map(|_| info.r#type()),
            slave_id: executor.agent(),
        }
    }
}
