//! An agent's actor for private networks. It takes its lists as the real one does, and tells them to the rules in place
//! of routing packets.

use std::collections::BTreeMap;

use group_network::{GroupName, GroupReport, List, PublicKey, Report, Update};
use runtime::{Actor, Context, Declaration, Node, Pid, Placement};

use super::facts::Fact;
use super::site::Site;
use crate::events::Event;
use crate::hosts::Scene;
use crate::observer::Observer;

/// Number of versions that one process of an agent may use.
const VERSIONS_PER_LIFE: u64 = 1_000_000;

/// The lists on an agent's disk.
pub type Lists = BTreeMap<GroupName, List>;

struct Router {
    agent: usize,
    version: u64,
    key: PublicKey,
    site: Site,
    observer: Observer,
}

/// Starts the actor on the node of agent number `agent`. Each `life` has other versions and another key.
pub fn start(agent: usize, life: u64, node: &Node, site: &Site, scene: &Scene) {
    let router = Router {
        agent,
        version: life * VERSIONS_PER_LIFE,
        key: format!("{life:042}A=").parse().expect("this is a key"),
        site: site.clone(),
        observer: scene.observer.clone(),
    };
    node.spawn(group_network::ACTOR, router, Placement::Here)
        .expect("simulated agents have no such actor");
}

impl Router {
    fn update(&mut self, from: &Pid, update: Update, context: &mut Context<'_, Self>) {
        let is_accepted = update.based_on == self.version;
        for (group, list) in update.changes.into_iter().filter(|_| is_accepted) {
            self.version += 1;
            self.site.store_list(self.agent, &group, list.clone());
            let listed = Fact::Listed(self.agent, group, list);
            self.observer.note(Event::Fact(listed));
        }
        let describe = |list| GroupReport {
            list: update.wants_lists.then_some(list),
            ..GroupReport::default()
        };
        let lists = self.site.lists(self.agent).into_iter();
        let report = Report {
            id: update.id,
            is_accepted,
            version: self.version,
            obstacle: None,
            key: Ok(self.key.clone()),
            groups: lists.map(|(group, list)| (group, describe(list))).collect(),
        };
        context.send(from, report);
    }
}

impl Actor for Router {
    const KIND: &'static str = "router";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Lists of private networks.", Self::update);
    }
}
