//! Tasks in V0's JSON.

use std::collections::BTreeMap;

use messages::v1;
use model::Resources;
use model::endpoint::V0;
use model::ids::{AgentId, FrameworkId, TaskId};
use serde::Serialize;

use super::output::{Items, Json, Output, SharedParts, write_text};
use super::v0;
use crate::frameworks::Framework;
use crate::snapshot::Snapshot;
use crate::task::{Task, TaskDetails};

/// Filters, order and paging of `/tasks`.
#[derive(Debug, Clone, Default)]
pub struct TaskQuery {
    /// Maximum number of tasks; unlimited if `None`.
    pub limit: Option<usize>,
    /// Number of tasks to skip.
    pub offset: usize,
    /// Order of the tasks.
    pub order: Order,
    /// ID of the framework to show, if not all.
    pub framework: Option<String>,
    /// ID of the task to show, if not all.
    pub task: Option<String>,
}

/// The order of tasks, by the time of their first status. Tasks without a status count as the
/// oldest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Order {
    /// Newest first.
    #[default]
    Descending,
    /// Oldest first.
    Ascending,
}

/// A task with the time of its first status, and its position among the matching tasks.
type Found<'a> = (f64, usize, &'a Task);

/// Writes the response of `/tasks`.
pub async fn tasks<W: Output>(snapshot: &Snapshot, query: &TaskQuery, out: &mut W) {
    let is_wanted = |id: &str, only: &Option<String>| only.as_ref().is_none_or(|only| only == id);
    let frameworks = snapshot.all_frameworks();
    let mut found: Vec<Found<'_>> = frameworks
        .filter(|framework| is_wanted(framework.id().as_str(), &query.framework))
        .flat_map(Framework::all_tasks)
        .filter(|task| is_wanted(task.id().as_str(), &query.task))
        .enumerate()
        .map(|(position, task)| (task.started().unwrap_or(f64::NEG_INFINITY), position, task))
        .collect();
    // One order is the exact reverse of the other, even for equal times.
    let order = |a: &Found<'_>, b: &Found<'_>| {
        let ascending = a.0.total_cmp(&b.0).then(a.1.cmp(&b.1));
        match query.order {
            Order::Ascending => ascending,
            Order::Descending => ascending.reverse(),
        }
    };
    let end = query
        .limit
        .unwrap_or(usize::MAX)
        .saturating_add(query.offset);
    if end < found.len() {
        found.select_nth_unstable_by(end, order);
        found.truncate(end);
    }
    found.sort_unstable_by(order);
    let shown = found.into_iter().skip(query.offset);
    let mut json = Json::new(out);
    json.begin_object();
    task_list("tasks", Box::new(shown.map(|(.., task)| task)), &mut json).await;
    json.end_object();
}

/// Adds a list of tasks as a member.
pub(super) async fn task_list<W: Output>(
    name: &str,
    tasks: Items<'_, &Task>,
    json: &mut Json<'_, W>,
) {
    let mut shared = SharedParts::default();
    json.begin_list(name);
    for task in tasks {
        json.begin_object();
        json.members(&TaskView::of(task));
        json.members_in(shared.details(task, |text| {
            write_text(&DetailsView::of(task.details()), text);
        }));
        json.end_object();
        json.pause().await;
    }
    json.end_list();
}

/// The fields of a task before those of [`DetailsView`].
#[derive(Serialize)]
struct TaskView<'a> {
    id: &'a TaskId,
    name: &'a str,
    framework_id: &'a FrameworkId,
    executor_id: &'a str,
    slave_id: &'a AgentId,
    state: v1::TaskState,
    resources: V0<'a, Resources>,
    #[serde(skip_serializing_if = "Option::is_none")]
    limits: Option<V0<'a, BTreeMap<String, v1::value::Scalar>>>,
    role: &'a str,
    #[serde(serialize_with = "v0")]
    statuses: Vec<v1::TaskStatus>,
}

#[derive(Serialize)]
struct DetailsView<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<V0<'a, v1::Labels>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    discovery: Option<&'a v1::DiscoveryInfo>,
    #[serde(skip_serializing_if = "Option::is_none")]
    container: Option<&'a v1::ContainerInfo>,
    #[serde(skip_serializing_if = "Option::is_none")]
    health_check: Option<&'a v1::HealthCheck>,
}

impl<'a> TaskView<'a> {
    fn of(task: &'a Task) -> Self {
        let details = task.details();
        Self {
            id: task.id(),
            name: task.name(),
            framework_id: task.framework(),
            executor_id: task.executor().map_or("", |id| id.as_str()),
            slave_id: task.agent(),
            state: task.state(),
            resources: V0(task.resources()),
            limits: (!details.limits.is_empty()).then_some(V0(&details.limits)),
            role: task.role().map_or("", |role| role.as_str()),
            statuses: task.statuses().collect(),
        }
    }
}

impl<'a> DetailsView<'a> {
    fn of(details: &'a TaskDetails) -> Self {
        Self {
            user: details.user.as_deref(),
            labels: details.labels.as_ref().map(V0),
            discovery: details.discovery.as_deref(),
            container: details.container.as_deref(),
            health_check: details.health_check.as_deref(),
        }
    }
}
