//! `/usage`, `/usage/history` and `/task-command`.

use std::sync::Arc;
use std::time::Duration;

use daemon::refusal;
use model::acls::Action;
use model::ids::AgentId;
use model::usage::{AgentUsage, ClusterUsage, Sample, TaskUsage};
use runtime::http::{Help, Published as Endpoint, Request, Response};
use runtime::{Context, Pid};
use webui::{ListedAgent as _, ListedTask as _};

use super::reads::not_leading;
use super::seen::{Seen, SeenAgent, SeenTask};
use super::{About, agent_name};
use crate::actor::{Master, SharedSnapshot};
use crate::usage::{TaskKey, Usage};

/// Maximum time to wait for agents.
const AGENT_TIMEOUT: Duration = Duration::from_secs(3);
/// Default number of tasks, and of agents, in a response.
const DEFAULT_LIMIT: usize = 50;
/// Maximum number of tasks, and of agents, in a response.
const MAX_LIMIT: usize = 1000;

/// The figure of a sample by which lists are sorted.
type Figure = fn(&Sample) -> Option<f64>;

pub(super) fn publish(
    published: &SharedSnapshot,
    about: &About,
    usage: &Usage,
    context: &Context<'_, Master>,
) {
    let sources = (published.clone(), usage.clone(), context.node().clone());
    let help = Help::new(
        "Lists the tasks and agents that use most.",
        "`?sort=mem|cpu|disk|throttled`, `limit=` (50, at most 1000), `framework_id=`, `agent_id=`, \
         `task_id=`, `name=` (a service, a job or an instance).",
    );
    let top = Endpoint::later(help, move |request, responder| {
        let (published, usage, node) = sources.clone();
        tokio::task::spawn_local(async move {
            let reports = usage.reports(AGENT_TIMEOUT).await;
            node.compute_response(responder, move || {
                let seen = Seen::new(&published, reports, &request);
                let respond = || top(&seen, &request).unwrap_or_else(|refusal| *refusal);
                not_leading(&seen.snapshot).unwrap_or_else(respond)
            });
        });
    });
    context.publish("usage", top);

    let sources = (published.clone(), usage.clone());
    let help = Help::new(
        "Returns the usage of the last 15 minutes.",
        "`?agent_id=` for a machine, or `?framework_id=&task_id=` for a task.",
    );
    let history = Endpoint::later(help, move |request, responder| {
        let (published, usage) = sources.clone();
        let (agent, task) =
            match subject(&Seen::new(&published, Arc::default(), &request), &request) {
                Ok(subject) => subject,
                Err(refusal) => return responder.answer(*refusal),
            };
        tokio::task::spawn_local(async move {
            let silent = "The agent does not report its usage. Those of Apache Mesos never do.\n";
            responder.answer(match usage.history(&agent, task, AGENT_TIMEOUT).await {
                Some(history) => Response::json(&history),
                None => Response::text(504, silent),
            });
        });
    });
    context.publish("usage/history", history);

    let (published, about) = (published.clone(), about.clone());
    let help = Help::new(
        "Returns the command line of a task.",
        "`?framework_id=&task_id=`. It is null if an earlier master launched the task.",
    );
    let command = Endpoint::new(help, move |request| {
        let seen = Seen::new(&published, Arc::default(), request);
        let task = requested_task(&seen, request, &[]);
        match task.and_then(|it| it.authorize_command(&about).map(|()| it)) {
            Ok(it) => Response::json(&serde_json::json!({"command": it.task.command()})),
            Err(refusal) => *refusal,
        }
    });
    context.publish("task-command", command);
}

/// Returns the task that a request names, if the client may do all of `actions` to it.
pub(super) fn requested_task<'a>(
    seen: &'a Seen,
    request: &Request,
    actions: &[Action],
) -> Result<SeenTask<'a>, Box<Response>> {
    let ids = request.query("framework_id").zip(request.query("task_id"));
    let missing = "Expecting 'framework_id=value' and 'task_id=value' in query.\n";
    let (framework, id) = ids.ok_or_else(|| Response::text(400, missing))?;
    let unknown = || {
        Response::text(
            404,
            format!("Framework '{framework}' has no task '{id}'.\n"),
        )
    };
    let task = seen.task(framework, id).ok_or_else(unknown)?;
    for action in actions {
        task.authorize(*action).map_err(|error| refusal(&error))?;
    }
    Ok(task)
}

