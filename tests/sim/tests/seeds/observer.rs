//! Receives all events of a simulation, records a trace and runs the auditor.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use master_core::allocator::messages::{Offers, RecoverResources, UpdateEarmarks};
use messages::internal::StatusUpdateAcknowledgementMessage;
use zookeeper::model::Ensemble;

use crate::auditor::{Auditor, Sight};
use crate::cases::Cases;
use crate::events::Event;
use crate::plan::Plan;
use crate::scheduler::Rules;
use crate::seams::Tap;
use runtime::Mail;

/// Behavior of the frameworks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Run jobs, with delays and omissions.
    Working,
    /// Run jobs without delays or omissions. There are no more faults, and the operator waits for
    /// drains to end and undoes all quota and maintenance.
    Restoring,
    /// Finish all jobs, and stop the services.
    Settling,
    /// Keep all offers, to check that all resources are offered.
    Probing,
}

/// The observer of a simulation. All participants share it.
#[derive(Clone)]
pub struct Observer(Arc<Mutex<Inner>>);

struct Inner {
    now: Duration,
    mode: Mode,
    hash: DefaultHasher,
    lines: u64,
    tells: bool,
    auditor: Auditor,
    /// The invariants of the scheduler, in a cluster that has one.
    rules: Option<Rules>,
    /// Number of faults and disruptions by kind.
    hardships: Hardships,
}

/// Number of faults and disruptions by kind.
pub type Hardships = BTreeMap<String, u64>;

impl Observer {
    /// Creates an observer. If `tells` is set, it prints all events.
    pub fn new(plan: &Plan, zookeeper: Ensemble, tells: bool) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            now: Duration::ZERO,
            mode: Mode::Working,
            // Its keys are constant, so equal traces have equal hashes in all processes.
            hash: DefaultHasher::new(),
            lines: 0,
            tells,
            auditor: Auditor::new(plan, zookeeper),
            rules: None,
            hardships: Hardships::new(),
        })))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the time since the start of the simulation.
    pub fn now(&self) -> Duration {
        turmoil::sim_elapsed().unwrap_or_else(|| self.inner().now)
    }

    /// Sets the current time between steps.
    pub fn advance(&self, now: Duration) {
        self.inner().now = now;
    }

    pub fn mode(&self) -> Mode {
        self.inner().mode
    }

    pub fn set_mode(&self, mode: Mode) {
        self.inner().mode = mode;
    }

    /// Records an event.
    pub fn note(&self, event: Event) {
        let now = self.now();
        self.inner().note(now, &event);
    }

    /// Checks the rules of a scheduler from now on.
    pub fn add_rules(&self, rules: Rules) {
        self.inner().rules = Some(rules);
    }

    /// Calls `read` with the rules of the scheduler.
    pub fn with_rules<T>(&self, read: impl FnOnce(&mut Rules) -> T) -> T {
        read(self.inner().rules.as_mut().expect("there is a scheduler"))
    }

    /// Records a message in transit.
    pub fn mail(&self, tap: &Tap, mail: &Mail<'_>, message: &dyn Any) {
        let now = self.now();
        let mut inner = self.inner();
        let Mail { from, to, name, .. } = mail;
        inner.lines += 1;
        (now, from, to, name).hash(&mut inner.hash);
        if inner.tells {
            let details = allocation_details(message).unwrap_or_default();
            println!("{:>8.3} {from} to {to}: {name}{details}", now.as_secs_f64());
        }
        if let Some(rules) = &inner.rules {
            // Only simulated frameworks tell the auditor what they acknowledge.
            if message.is::<StatusUpdateAcknowledgementMessage>() {
                return;
            }
            for event in rules.events_in(message) {
                inner.note(now, &event);
            }
        }
        inner.auditor.mail(now, tap, mail, message);
    }

    /// Checks the whole cluster between steps.
    pub fn look(&self, sight: &Sight<'_>) {
        let mut inner = self.inner();
        let now = inner.now;
        if let Some(line) = inner.auditor.look(now, sight) {
            inner.line(now, format_args!("{line}"));
        }
        let broken = inner.rules.as_mut().map(|it| it.look(now, sight));
        for (rule, text) in broken.into_iter().flatten() {
            inner.auditor.complain(now, rule, text);
        }
    }

    /// Returns a description of an update that was not delivered or acknowledged.
    pub fn unsettled(&self) -> Option<String> {
        self.inner().auditor.unsettled()
    }

    /// Returns the name of an invariant about reservations and volumes that does not hold yet, and
    /// the reason.
    pub fn unconverged(&self, sight: &Sight<'_>) -> Option<(&'static str, String)> {
        self.inner().auditor.unconverged(sight)
    }

    /// Returns a description of an offer on which the master and the frameworks disagree.
    pub fn disagreement(&self, sight: &Sight<'_>) -> Option<String> {
        self.inner().auditor.disagreement(sight)
    }

    /// Returns all violations so far.
    pub fn violations(&self) -> Vec<String> {
        self.inner().auditor.violations().to_vec()
    }

    /// Reports a violation that was found outside of the auditor.
    pub fn complain(&self, invariant: &str, text: String) {
        let mut inner = self.inner();
        let now = inner.now;
        inner.auditor.complain(now, invariant, text);
    }

    /// Returns the number of faults and disruptions by kind.
    pub fn hardships(&self) -> Hardships {
        self.inner().hardships.clone()
    }

    /// Returns the cases of the scheduler's rules, if there is a scheduler.
    pub fn cases(&self) -> Cases {
        let inner = self.inner();
        let cases = inner
            .rules
            .as_ref()
            .map(|it| it.truth.cases.borrow().clone());
        cases.unwrap_or_default()
    }

    /// Returns the hash of all events and the number of hashed lines.
    pub fn trace(&self) -> (u64, u64) {
        let inner = self.inner();
        (inner.hash.finish(), inner.lines)
    }
}

