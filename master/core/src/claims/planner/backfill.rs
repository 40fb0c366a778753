//! Lets short tasks borrow the room that a large one has collected, if they end before it could start anyway.
//!
//! As in Slurm's backfill, that start follows from the time limits of the tasks in its way.

use std::time::Duration;

use model::Quantities;
use model::claims::may_backfill;
use runtime_core::Time;

use super::{Planner, Request};
use crate::agents::Agent;
use crate::claims::holds::{Precedence, Timing};

impl Planner<'_> {
    /// Returns the sum of the holds that stay ahead of a claim, if it may borrow the room of all others on an agent.
    pub(super) fn ahead_of_backfill(
        &self,
        request: &Request<'_>,
        agent: &Agent,
    ) -> Option<Quantities> {
        let claim = request.claim;
        let seconds = claim.max_seconds.filter(|_| !claim.urgent)?;
        let ends_by = |time: Time| {
            may_backfill(
                Duration::from_secs(seconds.into()),
                time.since(self.survey.now),
            )
        };
        let (mut ahead, mut borrows) = (Quantities::new(), false);
        let holds = self.master.holds.on(agent.id()).iter();
        for hold in holds.filter(|hold| hold.earmark.binds(self.framework.id())) {
            match hold.timing() {
                _ if hold.rank().0 <= Precedence::Backfill => ahead += &hold.earmark.amounts,
                Timing::StartsBy(time) if ends_by(time) => borrows = true,
                _ => return None,
            }
        }
        borrows.then_some(ahead)
    }
}
