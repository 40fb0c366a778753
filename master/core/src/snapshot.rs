//! Snapshots of the master's state.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use messages::v1;
use messages::v1::TaskState;
use messages::v1::machine_info::Mode;
use model::acls::Acls;
use model::{Resources, Role};
use runtime_core::Time;

use crate::agents::{Agent, AgentsView};
use crate::confinement::TaskLogins;
use crate::frameworks::{Framework, FrameworksView};
use crate::inverse_offers::InverseOffers;
use crate::maintenance::Maintenance;
use crate::metrics::Metrics;
use crate::offers::{Offer, OffersView};
use crate::operations::Operations;
use crate::quotas::Quotas;
use crate::visibility::without_roles;

/// The whole state at one moment. Immutable, and cheap to clone and to send to other threads,
/// because snapshots share unchanged data.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// This master's ID, address, version and capabilities.
    pub info: Arc<v1::MasterInfo>,
    /// Start time of the process.
    pub started: Time,
    /// Time of the election. `None` until the registry is recovered. Most endpoints respond with
    /// 503 until then.
    pub elected: Option<Time>,
    /// All agents.
    pub agents: AgentsView,
    /// All frameworks, with their tasks and executors.
    pub frameworks: FrameworksView,
    /// All outstanding offers.
    pub offers: OffersView,
    /// Inverse offers, and the responses of frameworks.
    pub inverse_offers: InverseOffers,
    /// Operations that are unfinished or unacknowledged.
    pub operations: Operations,
    /// The maintenance schedule.
    pub maintenance: Arc<Maintenance>,
    /// Quotas of roles.
    pub quotas: Quotas,
    /// Weights of roles. The default is 1.
    pub weights: OrdMap<Role, f64>,
    /// `--roles`, if given.
    pub allowed_roles: Option<Arc<BTreeSet<Role>>>,
    /// Roles that [`Self::visible_to`] has left out.
    pub(crate) hidden_roles: BTreeSet<Role>,
    /// Which principals may do what.
    pub acls: Arc<Acls>,
    /// `--team_frameworks`.
    pub(crate) team_frameworks: bool,
    /// `--team_shares`.
    pub(crate) team_shares: bool,
    pub(crate) task_logins: TaskLogins,
    /// Number of operators' event streams.
    pub operator_streams: usize,
    /// Number of operators' changes that wait for an earlier one to be stored.
    pub waiting_changes: usize,
    /// Number of all frameworks' claims.
    pub open_claims: usize,
    /// Approximate memory of the frameworks that are not completed.
    pub(crate) framework_bytes: usize,
    /// Approximate memory of the parts of reported tasks that are kept for later reports.
    pub(crate) interned_bytes: usize,
    /// Counters.
    pub metrics: Arc<Metrics>,
    /// Whether [`Self::metrics`] includes the metrics of each framework.
    pub publish_per_framework_metrics: bool,
}

/// Approximate cost of looking up an agent, relative to visiting one while iterating.
const LOOKUP_COST: usize = 8;

impl Snapshot {
    /// Returns all resources that a framework's live tasks and executors use, including ports and
    /// other ranges.
    pub fn used_by(&self, framework: &Framework) -> Resources {
        if framework.uses_amounts_only() {
            return framework.used().clone();
        }
        let id = framework.id();
        let (all, presence) = (self.agents.registered(), framework.presence());
        if presence.len() > all.len() / LOOKUP_COST {
            return all
                .values()
                .filter_map(|agent| agent.used().get(id))
                .map(|it| &**it)
                .sum();
        }
        let agents = presence.keys().filter_map(|id| self.agents.get(id));
        agents
            .filter_map(|agent| agent.used().get(id))
            .map(|it| &**it)
            .sum()
    }

    /// Returns all resources in a framework's outstanding offers.
    pub fn offered_to(&self, framework: &Framework) -> Resources {
        let offers = self.offers_to(framework);
        offers.map(Offer::resources).sum()
    }

    /// Returns a framework's outstanding offers.
    pub fn offers_to(&self, framework: &Framework) -> impl Iterator<Item = &Offer> {
        let offers = self.offers.to_framework(framework.id());
        offers.filter(|it| !self.hidden_roles.contains(&it.role))
    }

    /// Returns the resources in an agent's outstanding offers.
    pub fn offered_on(&self, agent: &Agent) -> Resources {
        let offered = self.offers.on_agent(agent.id()).map(Offer::resources);
        without_roles(&offered.sum(), &self.hidden_roles)
    }

    /// Returns all frameworks. Completed ones come last.
    pub fn all_frameworks(&self) -> impl Iterator<Item = &Framework> {
        let registered = self.frameworks.registered().values();
        registered
            .chain(self.frameworks.completed().values())
            .map(AsRef::as_ref)
    }

