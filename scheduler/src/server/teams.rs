//! The actor that keeps the table of teams up to date. It asks the master for the limits, and the agents for the sizes
//! of volumes and results. It asks nobody while no group is a team.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use client::http_client::Authorization;
use extensions::team_usage::{self, Item, Measure, Measured, UsageTable};
use runtime::{Actor, Context, Declaration, Pid, local_message};
use scheduler_api::Submit;
use scheduler_batch::host::AgentList;
use scheduler_core::Groups;
use scheduler_core::access::{Client, Rights};
use scheduler_core::request::{Change, Request};
use scheduler_core::teams::{AUTHOR, Storage};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{debug, warn};

use super::candidate::GroupsChanged;
use super::effects::is_refusal;
use super::view::View;
use super::{Options, leader};

/// The name of the actor. With `teams`, its routes would hide that page.
pub(super) const NAME: &str = "team-usage";

/// The path of the master's table.
const PATH: &str = "/master/team-usage";

/// Maximum time for which a user's request waits for a new table. The former one then decides.
const MAX_REQUEST_DELAY: Duration = Duration::from_secs(3);

/// Minimum pause between two periodic requests for the table.
const MIN_PAUSE: Duration = Duration::from_secs(2);

/// The pause while a new leader has no master. Teams' deployments wait for its first table.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The pause as a multiple of the request's duration, so that a large cluster is asked less often.
const PAUSE_FACTOR: u32 = 20;

/// The longest pause.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// A new table, for the actors that refuse requests by it.
pub(super) struct TeamsChanged(pub(super) Arc<UsageTable>);

/// A request that has waited for a new table.
pub(super) struct AfterTable(pub(super) Submit);

local_message!(
    TeamsChanged = "scheduler.TeamsChanged",
    AfterTable = "scheduler.AfterTable"
);

pub(super) struct Teams {
    view: Arc<View>,
    authorization: Option<Authorization>,
    groups: Groups,
    storage: Storage,
    /// The latest row of each team, once the master has answered. A new master lacks those of a scheduler that has not
    /// subscribed again.
    rows: Option<UsageTable>,
}

impl Teams {
    pub(super) fn new(options: &Options, view: Arc<View>) -> Self {
        Self {
            view,
            authorization: options.login.authorization.clone(),
            groups: options.core.groups.clone(),
            storage: Storage::default(),
            rows: None,
        }
    }

    /// Returns a client for the master, if there is one.
    fn cluster(&self, context: &Context<'_, Self>) -> Option<Cluster> {
        let url = self.view.master_url.load_full()?;
        let master = url.split('/').nth(2)?;
        Some(Cluster::on(
            context.node().clone(),
            master,
            self.authorization.clone(),
        ))
    }

    /// Passes a request on to the leader after a new table, so that a limit applies as soon as it is set.
    fn refresh_for(&mut self, submit: Submit, context: &mut Context<'_, Self>) {
        let cluster = self.cluster(context);
        let asking = async move {
            let cluster = cluster?;
            timeout(MAX_REQUEST_DELAY, cluster.json(PATH))
                .await
                .ok()?
                .ok()
        };
        context.run(asking, move |actor, table, context| {
            if let Some(table) = table {
                actor.publish(table, context);
            }
            context.send_local(&context.node().pid(leader::NAME), AfterTable(submit));
        });
    }

