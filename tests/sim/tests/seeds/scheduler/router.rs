//! The machine under an agent's real actor for private networks. It tells its lists to the rules in place of routing
//! packets. Simulated containers don't join: `networks_of_agent` has the seeds for that.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;

use agent_network::{Call, Member, Names, NetworkId, Routers, Stored, Survey};
use extensions::networks::{List, PublicKey, Subnet};
use runtime::Node;

use super::facts::Fact;
use super::site::Site;
use crate::events::Event;
use crate::hosts::Scene;
use crate::observer::Observer;

/// The lists on an agent's disk.
pub type Lists = BTreeMap<NetworkId, List>;

struct Machine {
    agent: usize,
    key: PublicKey,
    site: Site,
    observer: Observer,
}

/// Starts the actor on the node of agent number `agent`. Each `life` has another key.
pub fn start(agent: usize, life: u64, node: &Node, site: &Site, scene: &Scene) {
    let machine = Machine {
        agent,
        key: format!("{life:042}A=").parse().expect("this is a key"),
        site: site.clone(),
        observer: scene.observer.clone(),
    };
    agent_network::start(Arc::new(machine), node).expect("simulated agents have no such actor");
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the machine of agent {}", self.agent)
    }
}

impl Routers for Machine {
    fn restore(&self) -> Result<Stored, String> {
        Ok(Stored {
            lists: self.site.lists(self.agent).into_iter().collect(),
            members: Vec::new(),
        })
    }

    fn survey(&self, _: Subnet) -> Call<Survey> {
        let (obstacle, key) = (None, Ok(self.key.clone()));
        Box::pin(ready(Ok(Survey { obstacle, key })))
    }

    fn store(&self, id: &NetworkId, list: Option<Arc<List>>) -> Call {
        let list = list.map(Arc::unwrap_or_clone);
        // A new agent stores the lists again that it has read.
        if self.site.lists(self.agent).get(id) != list.as_ref() {
            self.site.store_list(self.agent, id, list.clone());
            let listed = Fact::Listed(self.agent, id.group.clone(), list);
            self.observer.note(Event::Fact(listed));
        }
        Box::pin(ready(Ok(())))
    }

    fn name(&self, _: &Member, _: Names) -> Call {
        unreachable!("there are no members")
    }

    fn link(&self, _: &NetworkId, _: &Member, _: Arc<List>) -> Call {
        unreachable!("there are no members")
    }

    fn unlink(&self, _: &NetworkId, _: &Member) -> Call {
        unreachable!("there are no members")
    }

    fn route(&self, _: &NetworkId, _: Arc<List>) -> Call<BTreeSet<IpAddr>> {
        unreachable!("there are no members")
    }

    fn answer_probes(&self, _: IpAddr) -> Call {
        Box::pin(ready(Ok(())))
    }
}
