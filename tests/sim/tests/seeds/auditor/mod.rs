//! The auditor, which checks invariants of the cluster. Each invariant has its own file.

mod acknowledgements;
mod agreement;
pub mod drains;
mod epochs;
mod filters;
mod gone;
mod guarantees;
mod lost;
mod machines;
mod mailboxes;
mod masters;
mod obedience;
mod offers;
mod operations;
mod panics;
mod peers;
mod quota;
mod registrations;
mod registry;
mod removed;
mod resources;
pub mod settled;
mod tasks;
mod unreachable;
mod updates;
mod volumes;

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use master_core::Snapshot;
use runtime::{Mail, Node};
use zookeeper::model::Ensemble;

use crate::checkpoints::Disk;
use crate::events::Event;
use crate::ledger::Ledger;
use crate::plan::Plan;
use crate::seams::Tap;

/// State of the cluster between two steps of the simulation.
pub struct Sight<'a> {
    /// State of the master that was elected last, or `None` while it is down.
    pub snapshot: Option<&'a Arc<Snapshot>>,
    /// Nodes that are running.
    pub nodes: &'a [(String, Node)],
    /// Data of the frameworks.
    pub ledgers: &'a [Ledger],
    /// Whether that master can't receive messages from each agent.
    pub away: &'a [bool],
    /// The checkpoints of each agent.
    pub checkpoints: &'a [Disk],
    /// Returns the number of running containers.
    pub containers: &'a dyn Fn() -> usize,
}

/// A condition that must always hold.
trait Invariant {
    const NAME: &'static str;

    /// Checks an event.
    fn event(&mut self, _at: Duration, _event: &Event, _found: &mut Findings) {}

    /// Checks a message in transit.
    fn mail(
        &mut self,
        _at: Duration,
        _tap: &Tap,
        _mail: &Mail<'_>,
        _message: &dyn Any,
        _found: &mut Findings,
    ) {
    }

    /// Checks the master's state after each change.
    fn snapshot(&mut self, _at: Duration, _snapshot: &Snapshot, _found: &mut Findings) {}

    /// Checks the state of the whole cluster.
    fn look(&mut self, _at: Duration, _sight: &Sight<'_>, _found: &mut Findings) {}
}

/// Violations found by an invariant.
#[derive(Default)]
pub struct Findings(Vec<String>);

impl Findings {
    fn say(&mut self, text: String) {
        self.0.push(text);
    }
}

/// Checks all invariants.
pub struct Auditor {
    resources: resources::Resources,
    offers: offers::Offers,
    updates: updates::Updates,
    tasks: tasks::Tasks,
    filters: filters::Filters,
    mailboxes: mailboxes::Mailboxes,
    peers: peers::Peers,
    panics: panics::Panics,
    acknowledgements: acknowledgements::Acknowledgements,
    machines: machines::Machines,
    gone: gone::Gone,
    lost: lost::Lost,
    masters: masters::Masters,
    obedience: obedience::Obedience,
    epochs: epochs::Epochs,
    removed: removed::Removed,
    registry: registry::Registry,
    unreachable: unreachable::Unreachable,
    operations: operations::Operations,
    volumes: volumes::Volumes,
    quota: quota::Quota,
    guarantees: guarantees::Guarantees,
    registrations: registrations::Registrations,
    drains: drains::Drains,
    last: Option<Arc<Snapshot>>,
    violations: Vec<String>,
}

macro_rules! each {
    ($auditor:ident, $at:ident, |$invariant:ident, $found:ident| $ask:expr) => {
        each!(@ $auditor, $at, $invariant, $found, $ask,
            resources, offers, updates, tasks, filters, mailboxes, peers, panics,
            acknowledgements, gone, lost, machines, masters, obedience, epochs,
            registry, removed, unreachable, operations, volumes, quota, drains,
            guarantees, registrations);
    };
    (@ $auditor:ident, $at:ident, $invariant:ident, $found:ident, $ask:expr, $($field:ident),+) => {$(
        {
            let mut findings = Findings::default();
            {
                let $invariant = &mut $auditor.$field;
                let $found = &mut findings;
                $ask;
            }
            for text in findings.0 {
                let name = name_of(&$auditor.$field);
                $auditor.complain($at, name, text);
            }
        }
    )+};
}

fn name_of<I: Invariant>(_: &I) -> &'static str {
    I::NAME
}

