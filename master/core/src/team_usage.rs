//! The master's part of the table of teams: their limits, and the use of their tasks.
//!
//! A limit is in the team's quota, or else it is a default share (`--team_shares`). Preemptible work has no default
//! limit, since it gives its room back.

use std::collections::{BTreeMap, BTreeSet};

use extensions::team_usage::{Item, TeamUsage, UsageTable};
use messages::v1::TaskInfo;
use model::acls::Action;
use model::claims::{PREEMPTIBLE_LABEL, has_label};
use model::{Quantities, Resources, Role, teams};

use crate::agents::AgentsView;
use crate::checks::LaunchError;
use crate::confinement::Confinement;
use crate::frameworks::{Framework, FrameworksView};
use crate::master::Master;
use crate::quotas::Quotas;
use crate::snapshot::Snapshot;

/// The default share of the cluster's CPUs, memory and disk space, if there are several teams.
const DEFAULT_FRACTION: f64 = 0.5;

/// The default shares of a scheduler's networks and ports: a tenth of each.
const DEFAULT_NETWORKS: f64 = 100.0;
const DEFAULT_PUBLISHED_PORTS: f64 = 200.0;

/// The items of unpreemptible work, each with its resource.
const UNPREEMPTIBLE: [(Item, &str); 3] = [
    (Item::UnpreemptibleCpus, "cpus"),
    (Item::UnpreemptibleMem, "mem"),
    (Item::Disk, "disk"),
];

/// The parts of a master or a snapshot that the table is made from.
struct Cluster<'a> {
    agents: &'a AgentsView,
    frameworks: &'a FrameworksView,
    quotas: &'a Quotas,
    has_shares: bool,
}

/// The resources of a team's tasks.
#[derive(Default)]
struct Sums {
    all: Quantities,
    /// Those of the scheduler, and of any other framework that is not confined.
    of_services: Quantities,
    /// Those of the confined frameworks that can't be preempted.
    unpreemptible: Quantities,
}

impl Cluster<'_> {
    /// Returns the roles of all teams. The scheduler subscribes to each.
    fn team_roles(&self) -> BTreeSet<&Role> {
        let roles = (self.frameworks.registered().values()).flat_map(|it| it.roles());
        (roles.filter(|it| teams::of_role(it.as_str()).is_some())).collect()
    }

    fn sums(&self, is_wanted: impl Fn(&Role) -> bool) -> BTreeMap<&Role, Sums> {
        let mut all = BTreeMap::<_, Sums>::new();
        for framework in self.frameworks.registered().values() {
            let is_confined = Confinement::of(framework.info()).is_some();
            for resource in framework.used().iter() {
                if let Some(role) = resource.allocation().filter(|it| is_wanted(it))
                    && let Some(amount) = resource.amount()
                {
                    let sums = all.entry(role).or_default();
                    sums.all.add_amount(resource.name(), amount);
                    if !is_confined {
                        sums.of_services.add_amount(resource.name(), amount);
                    }
                }
            }
            if let Some(role) = framework.roles().first()
                && is_confined
                && is_wanted(role)
            {
                let tasks = framework.tasks().values();
                for task in tasks.filter(|it| it.is_live() && !framework.may_lose(it)) {
                    all.entry(role).or_default().unpreemptible +=
                        &task.resources().scalar_quantities();
                }
            }
        }
        all
    }

    /// Returns the factor by which absent agents would add to the capacity, if they are of the average size. So an
    /// outage lowers no limit.
    fn absence_factor(&self) -> f64 {
        let absent = self.agents.recovered().len() + self.agents.unreachable().len();
        1.0 + absent as f64 / self.agents.registered().len().max(1) as f64
    }

    /// Returns the amounts of which a team gets a fraction, if there are any.
    fn shared_capacity(&self, team_count: usize) -> Option<Quantities> {
        let is_shared = self.has_shares && team_count > 1;
        let total = is_shared.then(|| self.agents.total().non_revocable().scalar_quantities());
        total.filter(|it| !it.is_empty())
    }

    /// Returns a team's row. Its unpreemptible work is without services, which the caller counts in its own way.
    fn usage(&self, role: &Role, sums: &Sums, capacity: Option<&Quantities>) -> TeamUsage {
        let mut usage = TeamUsage::default();
        (usage.has_shares, usage.agents) = (self.has_shares, self.agents.registered().len());
        let fraction = |name| {
            capacity.map(|it| DEFAULT_FRACTION * it.get(name).to_f64() * self.absence_factor())
        };
        let (all, unpreemptible) = (&sums.all, &sums.unpreemptible);
        for item in Item::ALL {
            let (used, default) = match item {
                Item::Cpus | Item::Mem => (Some(all.get(item.key())), None),
                Item::UnpreemptibleCpus => (Some(unpreemptible.get("cpus")), fraction("cpus")),
                Item::UnpreemptibleMem => (Some(unpreemptible.get("mem")), fraction("mem")),
                Item::Disk => (Some(unpreemptible.get("disk")), fraction("disk")),
                Item::Networks => (None, self.has_shares.then_some(DEFAULT_NETWORKS)),
                Item::PublishedPorts => (None, self.has_shares.then_some(DEFAULT_PUBLISHED_PORTS)),
            };
            let quota = self.quotas.get(role);
            let limit = quota.and_then(|it| Some(it.limits.get(item.key())?.to_f64()));
            usage[item].used = used.map_or(0.0, |it| it.to_f64());
            usage[item].limit = limit.or(default);
        }
        usage.stored.requests = usage[Item::Disk].used;
        usage
    }
}

