//! The pages. `webui` has their layout, their tables and their scripts, which are the master's.

mod batch;
mod batches;
mod deployments;
mod evacuation;
mod group;
mod history;
mod instances;
mod master;
mod overview;
mod rollout;
mod teams;
mod workload;
mod workloads;

use std::collections::HashMap;
use std::sync::Arc;

use askama::Template;
use model::usage::TaskUsage;
use runtime::http::{Help, Request, Responder, Response};
use scheduler_core::backend::Backend;
use scheduler_core::{Name, Timestamp};
use webui::{Button, Frame, Query, SchedulerView, Viewer, links, render};

use crate::call::{Call, Handled};
use crate::error::{Dialect, Error};
use crate::submission::{LeaderMailbox, Reply};
use crate::{DETAILS, Route, audit, with_call};

/// Responds with a page. It gets the segments of the path below its route.
type Page = fn(&Visit<'_>, &[&str]) -> Result<Response, Error>;

/// The path, function and summary of each page. All below `ui` are names of services and jobs.
const PAGES: [(&str, Page, &str); 10] = [
    (
        links::TO_MASTER,
        overview::lead_to_master,
        "Redirects to a page of the master.",
    ),
    (
        "",
        overview::overview,
        "Shows services, jobs and deployments.",
    ),
    ("services", overview::services, "Shows all services."),
    ("jobs", overview::jobs, "Shows all jobs."),
    (
        "batches",
        batches::page,
        "Shows all detached batches, or one.",
    ),
    (
        "deployments",
        overview::deployments,
        "Shows the latest deployments.",
    ),
    (
        "summary",
        overview::summary,
        "Lists the most urgent services, jobs and batches, for the master's front page.",
    ),
    (
        "teams",
        teams::page,
        "Shows what each team holds, and its limits.",
    ),
    ("ui", workload::page, "Shows a service, job or group."),
    (
        "evacuate",
        evacuation::page,
        "Shows the tasks that a drain of an agent waits for.",
    ),
];

/// The latest usage of a workload's tasks, by their IDs.
type Usage = HashMap<String, TaskUsage>;

/// A request for a page, with all that the page is made of.
struct Visit<'a> {
    call: &'a Call<'a>,
    /// The address of `/` as seen from the page, so that a proxy can serve the pages below any path.
    root: String,
    /// The address of the master's `/`, while the scheduler is connected.
    master_url: Option<String>,
    /// The usage on the page of a workload, or the reason why it is not known.
    usage: Result<Usage, String>,
    /// The batches that the page shows.
    batches: batches::Shown,
    /// The names of machines, by their hosts.
    machines: HashMap<String, String>,
}

/// A page that can't be shown.
#[derive(Template)]
#[template(path = "problem.html")]
struct Problem<'a> {
    title: &'static str,
    message: &'a str,
}

/// Returns the routes of the pages, and of the output that they show.
pub(crate) fn routes(backend: &Arc<dyn Backend>, leader: &LeaderMailbox) -> Vec<Route> {
    let route = |(path, page, summary): (&'static str, Page, &'static str)| {
        let (backend, leader) = (Arc::clone(backend), leader.clone());
        Route {
            path,
            help: Help::new(summary, DETAILS),
            is_open: false,
            serve: Arc::new(move |request, responder| {
                let (backend, leader) = (Arc::clone(&backend), leader.clone());
                tokio::task::spawn_local(serve(backend, leader, path, page, request, responder));
            }),
        }
    };
    let output = master::output_route(Arc::clone(backend), leader.clone());
    PAGES.into_iter().map(route).chain([output]).collect()
}

/// Makes a page on a thread with a low priority, since a list looks at all workloads.
async fn serve(
    backend: Arc<dyn Backend>,
    leader: LeaderMailbox,
    path: &'static str,
    page: Page,
    request: Request,
    responder: Responder,
) {
    let usage = master::usage(&*backend, &leader.node, &request).await;
    let batches = batches::read(&*backend, &leader, path, &request).await;
    let machines = master::machines(&*backend, &leader.node, &request, &batches).await;
    leader.node.clone().compute_response(responder, move || {
        with_call(&*backend, &leader, path, &request, |call, segments| {
            if call.method() != "GET" {
                return call.unsupported().response(Dialect::Marathon);
            }
            let info = backend.info();
            let root = links::root(request.target(), request.header("x-forwarded-prefix"));
            let redirect = info
                .master_url
                .map(|_| format!("{root}{}/", links::TO_MASTER));
            let visit = Visit {
                call,
                root,
                master_url: info.master_public_url.or(redirect),
                usage,
                batches,
                machines,
            };
            page(&visit, segments).unwrap_or_else(|error| visit.problem(&error))
        })
    });
}

