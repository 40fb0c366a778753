//! The page to which the master's button for a drain leads.

use askama::Template;
use model::FrameworkId;
use runtime::http::Response;
use scheduler_formats::status::Evacuation;

use super::Visit;
use crate::error::Error;

#[derive(Template)]
#[template(path = "evacuation.html")]
struct EvacuationPage<'a> {
    root: &'a str,
    master_url: Option<&'a str>,
    agent: String,
    /// The agent's host name, or its ID if it has no task of this scheduler.
    host: &'a str,
    it: Evacuation,
    /// The IDs of the schedulers that the user has visited, for the master's page.
    visited: String,
}

pub(super) fn page(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    let call = visit.call;
    let [agent] = path else {
        return Err(call.unsupported());
    };
    let id = call.agent(agent)?;
    let it = Evacuation::new(call.state, &id, call.now);
    let mut tasks = call.state.workloads.values().flat_map(|it| it.tasks());
    let task = tasks.find(|it| it.agent.id == id);
    let earlier = call.request.query("visited").filter(|it| !it.is_empty());
    let visited = earlier
        .into_iter()
        .chain(it.framework_id.as_ref().map(FrameworkId::as_str));
    let page = EvacuationPage {
        root: &visit.root,
        master_url: visit.master_url.as_deref(),
        agent: id.to_string(),
        host: task.map_or(*agent, |it| &it.agent.host),
        visited: Vec::from_iter(visited).join(","),
        it,
    };
    Ok(visit.respond(&visit.view(&format!("Drain {}", page.host), "", &page)))
}
