//! The framework's labels, from which commands and pages learn its needs and its progress.

use std::collections::BTreeSet;
use std::time::Duration;

use actors::framework::needs_labels;
use messages::v1::scheduler::call::UpdateFramework;
use messages::v1::{FrameworkInfo, Labels};
use runtime::Context;
use tracing::info;

use super::Framework;
use crate::Needs;
use crate::journal::State;
use crate::plan::Plan;

/// Minimum time between two updates of a batch's progress.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

impl<P: Plan> State<P> {
    pub(super) fn labels(&self) -> Labels {
        let needs: BTreeSet<_> = self.plan.needs().into_iter().map(Needs::text).collect();
        let mut all = needs_labels(needs.into_iter().map(str::to_owned));
        all.labels.extend(self.plan.labels(&self.tasks));
        all
    }
}

impl<P: Plan> Framework<P> {
    pub(super) fn publish_progress(&mut self, context: &mut Context<'_, Self>) {
        self.publish_labels();
        context.after(PROGRESS_INTERVAL, Self::publish_progress);
    }

    /// Sends the labels to the master, if they have changed.
    pub(super) fn publish_labels(&mut self) {
        let (info, labels) = (self.driver.framework_info(), Some(self.state.labels()));
        if info.labels == labels || !self.driver.is_subscribed() {
            return;
        }
        let suppressed = self.is_suppressed.then(|| self.role.to_string());
        let update = UpdateFramework {
            framework_info: FrameworkInfo {
                labels,
                ..info.clone()
            },
            suppressed_roles: suppressed.into_iter().collect(),
            ..UpdateFramework::default()
        };
        if let Err(error) = self.driver.update_framework(update) {
            info!(%error, "can't update the framework's labels now");
        }
    }
}
