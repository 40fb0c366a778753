//! The lists of services, jobs and deployments, and their summary for the home, which is the master's.

use askama::Template;
use runtime::http::Response;
use runtime_core::percent;
use scheduler_core::state::Workload;
use webui::links::{location, workload_path};
use webui::{Query, Summary, SummaryItem, Table, any_contains};

use super::workloads::{self, Row};
use super::{Visit, batches, deployments, workload};
use crate::error::Error;

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    root: &'a str,
    search: &'a str,
    services: Table,
    jobs: Table,
    batches: Table,
    deployments: Table,
}

#[derive(Template)]
#[template(path = "list.html")]
struct List {
    title: &'static str,
    table: Table,
}

pub(super) fn overview(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    refuse_more(visit, path)?;
    let (state, search) = (visit.call.state, visit.search());
    let is_named = |it: &&Workload| workload::select_task(it, search).is_some();
    let all = state.workloads.values().map(|it| &**it);
    // The names of instances have an `@`, and the IDs of their tasks a `.` or a `:`.
    if let Some(owner) = all
        .filter(|_| search.contains(['@', '.', ':']))
        .find(is_named)
    {
        let (page, task) = (workload_path(owner.name.as_str()), percent::encode(search));
        return Ok(visit.redirect(&format!("{page}?task={task}#log")));
    }
    let preview = |list, sort| Query::preview(format!("{}{list}", visit.root), search, "all", sort);
    let (services, jobs) = (workloads::rows(visit, false), workloads::rows(visit, true));
    let page = Overview {
        root: &visit.root,
        search,
        services: workloads::service_table(services, &preview("services", "state"), visit),
        jobs: workloads::job_table(jobs, &preview("jobs", "state"), visit),
        batches: batches::table(&preview("batches", "state"), visit),
        deployments: deployments::table(&preview("deployments", "state"), visit),
    };
    Ok(visit.respond(&visit.view("Services and jobs", "", &page)))
}

pub(super) fn summary(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    refuse_more(visit, path)?;
    let mut items = work(
        visit,
        [false, true]
            .map(|it| workloads::rows(visit, it))
            .iter()
            .flatten(),
    );
    let search = visit.search().trim_matches('/').to_lowercase();
    items.retain(|item| any_contains(&[&item.name], &search));
    let total = items.len();
    items.truncate(Summary::MAX_ITEMS);
    Ok(Response::json(&Summary {
        title: "Services, jobs and batches".to_owned(),
        total,
        items,
    }))
}

/// Returns these services and jobs together with the client's batches, the most urgent first.
fn work<'a>(visit: &Visit<'_>, rows: impl Iterator<Item = &'a Row<'a>>) -> Vec<SummaryItem> {
    let workloads = rows.map(|it| {
        (
            it.condition,
            it.status.name.as_str(),
            it.status.summary.clone(),
            "ui",
        )
    });
    let batches = (visit.batches.batches.iter()).map(|it| {
        (
            batches::condition(it),
            it.name.as_str(),
            it.summary(),
            "batches",
        )
    });
    let mut all: Vec<_> = workloads.chain(batches).collect();
    all.sort_by_key(|(condition, ..)| *condition as u8);
    let items = all
        .into_iter()
        .map(|(condition, name, text, folder)| SummaryItem {
            name: name.to_owned(),
            text,
            is_troubled: condition.is_bad(),
            path: format!("{folder}/{name}"),
        });
    items.collect()
}

pub(super) fn services(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    refuse_more(visit, path)?;
    let table = workloads::service_table(workloads::rows(visit, false), &visit.query(None), visit);
    Ok(list(visit, "Services", "services", table))
}

pub(super) fn jobs(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    refuse_more(visit, path)?;
    let table = workloads::job_table(workloads::rows(visit, true), &visit.query(None), visit);
    Ok(list(visit, "Jobs", "jobs", table))
}

pub(super) fn deployments(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    refuse_more(visit, path)?;
    let table = deployments::table(&visit.query(None), visit);
    Ok(list(visit, "Deployments", "deployments", table))
}

pub(super) fn list(
    visit: &Visit<'_>,
    title: &'static str,
    path: &'static str,
    table: Table,
) -> Response {
    visit.respond(&visit.view(title, path, &List { title, table }))
}

/// Redirects to a page of the master.
pub(super) fn lead_to_master(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    let url = visit.call.backend.info().master_url;
    let location = url.and_then(|url| location(&url, &path.join("/"), visit.call.request.target()));
    let absent = || Error::new(503, "The scheduler is not connected to a master.");
    Ok(Response::empty(302).with("Location", location.ok_or_else(absent)?))
}

/// Refuses a path below that of a list.
fn refuse_more(visit: &Visit<'_>, path: &[&str]) -> Result<(), Error> {
    match path.is_empty() {
        true => Ok(()),
        false => Err(visit.call.unsupported()),
    }
}