    /// Returns the metrics with the prefix `master/`, without that prefix: counters, and gauges
    /// computed from the state at `now`. Iterates over frameworks and agents, but not over tasks.
    pub fn metrics(&self, now: Time) -> Vec<(String, f64)> {
        let mut out: Vec<(String, f64)> = self
            .metrics
            .counters()
            .map(|(key, count)| (key.to_owned(), count as f64))
            .collect();
        for ((state, source, reason), count) in &self.metrics.task_states {
            let key = format!(
                "{}/{}/{}",
                state.as_str_name().to_lowercase(),
                source.as_str_name().to_lowercase(),
                reason.as_str_name().to_lowercase()
            );
            out.push((key, *count as f64));
        }
        let mut gauge = |key: &str, value: f64| out.push((key.to_owned(), value));
        gauge("uptime_secs", now.since(self.started).as_secs_f64());
        gauge("elected", f64::from(u8::from(self.elected.is_some())));
        gauge("outstanding_offers", self.offers.len() as f64);
        gauge(
            "operator_event_stream_subscribers",
            self.operator_streams as f64,
        );
        self.agent_gauges(&mut gauge);
        self.operator_gauges(&mut gauge);
        self.metrics.write_operations(&mut gauge);
        self.framework_gauges(&mut gauge);
        self.resource_gauges(&mut gauge);
        if self.publish_per_framework_metrics {
            for framework in self.frameworks.registered().values() {
                framework.write_metrics(|key, count| out.push((key, count as f64)));
            }
        }
        out
    }

    fn agent_gauges(&self, gauge: &mut impl FnMut(&str, f64)) {
        let agents = self.agents.registered().len();
        let connected = self.agents.connected();
        gauge("slaves_connected", connected as f64);
        gauge("slaves_disconnected", (agents - connected) as f64);
        let active = self.agents.active();
        gauge("slaves_active", active as f64);
        gauge("slaves_inactive", (agents - active) as f64);
        gauge("interned_bytes", self.interned_bytes as f64);
        gauge("slaves_unreachable", self.agents.unreachable().len() as f64);
    }

    /// Writes the sizes of what operators have set up. Apache Mesos has no such metrics.
    fn operator_gauges(&self, gauge: &mut impl FnMut(&str, f64)) {
        let (deactivated, machines) = (self.agents.deactivated(), self.maintenance.machines());
        let draining = deactivated.values().filter(|it| it.is_draining());
        let down = machines.values().filter(|it| it.mode() == Mode::Down);
        for (key, count) in [
            ("slaves_deactivated", deactivated.len()),
            ("slaves_draining", draining.count()),
            ("machines_scheduled", machines.len()),
            ("machines_down", down.count()),
            (
                "outstanding_inverse_offers",
                self.inverse_offers.outstanding().len(),
            ),
            ("outstanding_operations", self.operations.all().count()),
            ("roles_with_quota", self.quotas.len()),
            ("claims", self.open_claims),
            ("task_logins", self.task_logins.len()),
            ("roles_with_weight", self.weights.len()),
            ("waiting_operator_changes", self.waiting_changes),
        ] {
            gauge(key, count as f64);
        }
    }

    fn framework_gauges(&self, gauge: &mut impl FnMut(&str, f64)) {
        let all = self.frameworks.registered();
        let connected = all.values().filter(|it| it.is_connected()).count();
        let active = all.values().filter(|it| it.is_active()).count();
        gauge("frameworks_connected", connected as f64);
        gauge("frameworks_disconnected", (all.len() - connected) as f64);
        gauge("framework_bytes", self.framework_bytes as f64);
        gauge("frameworks_active", active as f64);
        gauge("frameworks_inactive", (all.len() - active) as f64);
        for (key, state) in [
            ("tasks_staging", TaskState::TaskStaging),
            ("tasks_starting", TaskState::TaskStarting),
            ("tasks_running", TaskState::TaskRunning),
            ("tasks_killing", TaskState::TaskKilling),
        ] {
            let count: u64 = all
                .values()
                .map(|it| u64::from(it.task_counts().get(state)))
                .sum();
            gauge(key, count as f64);
        }
        let unreachable: usize = all.values().map(|it| it.unreachable_tasks().len()).sum();
        gauge("tasks_unreachable", unreachable as f64);
    }

    fn resource_gauges(&self, gauge: &mut impl FnMut(&str, f64)) {
        let total = self.agents.total();
        let mut used = Resources::default();
        for framework in self.frameworks.registered().values() {
            used += framework.used();
        }
        for (infix, total, used) in [
            ("", total.non_revocable(), used.non_revocable()),
            ("revocable_", total.revocable(), used.revocable()),
        ] {
            for name in ["cpus", "gpus", "mem", "disk"] {
                let total = total.scalar(name).to_f64();
                let used = used.scalar(name).to_f64();
                let percent = if total > 0.0 { used / total } else { 0.0 };
                gauge(&format!("{name}_{infix}total"), total);
                gauge(&format!("{name}_{infix}used"), used);
                gauge(&format!("{name}_{infix}percent"), percent);
            }
        }
    }
}
