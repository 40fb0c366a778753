//! The rules about requests and refusals.

use std::time::Duration;

use runtime::{AskError, ExitReason, Refusal};

use super::{Facts, Rule, Verdict};
use crate::history::{Incident, SentRequest};
use crate::plan::{Kind, Question};

/// Time within which a server that holds no mailbox responds. It is far below that of a hold.
const RESPONSE_TIME: Duration = Duration::from_secs(20);

pub(super) fn judge(facts: Facts<'_>, verdict: &mut Verdict) {
    for (number, request) in facts.history.requests.iter().enumerate() {
        if request.question != Question::UnknownMessage {
            judge_end(facts, number, request, verdict);
            judge_wait(facts, number, request, verdict);
        }
        judge_outcome(facts, number, request, verdict);
        judge_order(facts, number, request, verdict);
    }
}

/// Compares the place of a response with those of the responder's notes to the asker, and of its exit.
fn judge_order(facts: Facts<'_>, number: usize, request: &SentRequest, verdict: &mut Verdict) {
    let (Some((sent, server)), Some((handled, Ok(_)))) = (request.responded, &request.outcome)
    else {
        return;
    };
    let history = facts.history;
    let rule = Rule::ResponseOrder;
    let me = facts.machine(request.asker);
    let span = sent.time..handled.time;
    if facts.plan.is_one_way(me, request.target) && facts.is_disturbed(me, request.target, &span) {
        return verdict.excuse(rule, "a one-way connection may have been replaced");
    }
    for (other, note) in history.notes.iter().enumerate() {
        if let Some((note_handled, receiver)) = note.handled.first()
            && note.sender == server
            && *receiver == request.asker
        {
            let holds = (note.sent < sent) == (note_handled < handled);
            verdict.judge(rule, "responses and notes", holds, || {
                format!("response {number} and note {other} have changed places")
            });
        }
    }
    let life = &history.lives[server];
    for (other, link) in history.links.iter().enumerate() {
        // The exit must be this server's, and not that of a predecessor, which a fault may have delayed.
        if let Some((exit, ExitReason::Stopped | ExitReason::Panicked(_))) = &link.exit
            && link.linker == request.asker
            && link.target == request.target
            && link.made.time > life.start
            && life.end.is_some_and(|end| end <= exit.time)
        {
            verdict.judge(rule, "responses and exits", handled < exit, || {
                format!("the exit of link {other} has overtaken response {number}")
            });
        }
    }
}

fn judge_end(facts: Facts<'_>, number: usize, request: &SentRequest, verdict: &mut Verdict) {
    let is_one_way = (facts.plan).is_one_way(facts.machine(request.asker), request.target);
    let has_ended = match &request.outcome {
        None if !request.is_awaited(facts.history) => {
            return verdict.excuse(Rule::RequestEnds, "the asker has ended first");
        }
        Some((_, Err(AskError::TimedOut(_)))) if is_one_way => {
            return verdict.excuse(
                Rule::RequestEnds,
                "a response on a one-way connection is lost",
            );
        }
        None | Some((_, Err(AskError::TimedOut(_)))) => false,
        Some((_, Ok(response))) => *response == number,
        Some((_, Err(_))) => true,
    };
    let holds = has_ended && request.handled <= 1;
    verdict.judge(Rule::RequestEnds, "requests", holds, || {
        format!("request {number}: {request:?}")
    });
}

