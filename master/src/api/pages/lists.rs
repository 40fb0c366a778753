//! The overview, and the pages of all agents, frameworks and tasks.

use master_core::Snapshot;
use master_core::frameworks::Framework;
use messages::v1::{FrameworkInfo, TaskState};
use model::Resources;
use model::batch::Progress;
use webui::{
    ClusterView, FrameworkRow, FrontView, ListView, ListedFramework, PUBLIC_URL_LABEL, Query,
    Table, Tasks, agent_table, facts, framework_table, is_scheduler, task_table,
};

use super::Visit;

pub(super) fn overview(visit: &Visit<'_>) -> Option<String> {
    let (seen, frame, about) = (&visit.seen, visit.frame(), &visit.site.about);
    let (snapshot, agents) = (&seen.snapshot, &seen.snapshot.agents);
    let search = visit.request.query("q").unwrap_or_default().trim();
    let preview = |list: &str, state, sort| {
        Query::preview(format!("{}ui/{list}", visit.root), search, state, sort)
    };
    let (mut used, mut offered) = (Resources::default(), Resources::default());
    // Members must see how full the cluster is, whoever fills it.
    let whole = visit.site.published.load_full();
    let counted = if whole.acls.is_member(visit.request.principal()) {
        &whole
    } else {
        snapshot
    };
    for framework in counted.frameworks.registered().values() {
        used += framework.used();
        offered += framework.offered();
    }
    let known = agents.registered().len() + agents.recovered().len() + agents.unreachable().len();
    let frameworks = preview("frameworks", "registered", "tasks");
    let overview = ClusterView {
        cluster: about.cluster.clone(),
        is_open: about.is_open,
        leader: visit.site.node.address().to_string(),
        version: model::release::RELEASE.to_owned(),
        started: snapshot.started.seconds(),
        elected: snapshot.elected.map(|elected| elected.seconds()),
        agents_active: agents.active(),
        agents_out_of_service: agents.connected() - agents.active(),
        agents_missing: known - agents.connected(),
        tasks: count_tasks(counted),
        resources: facts::resources(agents.total(), &used, &offered),
        agents: agent_table(seen.agents(), &preview("agents", "all", "state"), &frame),
        frameworks: framework_table(framework_rows(snapshot), &frameworks, &frame),
        active_tasks: task_table(seen.tasks(), &preview("tasks", "active", "mem"), &frame),
        completed_tasks: task_table(
            seen.tasks(),
            &preview("tasks", "completed", "since"),
            &frame,
        ),
        silent_agents: seen.silent_agents(),
        search: search.to_owned(),
        now: visit.now,
        root: visit.root.clone(),
    };
    let summaries = visit.summaries.clone();
    Some(visit.viewer.render(&FrontView {
        overview,
        summaries,
    }))
}

pub(super) fn agents(visit: &Visit<'_>) -> Option<String> {
    let table = agent_table(visit.seen.agents(), &visit.query(), &visit.frame());
    Some(list(visit, "Agents", table, visit.seen.silent_agents()))
}

pub(super) fn frameworks(visit: &Visit<'_>) -> Option<String> {
    let rows = framework_rows(&visit.seen.snapshot);
    let table = framework_table(rows, &visit.query(), &visit.frame());
    Some(list(visit, "Frameworks", table, 0))
}

pub(super) fn tasks(visit: &Visit<'_>) -> Option<String> {
    let table = task_table(visit.seen.tasks(), &visit.query(), &visit.frame());
    Some(list(visit, "Tasks", table, visit.seen.silent_agents()))
}

fn list(visit: &Visit<'_>, title: &'static str, table: Table, silent_agents: usize) -> String {
    visit.viewer.render(&ListView {
        title,
        table,
        silent_agents,
        root: visit.root.clone(),
    })
}

/// Counts the present tasks, and those that have ended since the master's start.
fn count_tasks(snapshot: &Snapshot) -> Tasks {
    let frameworks = || snapshot.frameworks.registered().values();
    let count = |state| {
        frameworks()
            .map(|it| u64::from(it.task_counts().get(state)))
            .sum()
    };
    let unreachable = || frameworks().flat_map(|it| it.unreachable_tasks().values());
    // The tables show these as unreachable only.
    let reported_lost = unreachable().filter(|it| it.state() == TaskState::TaskLost);
    let reported_lost = reported_lost.count() as u64;
    Tasks {
        staging: count(TaskState::TaskStaging),
        starting: count(TaskState::TaskStarting),
        running: count(TaskState::TaskRunning),
        killing: count(TaskState::TaskKilling),
        finished: snapshot.metrics.tasks_finished,
        killed: snapshot.metrics.tasks_killed,
        failed: snapshot.metrics.tasks_failed,
        lost: snapshot.metrics.tasks_lost.saturating_sub(reported_lost),
        unreachable: unreachable().count() as u64,
    }
}

fn framework_rows(snapshot: &Snapshot) -> impl Iterator<Item = ListedFramework> {
    let frameworks = snapshot.all_frameworks();
    frameworks.map(|framework| ListedFramework {
        row: framework_row(snapshot, framework),
        progress: progress(snapshot, framework),
    })
}

/// Returns the numbers of a framework's commands, if it is a batch.
pub(super) fn progress(snapshot: &Snapshot, framework: &Framework) -> Option<Progress> {
    let published = Progress::of(framework.info())?;
    let is_registered = snapshot.frameworks.get(framework.id()).is_some();
    Some(if is_registered {
        published
    } else {
        published.after_removal()
    })
}

pub(super) fn framework_row(snapshot: &Snapshot, framework: &Framework) -> FrameworkRow {
    let info = framework.info();
    let roles: Vec<_> = framework.roles().iter().map(ToString::to_string).collect();
    FrameworkRow {
        id: framework.id().to_string(),
        name: info.name.clone(),
        url: page_url(info).map(|url| {
            if is_scheduler(info) {
                webui::links::scheduler_path(framework.id().as_str())
            } else {
                url.to_owned()
            }
        }),
        user: info.user.clone(),
        roles: roles.join(", "),
        state: match (framework.is_connected(), framework.is_active()) {
            _ if snapshot.frameworks.get(framework.id()).is_none() => "completed",
            (true, true) => "active",
            (true, false) => "inactive",
            _ => "disconnected",
        },
        tasks: framework.tasks().len(),
        cpus: framework.used().scalar("cpus").to_f64(),
        mem: framework.used().scalar("mem").to_f64(),
        registered: framework.registered().seconds(),
    }
}

/// Returns the address of a framework's pages, if it is HTTP or HTTPS. Other schemes could run scripts.
pub(super) fn page_url(info: &FrameworkInfo) -> Option<&str> {
    let url = label(info, PUBLIC_URL_LABEL).or(info.webui_url.as_deref());
    url.filter(|url| url.starts_with("http://") || url.starts_with("https://"))
}

/// Returns the value of a framework's label.
pub(super) fn label<'a>(info: &'a FrameworkInfo, key: &str) -> Option<&'a str> {
    let mut labels = info.labels.iter().flat_map(|it| &it.labels);
    labels.find(|it| it.key == key)?.value.as_deref()
}
