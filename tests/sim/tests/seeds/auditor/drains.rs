//! Checks that agents that are out of service get no offers, and that a drain ends with an empty
//! agent. Only the ended tasks of batches may still wait for their acknowledgements.

use std::time::Duration;

use master_core::Snapshot;
use model::batch::Progress;
use model::task_state::TaskStateExt as _;

use super::{Findings, Invariant, Sight};

pub struct Drains;

/// Returns what keeps the cluster from being fully in service. The services still run, so a drain
/// only ends if its agent kills them.
pub fn unfinished(sight: &Sight<'_>, agents: usize) -> Option<String> {
    let Some(snapshot) = sight.snapshot else {
        return Some("there is no master".to_owned());
    };
    let registered = snapshot.agents.registered();
    if let Some(agent) = registered.values().find(|it| it.deactivation().is_some()) {
        return Some(format!(
            "{} is still {:?}",
            agent.id(),
            agent.deactivation()
        ));
    }
    let connected = registered.values().filter(|it| it.is_connected()).count();
    (connected < agents).then(|| format!("{connected} of {agents} agents are connected"))
}

impl Invariant for Drains {
    const NAME: &'static str = "drains";

    fn snapshot(&mut self, _: Duration, snapshot: &Snapshot, found: &mut Findings) {
        for (id, agent) in snapshot.agents.registered() {
            let Some(deactivation) = agent.deactivation() else {
                continue;
            };
            let offered = snapshot.offered_on(agent);
            if !offered.is_empty() {
                found.say(format!("{id} is deactivated, and offers {offered}"));
            }
            let is_drained = deactivation.drain.is_some() && !deactivation.is_draining();
            let mut left = agent.tasks().iter().filter(|(framework, task)| {
                let batch = snapshot
                    .frameworks
                    .get(framework)
                    .filter(|it| Progress::of(it.info()).is_some());
                batch
                    .and_then(|it| it.tasks().get(task))
                    .is_none_or(|it| !it.reported_state().is_terminal())
            });
            if is_drained && left.next().is_some() {
                found.say(format!("{id} is drained, and has tasks"));
            }
        }
    }
}