/// Judges a request that shares a connection with the messages for a held mailbox, but doesn't enter that.
fn judge_wait(facts: Facts<'_>, number: usize, request: &SentRequest, verdict: &mut Verdict) {
    let (me, target) = (facts.machine(request.asker), request.target);
    let span = request.sent.time..request.sent.time + RESPONSE_TIME;
    let is_held = |machine| facts.has(Incident::Hold(machine), &span);
    let is_beside = if is_held(target) {
        request.question == Question::NoActor
    } else {
        is_held(me)
    };
    let is_promised = !facts.plan.is_one_way(me, target)
        && !facts.is_disturbed(me, target, &span)
        && facts.history.lasts(request.asker, span.end);
    if !is_beside || !is_promised {
        return;
    }
    let has_ended = (request.outcome.as_ref()).is_some_and(|it| it.0.time <= span.end);
    let rule = Rule::NoWaitBehindMailbox;
    if !has_ended && [me, target].iter().any(|it| facts.may_overflow(*it, &span)) {
        return verdict.excuse(rule, "the mailbox overflows");
    }
    verdict.judge(rule, "requests beside a held mailbox", has_ended, || {
        format!("request {number}: {request:?}")
    });
}

fn judge_outcome(facts: Facts<'_>, number: usize, request: &SentRequest, verdict: &mut Verdict) {
    let (me, target) = (facts.machine(request.asker), request.target);
    let (rule, is_one_way) = (Rule::RequestSucceeds, facts.plan.is_one_way(me, target));
    let (end, outcome) = request.outcome.as_ref().map(|(a, b)| (a.time, b)).unzip();
    if end.is_none() && facts.history.lives[request.asker].end.is_some() {
        return verdict.excuse(rule, "the asker has ended first");
    }
    let span = request.sent.time..end.unwrap_or(facts.history.end);
    let has_rebooted = facts.has_rebooted(me, &span);
    if facts.is_disturbed(me, target, &span) || (is_one_way && has_rebooted) {
        return verdict.excuse(rule, "messages may have been lost");
    }
    if facts.has(Incident::Stop(target), &span) {
        return verdict.excuse(rule, "the server has stopped");
    }
    let kind = facts.plan.machines[me];
    let has_panicked = facts.has(Incident::Panic(target), &span);
    let holds = outcome.is_some_and(|outcome| match (request.question, outcome) {
        (_, outcome) if kind == Kind::NoPort && is_one_way => *outcome == Err(AskError::NoPort),
        (_, Err(AskError::Exited(_, ExitReason::Panicked(_)))) if is_one_way => has_panicked,
        // A restart fails only the requests that the server has begun.
        (Question::Later | Question::Hold, Err(AskError::Exited(_, ExitReason::Panicked(_)))) => {
            has_panicked && request.handled == 1
        }
        (question, outcome) => is_deserved(question, outcome),
    });
    let case = match (request.question, kind) {
        (Question::Large, _) => "large responses",
        (Question::Panic, _) => "panics",
        (question, _) if !is_deserved(question, &Ok(number)) => "refusals",
        _ if is_one_way => "one-way connections",
        _ if has_rebooted => "askers that have rebooted",
        _ if has_panicked => "servers that restart",
        (_, Kind::NoPort) => "askers without a port",
        (_, Kind::Loopback | Kind::Impostor) => "askers with a misleading address",
        (_, Kind::Open | Kind::OneWay) => "other requests",
    };
    verdict.judge(rule, case, holds, || {
        format!("request {number}: {request:?}")
    });
}

/// Returns whether this is the outcome of a question while nothing is wrong.
fn is_deserved(question: Question, outcome: &Result<usize, AskError>) -> bool {
    use AskError::{Exited, Refused, UnreadableResponse};
    match question {
        Question::Plain
        | Question::Large
        | Question::BetweenNotes
        | Question::Later
        | Question::Hold
        | Question::Stop => outcome.is_ok(),
        Question::Panic => matches!(outcome, Err(Exited(_, ExitReason::Panicked(_)))),
        Question::NoActor => matches!(outcome, Err(Exited(_, ExitReason::Unknown))),
        Question::Unknown | Question::UnknownMessage => {
            matches!(outcome, Err(Refused(_, Refusal::UnknownMessage)))
        }
        Question::Unreadable => matches!(outcome, Err(Refused(_, Refusal::Unreadable(_)))),
        Question::UnreadableResponse => matches!(outcome, Err(UnreadableResponse(..))),
    }
}