impl Inner {
    fn note(&mut self, now: Duration, event: &Event) {
        self.line(now, format_args!("{event:?}"));
        if let Some(kind) = event.hardship() {
            *self.hardships.entry(kind).or_default() += 1;
        }
        self.auditor.event(now, event);
        let broken = self.rules.as_mut().map(|it| it.event(now, event));
        for (rule, text) in broken.into_iter().flatten() {
            self.auditor.complain(now, rule, text);
        }
    }

    fn line(&mut self, now: Duration, text: fmt::Arguments<'_>) {
        self.lines += 1;
        now.hash(&mut self.hash);
        // Writing to a hasher cannot fail.
        let _ = Hashed(&mut self.hash).write_fmt(text);
        if self.tells {
            println!("{:>8.3} {text}", now.as_secs_f64());
        }
    }
}

/// Hashes formatted text without allocating it.
struct Hashed<'a>(&'a mut DefaultHasher);

impl fmt::Write for Hashed<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        Ok(())
    }
}

/// Says who gets, returns or holds what, if the message is one of the allocator's.
fn allocation_details(message: &dyn Any) -> Option<String> {
    if let Some(Offers { offers }) = message.downcast_ref() {
        let words = offers.iter().map(|offer| {
            let amounts = offer.resources.scalar_quantities();
            format!(
                " [{} gets {amounts} of {}]",
                offer.framework_id, offer.agent_id
            )
        });
        Some(words.collect())
    } else if let Some(UpdateEarmarks { agent_id, earmarks }) = message.downcast_ref() {
        let words = (earmarks.iter())
            .map(|earmark| format!(" [{} holds {}]", earmark.framework_id, earmark.amounts));
        Some(format!(" on {agent_id}{}", words.collect::<String>()))
    } else {
        let RecoverResources {
            framework_id,
            agent_id,
            resources,
            refuse,
        } = message.downcast_ref()?;
        let amounts = resources.scalar_quantities();
        Some(format!(
            " [{framework_id} returns {amounts} of {agent_id}, filter {refuse:?}]"
        ))
    }
}
