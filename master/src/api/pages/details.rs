//! The pages of one agent, framework or task.

use std::sync::Arc;

use master_core::Snapshot;
use master_core::agents::Agent;
use master_core::frameworks::Framework;
use messages::v1::TaskState;
use model::acls::Action;
use model::concealed;
use model::ids::{FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use model::usage::History;
use model::{sandbox, task_reason};
use webui::format::ago;
use webui::is_scheduler;
use webui::{
    AgentView, BatchView, FrameworkView, Graphs, HistoryEntry, InstanceView, ListedAgent as _,
    ListedTask as _, TaskView, facts, task_table,
};

use super::lists::{framework_row, progress};
use super::{Visit, ids};
use crate::api::{agent_name, shell};
use crate::usage::TaskKey;

/// An agent, and one of its tasks or `None` for its machine.
type Measured = (Arc<Agent>, Option<TaskKey>);

/// Returns the subject of a page's graphs, if it has any and their agent is connected.
pub(super) fn measured(snapshot: &Snapshot, kind: &str, ids: &str) -> Option<Measured> {
    let (agent, task) = match (kind, ids.split_once('/')) {
        ("agent", None) => (agent_name::resolve(snapshot, ids).ok()?, None),
        ("task", Some((framework, id))) => {
            let (framework, id) = (FrameworkId::from(framework), TaskId::from(id));
            let found = snapshot.all_frameworks().find(|it| *it.id() == framework)?;
            let mut former = found.completed_tasks().iter().rev();
            let task = found
                .task(&id)
                .or_else(|| former.find(|it| *it.id() == id))?;
            (task.agent().clone(), Some((framework, id)))
        }
        _ => return None,
    };
    let agent = snapshot.agents.get(&agent).filter(|it| it.is_connected())?;
    Some((Arc::clone(agent), task))
}

/// Draws the history that a connected agent has sent.
fn graphs(visit: &Visit<'_>, draw: impl FnOnce(&History) -> Graphs) -> Graphs {
    let silent = "The agent does not report its usage. Those of Apache Mesos never do.";
    visit.history.as_ref().map_or(Graphs::missing(silent), draw)
}

pub(super) fn agent(visit: &Visit<'_>) -> Option<String> {
    let id = agent_name::resolve(&visit.seen.snapshot, ids(visit.request)).ok()?;
    let agent = visit.seen.agents().find(|it| *it.id == id)?;
    let since = agent
        .since()
        .map(|it| format!("{} ago", ago(visit.now - it)));
    let own = [
        ("Address", agent.address()),
        (
            "Version",
            agent.registered.map(|it| it.version().to_owned()),
        ),
        ("Since", since),
    ];
    let own = own.into_iter();
    let own = own.filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let info = agent.registered.map(Agent::info).into_iter();
    let placement = info.flat_map(|it| facts::placement(it.domain(), it.attributes()));
    let resources = |it: &Agent| {
        facts::resources(
            it.total(),
            &it.total_used(),
            &visit.seen.snapshot.offered_on(it),
        )
    };
    let visited = visit.request.query("visited").unwrap_or_default();
    let is_due = |it: &&Framework| {
        let is_visited = visited.split(',').any(|id| id == it.id().as_str());
        is_scheduler(it.info()) && it.is_connected() && !is_visited
    };
    let live = visit.seen.tasks_on(agent.id);
    let live = live.filter(|it| !it.task.state().is_terminal());
    let scheduler = live.map(|it| it.framework).find(is_due);
    let tasks = visit.seen.tasks_on(agent.id);
    Some(visit.viewer.render(&AgentView {
        scheduler: scheduler.map(|it| framework_row(&visit.seen.snapshot, it)),
        visited: visited.to_owned(),
        id: id.to_string(),
        hostname: agent.agent()[1].to_owned(),
        state: agent.state().to_owned(),
        absence: agent.absence(),
        facts: own.chain(placement).collect(),
        resources: agent.registered.map(resources).unwrap_or_default(),
        usage: graphs(visit, |it| Graphs::of_machine(it, &agent.requested())),
        table: task_table(tasks, &visit.query(), &visit.frame()),
        root: visit.root.clone(),
    }))
}

pub(super) fn framework(visit: &Visit<'_>) -> Option<String> {
    let seen = &visit.seen;
    let framework = seen.framework(ids(visit.request))?;
    let view = FrameworkView {
        row: framework_row(&seen.snapshot, framework),
        offers: framework.offer_count(),
        has_ended: seen.snapshot.frameworks.get(framework.id()).is_none(),
        table: task_table(seen.tasks_of(framework), &visit.query(), &visit.frame()),
        now: visit.now,
        root: visit.root.clone(),
    };
    Some(match progress(&seen.snapshot, framework) {
        Some(progress) => visit.viewer.render(&BatchView {
            framework: view,
            progress,
        }),
        None => visit.viewer.render(&view),
    })
}

pub(super) fn task(visit: &Visit<'_>) -> Option<String> {
    let (framework, id) = ids(visit.request).split_once('/')?;
    let task = visit.seen.task(framework, id)?;
    let [id, name] = task.task().map(str::to_owned);
    let [framework_id, framework] = task.framework().map(str::to_owned);
    let [agent_id, host] = task.agent().map(str::to_owned);
    let proto = task.task.to_proto();
    let is_connected = task.connected_agent().is_some();
    // A client that needs no login to read may still have one for a shell.
    let may_exec = visit.seen.principal.is_none()
        || shell::authorize(&visit.seen, &visit.site.about, &task).is_ok();
    let command = task.task.command();
    let command = command.filter(|_| task.authorize_command(&visit.site.about).is_ok());
    let command = command.filter(|_| !concealed::is_command_concealed(&proto));
    let history = proto.statuses.iter().map(|status| HistoryEntry {
        time: status.timestamp.unwrap_or(visit.now),
        text: task_reason::describe(status),
    });
    let instance = task.instance_name();
    let view = TaskView {
        id,
        name: instance.as_ref().map_or(name, ToString::to_string),
        framework_id,
        framework,
        agent_id,
        host,
        state: task.state(),
        status: task.status(),
        is_active: !task.task.state().is_terminal(),
        has_shell: may_exec && is_connected && task.state() == TaskState::TaskRunning,
        command: command.map(str::to_owned),
        facts: facts::task(&proto),
        usage: match task.authorize(Action::ViewContainers) {
            Err(_) => Graphs::missing("The rules for view_containers hide it from you."),
            Ok(()) if !is_connected => Graphs::missing("Its agent is not connected."),
            Ok(()) => graphs(visit, |it| Graphs::of_task(it, &task.requested())),
        },
        history: history.collect(),
        sandbox: sandbox::path(&proto),
        now: visit.now,
        root: visit.root.clone(),
    };
    let owner = framework_row(&visit.seen.snapshot, task.framework);
    let url = owner
        .href(&visit.root)
        .filter(|_| is_scheduler(task.framework.info()));
    Some(match instance.zip(url) {
        Some((instance, url)) => visit.viewer.render(&InstanceView {
            task: view,
            instance,
            scheduler_url: url,
        }),
        None => visit.viewer.render(&view),
    })
}
