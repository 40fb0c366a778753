//! The web pages and their assets. Pages are made from snapshots, on threads with a low priority.

mod details;
mod lists;
mod maintenance;
mod manual;
pub(crate) mod masters;
mod roles;
mod services;
mod summaries;

use std::sync::Arc;
use std::time::Duration;

use model::usage::History;
use runtime::http::{Access, Help, Published as Endpoint, Request, Responder, Response};
use runtime::{Context, Node};
use webui::{Frame, Query, SummaryView, UnknownView, Viewer, links};

use super::About;
use super::seen::Seen;
use crate::actor::{Master, SharedSnapshot};
use crate::usage::Usage;

/// Maximum time that a page waits for the first reports of the agents. It shows them when it renews.
const REPORTS_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum time that a page waits for the history of an agent that reports its usage.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// Renders a page. Returns `None` if its agent, framework or task does not exist.
type Render = fn(&Visit<'_>) -> Option<String>;

/// The pages. Those of lists are below `ui`, because the API has their names.
const PAGES: [(&str, &str, Render); 10] = [
    ("", "The cluster at a glance.", lists::overview),
    ("ui/agents", "All agents, also missing ones.", lists::agents),
    ("ui/frameworks", "All frameworks.", lists::frameworks),
    (
        services::PATH,
        "Leads to the services and jobs of a scheduler.",
        services::render,
    ),
    ("ui/tasks", "All tasks with their usage.", lists::tasks),
    (
        "ui/roles",
        "Roles with their weights, quota and use.",
        |it| Some(roles::render(it)),
    ),
    (
        "ui/maintenance",
        "Drained agents and the maintenance schedule.",
        |it| Some(maintenance::render(it)),
    ),
    (
        "agent",
        "`/agent/NAME`: an agent and its tasks.",
        details::agent,
    ),
    (
        "framework",
        "`/framework/ID`: a framework and its tasks.",
        details::framework,
    ),
    (
        "task",
        "`/task/FRAMEWORK/ID`: a task with its output.",
        details::task,
    ),
];

/// The sources of the pages.
struct Site {
    published: SharedSnapshot,
    about: About,
    usage: Usage,
    node: Node,
}

/// A request for a page, with all that the page is made of.
struct Visit<'a> {
    site: &'a Site,
    request: &'a Request,
    seen: Seen,
    viewer: Viewer,
    /// The last minutes of the page's agent or task, if the agent has sent them.
    history: Option<History>,
    /// The frameworks' summaries, on the front page.
    summaries: Vec<SummaryView>,
    root: String,
    now: f64,
}

pub(crate) fn publish(
    published: &SharedSnapshot,
    about: &About,
    usage: &Usage,
    context: &Context<'_, Master>,
) {
    let site = Arc::new(Site {
        published: published.clone(),
        about: about.clone(),
        usage: usage.clone(),
        node: context.node().clone(),
    });
    for (path, description, render) in PAGES {
        let site = Arc::clone(&site);
        let help = Help::new("A web page.", description);
        let page = Endpoint::later(help, move |request, responder| {
            tokio::task::spawn_local(Arc::clone(&site).serve(path, render, request, responder));
        });
        context.publish(path, page);
    }
    type Serve = fn(&Site, &Request) -> Response;
    let others: [(&str, &str, Serve); 3] = [
        (
            manual::PATH,
            "`/manual/PAGE.md`: a page of the manual.",
            |site, request| manual::page(request, &site.viewer(request)),
        ),
        (
            links::TO_SCHEDULER,
            "`/ui/scheduler/FRAMEWORK/PATH`: redirects to a page of a scheduler.",
            services::lead_to_page,
        ),
        (
            "ui/names",
            "`?hosts=HOST,HOST`: the names of these machines, for a scheduler's pages.",
            services::machine_names,
        ),
    ];
    for (path, description, serve) in others {
        let site = Arc::clone(&site);
        let help = Help::new("A part of the web UI.", description);
        context.publish(
            path,
            Endpoint::blocking(help, move |request| serve(&site, request)),
        );
    }
    masters::publish(context);
    let help = Help::new("Files that pages refer to.", "Style, scripts and icon.");
    context.publish("assets", Endpoint::new(help, asset).gives(Access::Open));
}

impl Site {
    fn viewer(&self, request: &Request) -> Viewer {
        let scheduler = services::only_scheduler(&super::visible(&self.published, request));
        Viewer::new(request.principal(), &self.published.load().acls).with_scheduler(scheduler)
    }

    async fn serve(
        self: Arc<Self>,
        kind: &'static str,
        render: Render,
        request: Request,
        responder: Responder,
    ) {
        if kind == "agent"
            && let Err(refusal) = super::agent_name::resolve(&self.published.load(), ids(&request))
        {
            return responder.answer(*refusal);
        }
        if kind == services::PATH
            && let Some(redirect) =
                services::redirect(&super::visible(&self.published, &request), &request)
        {
            return responder.answer(redirect);
        }
        let root = links::root(request.target(), request.header("x-forwarded-prefix"));
        let mut summaries = Vec::new();
        if kind.is_empty() {
            let snapshot = super::visible(&self.published, &request);
            summaries = summaries::all(&snapshot, &self.node, &request, &root).await;
        }
        let reports = self.usage.reports(REPORTS_TIMEOUT).await;
        // The page decides whether the client may see the history.
        let mut history = None;
        if let Some((agent, task)) =
            details::measured(&self.published.load_full(), kind, ids(&request))
        {
            let limit = match reports.lacks(agent.id()) {
                true => REPORTS_TIMEOUT,
                false => HISTORY_TIMEOUT,
            };
            history = self.usage.history(agent.pid(), task, limit).await;
        }
        self.node.clone().compute_response(responder, move || {
            let visit = Visit {
                site: &self,
                request: &request,
                seen: Seen::new(&self.published, reports, &request),
                viewer: self.viewer(&request),
                history,
                summaries,
                root,
                now: self.node.world().wall_time().as_secs_f64(),
            };
            let response = match render(&visit) {
                Some(page) => Response::html(page),
                None => Response {
                    status: 404,
                    ..Response::html(visit.viewer.render(&UnknownView {
                        kind,
                        root: visit.root,
                    }))
                },
            };
            response.with("Cache-Control", "no-store")
        });
    }
}

impl Visit<'_> {
    fn frame(&self) -> Frame<'_> {
        Frame {
            root: Some(&self.root),
            now: self.now,
        }
    }

    /// Returns the address of the page, without parameters.
    fn base(&self) -> String {
        format!("{}{}", self.root, links::encode_path(self.request.path()))
    }

    /// Returns the part of the page's table that the client asks for.
    fn query(&self) -> Query {
        Query::parse(self.base(), |name| self.request.query(name))
    }
}

/// Returns the part of a page's path that names its agent, framework or task.
fn ids(request: &Request) -> &str {
    request.path().split_once('/').map_or("", |(_, ids)| ids)
}

fn asset(request: &Request) -> Response {
    let name = request.path().strip_prefix("assets/").unwrap_or_default();
    webui::asset(name).map_or_else(Response::not_found, |(media, content)| {
        Response::of(200, media, content).with("Cache-Control", "max-age=300")
    })
}
