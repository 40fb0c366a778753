//! The pages. They share the master's style and its script that keeps a page up to date.

use askama::Template;
use model::FrameworkId;
use runtime::http::Response;
use scheduler_core::state::Outcome;
use scheduler_formats::status::{DeploymentStatus, Evacuation, Status};

use crate::call::{Call, Handled};
use crate::error::Error;
use crate::native::find;
use crate::submission::Reply;

/// Maximum number of rows of a table. The search finds the others.
const MAX_ROWS: usize = 500;

/// Number of ended deployments that the overview shows.
const PAST_DEPLOYMENTS: usize = 10;

/// The values in each page's header.
struct Frame {
    /// The relative link to `/`, so that a proxy can serve the pages below any path.
    root: String,
    master_url: Option<String>,
    search: String,
}

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview {
    frame: Frame,
    services: Vec<Status>,
    jobs: Vec<Status>,
    deployments: Vec<DeploymentStatus>,
}

#[derive(Template)]
#[template(path = "workload.html")]
struct WorkloadPage {
    frame: Frame,
    it: Status,
}

/// The page to which the master's button for a drain leads.
#[derive(Template)]
#[template(path = "evacuation.html")]
struct EvacuationPage {
    frame: Frame,
    agent: String,
    /// The agent's host name, or its ID if it has no task of this scheduler.
    host: String,
    it: Evacuation,
    /// The IDs of the schedulers that the user has visited, for the master's page.
    visited: String,
}

impl Frame {
    fn new(call: &Call<'_>) -> Self {
        let path = call.request.target().split('?').next().unwrap_or_default();
        let depth = path.matches('/').count().saturating_sub(1);
        Self {
            root: format!("./{}", "../".repeat(depth)),
            master_url: call.backend.info().master_url,
            search: call.request.query("q").unwrap_or_default().to_owned(),
        }
    }
}

fn page(template: &impl Template) -> Handled {
    let html = template
        .render()
        .map_err(|error| Error::new(500, error.to_string()))?;
    // Another site must not frame the buttons.
    Ok(Reply::Now(
        Response::html(html).with("X-Frame-Options", "SAMEORIGIN"),
    ))
}

pub(crate) fn overview(call: &Call<'_>, path: &[&str]) -> Handled {
    if call.method() != "GET" || !path.is_empty() {
        return call.unknown();
    }
    let (state, frame) = (call.state, Frame::new(call));
    let rows = |is_job| {
        let all = state
            .workloads
            .values()
            .filter(|it| it.spec().job().is_some() == is_job);
        let found = all.filter(|it| it.name.as_str().contains(&frame.search));
        found
            .take(MAX_ROWS)
            .map(|it| Status::brief(it, call.now))
            .collect()
    };
    let past = state
        .past_deployments
        .iter()
        .rev()
        .filter(|it| !it.steps.is_empty());
    let deployments = state
        .deployments
        .values()
        .take(MAX_ROWS)
        .chain(past.take(PAST_DEPLOYMENTS));
    let deployments = deployments
        .map(|it| DeploymentStatus::new(it, state, call.now))
        .collect();
    page(&Overview {
        services: rows(false),
        jobs: rows(true),
        deployments,
        frame,
    })
}

pub(crate) fn workload(call: &Call<'_>, path: &[&str]) -> Handled {
    let it = Status::full(find(call.state, path)?, call.now);
    page(&WorkloadPage {
        frame: Frame::new(call),
        it,
    })
}

pub(crate) fn evacuation(call: &Call<'_>, path: &[&str]) -> Handled {
    let ("GET", [agent]) = (call.method(), path) else {
        return call.unknown();
    };
    let id = call.agent(agent)?;
    let it = Evacuation::new(call.state, &id, call.now);
    let mut tasks = call.state.workloads.values().flat_map(|it| it.tasks());
    let task = tasks.find(|it| it.agent.id == id);
    let earlier = call.request.query("visited").filter(|it| !it.is_empty());
    let visited = earlier
        .into_iter()
        .chain(it.framework_id.as_ref().map(FrameworkId::as_str));
    page(&EvacuationPage {
        frame: Frame::new(call),
        agent: id.to_string(),
        host: task.map_or(*agent, |it| &it.agent.host).to_owned(),
        visited: Vec::from_iter(visited).join(","),
        it,
    })
}

pub(crate) fn asset(call: &Call<'_>, path: &[&str]) -> Handled {
    let found = match path {
        ["actions.js"] => Some((
            "text/javascript; charset=utf-8",
            &include_bytes!("../assets/actions.js")[..],
        )),
        [name] => webui::asset(name),
        _ => None,
    };
    match found {
        Some((media_type, content)) => Ok(Reply::Now(Response::of(200, media_type, content))),
        None => call.unknown(),
    }
}
