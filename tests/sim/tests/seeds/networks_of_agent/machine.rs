//! A model of a machine's routers. Each call takes a while, and may fail.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use agent_network::{Call, Member, Names, NetworkId, Routers, Stored, Survey};
use extensions::networks::{List, Obstacle, Subnet};
use model::ids::ContainerId;
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::sleep;

use crate::plan::millis;

#[derive(Debug, Clone)]
pub struct Machine(Arc<Mutex<Kernel>>);

/// All that outlasts the agent. The port of a list is its generation.
#[derive(Debug)]
pub struct Kernel {
    pub rng: StdRng,
    pub has_faults: bool,
    /// The planted bug: a router ignores new lists.
    pub ignores_lists: bool,
    pub stored: BTreeMap<NetworkId, List>,
    pub routers: BTreeMap<NetworkId, Router>,
    /// The admitted containers that have not left.
    pub members: BTreeMap<ContainerId, Member>,
    /// Those that have begun to leave. No list needs to reach them.
    pub leaving: BTreeSet<ContainerId>,
    pub names: BTreeMap<ContainerId, Names>,
    /// The networks for which a call is under way.
    pub busy: BTreeSet<NetworkId>,
    pub violations: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Router {
    pub generation: u16,
    pub links: BTreeSet<ContainerId>,
}

impl Machine {
    pub fn new(rng: StdRng, ignores_lists: bool) -> Self {
        Self(Arc::new(Mutex::new(Kernel {
            rng,
            has_faults: true,
            ignores_lists,
            stored: BTreeMap::new(),
            routers: BTreeMap::new(),
            members: BTreeMap::new(),
            leaving: BTreeSet::new(),
            names: BTreeMap::new(),
            busy: BTreeSet::new(),
            violations: Vec::new(),
        })))
    }

    pub fn kernel(&self) -> MutexGuard<'_, Kernel> {
        self.0.lock().unwrap()
    }

    fn call<T: Default>(
        &self,
        id: &NetworkId,
        change: impl FnOnce(&mut Kernel, &NetworkId) + Send + 'static,
    ) -> Call<T> {
        let (machine, id) = (self.clone(), id.clone());
        Box::pin(async move {
            let time = machine.kernel().begin(&id);
            sleep(time).await;
            let kernel = &mut *machine.kernel();
            kernel.busy.remove(&id);
            if kernel.has_faults && kernel.rng.random_bool(0.1) {
                return Err("a program has failed".to_owned());
            }
            change(kernel, &id);
            Ok(T::default())
        })
    }
}

impl Kernel {
    fn begin(&mut self, id: &NetworkId) -> std::time::Duration {
        if !self.busy.insert(id.clone()) {
            (self.violations).push(format!("{} has two calls at a time", id.group));
        }
        let hangs = self.has_faults && self.rng.random_bool(0.03);
        millis(&mut self.rng, 0, if hangs { 10_000 } else { 200 })
    }

    fn apply(&mut self, id: &NetworkId, list: &List) {
        let router = self.routers.entry(id.clone()).or_default();
        if list.port < router.generation {
            (self.violations).push(format!("{} has returned to an older list", id.group));
        }
        if !self.ignores_lists || router.generation == 0 {
            router.generation = list.port;
        }
    }
}

impl Routers for Machine {
    fn restore(&self) -> Result<Stored, String> {
        let kernel = &mut *self.kernel();
        kernel.busy.clear();
        // The disk may have missed the lists that are in effect.
        kernel.routers.values_mut().for_each(|it| it.generation = 0);
        Ok(Stored {
            lists: kernel.stored.clone().into_iter().collect(),
            members: kernel.members.values().cloned().collect(),
        })
    }

    fn survey(&self, _: Subnet) -> Call<Survey> {
        let (obstacle, key) = (None, Err(Obstacle::NoRoot));
        Box::pin(async { Ok(Survey { obstacle, key }) })
    }

    fn store(&self, id: &NetworkId, list: Option<Arc<List>>) -> Call {
        self.call(id, |kernel, id| {
            kernel.stored.remove(id);
            (kernel.stored).extend(list.map(|it| (id.clone(), Arc::unwrap_or_clone(it))));
        })
    }

    fn name(&self, member: &Member, names: Names) -> Call {
        let container = member.container.clone();
        self.call(&member.network, |kernel, _| {
            _ = kernel.names.insert(container, names)
        })
    }

    fn link(&self, id: &NetworkId, member: &Member, list: Arc<List>) -> Call {
        let container = member.container.clone();
        self.call(id, move |kernel, id| {
            kernel.apply(id, &list);
            kernel.routers.get_mut(id).unwrap().links.insert(container);
        })
    }

    fn unlink(&self, id: &NetworkId, member: &Member) -> Call {
        let container = member.container.clone();
        self.call(id, move |kernel, id| {
            kernel.routers.retain(|own, it| {
                it.links.retain(|it| own != id || *it != container);
                !it.links.is_empty()
            });
        })
    }

    fn route(&self, id: &NetworkId, list: Arc<List>) -> Call<BTreeSet<IpAddr>> {
        self.call(id, move |kernel, id| {
            if kernel.routers.contains_key(id) {
                kernel.apply(id, &list);
            }
        })
    }

    fn answer_probes(&self, _: IpAddr) -> Call {
        Box::pin(async { Ok(()) })
    }
}
