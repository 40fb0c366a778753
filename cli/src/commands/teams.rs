//! `mesos teams`, for a cluster from `mesos init`.

use std::error::Error;
use std::time::Duration;

use clap::{Args, Subcommand};
use client::cluster::Cluster;
use client::http_client::Authorization;
use client::settings::masters;
use setup::Secret;
use setup::api::operate;
use setup::protocol::{Listing, Password, Request};
use setup::teams::{Right, principal, role, user};
use tokio::time::{sleep, timeout};

use super::quota::{Bounds, parse_bounds, set_limit};
use super::{print_hint, print_text};
use crate::table::table;

/// The member of a new team for which none is named.
const FIRST_MEMBER: &str = "owner";
/// Maximum time for the master and the scheduler to read their changed files.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Lists or changes teams.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos teams add shop ann bob --quota='cpus:8;mem:16384'")]
pub(crate) struct Teams {
    #[command(subcommand)]
    change: Option<Change>,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Adds a team, or members to it. Prints a token for each member.
    Add {
        /// The team. Its services and jobs are named `TEAM/…`.
        team: String,
        /// The people who get a login. A new team without any gets `owner`.
        members: Vec<String>,
        /// Maximum resources of its tasks together, such as 'cpus:8;mem:16384'. '' removes the limit.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_bounds)]
        quota: Option<Bounds>,
    },
    /// Removes members, and ends their streams and shells. The team's services run on.
    Remove {
        /// The team.
        team: String,
        /// The members.
        #[arg(required = true)]
        members: Vec<String>,
    },
    /// Gives a team a further right, such as `use_host_paths /srv/shop`.
    Allow(Grant),
    /// Takes such a right back. What runs already goes on.
    Disallow(Grant),
}

#[derive(Debug, Args)]
struct Grant {
    /// The team.
    team: String,
    /// The action of a rule, as a refusal names it.
    action: String,
    /// The path, group or user to which it applies.
    object: Option<String>,
}

impl Teams {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let listing: Listing = operate(Request::List).await?;
        match self.change {
            None => list(&listing),
            Some(Change::Add {
                team,
                mut members,
                quota,
            }) => {
                let is_new = !listing.teams.contains_key(&team);
                if is_new && members.is_empty() {
                    members.push(FIRST_MEMBER.to_owned());
                }
                if members.is_empty() && quota.is_none() {
                    return Err(format!(
                        "'{team}' exists already. Name a member, or give --quota."
                    )
                    .into());
                }
                add(&team, &members, is_new, quota, cluster).await
            }
            Some(Change::Remove { team, members }) => {
                let mut logins = members.iter().map(|it| principal(&team, it));
                if let Some(login) = logins.clone().find(|it| !listing.logins.contains_key(it)) {
                    return Err(format!(
                        "There is no login '{login}'. `mesos teams` lists the members."
                    )
                    .into());
                }
                for login in &mut logins {
                    operate::<()>(Request::RemoveLogin(login.clone())).await?;
                    print_hint(&format!("Removed {login}. It is refused within seconds.\n"))?;
                }
                Ok(())
            }
            Some(Change::Allow(grant)) => grant.set(true).await,
            Some(Change::Disallow(grant)) => grant.set(false).await,
        }
    }
}

impl Grant {
    async fn set(self, is_granted: bool) -> Result<(), Box<dyn Error>> {
        let Self {
            team,
            action,
            object,
        } = self;
        let right = Right { action, object };
        operate::<()>(Request::SetRight {
            team,
            right,
            is_granted,
        })
        .await?;
        print_hint("The change applies within seconds.\n")
    }
}

fn list(listing: &Listing) -> Result<(), Box<dyn Error>> {
    let cell = |items: Vec<String>| match items.is_empty() {
        true => "-".to_owned(),
        false => items.join(", "),
    };
    let rows = listing.teams.iter().map(|(team, rights)| {
        let prefix = principal(team, "");
        let members = listing
            .logins
            .keys()
            .filter_map(|it| it.strip_prefix(&prefix));
        let right = |it: &Right| {
            Vec::from_iter([&it.action].into_iter().chain(&it.object).cloned()).join(" ")
        };
        let (members, rights) = (
            members.map(str::to_owned).collect(),
            rights.iter().map(right).collect(),
        );
        [
            team.clone(),
            user(team),
            role(team),
            cell(members),
            cell(rights),
        ]
    });
    print_text(&table(
        ["TEAM", "USER", "ROLE", "MEMBERS", "FURTHER RIGHTS"],
        &Vec::from_iter(rows),
    ))
}

async fn add(
    team: &str,
    members: &[String],
    is_new: bool,
    quota: Option<Bounds>,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error>> {
    let mut tokens = String::new();
    for member in members {
        let request = Request::AddMember {
            team: team.to_owned(),
            member: member.clone(),
            secret: Secret::random(),
        };
        // The members before this one are stored already.
        let token: String = operate(request)
            .await
            .inspect_err(|_| drop(print_text(&tokens)))?;
        tokens += &format!("\nFor {member}, valid for a day:\n  mesos login {token}\n");
    }
    if is_new {
        let user = user(team);
        print_text(&format!(
            "Services and jobs named {team}/… belong to this team, and run as {user}.\n"
        ))?;
    }
    match quota {
        Some(limit) => set_limit(cluster, role(team).parse()?, limit).await?,
        None if is_new => print_text(&format!(
            "It can use the whole cluster. `mesos teams add {team} --quota=…` limits it.\n"
        ))?,
        None => {}
    }
    if let Some(member) = members.last() {
        await_daemons(team, member).await?;
    }
    print_text(&tokens)
}

/// Waits until the master shows a member a scheduler that has the team's role. Both have then read their files.
async fn await_daemons(team: &str, member: &str) -> Result<(), Box<dyn Error>> {
    let password: Password = operate(Request::ShowLogin(principal(team, member))).await?;
    let login = Authorization::basic(&password.principal, password.secret.expose())?;
    let (cluster, role) = (
        Cluster::new(&masters(&password.servers), Some(login)),
        role(team),
    );
    let has_role = async {
        loop {
            let frameworks = cluster.frameworks().await.unwrap_or_default().frameworks;
            if frameworks
                .iter()
                .any(|it| it.framework_info.roles.contains(&role))
            {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(RELOAD_TIMEOUT, has_role).await.map_err(|_| {
        "The team is stored, but the master or the scheduler doesn't know it yet. See `mesos doctor`, and then repeat \
         this command. A cluster from a release without teams needs the steps in docs/operate/upgrading.md."
            .into()
    })
}
