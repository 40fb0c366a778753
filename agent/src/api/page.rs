//! The web page at the agent's `/`, and its assets.

use std::collections::BTreeMap;

use agent_core::state::{Executor, Framework, Phase};
use agent_core::{Snapshot, State, Viewer};
use messages::v1::{self, TaskState, TaskStatus};
use model::Resources;
use model::acls::Action;
use model::release::RELEASE;
use model::usage::{Amounts, History, Sample, TaskReport};
use runtime::http::{Access, Help, Published as Endpoint, Request, Response};
use runtime::{Context, Handle};
use webui::format::ago;
use webui::{Frame, Graphs, ListedTask, MachineView, Query, facts, links};

use super::About;
use crate::actor::{Agent, SharedSnapshot};
use crate::usage::Sampler;

pub(super) fn publish(
    published: &SharedSnapshot,
    about: &About,
    sampler: Handle<Sampler>,
    context: &Context<'_, Agent>,
) {
    let (published, authorization) = (published.clone(), about.authorization.clone());
    let help = Help::new("A web page.", "The agent with its usage and its tasks.");
    let page = Endpoint::later(help, move |request, responder| {
        let (snapshot, acls) = (published.load_full(), authorization.acls());
        sampler.call_as("page", move |sampler, context| {
            let (history, latest) = (sampler.history(None), sampler.latest());
            let now = context.wall_time().as_secs_f64();
            context.node().compute_response(responder, move || {
                let (acls, principal) = (&acls, request.principal());
                let viewer = Viewer { acls, principal };
                let visible = snapshot.visible_to(viewer);
                let page = view(&visible, viewer, &history, &latest, &request, now);
                let page = Response::html(webui::Viewer::new(principal, acls).render(&page));
                page.with("Cache-Control", "no-store")
            });
        });
    });
    context.publish("", page);
    let help = Help::new("Files that the page refers to.", "Style, script and icon.");
    context.publish("assets", Endpoint::new(help, asset).gives(Access::Open));
}

fn asset(request: &Request) -> Response {
    let name = request.path().strip_prefix("assets/").unwrap_or_default();
    webui::asset(name).map_or_else(Response::not_found, |(media, content)| {
        Response::of(200, media, content).with("Cache-Control", "max-age=300")
    })
}

fn view(
    snapshot: &Snapshot,
    viewer: Viewer<'_>,
    history: &History,
    latest: &[TaskReport],
    request: &Request,
    now: f64,
) -> MachineView {
    let state = &snapshot.state;
    let root = links::root(request.target(), request.header("x-forwarded-prefix"));
    let master_url = state.master.as_ref().map(|master| match master.hostname() {
        host if host.contains(':') => format!("//[{host}]:{}/", master.pid.address.port()),
        host => format!("//{host}:{}/", master.pid.address.port()),
    });
    let may = |action, object: &str| {
        let Viewer { acls, principal } = viewer;
        acls.authorize(principal, action, Some(object)).is_ok()
    };
    // The page has the same figures as that endpoint.
    let may_measure = may(Action::GetEndpoints, "/monitor/statistics");
    let latest: BTreeMap<_, _> = latest
        .iter()
        .filter(|_| may_measure)
        .map(|it| ((it.framework_id.as_str(), it.task_id.as_str()), it.used))
        .collect();
    let mut tasks = Vec::new();
    for framework in state.frameworks.values().chain(&state.completed_frameworks) {
        let running = framework.executors.values();
        for executor in running.chain(&framework.completed_executors) {
            let user = executor.user_or(&framework.info.user);
            let is_visible = may(Action::ViewContainers, user);
            tasks.extend(entries(state, framework, executor).map(|mut task| {
                if is_visible && task.is_launched {
                    let key = (executor.framework_id.as_str(), task.id);
                    task.used = latest.get(&key).copied().unwrap_or_default();
                }
                task
            }));
        }
    }
    let frame = Frame {
        root: master_url.as_deref(),
        now,
    };
    let query = Query::parse(root.clone(), |name| request.query(name));
    let allocated = state.used();
    MachineView {
        hostname: state.info.hostname.clone(),
        state: match state.phase {
            Phase::Disconnected => "disconnected",
            Phase::Running if state.drain.is_some() => "draining",
            Phase::Running => "registered",
            Phase::Terminating => "terminating",
        },
        trouble: trouble(state),
        facts: describe(state, now),
        resources: facts::resources(&state.total, &allocated, &Resources::new()),
        usage: match may_measure {
            true => Graphs::of_machine(history, &Amounts::from(&allocated)),
            false => Graphs::missing("The rules for /monitor/statistics hide it from you."),
        },
        table: webui::task_table(tasks.into_iter(), &query, &frame),
        master_url,
        root,
    }
}