/// Returns the agent that has the requested history, and the task if it is that of a task.
fn subject(seen: &Seen, request: &Request) -> Result<(Pid, Option<TaskKey>), Box<Response>> {
    let (agent, task) = match (request.query("agent_id"), request.query("task_id")) {
        (Some(agent), None) => (agent_name::resolve(&seen.snapshot, agent)?, None),
        _ => {
            let task = requested_task(seen, request, &[Action::ViewContainers])?.task;
            let key = (task.framework().clone(), task.id().clone());
            (task.agent().clone(), Some(key))
        }
    };
    let absent = || Response::text(404, format!("Agent '{agent}' is not connected.\n"));
    let connected = seen
        .snapshot
        .agents
        .get(&agent)
        .filter(|it| it.is_connected());
    Ok((connected.ok_or_else(absent)?.pid().clone(), task))
}

fn top(seen: &Seen, request: &Request) -> Result<Response, Box<Response>> {
    let figure: Figure = match request.query("sort").unwrap_or("mem") {
        "cpu" => |it| it.cpus,
        "mem" => |it| it.mem_bytes.map(|bytes| bytes as f64),
        "disk" => |it| it.disk_bytes.map(|bytes| bytes as f64),
        "throttled" => |it| it.throttled,
        _ => Err(Response::text(
            400,
            "'sort' is cpu, mem, disk or throttled.\n",
        ))?,
    };
    let limit = request.query("limit").map_or(Ok(DEFAULT_LIMIT), str::parse);
    let invalid = || Response::text(400, format!("'limit' is a number from 0 to {MAX_LIMIT}.\n"));
    let limit = limit
        .ok()
        .filter(|it| *it <= MAX_LIMIT)
        .ok_or_else(invalid)?;
    let [framework, agent, id, name] =
        ["framework_id", "agent_id", "task_id", "name"].map(|it| request.query(it));
    let agent = agent
        .map(|it| agent_name::resolve(&seen.snapshot, it))
        .transpose()?;
    let agent = agent.as_ref().map(AgentId::as_str);
    let is_wanted = |only: Option<&str>, id: &str| only.is_none_or(|only| only == id);
    let tasks: Vec<_> = seen
        .tasks()
        .filter(|it| it.task.is_live() && is_wanted(framework, it.framework.id().as_str()))
        .filter(|it| {
            is_wanted(agent, it.task.agent().as_str()) && is_wanted(id, it.task.id().as_str())
        })
        .filter(|it| {
            name.is_none_or(|name| it.instance_name().is_some_and(|it| it.is_selected_by(name)))
        })
        .map(|it| (figure(&it.used()), it))
        .collect();
    let agents: Vec<_> = seen
        .agents()
        .filter(|it| it.registered.is_some() && is_wanted(agent, it.id.as_str()))
        .map(|it| (figure(&it.used()), it))
        .collect();
    let reporting = agents
        .iter()
        .filter(|(_, it)| it.used() != Sample::default());
    Ok(Response::json(&ClusterUsage {
        agents_total: agents.len(),
        agents_reporting: reporting.count(),
        tasks_total: tasks.len(),
        tasks: highest(tasks, limit).map(task_usage).collect(),
        agents: highest(agents, limit).map(agent_usage).collect(),
    }))
}

/// Returns the items with the highest figures, in descending order.
fn highest<T>(mut items: Vec<(Option<f64>, T)>, limit: usize) -> impl Iterator<Item = T> {
    let compare = |a: &(Option<f64>, T), b: &(Option<f64>, T)| {
        b.0.unwrap_or(-1.0).total_cmp(&a.0.unwrap_or(-1.0))
    };
    if limit < items.len() {
        items.select_nth_unstable_by(limit, compare);
        items.truncate(limit);
    }
    items.sort_by(compare);
    items.into_iter().map(|(_, item)| item)
}

fn task_usage(task: SeenTask<'_>) -> TaskUsage {
    let [task_id, name] = task.task().map(str::to_owned);
    let [framework_id, framework] = task.framework().map(str::to_owned);
    let [agent_id, hostname] = task.agent().map(str::to_owned);
    TaskUsage {
        framework_id,
        framework,
        task_id,
        name,
        agent_id,
        hostname,
        requested: task.requested(),
        used: task.used(),
        is_shared: task.report().is_some_and(|report| report.is_shared),
    }
}

fn agent_usage(agent: SeenAgent<'_>) -> AgentUsage {
    let [agent_id, hostname] = agent.agent().map(str::to_owned);
    AgentUsage {
        agent_id,
        hostname,
        total: agent.total(),
        requested: agent.requested(),
        used: agent.used(),
    }
}
