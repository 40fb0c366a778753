//! All frameworks that the master knows.

mod caller;
mod capabilities;
mod framework;
mod metrics;
mod proto;
mod shares;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use model::ids::FrameworkId;
use runtime_core::{Pid, Time};

pub use capabilities::FrameworkCapabilities;
#[cfg(test)]
pub(crate) use framework::TASK_LOOKUPS;
pub(crate) use framework::description_bytes;
pub use framework::{Framework, FrameworkState};
pub use metrics::FrameworkMetrics;
pub(crate) use shares::{Client, Share, Shares};

use crate::bounded::Bounded;
use crate::connection::{Connection, StreamId};
use crate::registry::Registry;

/// The part of the frameworks' state that views can read. Cheap to clone.
#[derive(Debug, Clone)]
pub struct FrameworksView {
    registered: OrdMap<FrameworkId, Arc<Framework>>,
    completed: Bounded<FrameworkId, Arc<Framework>>,
}

impl FrameworksView {
    /// Returns the frameworks that are connected, may resubscribe, or are known from agents.
    pub const fn registered(&self) -> &OrdMap<FrameworkId, Arc<Framework>> {
        &self.registered
    }

    /// Returns frameworks that this master removed. Their number is limited.
    pub const fn completed(&self) -> &Bounded<FrameworkId, Arc<Framework>> {
        &self.completed
    }

    /// Returns the frameworks that `select` returns something for.
    pub(crate) fn filter_map(
        &self,
        select: impl Fn(&Arc<Framework>) -> Option<Arc<Framework>>,
    ) -> Self {
        let registered = self.registered.iter();
        let registered = registered.filter_map(|(id, it)| Some((id.clone(), select(it)?)));
        let mut completed = self.completed.clone();
        for framework in self.completed.values() {
            match select(framework) {
                Some(selected) => completed.insert(framework.id.clone(), selected),
                None => completed.remove(&framework.id),
            };
        }
        Self {
            registered: registered.collect(),
            completed,
        }
    }

    /// Returns a framework unless it is completed.
    pub fn get(&self, id: &FrameworkId) -> Option<&Arc<Framework>> {
        self.registered.get(id)
    }
}

/// All frameworks, including state that only the master needs.
#[derive(Debug)]
pub(crate) struct Frameworks {
    view: FrameworksView,
    by_pid: BTreeMap<Pid, FrameworkId>,
    by_stream: BTreeMap<StreamId, FrameworkId>,
    shares: Shares,
    /// All removed frameworks in the registry, with the time.
    removed: BTreeMap<FrameworkId, Time>,
    /// Disconnected frameworks in the registry, with the time. This master may not know them
    /// otherwise.
    disconnected: BTreeMap<FrameworkId, Time>,
}

impl Frameworks {
    pub(crate) fn new(max_completed: usize) -> Self {
        Self {
            view: FrameworksView {
                registered: OrdMap::new(),
                completed: Bounded::new(max_completed),
            },
            by_pid: BTreeMap::new(),
            by_stream: BTreeMap::new(),
            shares: Shares::default(),
            removed: BTreeMap::new(),
            disconnected: BTreeMap::new(),
        }
    }

    /// Restores the removed and disconnected frameworks of earlier masters.
    pub(crate) fn recover(&mut self, registry: &Registry) {
        self.removed = registry.removed_frameworks().clone();
        self.disconnected = registry.disconnected_frameworks().clone();
    }

    pub(crate) const fn view(&self) -> &FrameworksView {
        &self.view
    }

    pub(crate) fn get(&self, id: &FrameworkId) -> Option<&Arc<Framework>> {
        self.view.registered.get(id)
    }

    /// Returns a framework to change it. Copies it first if a snapshot still uses it.
    pub(crate) fn get_mut(&mut self, id: &FrameworkId) -> Option<&mut Framework> {
        self.view.registered.get_mut(id).map(Arc::make_mut)
    }

    pub(crate) const fn shares(&self) -> &Shares {
        &self.shares
    }

    /// Updates the share of a framework's client, after the framework has grown or shrunk.
    pub(crate) fn recount(&mut self, id: &FrameworkId) {
        if let Some(framework) = self.view.registered.get(id) {
            self.shares.set(id, framework.client, framework.bytes());
        }
    }

    pub(crate) fn by_pid(&self, pid: &Pid) -> Option<&Arc<Framework>> {
        self.by_pid.get(pid).and_then(|id| self.get(id))
    }

    pub(crate) fn by_stream(&self, stream: StreamId) -> Option<&Arc<Framework>> {
        self.by_stream.get(&stream).and_then(|id| self.get(id))
    }

