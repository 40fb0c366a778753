//! The rules about plain messages: their order, gaps between them, and their receivers.

use std::collections::BTreeMap;

use super::{Facts, Rule, Verdict};
use crate::history::{Incident, Link, SentNote};
use crate::plan::{Kind, VICTIM};

pub(super) fn judge(facts: Facts<'_>, verdict: &mut Verdict) {
    judge_order(facts, verdict);
    judge_receivers(facts, verdict);
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for (number, note) in facts.history.notes.iter().enumerate() {
        if let Some(link) = note.link {
            let is_from_linker = facts.history.links[link].linker == note.sender;
            let stream = streams.entry((link, is_from_linker)).or_default();
            stream.push((number, note));
        }
    }
    for ((link, is_from_linker), notes) in streams {
        judge_gaps(facts, link, is_from_linker, &notes, verdict);
    }
}

fn judge_order(facts: Facts<'_>, verdict: &mut Verdict) {
    // The last note that was handled, in the order of sending, by sender and receiver.
    let mut last = BTreeMap::new();
    for (number, note) in facts.history.notes.iter().enumerate() {
        let Some(&(handled, life)) = note.handled.first() else {
            continue;
        };
        let (from, receiver) = (facts.machine(note.sender), &facts.history.lives[life]);
        let pair = (note.sender, receiver.machine, &receiver.name);
        let before = last.insert(pair, (number, handled, note.sent));
        let (earlier, earlier_handled, earlier_sent) =
            before.unwrap_or((number, handled, note.sent));
        let span = earlier_sent.time..earlier_handled.time;
        if facts.plan.is_one_way(from, note.to) && facts.is_disturbed(from, note.to, &span) {
            verdict.excuse(Rule::Order, "a one-way connection may have been replaced");
            continue;
        }
        let holds = note.handled.len() == 1 && earlier_handled <= handled;
        verdict.judge(Rule::Order, "notes", holds, || {
            format!("note {number} is handled twice, or before note {earlier}: {note:?}")
        });
    }
}

fn judge_receivers(facts: Facts<'_>, verdict: &mut Verdict) {
    let has_impostor = facts.plan.machines.contains(&Kind::Impostor);
    for (number, note) in facts.history.notes.iter().enumerate() {
        let case = match facts.plan.machines[note.to] {
            _ if has_impostor && note.to == VICTIM => "notes to a claimed address",
            Kind::NoPort => "notes to a node without a port",
            _ => "other notes",
        };
        let mut receivers = note.handled.iter().map(|it| facts.machine(it.1));
        let wrong = receivers.find(|it| *it != note.to);
        verdict.judge(Rule::NoImpostor, case, wrong.is_none(), || {
            format!(
                "note {number} for machine {} has reached {wrong:?}",
                note.to
            )
        });
    }
}

/// Judges the notes of one direction under a link.
fn judge_gaps(
    facts: Facts<'_>,
    number: usize,
    is_from_linker: bool,
    notes: &[(usize, &SentNote)],
    verdict: &mut Verdict,
) {
    let link = &facts.history.links[number];
    let rule = if is_from_linker {
        Rule::NoGapFromLinker
    } else {
        Rule::NoGapToLinker
    };
    if let Some(reason) = excuse(facts, link, is_from_linker) {
        return verdict.excuse(rule, reason);
    }
    let exit = link.exit.as_ref().map(|(moment, _)| *moment);
    // A linker that has died can't be told any more.
    let death = facts.history.lives[link.linker].end;
    let Some(gap) = notes.iter().position(|(_, it)| it.handled.is_empty()) else {
        return verdict.judge(rule, "links without a loss", true, String::new);
    };
    let lost = notes[gap].0;
    let is_early = |(_, note): &&(usize, &SentNote)| {
        note.handled.first().is_some_and(|(handled, _)| {
            exit.is_none_or(|exit| *handled < exit) && death.is_none_or(|it| handled.time < it)
        })
    };
    let behind = notes[gap..].iter().find(is_early).map(|it| it.0);
    let holds = behind.is_none() && (exit.is_some() || death.is_some());
    verdict.judge(rule, "links with a loss", holds, || match behind {
        Some(behind) => format!("note {lost} is lost, but {behind} arrives under link {number}"),
        None => format!("note {lost} is lost, and link {number} still stands"),
    });
}

fn excuse(facts: Facts<'_>, link: &Link, is_from_linker: bool) -> Option<&'static str> {
    let exit = link.exit.as_ref().map(|(moment, _)| moment.time);
    let span = link.made.time..exit.unwrap_or(facts.history.end);
    if !is_from_linker && (facts.plan).is_one_way(facts.machine(link.linker), link.target) {
        Some("the link doesn't watch the one-way connection back")
    } else if is_from_linker && exit.is_some() && facts.has(Incident::Stop(link.target), &span) {
        Some("another actor has taken the name while the exit was on its way")
    } else {
        None
    }
}
