//! The rules about the ends of links.

use std::ops::Range;
use std::time::Duration;

use runtime::ExitReason;

use super::{Facts, LINK_END_TIME, Rule, TRANSIT_TIME, Verdict, overlap};
use crate::history::{Incident, Link};
use crate::plan::Fault;

/// The linker still hears its target, so the target's node must close the connection.
const CUTS_AWAY: &str = "cuts away from the linker";

pub(super) fn judge(facts: Facts<'_>, verdict: &mut Verdict) {
    for (number, link) in facts.history.links.iter().enumerate() {
        judge_cause(facts, number, link, verdict);
        for (case, deadline) in deadlines(facts, number, link) {
            judge_end(facts, (number, link), case, deadline, verdict);
        }
    }
}

/// Returns the causes for which a link must end, each with the latest time.
fn deadlines(facts: Facts<'_>, number: usize, link: &Link) -> Vec<(&'static str, Duration)> {
    let (me, target) = (facts.machine(link.linker), link.target);
    // A link that is still on its way may reach the next actor with that name instead.
    let notes = facts.history.notes.iter();
    let notes = notes.filter(|it| it.link == Some(number));
    let reached = notes.flat_map(|it| &it.handled).map(|it| it.0.time).min();
    let has_reached = |time: Duration| reached.is_some_and(|it| it < time);
    let connected = link.made.time + facts.plan.limits.connect_time;
    let deadline = |start: Duration| start.max(connected) + LINK_END_TIME + TRANSIT_TIME;
    let stands_at = |time: Duration| link.exit.as_ref().is_none_or(|it| it.0.time >= time);
    let mut causes = Vec::new();
    for (fault, Range { start, end }) in facts.plan.faults.iter().cloned() {
        let is_long = end > deadline(start);
        let is_fatal = is_long || has_reached(start);
        let case = match fault {
            Fault::Crash(it) if it == target && is_fatal => "crashes",
            Fault::PowerCut(it) if it == target && is_fatal => "power cuts",
            Fault::Cut { .. } if !is_long || fault.ends() != [me.min(target), me.max(target)] => {
                continue;
            }
            Fault::Cut {
                is_one_way: false, ..
            } => "cuts in both directions",
            Fault::Cut { to, .. } if to == me => "cuts towards the linker",
            Fault::Cut { .. } => CUTS_AWAY,
            _ => continue,
        };
        if stands_at(start) {
            causes.push((case, deadline(start)));
        }
    }
    for (incident, time) in &facts.history.incidents {
        let is_end = [Incident::Panic(target), Incident::Stop(target)].contains(incident);
        if is_end && has_reached(time.start) && stands_at(time.start) {
            causes.push(("ended actors", deadline(time.start)));
        }
    }
    causes
}

fn judge_end(
    facts: Facts<'_>,
    (number, link): (usize, &Link),
    case: &'static str,
    deadline: Duration,
    verdict: &mut Verdict,
) {
    let has_ended = link.exit.as_ref().is_some_and(|it| it.0.time <= deadline);
    let span = deadline - LINK_END_TIME..deadline;
    let loses_power = |(fault, time): &(Fault, Range<Duration>)| {
        *fault == Fault::PowerCut(link.target) && overlap(time, &span)
    };
    let cannot_close =
        facts.plan.faults.iter().any(loses_power) || facts.has(Incident::Hold(link.target), &span);
    if !has_ended && !facts.history.lasts(link.linker, deadline) {
        verdict.excuse(Rule::LinkEnds, "the linker has ended first");
    } else if !has_ended && facts.has(Incident::Hold(facts.machine(link.linker)), &span) {
        verdict.excuse(Rule::LinkEnds, "a mailbox on the linker's node is held");
    } else if !has_ended && case == CUTS_AWAY && cannot_close {
        verdict.excuse(
            Rule::LinkEnds,
            "the target can't close a half-cut connection",
        );
    } else {
        verdict.judge(Rule::LinkEnds, case, has_ended, || {
            format!("link {number} still stands at {deadline:?}: {link:?}")
        });
    }
}

fn judge_cause(facts: Facts<'_>, number: usize, link: &Link, verdict: &mut Verdict) {
    let (me, target) = (facts.machine(link.linker), link.target);
    let Some((exit, reason)) = &link.exit else {
        let span = link.made.time..facts.history.end;
        let case = if facts.has(Incident::Hold(target), &span) {
            "links that outlast a held mailbox"
        } else {
            "links that last"
        };
        return verdict.judge(Rule::LinkStands, case, true, String::new);
    };
    // An exit can wait in a held mailbox, or behind messages for it.
    let span = link.made.time..exit.time;
    let was_held = facts.has(Incident::Hold(me), &span);
    let span = if was_held { span } else { exit.time..exit.time };
    let is_disturbed = facts.is_disturbed(me, target, &span) || facts.has_rebooted(me, &span);
    let has = |incident| facts.has(incident, &facts.with_aftermath(&span));
    let holds = match reason {
        ExitReason::Panicked(_) => has(Incident::Panic(target)),
        ExitReason::Stopped | ExitReason::Unknown => has(Incident::Stop(target)),
        _ => is_disturbed,
    };
    verdict.judge(Rule::LinkStands, "exits", holds, || {
        format!("link {number} has ended without that cause: {link:?}")
    });
}
