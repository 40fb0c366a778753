//! The bound that a team's quota puts on the limits of its tasks. Quota itself counts only requests.
//!
//! It applies at each launch of a confined framework, and to the tasks for which the scheduler asks. So a definition keeps
//! its limits as written, and agents of any release hold a single task to the quota.

use messages::v1::{Label, TaskInfo};
use model::Role;
use model::ids::FrameworkId;
use model::teams::{self, BOUNDED_LABEL, MEMORY_QUOTA_LABEL};

use super::Confinement;
use super::tasks::amount;
use crate::master::Master;

impl Master {
    /// Lowers the limits of a valid task to the quota of its team, and tells its agent the quota of memory.
    pub(crate) fn bound_limits(&self, task: &mut TaskInfo, framework: &FrameworkId, role: &Role) {
        let Some(team) = teams::of_role(role.as_str()) else {
            return;
        };
        let framework = self.frameworks.get(framework);
        let is_bounded = teams::is_bounded(task.labels.as_ref())
            || framework.is_some_and(|it| Confinement::of(it.info()).is_some());
        let quota = self.quotas.get(role);
        let quota = quota.filter(|_| self.config.acls.bounds_limits(team));
        let memory = quota.and_then(|it| it.limits.get("mem"));
        let labels = &mut task.labels.get_or_insert_default().labels;
        labels.retain(|it| it.key != MEMORY_QUOTA_LABEL && it.key != BOUNDED_LABEL);
        labels.push(Label {
            key: MEMORY_QUOTA_LABEL.to_owned(),
            value: Some(memory.map_or(f64::INFINITY, |it| it.to_f64()).to_string()),
        });
        let Some(quota) = quota.filter(|_| is_bounded) else {
            return;
        };
        for (name, most) in &quota.limits {
            let request = amount(&task.resources, name);
            let Some(limit) = task.limits.get_mut(name).filter(|it| it.value > request) else {
                continue;
            };
            limit.value = limit.value.min(most.to_f64()).max(request);
            if name == "mem" {
                teams::mark_bounded(&mut task.labels);
            }
        }
    }
}
