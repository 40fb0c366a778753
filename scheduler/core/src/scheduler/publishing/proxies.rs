//! Runs a proxy on each agent while any port is published, and keeps their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use imbl::OrdMap;
use model::TaskId;

use crate::Timestamp;
use crate::placement::Room;
use crate::proxy::{self, Report};
use crate::scheduler::deploy::Edits;
use crate::scheduler::{Effect, Scheduler, Turn};
use crate::state::{Goal, Instance, Phase, Revision, Secret, Workload};

impl Scheduler {
    /// Defines the proxy for the first published port, removes it after the last, and tells it of changes.
    pub(in crate::scheduler) fn keep_proxies(&mut self, turn: &mut Turn<'_, '_>) {
        self.review_kept(turn.now);
        let name = proxy::name();
        let present = self.state.workload(&name).filter(|it| it.is_proxy());
        let is_current = present.map(|it| &it.spec().task).is_some_and(|task| {
            task.resources.cpus == self.config.proxy.cpus
                && task.user.as_deref() == self.proxy_user()
        });
        let is_needed = !self.publishing.owners.is_empty();
        let has_key = self.state.secrets.contains_key(&name);
        let is_outdated = match is_needed {
            true => !(is_current && has_key || self.is_proxy_name_taken()),
            // Unknown tasks may have ports.
            false => {
                present.is_some()
                    && self
                        .state
                        .restored
                        .as_ref()
                        .is_none_or(|it| it.tasks.is_empty())
            }
        };
        if is_outdated {
            self.define_proxy(is_needed, turn);
            self.plan_all(turn);
        }
        if std::mem::take(&mut self.publishing.has_changed) {
            let mut routing = self.publishing.routing.clone();
            routing.key = self.state.secrets.get(&name).map(|it| it.value.clone());
            turn.effects.push(Effect::Route(routing));
        }
    }

    /// Returns the user that the proxy should have. It keeps one that it has needed, since a change cuts connections.
    pub(in crate::scheduler) fn proxy_user(&self) -> Option<&str> {
        let config = &self.config.proxy;
        let user = config.user.as_deref()?;
        let present = self.state.workload(&proxy::name());
        let has_user = present.is_some_and(|it| it.spec().task.user.is_some());
        let has_low_port = self
            .publishing
            .owners
            .range(proxy::SYSTEM_PORTS)
            .next()
            .is_some();
        (!config.is_user_on_demand || has_user || has_low_port).then_some(user)
    }

    /// Takes the resources of a missing proxy out of its agent's offer while it waits for its next start. Otherwise
    /// another task might take them for good.
    pub(in crate::scheduler) fn keep_room_for_proxies(
        &self,
        rooms: &mut [Room],
        turn: &mut Turn<'_, '_>,
    ) {
        let is_delayed = |it: &&Workload| {
            it.is_proxy() && it.waiting.is_some() && !self.demands.contains_key(&it.name)
        };
        let Some(proxy) = self.state.workload(&proxy::name()).filter(is_delayed) else {
            return;
        };
        let served = BTreeSet::from_iter(proxy.tasks().map(|it| &it.agent.id));
        for room in rooms.iter_mut().filter(|it| !served.contains(&it.agent.id)) {
            // An offer that is too small has nothing to keep.
            let _ = room.take(&proxy.spec().task, &BTreeMap::new(), turn.env);
        }
    }

    /// Returns whether a user's workload or secret has the proxy's name.
    pub(super) fn is_proxy_name_taken(&self) -> bool {
        match self.state.workloads.get(&proxy::name()) {
            Some(workload) => !workload.is_proxy(),
            None => self.state.secrets.contains_key(&proxy::name()),
        }
    }

    fn define_proxy(&mut self, is_needed: bool, turn: &mut Turn<'_, '_>) {
        let version = turn.now.max(self.state.version + Duration::from_millis(1));
        if !is_needed {
            self.state.secrets.remove(&proxy::name());
        } else if !self.state.secrets.contains_key(&proxy::name()) {
            let key = format!("{}{}", turn.env.uuid().simple(), turn.env.uuid().simple());
            let (value, changed) = (key.into_bytes().into(), turn.now);
            (self.state.secrets).insert(proxy::name(), Secret { value, changed });
        }
        let next = is_needed.then(|| Revision {
            version,
            config: version,
            spec: proxy::spec(&self.config.proxy, self.proxy_user(), &self.state),
            author: None,
        });
        let edits = Edits {
            version,
            workloads: [(proxy::name(), next)].into(),
            ..Edits::default()
        };
        self.apply(edits, turn);
    }

    /// Updates the list of the proxies that run.
    pub(in crate::scheduler) fn list_proxies(&mut self, now: Timestamp) {
        let workload = self.state.workloads.get(&proxy::name());
        let Some(workload) = workload.filter(|it| it.is_proxy()).cloned() else {
            return;
        };
        let running = || workload.tasks().filter(|it| it.phase == Phase::Running);
        let address = |it: &Instance| Some((it.task_id.clone(), workload.address_of(it, 0)?));
        let proxies = OrdMap::from_iter(running().filter_map(address));
        let served = BTreeSet::from_iter(running().map(|it| &it.agent.host));
        // A first start is no fault.
        let is_short = workload.waiting.is_some() || workload.delay.is_some();
        let agents = self.agents.all_active().map(|it| &it.agent);
        let missing = agents
            .filter(|it| is_short && !self.drains.contains(&it.id))
            .find_map(|it| (!served.contains(&it.host)).then(|| it.host.clone()));
        let is_starting = (workload.tasks()).any(|it| it.is_starting() && it.goal == Goal::Run);

        let (index, unconfirmed) = (&mut self.publishing, &self.unconfirmed);
        let reports = &mut index.reports;
        self.has_news |= reports.set_running(running(), |it| unconfirmed.contains(it), now);
        self.has_news |= std::mem::replace(&mut reports.is_starting, is_starting) != is_starting;
        if (&proxies, &missing) != (&index.routing.proxies, &reports.missing) {
            (index.routing.proxies, reports.missing) = (proxies, missing);
            index.has_changed = true;
            let all = Vec::from_iter(index.owners.keys().copied());
            self.review_ports(&all);
        }
    }

    pub(in crate::scheduler) fn proxy_reported(
        &mut self,
        task: &TaskId,
        report: Option<Report>,
        now: Timestamp,
    ) {
        let Some((_, instance)) = self.find_task(task) else {
            return;
        };
        let index = &mut self.publishing;
        let all = index.owners.keys().copied();
        let changed = index.reports.record(&instance, report, all, now);
        if !changed.is_empty() && self.demands.keys().any(|it| index.used.contains_key(it)) {
            self.offers.revive();
        }
        self.review_ports(&changed);
        self.has_news = true;
    }

    /// Has the services behind these ports planned, and their users.
    fn review_ports(&mut self, ports: &[u16]) {
        let index = &self.publishing;
        for owner in ports.iter().filter_map(|it| index.owners.get(it)) {
            let users = index.users.get(owner).into_iter().flatten();
            self.unplanned.extend(users.chain([owner]).cloned());
        }
    }
}