impl Auditor {
    pub fn new(plan: &Plan, zookeeper: Ensemble) -> Self {
        Self {
            resources: resources::Resources,
            offers: offers::Offers::default(),
            updates: updates::Updates::new(plan),
            tasks: tasks::Tasks::default(),
            filters: filters::Filters::default(),
            mailboxes: mailboxes::Mailboxes,
            peers: peers::Peers::default(),
            panics: panics::Panics,
            acknowledgements: acknowledgements::Acknowledgements::default(),
            gone: gone::Gone::default(),
            lost: lost::Lost::default(),
            machines: machines::Machines::new(plan),
            masters: masters::Masters::default(),
            obedience: obedience::Obedience::default(),
            removed: removed::Removed::default(),
            epochs: epochs::Epochs::new(zookeeper.clone()),
            registry: registry::Registry::new(zookeeper),
            unreachable: unreachable::Unreachable::new(plan),
            operations: operations::Operations::default(),
            volumes: volumes::Volumes::default(),
            quota: quota::Quota::default(),
            guarantees: guarantees::Guarantees::default(),
            registrations: registrations::Registrations::default(),
            drains: drains::Drains,
            last: None,
            violations: Vec::new(),
        }
    }

    pub fn event(&mut self, at: Duration, event: &Event) {
        each!(self, at, |invariant, found| invariant
            .event(at, event, found));
    }

    pub fn mail(&mut self, at: Duration, tap: &Tap, mail: &Mail<'_>, message: &dyn Any) {
        each!(self, at, |invariant, found| invariant
            .mail(at, tap, mail, message, found));
    }

    /// Checks the cluster. Returns a line for the trace if the master's state has changed.
    pub fn look(&mut self, at: Duration, sight: &Sight<'_>) -> Option<String> {
        each!(self, at, |invariant, found| invariant
            .look(at, sight, found));
        let snapshot = sight.snapshot?;
        let is_new = self
            .last
            .as_ref()
            .is_none_or(|last| !Arc::ptr_eq(last, snapshot));
        if !is_new {
            return None;
        }
        self.last = Some(Arc::clone(snapshot));
        each!(self, at, |invariant, found| invariant
            .snapshot(at, snapshot, found));
        Some(digest(snapshot))
    }

    /// Returns a description of an update that was not delivered or acknowledged.
    pub fn unsettled(&self) -> Option<String> {
        self.updates.unsettled().or_else(|| self.lost.unsettled())
    }

    /// Returns the name of an invariant about reservations and volumes that does not hold yet, and
    /// the reason.
    pub fn unconverged(&self, sight: &Sight<'_>) -> Option<(&'static str, String)> {
        let snapshot = sight.snapshot?;
        let named = |name, why: Option<String>| why.map(|why| (name, why));
        named("operations", self.operations.unsettled(snapshot))
            .or_else(|| named("agreement", agreement::difference(sight)))
            .or_else(|| named("volumes", self.volumes.unsettled(snapshot)))
    }

    /// Returns a description of an offer on which the master and the frameworks disagree.
    pub fn disagreement(&self, sight: &Sight<'_>) -> Option<String> {
        self.offers.disagreement(sight.snapshot?)
    }

    pub fn complain(&mut self, at: Duration, invariant: &str, text: String) {
        let at = at.as_secs_f64();
        self.violations
            .push(format!("{invariant} at {at:.3}: {text}"));
    }

    pub fn violations(&self) -> &[String] {
        &self.violations
    }
}

/// Summarizes the master's state in one line.
fn digest(snapshot: &Snapshot) -> String {
    let agents = snapshot.agents.registered();
    let connected = agents.values().filter(|agent| agent.is_connected()).count();
    let frameworks = snapshot.frameworks.registered();
    let tasks: Vec<_> = frameworks
        .values()
        .flat_map(|framework| framework.tasks().values())
        .map(|task| format!("{} {}", task.id(), task.state().as_str_name()))
        .collect();
    format!(
        "master: {connected}/{} agents, {} frameworks, {} offers, {tasks:?}",
        agents.len(),
        frameworks.len(),
        snapshot.offers.len(),
    )
}
