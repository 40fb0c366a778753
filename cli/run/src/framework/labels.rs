//! The framework's labels, from which commands and pages learn its needs and its progress.

use std::time::Duration;

use actors::framework::needs_labels;
use messages::v1::scheduler::call::UpdateFramework;
use messages::v1::{FrameworkInfo, Labels};
use runtime::Context;
use tracing::info;

use super::Framework;
use crate::journal::State;

/// Minimum time between two updates of a batch's progress.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

impl State {
    pub(super) fn labels(&self) -> Labels {
        let needs = self.plan.command_needs();
        let mut all = needs_labels(needs.map(|needs| needs.text().to_owned()));
        all.labels.extend(self.plan.labels(&self.tasks));
        all
    }
}

impl Framework {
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
