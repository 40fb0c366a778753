//! The actor that stands for election, and sends each request to the scheduler that leads.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use client::reachability::until_unreachable;
use messages::v1::MasterInfo;
use model::release::RELEASE;
use runtime::http::{Access, Help, Published, Request, Responder, Response};
use runtime::{Actor, Context, Declaration, Instant, Node, Placement, local_message};
use scheduler_api::{LeaderMailbox, Route, routes};
use scheduler_core::backend::Backend;
use scheduler_core::records::{self, Records};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::{error, info, warn};
use zookeeper::election::{Candidacy, Masters, ZooKeeperDetector};

use super::batches::Batches;
use super::empty_start::EmptyStart;
use super::forward::{forward, unavailable};
use super::health::Wait;
use super::leader::{self, Leader, Rivals};
use super::migration::{MigrationStep, OlderSchedulers};
use super::options::{authority, url};
use super::proxies::ListProxies;
use super::store::{Pending, SharedStore, Store};
use super::teams::{self, Teams};
use super::view::View;
use super::{Options, PROGRAM, Ports};

/// Interval at which the candidates are read while a migration waits.
const MIGRATION_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum time to take over the state. The process then ends, so that another scheduler can try.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(60);

/// An HTTP request that has arrived while this scheduler does not lead.
struct PassOn(Request, Responder);

/// The reason why the leader's actor can't continue.
pub(super) struct Failed(pub(super) String);

/// The new values of `--group_roles` and `--group_users`.
pub(super) struct GroupsChanged(pub(super) scheduler_core::Groups);

local_message!(
    PassOn = "scheduler.PassOn",
    Failed = "scheduler.Failed",
    GroupsChanged = "scheduler.GroupsChanged"
);

pub(super) struct Candidate {
    options: Options,
    store: Arc<dyn Store>,
    view: Arc<View>,
    /// Receives the reason when the process must end.
    ended: mpsc::UnboundedSender<String>,
    /// This scheduler as a candidate. The election is that of the masters, in another path.
    own: MasterInfo,
    election: Option<(Candidacy, ZooKeeperDetector)>,
    is_elected: bool,
    /// Whether other schedulers stand for election.
    has_rivals: bool,
    /// The `host:port` of the leader, if that is another scheduler.
    other_leader: Option<String>,
    /// All schedulers that stand for election, as last read.
    candidates: Arc<ArcSwap<Vec<zookeeper::health::Candidate>>>,
    older: OlderSchedulers,
}

impl Candidate {
    pub(super) fn new(
        options: Options,
        ports: Ports,
        view: Arc<View>,
        ended: mpsc::UnboundedSender<String>,
        node: &Node,
    ) -> Self {
        let own = MasterInfo {
            id: node.uuid().to_string(),
            pid: Some(node.pid(PROGRAM.name).to_string()),
            hostname: Some(options.common.address.hostname.clone()),
            port: node.address().port().into(),
            version: Some(RELEASE.to_owned()),
            ..MasterInfo::default()
        };
        let election = ports.zookeeper.map(|zookeeper| {
            let candidacy = Candidacy::new(Arc::clone(&zookeeper), own.clone());
            (candidacy, ZooKeeperDetector::new(zookeeper))
        });
        Self {
            options,
            store: Arc::new(SharedStore::new(ports.store)),
            view,
            ended,
            candidates: Arc::new(ArcSwap::from_pointee(vec![(&own).into()])),
            own,
            election,
            is_elected: false,
            has_rivals: false,
            other_leader: None,
            older: OlderSchedulers::default(),
        }
    }

    pub(super) fn candidacy(&self) -> Option<Candidacy> {
        self.election
            .as_ref()
            .map(|(candidacy, _)| candidacy.clone())
    }

    fn publish(&self, route: Route, context: &Context<'_, Self>) {
        let view = Arc::clone(&self.view);
        let (node, me) = (context.node().clone(), context.me().clone());
        let published = Published::later(route.help, move |request, responder| {
            match view.is_leading() {
                // Its state may lack what the next leader has confirmed. The process is about to end.
                true if view.is_lease_over(Instant::now()) => {
                    responder.answer(unavailable("this scheduler no longer leads"));
                }
                true => (route.serve)(request, responder),
                false => node.send_local(&me, &me, PassOn(request, responder)),
            }
        });
        match route.is_open {
            true => context.publish(route.path, published.gives(Access::Open)),
            false => context.publish(route.path, published),
        }
    }

    fn publish_health(&self, context: &Context<'_, Self>) {
        let help = Help::new(
            "Tells whether this scheduler leads, or could take over.",
            "200, also if another one leads. 503 with the reason if it finds no leader, or can't take over.",
        );
        let view = Arc::clone(&self.view);
        let tell = move |_: &Request| match view.health.fault(Instant::now()) {
            Some(fault) => Response::text(503, fault),
            None => Response::empty(200),
        };
        context.publish("health", Published::new(help, tell).gives(Access::Open));
    }