    fn ask_master(&mut self, context: &mut Context<'_, Self>) {
        let has_teams = self.groups.has_teams();
        // Batches in a team's role wait for the first table, even if no group is a team.
        if !has_teams && self.rows.is_none() {
            self.publish(UsageTable::default(), context);
        }
        let Some(cluster) = self.cluster(context).filter(|_| has_teams) else {
            let pause = self.rows.as_ref().map_or(FIRST_PAUSE, |_| MIN_PAUSE);
            context.after(pause, Self::ask_master);
            return;
        };
        let start = context.now();
        let (shared, max_age) = (self.view.agents.clone(), self.storage.interval());
        let asking = async move {
            let table = cluster.json::<UsageTable>(PATH).await?;
            Ok::<_, ClusterError>((table, shared.get(&cluster, max_age, start).await?))
        };
        context.run(asking, move |actor, answer, context| {
            // The time until a request fails says nothing about the cluster's size.
            let factor = if answer.is_ok() { PAUSE_FACTOR } else { 0 };
            let pause = (context.now() - start) * factor;
            context.after(pause.clamp(MIN_PAUSE, MAX_PAUSE), Self::ask_master);
            match answer {
                Ok((table, agents)) => {
                    actor.ask_agents(&agents, context);
                    actor.publish(table, context);
                }
                // A master of release 1.13 has no table, and access rules may hide it.
                Err(error) if is_refusal(&error) && actor.rows.is_none() => {
                    actor.publish(UsageTable::default(), context);
                }
                // The former table stays in force.
                Err(error) => debug!(%error, "can't read the limits of teams"),
            }
        });
    }

    fn ask_agents(&mut self, list: &AgentList, context: &mut Context<'_, Self>) {
        let pids = (list.agents.iter()).filter_map(|agent| agent.pid().parse::<Pid>().ok());
        let agents: BTreeSet<SocketAddr> = pids.map(|pid| pid.address).collect();
        let now = context.with_env(|env| env.now);
        for agent in self.storage.ask(&agents, now) {
            context.send(&Pid::new(team_usage::ACTOR, agent), Measure);
        }
    }

    fn publish(&mut self, answer: UsageTable, context: &mut Context<'_, Self>) {
        let is_first = self.rows.is_none();
        let rows = self.rows.get_or_insert_default();
        rows.extend(answer);
        rows.retain(|team, _| self.groups.is_team(team));
        let mut table = rows.clone();
        let state = self.view.snapshot.load_full();
        (self.storage).add_to(&mut table, &state, &self.view.upload_bytes.load());
        for request in self.storage.stop_growth(&table, &state) {
            Self::submit(request, context);
        }
        let is_over = |it: &&team_usage::TeamUsage| it[Item::Disk].is_exceeded_by(0.0);
        let over = context.metrics().gauge("scheduler/teams_above_disk_limit");
        over.set(table.values().filter(is_over).count() as f64);
        if is_first || **self.view.teams.load() != table {
            let table = Arc::new(table);
            for actor in [leader::NAME, scheduler_api::BATCHES] {
                context.send_local(&context.node().pid(actor), TeamsChanged(Arc::clone(&table)));
            }
            self.view.teams.store(table);
        }
    }

    fn submit(request: Request, context: &mut Context<'_, Self>) {
        let stopped = match &request {
            Request::Deploy { changes, .. } => match &changes[..] {
                [Change::Stop(service)] => Some(service),
                _ => None,
            },
            Request::KillRuns(job) => Some(job),
            _ => None,
        };
        if let Some(name) = stopped {
            warn!(%name, "stopping a writer of a team above its disk limit");
        }
        let client = Box::new(Client {
            author: AUTHOR.to_owned(),
            rights: Rights::default(),
        });
        let (reply, stored) = oneshot::channel();
        let submit = Submit {
            request,
            client,
            reply,
        };
        context.send_local(&context.node().pid(leader::NAME), AfterTable(submit));
        context.run(stored, |_, stored, _| {
            if let Ok(Err(refusal)) = stored.map(|it| it.answer) {
                warn!(%refusal, "can't stop a writer of a team above its disk limit");
            }
        });
    }
}

impl Actor for Teams {
    const KIND: &'static str = NAME;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on(
                "The sizes of the volumes and results on an agent.",
                |actor, from, measured: Measured, _| actor.storage.record(from.address, measured),
            )
            .on_local(
                "A user's request that a limit may refuse.",
                |actor, _, submit: Submit, context| actor.refresh_for(submit, context),
            )
            .on_local(
                "The roles of the groups have changed.",
                |actor, _, GroupsChanged(groups), _| actor.groups = groups,
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.ask_master(context);
    }
}
