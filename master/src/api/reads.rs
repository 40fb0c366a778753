//! The unversioned read endpoints.

use std::collections::BTreeMap;
use std::sync::Arc;

use master_core::Snapshot;
use master_core::views::{self, Order, TaskQuery};
use model::acls::Action;
use runtime::Context;
use runtime::http::{Access, Help, Published as Endpoint, Request, Response};

use super::About;
use super::body::Body;
use super::redirect::name_leader;
use crate::actor::{Master, SharedSnapshot};

/// Default number of tasks that `/tasks` returns.
const TASK_LIMIT: usize = 100;

/// Returns an error response if the master has not recovered its state yet.
pub(crate) fn not_leading(snapshot: &Snapshot) -> Option<Response> {
    let is_recovering = snapshot.elected.is_none();
    is_recovering.then(|| Response::text(503, "Master has not finished recovery"))
}

pub(crate) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Master>) {
    context.publish(
        "health",
        Endpoint::new(
            Help::new("Whether the master is up.", "200 if it is."),
            |_| Response::empty(200),
        )
        .gives(Access::Open),
    );
    let leader = published.clone();
    context.publish(
        "redirect",
        Endpoint::new(
            Help::new("Leads to the leading master.", "307 to its address."),
            // Paths below this one would redirect forever.
            move |request| match request.path() {
                "redirect" => {
                    let own = &leader.load().info;
                    name_leader(own, own)
                }
                _ => Response::not_found(),
            },
        )
        .gives(Access::Open),
    );
    let snapshot = published.clone();
    context.publish(
        "own-teams",
        Endpoint::new(
            Help::new(
                "Lists the teams in which the client may run frameworks.",
                "A JSON array of names. It is empty without --team_frameworks.",
            ),
            move |request| {
                Response::json(&serde_json::json!(
                    snapshot.load().own_teams(request.principal())
                ))
            },
        ),
    );
    publish_team_usage(published, context);
    let views = Views {
        published: published.clone(),
        about: Arc::new(about.views()),
    };
    views.publish_large(context);
}

fn publish_team_usage(published: &SharedSnapshot, context: &Context<'_, Master>) {
    let help = Help::new(
        "Lists the limits of teams, and the use of their tasks.",
        "The scheduler's /v1/teams adds services, volumes, results and uploads.",
    );
    let (published, node) = (published.clone(), context.node().clone());
    let list = Endpoint::later(help, move |request, responder| {
        let snapshot = published.load_full();
        node.compute_response(responder, move || {
            let table = || Response::json(&snapshot.team_usage(request.principal()));
            not_leading(&snapshot).unwrap_or_else(table)
        });
    });
    context.publish("team-usage", list);
}

/// The data for responses.
#[derive(Clone)]
struct Views {
    published: SharedSnapshot,
    about: Arc<views::About>,
}

/// A read whose size grows with the cluster.
enum View {
    State,
    StateSummary,
    Agents(Option<String>),
    MissingAgents,
    Frameworks(Option<String>),
    Tasks(TaskQuery),
    Roles,
}

impl View {
    async fn write(&self, snapshot: &Snapshot, about: &views::About, out: &mut Body) {
        match self {
            Self::State => views::state(snapshot, about, out).await,
            Self::StateSummary => views::state_summary(snapshot, about, out).await,
            Self::Agents(only) => views::agents(snapshot, only.as_deref(), out).await,
            Self::MissingAgents => views::missing_agents(snapshot, out).await,
            Self::Frameworks(only) => views::frameworks(snapshot, only.as_deref(), out).await,
            Self::Tasks(query) => views::tasks(snapshot, query, out).await,
            Self::Roles => views::roles(snapshot, out).await,
        }
    }
}

impl Views {
    fn publish_large(&self, context: &Context<'_, Master>) {
        type Asked = fn(&Request) -> View;
        let endpoints: [(&str, Help, Asked); 7] = [
            (
                "state",
                Help::new(
                    "All of the master's state.",
                    "Agents, frameworks, tasks and more.",
                ),
                |_| View::State,
            ),
            (
                "state-summary",
                Help::new(
                    "Agents and frameworks in short.",
                    "With the number of their tasks by state.",
                ),
                |_| View::StateSummary,
            ),
            (
                "slaves",
                Help::new("All agents.", "`?slave_id=`: only this one."),
                |request| View::Agents(request.query("slave_id").map(str::to_owned)),
            ),
            (
                "missing-agents",
                Help::new(
                    "Agents that the master has no connection to.",
                    "{agents: [{id, state, since, hostname, name, maintenance, address, reason, tasks}]}. `state` is \
                     `disconnected`, `recovering`, `unreachable` or `gone`. Unknown facts are null.",
                ),
                |_| View::MissingAgents,
            ),
            (
                "frameworks",
                Help::new(
                    "All frameworks with their tasks.",
                    "`?framework_id=`: only this one.",
                ),
                |request| View::Frameworks(request.query("framework_id").map(str::to_owned)),
            ),
            (
                "tasks",
                Help::new(
                    "Tasks of all frameworks.",
                    "`?limit=` (100; -1 for all), `offset=`, `order=asc|desc` by the time of \
                     their first status, `framework_id=`, `task_id=`.",
                ),
                |request| View::Tasks(task_query(request)),
            ),
            (
                "roles",
                Help::new(
                    "Lists roles with their weights and resources.",
                    "Also their quotas, shares and frameworks.",
                ),
                |_| View::Roles,
            ),
        ];
        for (path, help, view) in endpoints {
            let Self { published, about } = self.clone();
            let serve = move |request: &Request| {
                let snapshot = published.load_full();
                let sees_flags =
                    snapshot
                        .acls
                        .authorize(request.principal(), Action::ViewFlags, None);
                let about = match sees_flags {
                    Ok(()) => Arc::clone(&about),
                    Err(_) => Arc::new(views::About {
                        flags: BTreeMap::new(),
                        ..(*about).clone()
                    }),
                };
                not_leading(&snapshot).unwrap_or_else(|| {
                    let (view, principal) = (view(request), request.principal().map(str::to_owned));
                    Body::answer("application/json", |mut out| async move {
                        let snapshot = snapshot.visible_to(principal.as_deref());
                        view.write(&snapshot, &about, &mut out).await;
                        out
                    })
                })
            };
            context.publish(path, Endpoint::new(help, serve));
        }
    }
}

/// Parses the parameters of `/tasks`. Ignores invalid numbers.
fn task_query(request: &Request) -> TaskQuery {
    let number = |name| {
        request
            .query(name)
            .and_then(|text| text.parse::<i64>().ok())
    };
    let limit = match number("limit") {
        None => Some(TASK_LIMIT),
        // Clients send -1 to request all tasks.
        Some(limit) => usize::try_from(limit).ok(),
    };
    let offset = number("offset").unwrap_or_default();
    TaskQuery {
        limit,
        offset: usize::try_from(offset).unwrap_or(usize::MAX),
        order: match request.query("order") {
            Some("asc") => Order::Ascending,
            _ => Order::Descending,
        },
        framework: request.query("framework_id").map(str::to_owned),
        task: request.query("task_id").map(str::to_owned),
    }
}