/// Returns the reason why the agent is not part of the cluster, if it isn't.
fn trouble(state: &State) -> Option<String> {
    let reason = match &state.master {
        _ if state.recovery_time.is_none() => "It waits for the executors of its last run.".into(),
        None => "It knows no leading master. Check --master, and that a master runs.".into(),
        Some(master) => format!(
            "The master at {} doesn't respond, or has not admitted it. See the logs of both.",
            master.pid.address
        ),
    };
    (state.phase == Phase::Disconnected).then(|| format!("This agent is not registered. {reason}"))
}

fn describe(state: &State, now: f64) -> Vec<(String, String)> {
    let master = state.master.as_ref().map(|it| it.pid.address.to_string());
    let started = format!("{} ago", ago(now - state.start_time.seconds()));
    let own = [
        ("Master", master),
        ("Version", Some(RELEASE.to_owned())),
        ("Started", Some(started)),
        ("ID", state.id.as_ref().map(ToString::to_string)),
    ];
    let own = own.into_iter();
    let own = own.filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let placement = facts::placement(state.info.domain.as_ref(), &state.info.attributes);
    own.chain(placement).collect()
}

/// A task in the table.
#[derive(Clone, Copy)]
struct Entry<'a> {
    id: &'a str,
    name: &'a str,
    discovery: Option<&'a v1::DiscoveryInfo>,
    framework: [&'a str; 2],
    agent: [&'a str; 2],
    state: TaskState,
    /// Whether the executor has got it, and it has not ended.
    is_launched: bool,
    status: Option<&'a TaskStatus>,
    resources: &'a [v1::Resource],
    used: Sample,
}

/// Returns all tasks of an executor, without their usage.
fn entries<'a>(
    state: &'a State,
    framework: &'a Framework,
    executor: &'a Executor,
) -> impl Iterator<Item = Entry<'a>> {
    let agent = state.id.as_ref().map_or("", |id| id.as_str());
    let staging = Entry {
        id: "",
        name: "",
        discovery: None,
        framework: [executor.framework_id.as_str(), &framework.info.name],
        agent: [agent, &state.info.hostname],
        state: TaskState::TaskStaging,
        is_launched: false,
        status: None,
        resources: &[],
        used: Sample::default(),
    };
    let queued = executor.queued_tasks().map(move |task| Entry {
        id: &task.task_id.value,
        name: &task.name,
        discovery: task.discovery.as_ref(),
        resources: &task.resources,
        ..staging
    });
    let launched = executor.launched.values().map(|task| (task, true));
    let ended = executor.terminated.values().chain(&executor.completed);
    let delivered = launched.chain(ended.map(|task| (task, false)));
    queued.chain(delivered.map(move |(task, is_launched)| Entry {
        id: &task.task_id.value,
        name: &task.name,
        discovery: task.discovery.as_ref(),
        resources: &task.resources,
        state: task.state(),
        is_launched,
        status: task.statuses.last(),
        ..staging
    }))
}

impl ListedTask for Entry<'_> {
    fn task(&self) -> [&str; 2] {
        [self.id, self.name]
    }

    fn framework(&self) -> [&str; 2] {
        self.framework
    }

    fn agent(&self) -> [&str; 2] {
        self.agent
    }

    fn state(&self) -> TaskState {
        self.state
    }

    fn status(&self) -> Option<TaskStatus> {
        self.status.cloned()
    }

    fn changed(&self) -> Option<f64> {
        self.status?.timestamp
    }

    fn requested(&self) -> Amounts {
        Amounts::of_task(&Resources::from_proto_lossy(self.resources))
    }

    fn used(&self) -> Sample {
        self.used
    }

    fn discovery_name(&self) -> Option<&str> {
        self.discovery?.name.as_deref()
    }
}
