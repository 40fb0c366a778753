//! The front page, and the pages of all services, jobs and deployments.

use askama::Template;
use runtime::http::Response;
use runtime_core::percent;
use scheduler_core::backend::Info;
use scheduler_core::state::Workload;
use webui::links::workload_path;
use webui::{Query, Summary, SummaryItem, Table};

use super::workloads::{self, Condition, Row};
use super::{Visit, batches, deployments, workload};
use crate::error::Error;

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    root: &'a str,
    master_url: Option<&'a str>,
    search: &'a str,
    info: Info,
    cards: [Card; 2],
    /// Number of the services' instances that are available, and that should be.
    instances: (usize, usize),
    /// Number of deployments in progress.
    deploying: usize,
    services: Table,
    jobs: Table,
    batches: Table,
    deployments: Table,
}

/// The numbers of services or of jobs.
struct Card {
    title: &'static str,
    /// The path of their list.
    list: &'static str,
    total: usize,
    counts: Vec<(Condition, usize)>,
}

#[derive(Template)]
#[template(path = "list.html")]
struct List {
    title: &'static str,
    table: Table,
}

impl Card {
    fn new(title: &'static str, list: &'static str, rows: &[Row<'_>], shown: &[Condition]) -> Self {
        let count = |condition: &Condition| {
            let matching = rows.iter().filter(|it| it.condition == *condition);
            (*condition, matching.count())
        };
        Self {
            title,
            list,
            total: rows.len(),
            counts: shown.iter().map(count).collect(),
        }
    }
}

pub(super) fn overview(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    use Condition::{Deploying, Disabled, InTrouble, NeedsPromotion, Running};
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
    let availability = services.iter().filter_map(|it| it.status.availability);
    let page = Overview {
        root: &visit.root,
        master_url: visit.master_url.as_deref(),
        search,
        info: visit.call.backend.info(),
        cards: [
            Card::new(
                "Services",
                "services",
                &services,
                &[InTrouble, NeedsPromotion, Deploying],
            ),
            Card::new("Jobs", "jobs", &jobs, &[InTrouble, Running, Disabled]),
        ],
        instances: availability.fold((0, 0), |(available, wanted), it| {
            (available + it.available.min(it.wanted), wanted + it.wanted)
        }),
        deploying: state.deployments.len(),
        services: workloads::service_table(services, &preview("services", "state"), visit),
        jobs: workloads::job_table(jobs, &preview("jobs", "state"), visit),
        batches: batches::table(&preview("batches", "state"), visit),
        deployments: deployments::table(&preview("deployments", "state"), visit),
    };
    Ok(visit.respond(&visit.view("Services and jobs", "", &page)))
}

pub(super) fn summary(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    refuse_more(visit, path)?;
    let mut rows = Vec::from_iter(
        [false, true]
            .into_iter()
            .flat_map(|it| workloads::rows(visit, it)),
    );
    rows.sort_by_key(|it| it.condition as u8);
    let item = |Row {
                    status, condition, ..
                }: &Row<'_>| SummaryItem {
        name: status.name.clone(),
        text: status.summary.clone(),
        is_troubled: condition.is_bad(),
        path: format!("ui/{}", status.name),
    };
    Ok(Response::json(&Summary {
        title: "Services and jobs".to_owned(),
        total: rows.len(),
        items: rows.iter().take(Summary::MAX_ITEMS).map(item).collect(),
    }))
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

/// Refuses a path below that of a list.
fn refuse_more(visit: &Visit<'_>, path: &[&str]) -> Result<(), Error> {
    match path.is_empty() {
        true => Ok(()),
        false => Err(visit.call.unsupported()),
    }
}
