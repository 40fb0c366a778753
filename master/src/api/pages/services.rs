//! The ways from the master's pages to the schedulers'. The master knows only the tasks of services.

use std::collections::{BTreeMap, BTreeSet};

use extensions::machine_names;
use master_core::Snapshot;
use master_core::frameworks::Framework;
use runtime::http::{Request, Response};
use webui::links::{TO_SCHEDULER, location};
use webui::{Query, SchedulersView, is_scheduler, scheduler_table};

use super::lists::{framework_row, page_url};
use super::{Site, Visit};
use crate::api::visible;

pub(super) const PATH: &str = "ui/services";

fn schedulers(snapshot: &Snapshot) -> impl Iterator<Item = &Framework> {
    let all = snapshot.frameworks.registered().values();
    all.map(AsRef::as_ref)
        .filter(|framework: &&Framework| is_scheduler(framework.info()))
}

/// Returns the framework ID of the only connected scheduler.
pub(super) fn only_scheduler(snapshot: &Snapshot) -> Option<String> {
    let mut connected = schedulers(snapshot).filter(|framework| framework.is_connected());
    let first = connected.next()?;
    connected.next().is_none().then(|| first.id().to_string())
}

/// Returns the redirect to a scheduler's page. It is no 307, which proxies take for the way to the leading master.
fn redirect_to(snapshot: &Snapshot, id: &str, path: &str, request: &Request) -> Option<Response> {
    let scheduler = schedulers(snapshot).find(|framework| framework.id().as_str() == id)?;
    let location = location(page_url(scheduler.info())?, path, request.target())?;
    Some(Response::empty(302).with("Location", location))
}

pub(super) fn lead_to_page(site: &Site, request: &Request) -> Response {
    let rest = request
        .path()
        .strip_prefix(TO_SCHEDULER)
        .unwrap_or_default();
    let rest = rest.trim_start_matches('/');
    let (id, path) = rest.split_once('/').unwrap_or((rest, ""));
    redirect_to(&visible(&site.published, request), id, path, request)
        .unwrap_or_else(|| Response::text(404, "This scheduler is no longer registered.\n"))
}

/// Returns the way to the only scheduler, unless the request is about the list of schedulers.
pub(super) fn redirect(snapshot: &Snapshot, request: &Request) -> Option<Response> {
    let is_about_list = request.query("state").or(request.query("sort")).is_some();
    let id = only_scheduler(snapshot).filter(|_| !is_about_list)?;
    redirect_to(snapshot, &id, "", request)
}

pub(super) fn machine_names(site: &Site, request: &Request) -> Response {
    let hosts: BTreeSet<_> = request
        .query("hosts")
        .unwrap_or_default()
        .split(',')
        .collect();
    let snapshot = site.published.load();
    let agents = snapshot.agents.registered().values();
    let names: BTreeMap<_, _> = agents
        .filter(|agent| hosts.contains(agent.hostname()))
        .filter_map(|agent| {
            Some((
                agent.hostname(),
                machine_names::name(agent.info().attributes())?,
            ))
        })
        .collect();
    Response::json(&names)
}

pub(super) fn render(visit: &Visit<'_>) -> Option<String> {
    // A search is meant for the services.
    let parameter = |name: &str| visit.request.query(name).filter(|_| name != "q");
    let query = Query::parse(visit.base(), parameter);
    let snapshot = &visit.seen.snapshot;
    let rows = schedulers(snapshot).map(|framework| framework_row(snapshot, framework));
    Some(visit.viewer.render(&SchedulersView {
        table: scheduler_table(rows, &query, &visit.frame()),
        leader: visit.site.node.address().to_string(),
        root: visit.root.clone(),
    }))
}
