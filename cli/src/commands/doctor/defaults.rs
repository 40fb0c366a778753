//! Offers the settings of new clusters to one from an earlier release.

use setup::api::operate;
use setup::defaults::ALL;
use setup::protocol::{Listing, Request};

use super::{Finding, Level};

/// Returns a finding for each default that the cluster lacks. Only its administrators and readers get any.
pub(super) async fn offers() -> Vec<Finding> {
    let Ok(listing) = operate::<Listing>(Request::List).await else {
        return Vec::new();
    };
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
