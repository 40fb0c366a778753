//! The private networks of groups. The crate `group-network` has the scheduler's side of the contract.
//!
//! ```text
//!  container ── eth0 ──▶ bridge: the way out, and published ports in
//!      │ group0
//!  the group's router ── WireGuard ──▶ its routers on other machines
//! ```
//!
//! The host gets no address, route or rule, and nothing connects two routers. No packet passes through the agent, so
//! traffic goes on while it is down. `lists.rs`, `rules.rs` and `peers.rs` decide, and the other files act.

mod lists;
mod machine;
mod member;
mod peers;
mod router;
mod rules;
mod store;
mod tools;
mod tunnel;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use group_network::{List, NETWORK, Report, Update, requested_group};
use messages::v1::NetworkInfo;
use model::ids::{ContainerId, ExecutorId};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{invalid, namespace, not_joined};
use crate::blocking;
use crate::containerizer::{ContainerConfig, GroupLoad};
use crate::isolator::IsolatorError;
use lists::{Lists, NetworkId};
use machine::Machine;
pub(super) use member::Member;
use router::Router;
use store::Store;

/// Maximum time for which a launch waits for a list that names it.
const LIST_WAIT: Duration = Duration::from_secs(20);
/// Interval at which failures are retried, ended helper programs are started again, and handshakes are read.
const REPAIR_INTERVAL: Duration = Duration::from_secs(5);

/// The groups' networks on one agent.
#[derive(Debug)]
pub(super) struct Groups {
    machine: Machine,
    store: Store,
    state: Mutex<State>,
    /// Held while lists are put into effect, so that the results arrive in their order.
    refreshing: tokio::sync::Mutex<()>,
    /// Wakes the launches that wait for a list.
    lists_changed: Notify,
}

#[derive(Debug)]
struct State {
    lists: Lists,
    /// This agent's containers in each network that has any.
    members: BTreeMap<NetworkId, BTreeMap<ContainerId, Member>>,
}

