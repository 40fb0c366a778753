//! The page of what each team holds.

use askama::Template;
use extensions::team_usage::{Item, UsageTable};
use runtime::http::Response;

use super::Visit;
use crate::error::Error;

#[derive(Template)]
#[template(path = "teams.html")]
struct Teams {
    table: UsageTable,
}

/// Shows all teams that the client may see, or the one in `path`.
pub(super) fn page(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    let mut table = visit.call.teams();
    if !path.is_empty() {
        let name = path.join("/");
        table.retain(|team, _| *team == name);
        if table.is_empty() {
            return Err(Error::new(404, format!("No team is called '{name}'")));
        }
    }
    Ok(visit.respond(&visit.view("Teams", "teams", &Teams { table })))
}
