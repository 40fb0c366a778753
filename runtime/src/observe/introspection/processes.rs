//! `/__processes__`: every actor, the events that wait for it, and its work.

use std::time::Duration;

use crate::actors::mailbox::Mailbox;
use crate::actors::records::activity::Activity;
use crate::actors::records::waiting::Waiting;
use serde_json::{Value, json};

use crate::actors::node::Node;
use crate::http::{Request, Response};

/// Maximum number of waiting events to list for one actor.
const MAX_EVENTS: usize = 1000;

pub(super) fn processes(node: &Node, request: &Request) -> Response {
    let wanted = request.path();
    let is_wanted = |id: &str| wanted.is_empty() || id == wanted;
    let actors = node.mailboxes();
    let actors = actors.iter().filter(|it| is_wanted(it.pid.id.as_str()));
    let mut all: Vec<_> = actors.map(|mailbox| process(node, mailbox)).collect();
    // Clients of Apache Mesos look for processes such as `metrics` and `version` here.
    let mut built_in: Vec<_> = node.http().site.list().into_iter().map(|it| it.0).collect();
    built_in.dedup();
    built_in.retain(|id| is_wanted(id));
    all.extend(built_in.iter().map(|id| json!({"id": id, "events": []})));
    match (wanted, all.pop()) {
        ("", last) => {
            all.extend(last);
            Response::json(&all)
        }
        (_, Some(one)) => Response::json(&one),
        (_, None) => Response::not_found(),
    }
}

fn process(node: &Node, mailbox: &Mailbox) -> Value {
    let id = mailbox.pid.id.as_str();
    let (waiting, depth) = mailbox.waiting(MAX_EVENTS);
    let age = waiting.first().map(|oldest| oldest.since.elapsed());
    let events: Vec<_> = waiting.iter().map(event).collect();
    let mailbox_view = json!({
        "depth": depth,
        "age_ms": millis(age.unwrap_or_default()),
        "deepest": mailbox.deepest(),
    });
    mailbox.activity(|activity| {
        json!({
            "id": id,
            "kind": mailbox.declared.kind,
            "events": events,
            "mailbox": mailbox_view,
            "handling": activity.current.as_ref().map(|(event, since)| {
                json!({"what": event.name, "for_ms": millis(since.elapsed())})
            }),
            "waits_for": waits_for(activity),
            "handled": handled(activity),
            "slowest": activity.slowest.as_ref().map(|slowest| {
                json!({
                    "name": slowest.name,
                    "from": slowest.from,
                    "took_us": micros(slowest.took),
                    "ago_ms": millis(slowest.ended.elapsed()),
                })
            }),
            "undecodable": activity.undecodable,
            "unknown": activity.unknown,
            "dropped": node.drops().list(Some(id)),
        })
    })
}

fn event(event: &Waiting) -> Value {
    let (kind, name) = (event.kind.as_str(), &event.name);
    match &event.from {
        Some(from) => json!({"type": kind, "name": name, "from": from}),
        None => json!({"type": kind, "name": name}),
    }
}

/// Lists the calls that have not ended, and the time until the next timer fires.
fn waits_for(activity: &Activity) -> Value {
    let pending = activity.pending.values();
    let timers = pending.filter_map(|it| Some(it.delay?.saturating_sub(it.since.elapsed())));
    let calls = activity
        .pending
        .iter()
        .filter(|(_, call)| call.delay.is_none());
    let calls = calls.map(|(key, call)| {
        let mut view = json!({"name": call.name, "for_ms": millis(call.since.elapsed())});
        if let (Some(view), Some(receiver)) = (view.as_object_mut(), activity.receivers.get(key)) {
            view.insert("receiver".to_owned(), json!(receiver));
        }
        view
    });
    json!({
        "calls": calls.collect::<Vec<_>>(),
        "timers": timers.clone().count(),
        "timer_ms": timers.min().map(millis),
    })
}

fn handled(activity: &Activity) -> Vec<Value> {
    let handled = activity.handled.iter();
    handled
        .map(|((kind, name), it)| {
            let mean = it.total.div_f64(it.count.max(1) as f64);
            json!({
                "type": kind.as_str(),
                "name": name,
                "count": it.count,
                "mean_us": micros(mean),
                "slowest_us": micros(it.slowest),
            })
        })
        .collect()
}

fn micros(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e6
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
