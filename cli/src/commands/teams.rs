//! `mesos teams`, for a cluster from `mesos init`.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use clap::{Args, Subcommand};
use client::cluster::Cluster;
use client::http_client::Authorization;
use client::settings::masters;
use extensions::team_usage::{Item, TeamUsage, UsageTable};
use serde_json::{Value, json};
use setup::Secret;
use setup::api::{CallError, operate};
use setup::defaults::TEAM_SHARES;
use setup::people::TeamAccess;
use setup::protocol::{Listing, Password, Request};
use setup::teams::{Right, principal, role, user};
use tokio::time::{sleep, timeout};

use super::logins::{invitation, own_gateway, warn_of_namesakes};
use super::quota::{Bounds, limits_of, parse_bounds, remove_if_set, set_limit};
use crate::output::{Format, note, print_hint, print_pretty, print_text};
use crate::roster::await_applied;
use crate::scheduler::{Scheduler, teams};
use crate::suggest::did_you_mean;
use crate::table::table;

/// The member of a new team for which none is named.
const FIRST_MEMBER: &str = "owner";
/// Maximum time for the master and the scheduler to read their changed files.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time for the scheduler to answer with the table of teams, or to learn of a change.
const USAGE_TIMEOUT: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Lists or changes teams.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos teams add shop ann bob --quota='cpus:8;mem:16384'")]
pub(crate) struct Teams {
    #[command(subcommand)]
    change: Option<Change>,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Adds a team, or members to it. A name that `mesos logins` lacks gets a login for this team alone.
    Add {
        /// The team. Its services and jobs are named `TEAM/…`.
        team: String,
        /// Persons and programs. A new team without any gets `owner`.
        members: Vec<String>,
        /// Maximum resources of its tasks together, such as 'cpus:8;mem:16384'. '' removes the limit.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_bounds)]
        quota: Option<Bounds>,
        /// Changes these limits and keeps the others, such as 'disk:50000;networks:200'.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_limits, conflicts_with = "quota")]
        limit: Option<Bounds>,
        /// Lets these members only look. They must be from `mesos logins add`.
        #[arg(long, requires = "members")]
        read_only: bool,
    },
    /// Removes members. The team's services run on, and so does a person's open shell until `mesos logins reset`.
    Remove {
        /// The team.
        team: String,
        /// The members.
        #[arg(required = true)]
        members: Vec<String>,
    },
    /// Deletes a team that has no members, services, jobs, batches, volumes or secrets.
    Delete {
        /// The team.
        team: String,
    },
    /// Gives a team a further right, such as `publish_ports 80` or `use_host_paths /srv/shop`.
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
    /// The port, path, group or user to which it applies.
    object: Option<String>,
}

impl Teams {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let listing: Listing = match operate(Request::List).await {
            // A member sees only what her teams hold.
            Err(error) if self.change.is_none() && is_forbidden(&*error) => {
                let own = teams::read(&Scheduler::new(cluster))
                    .await
                    .unwrap_or_default();
                return if own.is_empty() {
                    Err(error)
                } else if self.format.json {
                    let entries = own
                        .iter()
                        .map(|(team, usage)| json!({"name": team, "usage": usage}));
                    print_pretty(&entries.collect::<Vec<_>>())
                } else {
                    print_usage(&own)
                };
            }
            result => result?,
        };
        match self.change {
            None if self.format.json => print_pretty(&entries(&listing, cluster).await),
            None => list(&listing, cluster).await,
            Some(Change::Add {
                team,
                mut members,
                mut quota,
                limit,
                read_only,
            }) => {
                if let Some(changed) = limit {
                    let former = limits_of(cluster, &role(&team).parse()?).await?;
                    quota = Some(former.into_iter().chain(changed).collect());
                } else if let Some(new) =
                    quota.as_ref().filter(|_| listing.teams.contains_key(&team))
                {
                    report_removed_limits(&team, new, cluster).await?;
                }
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
                let access = if read_only {
                    TeamAccess::ReadOnly
                } else {
                    TeamAccess::Full
                };
                add(&team, &members, access, quota, &listing, cluster).await
            }
            Some(Change::Remove { team, members }) => remove(&team, &members, &listing).await,
            Some(Change::Delete { team }) => delete(&team, cluster).await,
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
        print_hint(&format!("{}\n", await_applied().await))
    }
}

fn parse_limits(text: &str) -> Result<Bounds, String> {
    let (limits, names) = (parse_bounds(text)?, Item::ALL.map(Item::key));
    let is_known = |name: &String| name == "gpus" || names.contains(&name.as_str());
    if limits.is_empty() || !limits.keys().all(is_known) {
        let names = names.join(", ");
        return Err(format!(
            "name one of {names} or gpus. --quota takes other resources, and removes limits"
        ));
    }
    Ok(limits)
}

