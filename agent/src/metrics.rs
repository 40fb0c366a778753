//! The agent's metrics, which are read from the latest snapshot and the containerizer on request.

mod descriptions;
pub(crate) mod fetcher_cache;

use std::sync::Arc;

use agent_core::views;
use containerizer::{Containerizer, Provisioner};
use runtime::Node;

use crate::actor::SharedSnapshot;

/// The start of the keys for images.
const PROVISIONER: &str = "containerizer/mesos/provisioner";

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
        let images = containerizer.provisioner().map(Provisioner::counters);
        let images = images.unwrap_or_default();
        let of_images = [
            ("docker_store/pulls_active", images.store.pulls_active),
            ("docker_store/pulls_succeeded", images.store.pulls_succeeded),
            ("docker_store/pulls_failed", images.store.pulls_failed),
            ("docker_store/layers_pruned", images.store.layers_pruned),
            ("remove_container_errors", images.remove_errors),
            ("lasting_files", images.lasting_files),
        ];
        let of_images =
            of_images.map(|(name, count)| (format!("{PROVISIONER}/{name}"), count as f64));
        let networks = containerizer.network_load();
        let counted = [
            (
                "containerizer/mesos/cni/forwarding_off",
                u64::from(networks.lacks_forwarding),
            ),
            (
                "containerizer/mesos/cni/bridge_programs_missing",
                u64::from(networks.lacks_bridge_programs),
            ),
            (
                "containerizer/mesos/cni/plugins_active",
                networks.plugins_active as u64,
            ),
            (
                "containerizer/mesos/cni/containers_stuck",
                networks.containers_stuck as u64,
            ),
            (
                "containerizer/mesos/cni/rules_restored",
                networks.rules_restored,
            ),
            (
                "containerizer/mesos/cni/rule_restore_errors",
                networks.rule_restore_errors,
            ),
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
        ];
        views::metrics(&published.load(), clock.world().wall_time().into())
            .into_iter()
            .chain(counted.map(|(name, count)| (name.to_owned(), count as f64)))
            .chain(of_images)
            .collect()
    });
}
