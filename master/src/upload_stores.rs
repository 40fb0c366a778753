//! Tells agents where uploads are stored. Schedulers register that in a label of their framework.

use master_core::Snapshot;
use model::acls::TEAM_PREFIX;
use uploads::{STORES_LABEL, Stores};

/// Maximum number of addresses of one framework, and of all.
const MAX_FRAMEWORK_STORES: usize = 9;
const MAX_STORES: usize = 100;

/// Returns the registered stores. A team's framework has none, or it would learn what other teams fetch.
pub(crate) fn find(snapshot: &Snapshot) -> Stores {
    let mut stores = Vec::new();
    for framework in snapshot.frameworks.registered().values() {
        let is_of_team = framework
            .roles()
            .iter()
            .all(|it| it.as_str().starts_with(TEAM_PREFIX));
        let mut labels = framework.info().labels.iter().flat_map(|it| &it.labels);
        if !is_of_team && let Some(label) = labels.find(|it| it.key == STORES_LABEL) {
            let addresses = label.value().split(',').take(MAX_FRAMEWORK_STORES);
            stores.extend(addresses.flat_map(str::parse::<std::net::SocketAddr>));
        }
    }
    stores.truncate(MAX_STORES);
    Stores(stores)
}