impl Groups {
    /// `has_bridge` tells whether the agent can give containers a way out.
    pub(super) fn new(work_dir: &Path, tool_timeout: Duration, has_bridge: bool) -> Self {
        // Versions start at the current time, so that they differ from those before a restart.
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let lists = Lists::new(now.map_or(0, |it| it.as_micros() as u64));
        Self {
            machine: Machine::new(tool_timeout, has_bridge),
            store: Store::new(work_dir),
            state: Mutex::new(State {
                lists,
                members: BTreeMap::new(),
            }),
            refreshing: tokio::sync::Mutex::default(),
            lists_changed: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the lists of an earlier agent, and its members among the containers in the folder `containers`.
    pub(super) fn restore(&self, containers: &Path) -> Result<(), IsolatorError> {
        let mut state = self.state();
        for (id, list) in self.store.read_all()? {
            state.lists.set(id, list, Instant::now());
        }
        let folders = containers.read_dir().into_iter().flatten().flatten();
        // No namespace is left after a reboot.
        for folder in folders
            .map(|it| it.path())
            .filter(|it| namespace::exists(it))
        {
            if let Some(member) = Member::read(&folder)? {
                state.add(member);
            }
        }
        Ok(())
    }

    /// Repairs the networks from now on, until the containerizer is dropped.
    pub(super) fn keep_repairing(self: &Arc<Self>) {
        let groups = Arc::downgrade(self);
        tokio::spawn(async move {
            while let Some(groups) = groups.upgrade() {
                if groups.state().lists.len() > 0 {
                    blocking::spawn(async move { groups.repair().await }).await;
                } else {
                    drop(groups);
                }
                sleep(REPAIR_INTERVAL).await;
            }
        });
    }

    async fn repair(&self) {
        let ids = self.state().lists.ids();
        for id in ids {
            let _refreshing = self.refreshing.lock().await;
            {
                let State { lists, members } = &mut *self.state();
                lists.expire(&id, members.contains_key(&id), Instant::now());
            }
            self.refresh(&id).await;
        }
    }

    /// Takes a scheduler's changes, puts them into effect, and reports.
    pub(super) async fn update(&self, mut update: Update) -> Report {
        let _refreshing = self.refreshing.lock().await;
        let accepted = self.state().lists.accept(&mut update, Instant::now());
        self.lists_changed.notify_waiters();
        for id in accepted.iter().flat_map(|it| &it.changed) {
            self.refresh(id).await;
        }
        let obstacle = self.machine.check(update.subnet).err();
        let key = self.machine.identity().await.map(|it| it.public_key);
        let state = self.state();
        let lists = &state.lists;
        let mut groups = lists.reports(&update.framework, update.wants_lists, Instant::now());
        for (group, reason) in accepted.iter().flat_map(|it| &it.refused) {
            tracing::warn!(%group, "refusing the list of a group's network: {reason}");
            groups.entry(group.clone()).or_default().failure = Some(reason.clone());
        }
        Report {
            id: update.id,
            is_accepted: accepted.is_some(),
            version: lists.version(&update.framework),
            obstacle,
            key,
            groups,
        }
    }

    /// Stores a network's list and puts it into effect, as far as that is not done, and notes the result.
    async fn refresh(&self, id: &NetworkId) {
        let Some(list) = self.state().lists.get(id) else {
            return self.store.remove(id);
        };
        let is_new = !self.state().lists.is_recorded(id);
        let recorded = if is_new {
            self.record(id, &list)
        } else {
            Ok(())
        };
        let is_recorded = recorded.is_ok();
        let routed = self.route(id, &list).await;
        let result = recorded.and(routed).map_err(|it| it.to_string());
        let mut state = self.state();
        if let Some(failure) = state.lists.note(id, is_recorded, result, Instant::now()) {
            tracing::warn!(group = %id.group, "the group's network has a fault: {failure}");
        }
    }

    /// Writes a new list to the store, and its names to the members' files `hosts`.
    fn record(&self, id: &NetworkId, list: &List) -> Result<(), IsolatorError> {
        let stored = self.store.write(id, list);
        // The lock keeps a container that joins from writing the former names afterwards.
        let state = self.state();
        let members = state.members.get(id).into_iter().flat_map(BTreeMap::values);
        members
            .map(|it| it.write_hosts(list))
            .fold(stored, Result::and)
    }

    /// Puts a list into effect in its router, if this agent uses that. Returns the machines without a handshake.
    async fn route(&self, id: &NetworkId, list: &List) -> Result<BTreeSet<IpAddr>, IsolatorError> {
        let has_members = || self.state().members.contains_key(id);
        if !has_members() {
            return Ok(BTreeSet::new());
        }
        let router = Router::lock(&self.machine, id).await?;
        if !has_members() {
            return router.remove_if_unused().await.map(|()| BTreeSet::new());
        }
        router.apply(list).await?;
        tunnel::apply(&router, list).await?;
        tunnel::unanswered(&router, list).await
    }

    /// Decides whether a container joins a group's network, and with which address. Waits for its list.
    pub(super) async fn admit(
        &self,
        config: &ContainerConfig,
        requests: &[NetworkInfo],
        hostname: &str,
        folder: &Path,
    ) -> Result<Option<Member>, IsolatorError> {
        let refuse = |reason: &str| not_joined(NETWORK, reason);
        let mut groups = requests.iter().filter_map(requested_group);
        let group = match (groups.next(), groups.next()) {
            (None, _) => return Ok(None),
            (Some(group), None) => group.map_err(|it| refuse(&it.to_string()))?,
            _ => return Err(refuse("network_infos names it twice; remove one entry")),
        };
        let published = rules::published_ports(requests).map_err(|it| refuse(&it))?;
        let machine_ports = rules::machine_ports(requests).map_err(|it| refuse(&it))?;
        self.machine
            .check_programs()
            .map_err(|it| refuse(&it.to_string()))?;
        // The IDs can be trusted: only the agent sets these variables, and a task's own are in its command.
        let variable = |name: &str| {
            let found = config.environment.iter().find(|it| it.0 == name);
            found.map_or("", |it| it.1.as_str())
        };
        let framework = variable("MESOS_FRAMEWORK_ID").into();
        let network = NetworkId { framework, group };
        let executor = ExecutorId::from(variable("MESOS_EXECUTOR_ID"));
        let Ok((list, address)) = timeout(LIST_WAIT, self.listed(&network, &executor)).await else {
            return Err(refuse(&format!(
                "the task's framework has not listed it in the group '{}' within {} seconds; only a scheduler \
                 that sends the agent the group's addresses can put tasks there",
                network.group,
                LIST_WAIT.as_secs()
            )));
        };
        self.machine
            .check(list.subnet)
            .map_err(|it| refuse(&it.to_string()))?;
        Ok(Some(Member {
            container: config.container_id.clone(),
            network,
            address,
            hostname: hostname.to_owned(),
            published,
            machine_ports,
            folder: folder.to_owned(),
        }))
    }

    /// Waits until a network's list has an executor.
    async fn listed(&self, id: &NetworkId, executor: &ExecutorId) -> (Arc<List>, Ipv4Addr) {
        loop {
            let changed = self.lists_changed.notified();
            let list = self.state().lists.get(id);
            if let Some(found) = list.and_then(|it| it.address_of(executor).map(|own| (it, own))) {
                return found;
            }
            changed.await;
        }
    }

    fn list_of(&self, member: &Member) -> Result<Arc<List>, IsolatorError> {
        let list = self.state().lists.get(&member.network);
        list.ok_or_else(|| invalid("the scheduler has withdrawn the group's list"))
    }

    /// Links the namespace of a container to its group's router, which the first one creates. Does nothing for `None`.
    pub(super) async fn join(&self, member: Option<&Member>) -> Result<(), IsolatorError> {
        let Some(member) = member else {
            return Ok(());
        };
        let joining = async {
            member.store()?;
            let router = Router::lock(&self.machine, &member.network).await?;
            // From here on, each new list reaches the router.
            self.state().add(member.clone());
            let list = self.list_of(member)?;
            router.add(member, &list).await?;
            // The next report tells the scheduler. Members on this machine are reached anyway.
            if let Err(error) = tunnel::apply(&router, &list).await {
                tracing::warn!(group = %member.network.group, "no tunnel: {error}");
            }
            drop(router);
            member.connect(&self.machine.tools, list.subnet).await
        };
        let joined = joining.await;
        joined.map_err(|error| not_joined(NETWORK, &error.to_string()))
    }

    /// Adds the group's names and its resolver to the files of a container that has joined.
    pub(super) fn give_names(&self, member: &Member) -> Result<(), IsolatorError> {
        let servers = member.use_resolver()?;
        router::write_client(
            &self.machine.router_folder(&member.network),
            member,
            &servers,
        )?;
        let state = self.state();
        let list = state.lists.get(&member.network);
        list.map_or(Ok(()), |it| member.write_hosts(&it))
    }

    /// Opens a member's loopback ports to this machine, which has the address `gateway` on the member's bridge.
    pub(super) async fn admit_machine(
        &self,
        member: &Member,
        gateway: Option<std::net::IpAddr>,
    ) -> Result<(), IsolatorError> {
        member.admit_machine(&self.machine.tools, gateway).await
    }

    /// Takes the container with this folder out of its group's network, if it is in one. The last removes the router.
    pub(super) async fn leave(&self, folder: &Path) -> Result<(), IsolatorError> {
        let Some(member) = Member::read(folder)? else {
            return Ok(());
        };
        let router = Router::lock(&self.machine, &member.network).await?;
        self.state().remove(&member);
        router.remove_client(&member)?;
        router.remove_if_unused().await
    }

    pub(super) fn load(&self) -> GroupLoad {
        let state = self.state();
        let (failed, silent_peers) = state.lists.faults(Instant::now());
        GroupLoad {
            lists: state.lists.len(),
            routers: state.members.len(),
            failed,
            silent_peers,
        }
    }
}

impl State {
    fn add(&mut self, member: Member) {
        let members = self.members.entry(member.network.clone()).or_default();
        members.insert(member.container.clone(), member);
    }

    fn remove(&mut self, member: &Member) {
        if let Some(members) = self.members.get_mut(&member.network) {
            members.remove(&member.container);
            if members.is_empty() {
                self.members.remove(&member.network);
            }
        }
    }
}
