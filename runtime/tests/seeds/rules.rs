//! The rules, one for each promise. Each case that a rule looks at is either judged or excused for a named reason.

mod links;
mod notes;
mod requests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::history::{History, Incident, SentNote};
use crate::plan::{Fault, Kind, Loss, Machine, Plan};

/// The stated time within which a link to a dead machine ends.
const LINK_END_TIME: Duration = Duration::from_secs(60);
/// The stated time if only the way to that machine is cut, so that the linker still hears it for a while.
const HALF_CUT_END_TIME: Duration = Duration::from_secs(90);
/// The stated loss of packets that ends no link.
const SURVIVED_OUTAGE: Duration = Duration::from_secs(15);
/// Time for a few segments to arrive, one after the other.
const TRANSIT_TIME: Duration = Duration::from_secs(2);
/// The stated size of an event in a mailbox.
const EVENT_BYTES: usize = 400;
/// A delay that no actor may notice. It is well below the time for connecting.
const HARMLESS_DELAY: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Messages between two actors arrive in order, and at most once.
    Order,
    /// A response keeps its place among the responder's other messages, and comes before the responder's exit.
    ResponseOrder,
    /// A link ends before a message arrives behind a gap in those of the linker.
    NoGapFromLinker,
    /// The same holds for the messages to the linker.
    NoGapToLinker,
    /// A link to a machine that is dead or cut off, or to an ended actor, ends in time.
    LinkEnds,
    /// A link ends only if something is wrong.
    LinkStands,
    /// A standing link outlasts a short loss of packets.
    LinkSurvives,
    /// No response or exit waits for room in another actor's mailbox.
    NoWaitBehindMailbox,
    /// A request is handled at most once, and ends in its response or a reason other than the timeout.
    RequestEnds,
    /// While nothing is wrong, a request gets its response, or the refusal that it deserves.
    RequestSucceeds,
    /// A message reaches no other machine than the one that has its receiver's address.
    NoImpostor,
    /// A supervised actor's children have ended when it, or another of its name, starts.
    ChildrenEnd,
    /// The runtime doesn't panic, and reports no exit without a link.
    NoSurprise,
}

/// Number of cases by rule and description.
pub type Cases = BTreeMap<(Rule, Case), u64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    Judged(&'static str),
    Excused(&'static str),
}

#[derive(Default)]
pub struct Verdict {
    pub violations: Vec<(Rule, String)>,
    pub cases: Cases,
}

impl Verdict {
    fn judge(&mut self, rule: Rule, case: &'static str, holds: bool, text: impl Fn() -> String) {
        *self.cases.entry((rule, Case::Judged(case))).or_default() += 1;
        if !holds {
            self.violations.push((rule, format!("{case}: {}", text())));
        }
    }

    fn excuse(&mut self, rule: Rule, reason: &'static str) {
        *self.cases.entry((rule, Case::Excused(reason))).or_default() += 1;
    }
}

/// A finished run.
#[derive(Clone, Copy)]
struct Facts<'a> {
    plan: &'a Plan,
    history: &'a History,
}

/// Applies all rules to a run.
pub fn judge(plan: &Plan, history: &History) -> Verdict {
    let (facts, mut verdict) = (Facts { plan, history }, Verdict::default());
    let (surprises, starts) = (&history.surprises, &history.starts);
    verdict.judge(Rule::NoSurprise, "runs", surprises.is_empty(), || {
        surprises.join("; ")
    });
    for (moment, is_free) in starts {
        verdict.judge(Rule::ChildrenEnd, "starts", *is_free, || {
            format!("the child's name is taken at {moment:?}")
        });
    }
    notes::judge(facts, &mut verdict);
    links::judge(facts, &mut verdict);
    requests::judge(facts, &mut verdict);
    verdict
}

impl Facts<'_> {
    fn machine(self, life: usize) -> Machine {
        self.history.lives[life].machine
    }

    /// Returns whether an incident has lasted into a span of time.
    fn has(self, incident: Incident, span: &Range<Duration>) -> bool {
        let mut incidents = self.history.incidents.iter();
        incidents.any(|(it, time)| *it == incident && overlap(time, span))
    }

    /// Returns whether the notes for a machine may have exceeded the stated margin of a held mailbox in a span of time.
    fn may_overflow(self, machine: Machine, span: &Range<Duration>) -> bool {
        let mut holds = self.history.incidents.iter();
        holds.any(|(incident, time)| {
            let waits = |it: &&SentNote| {
                let has_passed = it.handled.first().is_some_and(|it| it.0.time < time.start);
                it.to == machine && !has_passed && it.sent.time <= time.end
            };
            let notes = self.history.notes.iter().filter(waits);
            *incident == Incident::Hold(machine)
                && overlap(time, span)
                && notes.map(|it| it.bytes + EVENT_BYTES).sum::<usize>() > 4 * self.plan.limits.peer
        })
    }

    /// Extends a span backwards by the time for which a broken connection can go unnoticed.
    fn with_aftermath(self, span: &Range<Duration>) -> Range<Duration> {
        let aftermath = LINK_END_TIME + self.plan.limits.connect_time + TRANSIT_TIME;
        span.start.saturating_sub(aftermath)..span.end
    }

    /// Returns whether messages from or to `me` may have been lost on their way to or from `other` in a span of time.
    /// An earlier end of `me` itself is no such reason.
    fn is_disturbed(self, me: Machine, other: Machine, span: &Range<Duration>) -> bool {
        let (plan, span) = (self.plan, &self.with_aftermath(span));
        // On a one-way connection, a node that waits for room in a mailbox is as silent as a dead one.
        let holds = |machine| self.has(Incident::Hold(machine), span);
        if plan.is_one_way(me, other) && (holds(me) || holds(other)) {
            return true;
        }
        // The other machine can't tell whom a lost message was for, among nodes with the same address.
        let shares_address = |it: &Machine| match plan.machines[me] {
            Kind::Loopback => plan.machines[*it] == Kind::Loopback,
            _ => *it == me || *it == plan.owner_of_address(me),
        };
        (0..plan.machines.len()).filter(shares_address).any(|one| {
            let disturbs = |(fault, time): &(Fault, Range<Duration>)| match *fault {
                Fault::Cut { loss, .. } => {
                    fault.ends() == [one.min(other), one.max(other)]
                        && (loss == Loss::Dropped || time.end - time.start > HARMLESS_DELAY)
                }
                Fault::Crash(it) | Fault::PowerCut(it) => it == other || (it == one && it != me),
            };
            let mut faults = plan.faults.iter();
            faults.any(|it| overlap(&it.1, span) && disturbs(it))
                || self.has(Incident::Undeliverable(one, other), span)
                || self.has(Incident::Undeliverable(other, one), span)
        })
    }

    /// Returns whether a machine was down shortly before or in a span of time.
    fn has_rebooted(self, machine: Machine, span: &Range<Duration>) -> bool {
        let (mut faults, span) = (self.plan.faults.iter(), self.with_aftermath(span));
        faults.any(|(fault, time)| fault.ends() == [machine; 2] && overlap(time, &span))
    }
}

/// Returns whether two spans touch, given that machines see the same moment a little apart.
fn overlap(one: &Range<Duration>, other: &Range<Duration>) -> bool {
    one.start <= other.end + TRANSIT_TIME && other.start <= one.end + TRANSIT_TIME
}