pub(crate) fn asset(call: &Call<'_>, path: &[&str]) -> Handled {
    let Some((media_type, content)) = webui::asset(&path.join("/")) else {
        return call.unknown();
    };
    let response = Response::of(200, media_type, content);
    Ok(Reply::Now(response.with("Cache-Control", "max-age=300")))
}

impl Visit<'_> {
    /// Returns a page with this content. `list` is the path of the list that it belongs to.
    fn view(&self, title: &str, list: &'static str, content: &impl Template) -> SchedulerView {
        SchedulerView {
            title: title.to_owned(),
            list,
            content: render(content),
            after_output: None,
            search: self.search().to_owned(),
            master_url: self.master_url.clone(),
            root: self.root.clone(),
        }
    }

    fn problem(&self, error: &Error) -> Response {
        audit::Entry::new(self.call.request).refused(error);
        let title = match error.status {
            403 => "Not allowed",
            _ => "Not found",
        };
        let message = &error.message;
        Response {
            status: error.status,
            ..self.respond(&self.view(title, "", &Problem { title, message }))
        }
    }

    /// Sends the browser to a path below the root.
    fn redirect(&self, path: &str) -> Response {
        Response::empty(302).with("Location", format!("{}{path}", self.root))
    }

    fn search(&self) -> &str {
        self.call.request.query("q").unwrap_or_default().trim()
    }

    fn frame(&self) -> Frame<'_> {
        Frame {
            root: self.master_url.as_deref(),
            now: seconds(self.call.now),
        }
    }

    /// Returns the part of a table that the client asks for. Each but the first has a `section`.
    fn query(&self, section: Option<&'static str>) -> Query {
        let request = self.call.request;
        let base = format!("{}{}", self.root, links::encode_path(request.path()));
        Query::parse_section(base, section, |name| request.query(name))
    }

    /// Returns the name of the machine with this host, or else the host.
    fn machine<'a>(&'a self, host: &'a str) -> &'a str {
        self.machines.get(host).map_or(host, String::as_str)
    }

    /// Returns the address of a workload's page.
    fn link(&self, name: &Name) -> String {
        format!("{}{}", self.root, links::workload_path(name.as_str()))
    }

    /// Returns whether the page has buttons for a workload. A client that needs no login to read
    /// may still have one for changes.
    fn may_change(&self, name: &Name) -> bool {
        self.call.rights.principal.is_none() || self.call.rights.may_change(name)
    }

    /// Returns a button that posts to `/v1/ACTION/NAME`, if the client may change the service, job or group.
    fn button(
        &self,
        name: &Name,
        label: &'static str,
        action: &str,
        query: &str,
        question: String,
    ) -> Option<Button> {
        self.may_change(name).then(|| Button {
            label,
            method: "POST",
            path: format!("v1/{action}/{}{query}", links::encode_path(name.as_str())),
            question,
            ..Button::default()
        })
    }

    /// Returns the button Start or Stop.
    fn switch(&self, name: &Name, starts: bool) -> Option<Button> {
        let button = if starts {
            self.button(
                name,
                "Start",
                "start",
                "?force=true",
                format!("Start {name} again?"),
            )
        } else {
            self.button(
                name,
                "Stop",
                "stop",
                "?force=true",
                format!("Stop {name}? Its data stays."),
            )
        };
        button.map(|button| Button {
            is_safe: starts,
            ..button
        })
    }

    fn respond(&self, view: &SchedulerView) -> Response {
        let rights = self.call.rights;
        Response::html(Viewer::new(rights.principal.as_deref(), &rights.acls).render(view))
            // Another site must not frame the buttons.
            .with("X-Frame-Options", "SAMEORIGIN")
            .with("Cache-Control", "no-store")
    }
}

/// Converts a time to seconds since 1970, which tables count in.
fn seconds(time: Timestamp) -> f64 {
    time.0 as f64 / 1000.0
}

/// Formats the time from an event until `now`: `3 min 5 s ago`.
fn ago(now: Timestamp, time: Timestamp) -> String {
    format!("{} ago", webui::format::ago(now.since(time).as_secs_f64()))
}
