//! Offers the settings of new clusters to one from an earlier release.

use setup::defaults::ALL;
use setup::protocol::Listing;

use super::{Finding, Level};

/// Returns a finding for each default that the cluster lacks.
pub(super) fn offers(listing: &Listing) -> Vec<Finding> {
    let missing = ALL.iter().filter(|it| !listing.defaults.contains(it.name));
    let findings = missing.map(|it| Finding {
        check: "defaults",
        level: Level::Warn,
        text: format!("New clusters have '{}'. {}", it.name, it.effect),
        advice: format!(
            "An administrator adopts it by `mesos defaults --adopt={}`.",
            it.name
        ),
    });
    findings.collect()
}