impl Snapshot {
    /// Returns the rows of the teams whose quota a principal may see.
    pub fn team_usage(&self, principal: Option<&str>) -> UsageTable {
        let cluster = Cluster {
            agents: &self.agents,
            frameworks: &self.frameworks,
            quotas: &self.quotas,
            has_shares: self.team_shares,
        };
        let (mut roles, viewer) = (cluster.team_roles(), self.viewer(principal));
        let capacity = cluster.shared_capacity(roles.len());
        roles.retain(|it| viewer.may(Action::GetQuotas, it.as_str()));
        let mut sums = cluster.sums(|it| roles.contains(it));
        let rows = roles.iter().filter_map(|role| {
            let sums = sums.remove(role).unwrap_or_default();
            let usage = cluster.usage(role, &sums, capacity.as_ref());
            Some((teams::of_role(role.as_str())?.to_owned(), usage))
        });
        rows.collect()
    }
}

impl Master {
    /// Counts a confined framework's launch towards its team's unpreemptible work, or refuses it.
    /// `usage` keeps the sums for the further launches of the same call.
    pub(crate) fn charge_unpreemptible(
        &self,
        usage: &mut Option<Box<TeamUsage>>,
        (framework, role): (&Framework, &Role),
        tasks: &[TaskInfo],
    ) -> Result<(), LaunchError> {
        // A task of a group has an executor, and is never preempted.
        let is_preemptible = |it: &TaskInfo| {
            it.executor.is_none() && has_label(it.labels.as_ref(), PREEMPTIBLE_LABEL)
        };
        let Some(team) = teams::of_role(role.as_str()) else {
            return Ok(());
        };
        if tasks.iter().all(is_preemptible) || Confinement::of(framework.info()).is_none() {
            return Ok(());
        }
        let usage = usage.get_or_insert_with(|| Box::new(self.usage_with_services(role)));
        let mut needs = Quantities::new();
        for task in tasks {
            needs += &Resources::from_proto_lossy(&task.resources).scalar_quantities();
        }
        let needs = UNPREEMPTIBLE.map(|(item, name)| (item, needs.get(name).to_f64()));
        for (item, more) in needs.into_iter().filter(|it| it.1 > 0.0) {
            (usage.check(team, item, more)).map_err(LaunchError::OverLimit)?;
        }
        for (item, more) in needs {
            usage[item].used += more;
        }
        Ok(())
    }

    fn usage_with_services(&self, role: &Role) -> TeamUsage {
        let cluster = Cluster {
            agents: self.agents.view(),
            frameworks: self.frameworks.view(),
            quotas: &self.quotas,
            has_shares: self.config.team_shares,
        };
        let capacity = cluster.shared_capacity(cluster.team_roles().len());
        let mut usage = cluster.usage(role, &Sums::default(), capacity.as_ref());
        // Only a team with a limit pays for the visit of its tasks.
        if UNPREEMPTIBLE.iter().any(|it| usage[it.0].limit.is_some()) {
            let sums = (cluster.sums(|it| it == role).remove(role)).unwrap_or_default();
            for (item, name) in UNPREEMPTIBLE {
                usage[item].used = sums.unpreemptible.get(name).to_f64();
                if usage.counts_services(item) {
                    usage[item].used += sums.of_services.get(name).to_f64();
                }
            }
            usage.stored.requests = usage[Item::Disk].used;
        }
        usage
    }
}
