//! The actor that stands for election, and sends each request to the scheduler that leads.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use messages::v1::MasterInfo;
use runtime::http::{Access, Help, Published, Request, Responder, Response};
use runtime::{Actor, Context, Declaration, Node, Placement};
use scheduler_api::{Route, routes_with_metrics};
use scheduler_core::backend::Backend;
use scheduler_core::records::{self, Records};
use tracing::info;
use zookeeper::election::{Candidacy, Masters, ZooKeeperDetector};

use super::backend::Shared;
use super::forward::{forward, unavailable};
use super::leader::Leader;
use super::options::authority;
use super::store::{Store, StoreError};
use super::{Options, PROGRAM, Ports};

pub(super) struct Candidate {
    options: Options,
    store: Arc<dyn Store>,
    shared: Arc<Shared>,
    /// This scheduler as a candidate. The election is that of the masters, in another path.
    own: MasterInfo,
    election: Option<(Candidacy, ZooKeeperDetector)>,
    is_elected: bool,
    /// The `host:port` of the leader, if that is another scheduler.
    other_leader: Option<String>,
}

impl Candidate {
    pub(super) fn new(options: Options, ports: Ports, shared: Arc<Shared>, node: &Node) -> Self {
        let own = MasterInfo {
            id: node.uuid().to_string(),
            pid: Some(node.pid(PROGRAM.name).to_string()),
            hostname: Some(options.address.hostname.clone()),
            port: node.address().port().into(),
            ..MasterInfo::default()
        };
        let election = ports.zookeeper.map(|zookeeper| {
            let candidacy = Candidacy::new(Arc::clone(&zookeeper), own.clone());
            (candidacy, ZooKeeperDetector::new(zookeeper))
        });
        Self {
            options,
            store: ports.store,
            shared,
            own,
            election,
            is_elected: false,
            other_leader: None,
        }
    }

    pub(super) fn candidacy(&self) -> Option<Candidacy> {
        self.election
            .as_ref()
            .map(|(candidacy, _)| candidacy.clone())
    }

    fn publish(&self, route: Route, context: &Context<'_, Self>) {
        let (shared, candidate) = (Arc::clone(&self.shared), context.handle());
        let published = Published::later(route.help, move |request, responder| {
            match shared.leader.get() {
                Some(_) => (route.serve)(request, responder),
                None => candidate
                    .call(|candidate, context| candidate.pass_on(request, responder, context)),
            }
        });
        match route.is_open {
            true => context.publish(route.path, published.gives(Access::Open)),
            false => context.publish(route.path, published),
        }
    }

    fn pass_on(&mut self, request: Request, responder: Responder, context: &mut Context<'_, Self>) {
        let Some(leader) = self.other_leader.clone() else {
            return responder.answer(unavailable("no scheduler leads yet"));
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
        (self.shared.has_rivals).store(candidates.count > 1, Ordering::Relaxed);
        match (self.is_elected, is_elected) {
            (false, true) => self.take_over(context),
            (true, false) if self.candidacy().is_some_and(|it| it.is_registered()) => {
                return self.shared.fail("lost the leadership".to_owned());
            }
            _ => {}
        }
        self.watch(Some(candidates), context);
    }

    fn take_over(&mut self, context: &mut Context<'_, Self>) {
        self.is_elected = true;
        context.run(self.store.take_over(), |candidate, records, context| {
            if let Err(error) = candidate.lead(records, context) {
                candidate
                    .shared
                    .fail(format!("can't take over the state: {error}"));
            }
        });
    }

    fn lead(
        &self,
        records: Result<Records, StoreError>,
        context: &Context<'_, Self>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let state = records::load(&records?)?;
        if let Some((role, name)) = state.other_role(self.options.core.role.as_str()) {
            return Err(format!(
                "the volumes of '{name}' are reserved for the role '{role}', and another role can't \
                 use them. Start with --role={role}, or first remove the services that have volumes"
            )
            .into());
        }
        info!(workloads = state.workloads.len(), "this scheduler leads");
        self.shared.snapshot.store(Arc::new(state.clone()));
        let scheme = if context.node().is_encrypted() {
            "https"
        } else {
            "http"
        };
        let url = format!("{scheme}://{}", self.shared.info().leader);
        let (store, shared) = (Arc::clone(&self.store), Arc::clone(&self.shared));
        let leader = Leader::new(&self.options, url, state, store, shared, context);
        let leader = context.spawn("framework", leader, Placement::OwnThread)?;
        let _ = self.shared.leader.set(leader);
        Ok(())
    }
}

impl Actor for Candidate {
    const KIND: &'static str = "candidate";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let help = Help::new(
            "Tells whether this process responds.",
            "200, also if it does not lead.",
        );
        context.publish(
            "health",
            Published::new(help, |_| Response::empty(200)).gives(Access::Open),
        );
        for route in routes_with_metrics(self.shared.clone(), context.metrics()) {
            self.publish(route, context);
        }
        let Some(candidacy) = self.candidacy() else {
            return self.take_over(context);
        };
        context.run(
            async move { candidacy.hold().await },
            |candidate, error, _| {
                candidate
                    .shared
                    .fail(format!("can't stand for election: {error}"));
            },
        );
        self.watch(None, context);
    }
}
