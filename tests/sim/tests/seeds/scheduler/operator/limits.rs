//! Plays a database that fills its team's disk space.

use std::time::Duration;

use tokio::time::sleep;

use super::{Operator, PAUSE};
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::plan::DATABASE;

/// A size above the team's limit.
const FULL_MEGABYTES: u64 = 300;

/// The growth in each second.
const GROWTH_MEGABYTES: u64 = 20;

/// Time for two measurements.
const REST: Duration = Duration::from_secs(20);

impl Operator {
    /// The rules allow no stop while the volume only exceeds the limit. Its growth counts as a request to stop.
    pub(super) async fn overfill(&mut self) -> Option<()> {
        let mut megabytes = FULL_MEGABYTES;
        self.site.set_volume_size(megabytes);
        sleep(REST).await;
        self.note(Fact::Asked(vec![(DATABASE, Change::Scale(0))]));
        let path = format!("/v1/workloads/{}", self.site.plan.name(DATABASE));
        loop {
            megabytes += GROWTH_MEGABYTES;
            self.site.set_volume_size(megabytes);
            sleep(PAUSE).await;
            let status = self.call("GET", path.clone()).await.unwrap_or_default();
            if status.to_string().contains("disk limit") {
                break;
            }
        }
        self.note_success("Overfill");
        self.site.set_volume_size(0);
        sleep(REST).await;
        self.scale(DATABASE, 1).await
    }
}
