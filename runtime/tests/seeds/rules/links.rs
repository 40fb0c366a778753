//! The rules about the ends of links.

use std::ops::Range;
use std::time::Duration;

use runtime::ExitReason;

use super::{
    Facts, HALF_CUT_END_TIME, LINK_END_TIME, Rule, SURVIVED_OUTAGE, TRANSIT_TIME, Verdict, overlap,
};
use crate::history::{Incident, Link};
use crate::plan::{Fault, Loss};

/// Something on the way acknowledges the target's segments and drops the linker's. The linker still hears its target,
/// so the target's node must close the connection.
const FILTERS_AWAY: &str = "filters away from the linker";

pub(super) fn judge(facts: Facts<'_>, verdict: &mut Verdict) {
    for (number, link) in facts.history.links.iter().enumerate() {
        judge_cause(facts, number, link, verdict);
        judge_survival(facts, number, link, verdict);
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
        let is_cut_away = matches!(fault, Fault::Cut { from, is_one_way: true, loss: Loss::Delayed, .. } if from == me);
        let latest = if is_cut_away {
            deadline(start) - LINK_END_TIME + HALF_CUT_END_TIME
        } else {
            deadline(start)
        };
        let is_long = end > latest;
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
            Fault::Cut { .. } if is_cut_away => "cuts away from the linker",
            Fault::Cut { .. } => FILTERS_AWAY,
            _ => continue,
        };
        if stands_at(start) {
            causes.push((case, latest));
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
    let me = facts.machine(link.linker);
    let stops_reading = |machine| {
        facts.has(Incident::Hold(machine), &span)
            && (facts.plan.is_one_way(me, link.target) || facts.may_overflow(machine, &span))
    };
    let cannot_close = facts.plan.faults.iter().any(loses_power) || stops_reading(link.target);
    let is_held =
        facts.history.lives[link.linker].name == "server" && facts.has(Incident::Hold(me), &span);
    if !has_ended && !facts.history.lasts(link.linker, deadline) {
        verdict.excuse(Rule::LinkEnds, "the linker has ended first");
    } else if !has_ended && is_held {
        verdict.excuse(Rule::LinkEnds, "the linker holds its mailbox");
    } else if !has_ended && stops_reading(me) {
        verdict.excuse(Rule::LinkEnds, "a mailbox on the linker's node overflows");
    } else if !has_ended && case == FILTERS_AWAY && cannot_close {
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

/// Judges the link under each short loss of packets that is its only trouble.
fn judge_survival(facts: Facts<'_>, number: usize, link: &Link, verdict: &mut Verdict) {
    let (me, target) = (facts.machine(link.linker), link.target);
    let exit = link
        .exit
        .as_ref()
        .map(|(moment, reason)| (moment.time, reason));
    for (at, (fault, time)) in facts.plan.faults.iter().enumerate() {
        let is_short = matches!(*fault, Fault::Cut { loss: Loss::Delayed, outage, .. } if outage < SURVIVED_OUTAGE);
        let stands = link.made.time + facts.plan.limits.connect_time < time.start
            && exit.is_none_or(|it| it.0 > time.start);
        if !is_short || !stands || fault.ends() != [me.min(target), me.max(target)] {
            continue;
        }
        let span = time.start..time.end + TRANSIT_TIME;
        let mut plan = facts.plan.clone();
        plan.faults.remove(at);
        let others = Facts {
            plan: &plan,
            ..facts
        };
        if plan.is_one_way(me, target)
            || others.is_disturbed(me, target, &span)
            || others.has_rebooted(me, &span)
        {
            continue;
        }
        let is_lost = exit.is_some_and(|(time, reason)| {
            *reason == ExitReason::ConnectionLost && span.contains(&time)
        });
        verdict.judge(
            Rule::LinkSurvives,
            "short losses of packets",
            !is_lost,
            || format!("link {number} has ended in {span:?}: {link:?}"),
        );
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