    /// Returns the removed frameworks, with the time.
    pub(crate) const fn removed(&self) -> &BTreeMap<FrameworkId, Time> {
        &self.removed
    }

    /// Returns whether the framework was removed, by this or an earlier master.
    pub(crate) fn is_removed(&self, id: &FrameworkId) -> bool {
        self.removed.contains_key(id) || self.view.completed.contains(id)
    }

    /// Returns the disconnected frameworks that no agent or scheduler has reported since the
    /// election, with the time.
    pub(crate) fn missing(&self) -> impl Iterator<Item = (&FrameworkId, &Time)> {
        let disconnected = self.disconnected.iter();
        disconnected.filter(|(id, _)| !self.view.registered.contains_key(*id))
    }

    /// Returns the time since which the framework is disconnected, if the registry has it.
    pub(crate) fn disconnected_since(&self, id: &FrameworkId) -> Option<Time> {
        self.disconnected.get(id).copied()
    }

    /// Records that the registry has the framework as disconnected.
    pub(crate) fn set_disconnected(&mut self, id: &FrameworkId, since: Time) {
        self.disconnected.insert(id.clone(), since);
    }

    /// Records that the framework is no longer disconnected. Returns whether it was.
    pub(crate) fn clear_disconnected(&mut self, id: &FrameworkId) -> bool {
        self.disconnected.remove(id).is_some()
    }

    /// Forgets a removed or missing framework that was pruned from the registry.
    pub(crate) fn forget(&mut self, id: &FrameworkId) {
        self.removed.remove(id);
        // It may have returned in the meantime.
        if self.get(id).is_none() {
            self.disconnected.remove(id);
        }
    }

    pub(crate) fn insert(&mut self, framework: Framework) {
        self.index(framework.connection.as_ref(), &framework.id);
        self.shares
            .set(&framework.id, framework.client, framework.bytes());
        self.view
            .registered
            .insert(framework.id.clone(), Arc::new(framework));
    }

    /// Connects a framework. Returns its previous connection.
    pub(crate) fn connect(
        &mut self,
        id: &FrameworkId,
        connection: Connection,
        client: Client,
        now: Time,
    ) -> Option<Connection> {
        let framework = self.view.registered.get_mut(id).map(Arc::make_mut)?;
        let old = framework.connection.take();
        framework.connect(connection.clone(), now);
        framework.client = client;
        self.recount(id);
        self.unindex(old.as_ref(), id);
        self.index(Some(&connection), id);
        old
    }

    /// Records that the scheduler sent the framework's ID.
    pub(crate) fn hear_id(&mut self, id: &FrameworkId) {
        // Avoid `get_mut` if it was recorded before, because it may copy the framework.
        if self.get(id).is_some_and(|it| !it.has_said_id())
            && let Some(framework) = self.get_mut(id)
        {
            framework.hear_id();
        }
    }

    pub(crate) fn disconnect(&mut self, id: &FrameworkId) {
        if let Some(framework) = self.view.registered.get_mut(id).map(Arc::make_mut) {
            let stream = framework.connection.as_ref().and_then(Connection::stream);
            framework.disconnect();
            if let Some(stream) = stream {
                self.by_stream.remove(&stream);
            }
        }
    }

    pub(crate) fn remove(&mut self, id: &FrameworkId) -> Option<Arc<Framework>> {
        let framework = self.view.registered.remove(id)?;
        self.shares.remove(id);
        self.unindex(framework.connection.as_ref(), id);
        Some(framework)
    }

    /// Adds a framework to the removed ones, with its record.
    pub(crate) fn complete(&mut self, framework: Arc<Framework>, since: Time) {
        self.disconnected.remove(&framework.id);
        self.removed.insert(framework.id.clone(), since);
        self.view.completed.insert(framework.id.clone(), framework);
    }

    fn index(&mut self, connection: Option<&Connection>, id: &FrameworkId) {
        match connection {
            Some(Connection::Http(stream)) => {
                self.by_stream.insert(*stream, id.clone());
            }
            Some(Connection::Pid(pid)) => {
                self.by_pid.insert(pid.clone(), id.clone());
            }
            None => {}
        }
    }

    fn unindex(&mut self, connection: Option<&Connection>, id: &FrameworkId) {
        match connection {
            Some(Connection::Http(stream)) => {
                self.by_stream.remove(stream);
            }
            Some(Connection::Pid(pid)) if self.by_pid.get(pid) == Some(id) => {
                self.by_pid.remove(pid);
            }
            Some(Connection::Pid(_)) | None => {}
        }
    }
}
