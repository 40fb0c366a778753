//! Handles to the running daemons, for use outside of their hosts.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use containerizer::fake::FakeContainerizer;
use master_core::Snapshot;
use runtime::Node;

use crate::executor;
use crate::faults;
use crate::observer::Observer;
use crate::operator::Orders;
use crate::scheduler::Site;

/// The running daemons. Clones share the handles.
#[derive(Clone)]
pub struct Visible(Arc<Mutex<Daemons>>);

struct Daemons {
    masters: Vec<Option<master::Running>>,
    /// IDs of all masters that were elected, in this order.
    elected: Vec<String>,
    agents: Vec<Option<Machine>>,
    /// Whether daemons have started or stopped since the last check.
    has_changed: bool,
}

/// Handles to a running agent.
pub struct Machine {
    pub node: Node,
    pub containerizer: FakeContainerizer,
    /// Node on which the executors run.
    pub executors: Node,
}

/// The master that was elected last.
pub struct Leader {
    pub number: usize,
    pub snapshot: Arc<Snapshot>,
}

impl Visible {
    pub fn new(masters: usize, agents: usize) -> Self {
        Self(Arc::new(Mutex::new(Daemons {
            masters: (0..masters).map(|_| None).collect(),
            elected: Vec::new(),
            agents: (0..agents).map(|_| None).collect(),
            has_changed: false,
        })))
    }

    fn daemons(&self) -> MutexGuard<'_, Daemons> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_master(&self, number: usize, master: Option<master::Running>) {
        let mut daemons = self.daemons();
        daemons.masters[number] = master;
        daemons.has_changed = true;
    }

    pub fn set_agent(&self, number: usize, machine: Option<Machine>) {
        let mut daemons = self.daemons();
        daemons.agents[number] = machine;
        daemons.has_changed = true;
    }

    /// Removes the handles to daemons whose hosts are down. Masters come first, then agents.
    pub fn retain(&self, mut is_running: impl FnMut(usize) -> bool) {
        let daemons = &mut *self.daemons();
        let masters = daemons.masters.len();
        for (number, master) in daemons.masters.iter_mut().enumerate() {
            if master.is_some() && !is_running(number) {
                *master = None;
                daemons.has_changed = true;
            }
        }
        for (number, agent) in daemons.agents.iter_mut().enumerate() {
            if agent.is_some() && !is_running(masters + number) {
                *agent = None;
                daemons.has_changed = true;
            }
        }
    }

    /// Returns the master that was elected last, unless it is down.
    pub fn leader(&self) -> Option<Leader> {
        let mut daemons = self.daemons();
        let Daemons {
            masters, elected, ..
        } = &mut *daemons;
        let running = masters.iter().enumerate();
        let running = running.filter_map(|(number, master)| {
            let snapshot = master.as_ref()?.snapshot();
            snapshot.elected?;
            Some(Leader { number, snapshot })
        });
        let running: Vec<_> = running.collect();
        for Leader { snapshot, .. } in &running {
            if !elected.contains(&snapshot.info.id) {
                elected.push(snapshot.info.id.clone());
            }
        }
        let last = elected.last();
        let mut running = running.into_iter();
        running.find(|leader| Some(&leader.snapshot.info.id) == last)
    }

    /// Returns the nodes of all daemons if they have changed since the last call.
    pub fn changed_nodes(&self) -> Option<Vec<(String, Node)>> {
        let mut daemons = self.daemons();
        if !std::mem::take(&mut daemons.has_changed) {
            return None;
        }
        let masters = daemons.masters.iter().enumerate();
        let masters = masters.filter_map(|(number, master)| {
            Some((faults::master(number), master.as_ref()?.node.clone()))
        });
        let agents = daemons.agents.iter().enumerate();
        let agents = agents.filter_map(|(number, machine)| {
            Some((faults::agent(number), machine.as_ref()?.node.clone()))
        });
        Some(masters.chain(agents).collect())
    }

    /// Returns the number of running containers.
    pub fn containers(&self) -> usize {
        let daemons = self.daemons();
        let machines = daemons.agents.iter().flatten();
        machines.map(|it| it.containerizer.running().len()).sum()
    }
}

/// Lets faults reach the daemons.
pub struct Machines<'a> {
    pub visible: &'a Visible,
    pub observer: &'a Observer,
    pub orders: &'a Orders,
    pub site: Option<&'a Site>,
}

impl faults::Daemons for Machines<'_> {
    fn leader(&self) -> String {
        let leader = self.visible.leader();
        faults::master(leader.map_or(0, |leader| leader.number))
    }

    fn leading_scheduler(&self) -> String {
        faults::framework(self.site.and_then(Site::leader).unwrap_or(0))
    }

    fn begin(&self, kind: &faults::Kind, lasts: Duration) {
        if let Some(site) = self.site {
            site.begin(kind, lasts, self.observer);
        }
    }

    fn kill_one(&self, agent: usize) {
        if let Some(machine) = &self.visible.daemons().agents[agent]
            && let Some(config) = machine.containerizer.running().first()
        {
            executor::kill(
                &config.container_id,
                &machine.containerizer,
                &machine.executors,
                self.observer,
            );
        }
    }

    fn fail_next_launch(&self, agent: usize) {
        if let Some(machine) = &self.visible.daemons().agents[agent] {
            machine.containerizer.fail_next_launch("simulated");
        }
    }

    fn give_up(&self, agent: usize) {
        let Some(leader) = self.visible.leader() else {
            return;
        };
        let host = faults::agent(agent);
        let mut registered = leader.snapshot.agents.registered().values();
        if let Some(agent) = registered.find(|agent| agent.hostname() == host) {
            self.orders.give_up(agent.id().clone());
        }
    }
}
