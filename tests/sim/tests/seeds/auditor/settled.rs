//! Checks that the cluster recovers after the last fault: all agents and frameworks are connected,
//! all jobs done and all resources available.

use super::Sight;

/// Returns the reason why the cluster is not at rest, or `None` if it is.
pub fn unsettled(sight: &Sight<'_>, agents: usize) -> Option<String> {
    let Some(snapshot) = sight.snapshot else {
        return Some("there is no master".to_owned());
    };
    for (number, ledger) in sight.ledgers.iter().enumerate() {
        let pages = ledger.pages();
        if !pages.is_settled() {
            return Some(format!("framework {number} {}", pages.rest()));
        }
        let framework = pages.id.as_ref().and_then(|id| snapshot.frameworks.get(id));
        let Some(framework) = framework.filter(|framework| framework.is_active()) else {
            return Some(format!("framework {number} ({:?}) is not active", pages.id));
        };
        if let Some(task) = framework.tasks().values().next() {
            return Some(format!(
                "the master still knows {} {}, unacknowledged {:?}",
                task.id(),
                task.state().as_str_name(),
                task.unacknowledged(),
            ));
        }
        if let Some(executor) = framework.executors().values().next() {
            return Some(format!("the master still knows executor {}", executor.id()));
        }
    }
    let active = snapshot.agents.registered().values();
    let active = active.filter(|agent| agent.is_active()).count();
    if active != agents {
        return Some(format!("{active} of {agents} agents are active"));
    }
    let here = snapshot.agents.registered().len();
    if here != agents {
        return Some(format!("{here} agents are registered, there are {agents}"));
    }
    if !snapshot.quotas.is_empty() || !snapshot.maintenance.machines().is_empty() {
        return Some("the operator has not removed all quotas and schedules".to_owned());
    }
    let containers = (sight.containers)();
    (containers > 0).then(|| format!("{containers} containers run, and nobody knows of them"))
}

/// Returns a description of resources that are not offered, although nothing is running and the
/// frameworks keep all offers.
pub fn withheld(sight: &Sight<'_>) -> Option<String> {
    let Some(snapshot) = sight.snapshot else {
        return Some("there is no master".to_owned());
    };
    snapshot.agents.registered().values().find_map(|agent| {
        let mut offered = snapshot.offered_on(agent);
        offered.unallocate();
        // A shared volume may be offered to several frameworks.
        let is_offered =
            offered.contains(agent.total()) && offered.non_shared() == agent.total().non_shared();
        (!is_offered).then(|| {
            format!(
                "agent {} has {}, of which {offered} are offered",
                agent.id(),
                agent.total()
            )
        })
    })
}
