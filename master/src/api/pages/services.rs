//! The page "Services". The master knows only the tasks of services, so it leads to their schedulers.

use master_core::Snapshot;
use runtime::http::{Request, Response};
use runtime_core::percent;
use webui::{FrameworkRow, Query, SchedulersView, is_scheduler, scheduler_table};

use super::Visit;
use super::lists::framework_row;

pub(super) const PATH: &str = "ui/services";

fn schedulers(snapshot: &Snapshot) -> impl Iterator<Item = FrameworkRow> {
    let all = snapshot.frameworks.registered().values();
    all.filter(|it| is_scheduler(it.info()))
        .map(|it| framework_row(snapshot, it))
}

/// Returns the address of a scheduler's front page, with the request's search.
fn home(scheduler: &FrameworkRow, request: &Request) -> Option<String> {
    let url = scheduler.link()?.trim_end_matches('/');
    Some(match request.query("q") {
        Some(search) => format!("{url}/?q={}", percent::encode(search)),
        None => format!("{url}/"),
    })
}

/// Returns the way to the only scheduler, unless the request is about the list of schedulers.
pub(super) fn redirect(snapshot: &Snapshot, request: &Request) -> Option<Response> {
    let is_about_list = ["state", "sort"]
        .into_iter()
        .any(|it| request.query(it).is_some());
    let mut connected = schedulers(snapshot).filter(|it| it.state != "disconnected");
    let (Some(only), None, false) = (connected.next(), connected.next(), is_about_list) else {
        return None;
    };
    // A header can't hold all that a framework can register.
    let location =
        home(&only, request).filter(|url| url.bytes().all(|it| it.is_ascii_graphic()))?;
    // Not 307, which proxies take for the way to the leading master.
    Some(Response::empty(302).with("Location", location))
}

pub(super) fn render(visit: &Visit<'_>) -> Option<String> {
    // A search is meant for the services.
    let parameter = |name: &str| visit.request.query(name).filter(|_| name != "q");
    let query = Query::parse(visit.base(), parameter);
    let rows = schedulers(&visit.seen.snapshot).map(|it| FrameworkRow {
        url: home(&it, visit.request),
        ..it
    });
    Some(visit.viewer.render(&SchedulersView {
        table: scheduler_table(rows, &query, &visit.frame()),
        leader: visit.site.node.address().to_string(),
        root: visit.root.clone(),
    }))
}
