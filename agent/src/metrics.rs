//! The agent's metrics, which are read from the latest snapshot and the containerizer on request.

mod descriptions;

use std::sync::Arc;

use agent_core::views;
use containerizer::Containerizer;
use runtime::Node;

use crate::actor::SharedSnapshot;

/// Adds the agent's metrics to those of the node.
pub(crate) fn publish(
    published: &SharedSnapshot,
    containerizer: &Arc<dyn Containerizer>,
    node: &Node,
) {
    daemon::metrics::describe(node.metrics(), descriptions::DESCRIPTIONS);
    let (published, containerizer) = (Arc::clone(published), Arc::clone(containerizer));
    let clock = node.clone();
    node.metrics().pull_many(move || {
        let counters = containerizer.counters();
        let counted = [
            (
                "containerizer/mesos/container_destroy_errors",
                counters.destroy_errors,
            ),
            (
                "containerizer/fetcher/task_fetches_succeeded",
                counters.fetches_succeeded,
            ),
            (
                "containerizer/fetcher/task_fetches_failed",
                counters.fetches_failed,
            ),
            // Executors are no longer copied from a template. Dashboards may still ask for this.
            ("containerizer/mesos/template_failures", 0),
        ];
        views::metrics(&published.load(), clock.world().wall_time().into())
            .into_iter()
            .chain(counted.map(|(name, count)| (name.to_owned(), count as f64)))
            .collect()
    });
}