/// Names the limits of a team that a new quota lacks.
async fn report_removed_limits(
    team: &str,
    new: &Bounds,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error>> {
    let former = limits_of(cluster, &role(team).parse()?).await?;
    let removed: Vec<_> = former
        .into_keys()
        .filter(|it| !new.contains_key(it))
        .collect();
    if !removed.is_empty() {
        note(&format!(
            "--quota removes the limits of {}. --limit keeps those that it doesn't name.",
            removed.join(", ")
        ));
    }
    Ok(())
}

fn is_forbidden(error: &(dyn Error + 'static)) -> bool {
    matches!(
        error.downcast_ref(),
        Some(CallError::Refused { status: 403, .. })
    )
}

fn print_usage(table: &UsageTable) -> Result<(), Box<dyn Error>> {
    print_text(&teams::format(table))?;
    teams::warnings(table).for_each(|it| note(&it));
    Ok(())
}

/// Returns the teams for `--json`. Their `usage` is `null` if the scheduler doesn't tell it.
async fn entries(listing: &Listing, cluster: &Cluster) -> Vec<Value> {
    let table = timeout(USAGE_TIMEOUT, teams::read(&Scheduler::new(cluster))).await;
    let table = table.ok().and_then(Result::ok).unwrap_or_default();
    let entries = listing.teams.iter().map(|(team, rights)| {
        let members: BTreeMap<_, _> = listing.members(team).into_iter().collect();
        json!({"name": team, "user": user(team), "role": role(team), "members": members, "rights": rights, "usage": table.get(team)})
    });
    entries.collect()
}

async fn list(listing: &Listing, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    list_members(listing)?;
    if listing.teams.is_empty() {
        return Ok(());
    }
    match timeout(USAGE_TIMEOUT, teams::read(&Scheduler::new(cluster))).await {
        Ok(Ok(mut table)) if !table.is_empty() => {
            // The scheduler learns of a deletion some seconds later.
            table.retain(|team, _| listing.teams.contains_key(team));
            print_text("\n")?;
            print_usage(&table)?;
        }
        _ => note("Can't read the teams' usage from the scheduler. See `mesos doctor`."),
    }
    Ok(())
}

fn list_members(listing: &Listing) -> Result<(), Box<dyn Error>> {
    let cell = |items: Vec<String>| match items.is_empty() {
        true => "-".to_owned(),
        false => items.join(", "),
    };
    let rows = listing.teams.iter().map(|(team, rights)| {
        let members = listing.members(team).into_iter();
        let right = |it: &Right| {
            Vec::from_iter([&it.action].into_iter().chain(&it.object).cloned()).join(" ")
        };
        let (members, rights) = (
            members
                .map(|(name, access)| with_access(name, access))
                .collect(),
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

/// Returns the name of a member or a team, with a mark if the member may only look.
pub(super) fn with_access(name: &str, access: TeamAccess) -> String {
    match access {
        TeamAccess::Full => name.to_owned(),
        TeamAccess::ReadOnly => format!("{name} (read-only)"),
    }
}

async fn set_membership(
    team: &str,
    name: &str,
    access: Option<TeamAccess>,
) -> Result<(), Box<dyn Error>> {
    let (team, name) = (team.to_owned(), name.to_owned());
    operate(Request::SetMembership { team, name, access }).await
}

async fn remove(team: &str, members: &[String], listing: &Listing) -> Result<(), Box<dyn Error>> {
    let present = listing.members(team);
    if let Some(name) = members
        .iter()
        .find(|it| !present.iter().any(|(name, _)| name == it))
    {
        return Err(
            format!("'{team}' has no member '{name}'. `mesos teams` lists the members.").into(),
        );
    }
    for name in members {
        if listing
            .people
            .get(name)
            .is_some_and(|it| it.teams.contains_key(team))
        {
            set_membership(team, name, None).await?;
            print_text(&format!("Removed {name} from {team}.\n"))?;
        }
        let login = principal(team, name);
        if listing.logins.contains_key(&login) {
            operate::<()>(Request::RemoveLogin(login.clone())).await?;
            print_text(&format!("Removed {login}.\n"))?;
        }
    }
    print_hint(&format!("{}\n", await_applied().await))
}

/// Deletes a team. Anything that it left behind would lose its user, and go to the next team of that name.
async fn delete(team: &str, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let scheduler = Scheduler::new(cluster);
    for (list, key, command) in [
        ("workloads", "name", "status"),
        ("batches", "name", "status --all"),
        ("volumes", "service", "volumes"),
        ("secrets", "name", "secrets"),
    ] {
        let all: Vec<Value> = scheduler.get(list).await?;
        let mut names = all.iter().filter_map(|it| it.get(key)?.as_str());
        if let Some(name) = names.find(|it| it.split('/').next() == Some(team)) {
            return Err(format!(
                "'{team}' is not empty: `mesos {command}` still lists {name}. Remove that first."
            )
            .into());
        }
    }
    operate::<()>(Request::RemoveTeam(team.to_owned())).await?;
    remove_if_set(cluster, &role(team).parse()?).await?;
    print_text(&format!("Deleted the team {team}.\n"))
}

async fn add(
    team: &str,
    members: &[String],
    access: TeamAccess,
    quota: Option<Bounds>,
    listing: &Listing,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error>> {
    let (mut tokens, mut last_login) = (String::new(), None);
    for member in members {
        let (login, added) = if listing.people.contains_key(member)
            || access == TeamAccess::ReadOnly
        {
            warn_of_namesakes(member, listing);
            let added = set_membership(team, member, Some(access)).await;
            (
                member.clone(),
                added.map(|()| format!("{member} is in the team {}.\n", with_access(team, access))),
            )
        } else {
            let added = operate::<String>(Request::AddMember {
                team: team.to_owned(),
                member: member.clone(),
                secret: Secret::random(),
            })
            .await;
            if added.is_ok() && !listing.logins.contains_key(&principal(team, member)) {
                report_new_login(team, member, listing);
            }
            (
                principal(team, member),
                added.map(|token| format!("\n{}", invitation(member, &token, own_gateway()))),
            )
        };
        // The members before this one are stored already.
        tokens += &added.inspect_err(|_| drop(print_text(&tokens)))?;
        last_login = Some(login);
    }
    let is_new = !listing.teams.contains_key(team);
    if is_new {
        let (user, alike) = (
            user(team),
            did_you_mean(team, listing.teams.keys().map(String::as_str)),
        );
        if !alike.is_empty() {
            note(&format!("Made the new team {team}.{alike}"));
        }
        print_text(&format!(
            "Services and jobs named {team}/… belong to this team, and run as {user}.\n"
        ))?;
    }
    match &quota {
        Some(limit) => set_limit(cluster, role(team).parse()?, limit.clone()).await?,
        None if is_new && listing.defaults.contains(TEAM_SHARES.name) => print_text(
            "It has the default shares, which `mesos teams` shows. --quota and --limit change them.\n",
        )?,
        None if is_new => print_text(&format!(
            "It can use the whole cluster. `mesos teams add {team} --quota=…` limits it.\n"
        ))?,
        None => {}
    }
    if let Some(login) = last_login {
        await_daemons(team, login).await?;
    }
    if is_new || quota.is_some() {
        await_limits(team, &quota.unwrap_or_default(), cluster).await;
    }
    print_text(&tokens)
}

/// Says that a member has got a login of her own, since her name may be a mistyped one.
fn report_new_login(team: &str, member: &str, listing: &Listing) {
    let members = listing.members(team).into_iter().map(|it| it.0);
    let mut alike = did_you_mean(
        member,
        listing.people.keys().map(String::as_str).chain(members),
    );
    if !alike.is_empty() {
        alike +=
            &format!(" If that was a typo, undo it with `mesos teams remove {team} {member}`.");
    }
    note(&format!(
        "Made the new login {}, for this team alone.{alike}",
        principal(team, member)
    ));
}

/// Waits a little for the scheduler to have a team's limits, so that they apply to the next command.
async fn await_limits(team: &str, limits: &Bounds, cluster: &Cluster) {
    let has_limits = |usage: &TeamUsage| {
        Item::ALL.into_iter().all(|item| {
            (limits.get(item.key())).is_none_or(|it| usage[item].limit == Some(it.value))
        })
    };
    let scheduler = Scheduler::new(cluster);
    let waiting = async {
        while let Ok(table) = scheduler.get::<UsageTable>("teams").await
            && !table.get(team).is_some_and(has_limits)
        {
            sleep(POLL_INTERVAL).await;
        }
    };
    // They are stored, and apply once the scheduler is back.
    let _ = timeout(USAGE_TIMEOUT, waiting).await;
}

/// Waits until the master shows a member a scheduler that has the team's role. Both have then read their files.
async fn await_daemons(team: &str, login: String) -> Result<(), Box<dyn Error>> {
    let password: Password = operate(Request::ShowLogin(login)).await?;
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
         this command."
            .into()
    })
}