    fn publish_candidates(&self, context: &Context<'_, Self>) {
        let help = Help::new(
            "Lists the schedulers that stand for election.",
            "The leader comes first.",
        );
        let candidates = Arc::clone(&self.candidates);
        let list = move |_: &Request| Response::json(&serde_json::json!(**candidates.load()));
        context.publish("candidates", Published::new(help, list));
    }

    fn publish_proxies(&self, context: &Context<'_, Self>) {
        let help = Help::new(
            "Lists the releases of the running proxies.",
            "Empty unless this scheduler leads.",
        );
        let (view, node, me) = (
            Arc::clone(&self.view),
            context.node().clone(),
            context.me().clone(),
        );
        let list = move |_, responder: Responder| {
            if view.is_leading() {
                node.send_local(&me, &node.pid(leader::NAME), ListProxies(responder));
            } else {
                responder.answer(Response::json(&serde_json::json!([])));
            }
        };
        context.publish("proxies", Published::later(help, list));
    }

    /// Reads all candidates. Keeps the former list if ZooKeeper doesn't respond.
    fn list_candidates(&self, context: &mut Context<'_, Self>) {
        if let Some((_, detector)) = self.election.clone() {
            let registered = async move { detector.registered().await };
            context.run(registered, |candidate, all, context| {
                if let Ok(all) = all {
                    let all: Vec<_> = all.iter().map(Into::into).collect();
                    candidate.older.observe(&all, context.age());
                    candidate.candidates.store(Arc::new(all));
                }
            });
        }
    }

    fn pass_on(&mut self, PassOn(request, responder): PassOn, context: &mut Context<'_, Self>) {
        let Some(leader) = self.other_leader.clone() else {
            return responder.answer(unavailable(match self.is_elected {
                true => "no scheduler leads yet. This one loads its state, or waits for a master if that is empty",
                false => "no scheduler leads yet",
            }));
        };
        let response = forward(context.node().clone(), leader, request);
        context.run(
            async move { responder.answer(response.await) },
            |_, (), _| {},
        );
    }

    /// Waits until the candidates are no longer those of `known`.
    fn watch(&self, known: Option<Masters>, context: &mut Context<'_, Self>) {
        if let Some((_, detector)) = self.election.clone() {
            context.run(
                async move { detector.changed(known.as_ref()).await },
                Self::candidates_changed,
            );
        }
    }

    fn candidates_changed(&mut self, candidates: Masters, context: &mut Context<'_, Self>) {
        let leader = candidates.leader.as_ref();
        let is_elected = leader.is_some_and(|it| it.id == self.own.id);
        // A node with this address may be left from the previous process.
        let other = leader.filter(|it| it.pid != self.own.pid);
        let other = other.map(|it| authority(it.hostname(), it.port));
        if other != self.other_leader && other.is_some() {
            info!(leader = other, "another scheduler leads");
        }
        self.other_leader = other;
        self.has_rivals = candidates.count > 1;
        self.list_candidates(context);
        self.report_rivals(context);
        match (self.is_elected, is_elected) {
            (false, true) => self.take_over(context),
            (true, false) if self.candidacy().is_some_and(|it| it.is_registered()) => {
                return self.fail("lost the leadership".to_owned());
            }
            _ => {}
        }
        self.update_health(context);
        self.watch(Some(candidates), context);
    }

    fn update_health(&self, context: &Context<'_, Self>) {
        let wait = if self.is_elected {
            (!self.view.is_leading()).then_some(Wait::Takeover)
        } else {
            self.other_leader.is_none().then_some(Wait::Election)
        };
        self.view.health.set_waiting(wait, context.now());
    }

    fn report_rivals(&self, context: &Context<'_, Self>) {
        if self.view.is_leading() {
            context.send_local(&context.node().pid(leader::NAME), Rivals(self.has_rivals));
        }
    }

    /// Ends the process.
    fn fail(&self, reason: String) {
        error!("{reason}");
        let _ = self.ended.send(reason);
    }

    fn take_over(&mut self, context: &mut Context<'_, Self>) {
        self.is_elected = true;
        self.update_health(context);
        let records = self.store.take_over(&self.own);
        let empty_start = match self.options.is_fresh_start {
            true => None,
            false => Some(EmptyStart::new(&self.options, context.node())),
        };
        let records = async move {
            let records = read_in_time(records).await?;
            match empty_start {
                Some(empty_start) if records.is_empty() => empty_start.check().await?,
                Some(_) => {}
                None => warn!(
                    "remove --fresh_start once the scheduler runs, or it won't notice a lost state"
                ),
            }
            Ok::<_, String>(records)
        };
        context.run(records, Self::lead_or_yield);
    }

