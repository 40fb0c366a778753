//! The bound that a team's quota puts on the limits of its tasks. Quota itself counts only requests.
//!
//! It applies at each launch in the team's role, also to the scheduler's. So a definition keeps its limits as written,
//! and agents of any release hold a single task to the quota.

use messages::v1::{Label, TaskInfo};
use model::Role;
use model::teams::{self, MEMORY_QUOTA_LABEL};

use super::tasks::amount;
use crate::master::Master;

impl Master {
    /// Lowers the limits of a valid task to the quota of its team, and tells its agent the quota of memory.
    pub(crate) fn bound_limits(&self, task: &mut TaskInfo, role: &Role) {
        let Some(team) = teams::of_role(role.as_str()) else {
            return;
        };
        if let Some(labels) = &mut task.labels {
            labels.labels.retain(|it| it.key != MEMORY_QUOTA_LABEL);
        }
        let quota = self.quotas.get(role).filter(|_| !task.limits.is_empty());
        let Some(quota) = quota.filter(|_| self.config.acls.bounds_limits(team)) else {
            return;
        };
        for (name, most) in &quota.limits {
            let request = amount(&task.resources, name);
            let Some(limit) = task.limits.get_mut(name).filter(|it| it.value > request) else {
                continue;
            };
            let most = most.to_f64();
            limit.value = limit.value.min(most).max(request);
            if name == "mem" {
                task.labels.get_or_insert_default().labels.push(Label {
                    key: MEMORY_QUOTA_LABEL.to_owned(),
                    value: Some(most.to_string()),
                });
            }
        }
    }
}