    /// Leads, unless that would migrate records which older schedulers still need.
    fn lead_or_yield(&mut self, records: Result<Records, String>, context: &mut Context<'_, Self>) {
        if self.election.is_some() && records.as_ref().is_ok_and(records::need_migration) {
            match self.older.next_step(context.age()) {
                MigrationStep::Migrate => {
                    info!("migrating the records: earlier releases refuse them from now on")
                }
                MigrationStep::Wait => {
                    self.list_candidates(context);
                    context.after(MIGRATION_POLL_INTERVAL, |candidate, context| {
                        candidate.lead_or_yield(records, context);
                    });
                    return;
                }
                // Its supervisor restarts this process, which then stands behind the others.
                MigrationStep::YieldTo(address) => {
                    return self.fail(format!(
                        "leaving the lead to the older scheduler at {address}, which may not read the records of \
                         {RELEASE}. Upgrade that one, too"
                    ));
                }
            }
        }
        if let Err(error) = self.lead(records, context) {
            self.fail(format!("can't take over the state: {error}"));
        }
    }

    fn lead(
        &self,
        records: Result<Records, String>,
        context: &Context<'_, Self>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let mut records = records?;
        let mut state = records::load(&records)?;
        let core = &self.options.core;
        // With roles for groups, the framework keeps those of all volumes.
        if core.groups.roles.is_empty()
            && let Some((role, name)) = state.other_role(core.role.as_str())
        {
            return Err(format!(
                "the volumes of '{name}' are reserved for the role '{role}', and another role can't \
                 use them. Start with --role={role} or with --group_roles, or first remove the services \
                 that have volumes"
            )
            .into());
        }
        info!(workloads = state.workloads.len(), "this scheduler leads");
        let uploads = std::mem::take(&mut state.batch_uploads);
        self.view
            .batch_uploads
            .store(Arc::new(uploads.into_iter().collect()));
        self.view.snapshot.store(Arc::new(state.clone()));
        records.retain(|key, _| key.starts_with(records::BATCH_PREFIX));
        let is_restored = state.restored.is_some();
        let (store, view) = (Arc::clone(&self.store), Arc::clone(&self.view));
        let batches = Batches::new(&self.options, records, is_restored, store, view, context);
        context.spawn(scheduler_api::BATCHES, batches, Placement::OwnThread)?;
        let url = url(&self.view.info().leader, context.node());
        let (store, view) = (Arc::clone(&self.store), Arc::clone(&self.view));
        let leader = Leader::new(&self.options, url, state, store, view, context);
        context.spawn(leader::NAME, leader, Placement::OwnThread)?;
        let actor = Teams::new(&self.options, Arc::clone(&self.view));
        context.spawn(teams::NAME, actor, Placement::OwnThread)?;
        self.view.set_leading();
        self.update_health(context);
        self.report_rivals(context);
        Ok(())
    }
}

/// Waits for the records of a takeover. The store repeats its requests for as long as its caller waits.
async fn read_in_time(records: Pending<Records>) -> Result<Records, String> {
    match timeout(TAKEOVER_TIMEOUT, records).await {
        Ok(records) => records.map_err(|error| error.to_string()),
        Err(_) => Err(format!(
            "it was not read within {} seconds. Check that most servers of ZooKeeper run, and that their \
             disks have room",
            TAKEOVER_TIMEOUT.as_secs()
        )),
    }
}

impl Actor for Candidate {
    const KIND: &'static str = "candidate";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on_local(
                "A request for the scheduler that leads.",
                |candidate, _, request: PassOn, context| candidate.pass_on(request, context),
            )
            .on_local(
                "The leader's actor has given up.",
                |candidate, _, Failed(reason), _| candidate.fail(reason),
            )
            .on_local(
                "The roles or users of the groups have changed.",
                |candidate, _, changed: GroupsChanged, context| {
                    candidate.options.core.groups.clone_from(&changed.0);
                    if !candidate.options.upload_servers.is_empty() {
                        context.send_local(
                            &context.node().pid(uploads::STORE),
                            GroupsChanged(changed.0.clone()),
                        );
                    }
                    if candidate.view.is_leading() {
                        let groups = GroupsChanged(changed.0.clone());
                        context.send_local(&context.node().pid(teams::NAME), groups);
                        context.send_local(&context.node().pid(leader::NAME), changed);
                    }
                },
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.update_health(context);
        self.publish_health(context);
        self.publish_candidates(context);
        self.publish_proxies(context);
        let leader = LeaderMailbox {
            node: context.node().clone(),
            from: context.me().clone(),
            leader: context.node().pid(leader::NAME),
        };
        let backend: Arc<dyn Backend> = self.view.clone();
        for route in routes(&backend, &leader) {
            self.publish(route, context);
        }
        self.publish(
            super::uploads::route(backend, context.node().clone()),
            context,
        );
        let Some((candidacy, detector)) = self.election.clone() else {
            return self.take_over(context);
        };
        let unreachable = until_unreachable(&self.own, &detector, context);
        context.run(unreachable, |candidate, reason, _| candidate.fail(reason));
        context.run(
            async move { candidacy.hold().await },
            |candidate, error, _| {
                candidate.fail(format!("can't stand for election: {error}"));
            },
        );
        self.watch(None, context);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_takeover_that_hangs_is_given_up() {
        let result = read_in_time(Box::pin(std::future::pending())).await;
        assert!(result.unwrap_err().contains("disks have room"));
    }
}
