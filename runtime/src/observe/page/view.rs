//! `/__actors__/data`: a summary of all actors, whose size does not grow with their work.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::actors::mailbox::Mailbox;
use crate::actors::records::activity::Activity;
use crate::actors::records::flows::{Flow, Place};

use crate::actors::node::Node;
use crate::observe::inspect::{
    ActorView, EventView, FlowView, NodeView, Party, WaitKind, WaitView,
};

/// Maximum number of actors in a view.
const MAX_ACTORS: usize = 200;
/// Maximum number of connections in a view.
const MAX_PEERS: usize = 50;
/// Time from which a handler, a waiting event or a call counts as trouble.
const TROUBLE_MS: f64 = 1000.0;

impl NodeView {
    /// Describes a node of this process, as its `/__actors__/data` does. The node needs no port.
    pub fn of(node: &Node) -> Self {
        of(node)
    }
}

pub(super) fn of(node: &Node) -> NodeView {
    let mut mailboxes = node.mailboxes();
    let actor_count = mailboxes.len();
    mailboxes.sort_by_cached_key(|it| Reverse(it.depth()));
    mailboxes.truncate(MAX_ACTORS);
    let mut flows = Vec::new();
    for mailbox in &mailboxes {
        mailbox.activity(|activity| {
            let senders = activity.senders.0.iter().enumerate();
            flows.extend(senders.map(|(position, flow)| FlowView {
                from: other(flow),
                to: own(mailbox.pid.id.as_str()),
                count: flow.count,
                names: names_from(activity, position),
            }));
        });
    }
    flows.extend(node.peers().flows().0.iter().map(|flow| FlowView {
        from: own(if flow.own.is_empty() {
            &flow.other
        } else {
            &flow.own
        }),
        to: other(flow),
        count: flow.count,
        names: Vec::new(),
    }));
    let (peers, peer_count) = node.peers().worst(MAX_PEERS);
    NodeView {
        address: node.address(),
        now_ms: millis(node.world().wall_time()),
        actors: mailboxes.iter().map(|it| actor(it)).collect(),
        actor_count,
        flows,
        peers,
        peer_count,
        dropped: node.drops().list(None),
        exits: node.exits(),
    }
}

/// Returns the names of the events from the sender at this position, the most frequent first.
fn names_from(activity: &Activity, sender: usize) -> Vec<String> {
    let has_sent = |name: &str| {
        let bits = activity.senders_by_name.get(name);
        bits.is_some_and(|bits| bits & (1 << sender) != 0)
    };
    let handled = activity.handled.iter();
    let mut handled: Vec<_> = handled.filter(|((_, name), _)| has_sent(name)).collect();
    handled.sort_by_key(|(_, it)| Reverse(it.count));
    handled
        .iter()
        .map(|((_, name), _)| name.to_string())
        .collect()
}

fn own(name: &str) -> Party {
    Party {
        name: name.to_owned(),
        is_here: true,
        node: None,
    }
}

fn other(flow: &Flow) -> Party {
    Party {
        name: flow.other.clone(),
        is_here: flow.place == Place::Here,
        node: match flow.place {
            Place::Node(address) => Some(address),
            Place::Here | Place::Outside => None,
        },
    }
}

fn actor(mailbox: &Mailbox) -> ActorView {
    let (oldest, depth) = mailbox.waiting(1);
    let (now, deepest) = (Instant::now(), mailbox.deepest());
    let mut view = mailbox.activity(|activity| ActorView {
        id: mailbox.pid.id.to_string(),
        kind: mailbox.declared.kind.to_owned(),
        trouble: activity.trouble.clone(),
        mailbox: depth,
        mailbox_age_ms: oldest.first().map_or(0.0, |it| millis(now - it.since)),
        mailbox_max: deepest,
        handling: (activity.current.as_ref())
            .map(|(event, since)| (event.name.to_string(), millis(now - *since))),
        events: events(activity),
        waits: waits(activity, now),
    });
    view.trouble = trouble(&view).or(view.trouble);
    view
}

fn events(activity: &Activity) -> Vec<EventView> {
    let handled = activity.handled.iter();
    let events = handled.map(|((kind, name), it)| EventView {
        kind: kind.word().to_owned(),
        name: name.to_string(),
        count: it.count,
        total_ms: millis(it.total),
        waited_ms: millis(it.waited),
        slowest_ms: millis(it.slowest),
    });
    events.collect()
}

fn waits(activity: &Activity, now: Instant) -> Vec<WaitView> {
    let mut groups = BTreeMap::new();
    for (key, pending) in &activity.pending {
        let age = now - pending.since;
        let (kind, time) = match pending.delay {
            Some(delay) => (WaitKind::Timer, delay.saturating_sub(age)),
            None if pending.is_work => (WaitKind::Work, age),
            None => (WaitKind::Watch, age),
        };
        // The oldest call comes first.
        let group = groups
            .entry((kind, pending.name))
            .or_insert_with(|| WaitView {
                name: pending.name.to_owned(),
                kind,
                count: 0,
                ms: millis(time),
                receiver: activity.receivers.get(key).cloned(),
            });
        group.count += 1;
        if kind == WaitKind::Timer {
            group.ms = group.ms.min(millis(time));
        }
    }
    groups.into_values().collect()
}

fn trouble(actor: &ActorView) -> Option<String> {
    let seconds = |ms: f64| (ms >= TROUBLE_MS).then(|| format!("{:.1} s", ms / 1e3));
    if let Some((event, ms)) = &actor.handling
        && let Some(time) = seconds(*ms)
    {
        return Some(format!("has been handling {event} for {time}"));
    }
    if let Some(time) = seconds(actor.mailbox_age_ms) {
        return Some(format!("is behind: its next event has waited for {time}"));
    }
    let work = actor.waits.iter().filter(|it| it.kind == WaitKind::Work);
    let oldest = work.max_by(|a, b| a.ms.total_cmp(&b.ms))?;
    let time = seconds(oldest.ms)?;
    let name = &oldest.name;
    Some(match &oldest.receiver {
        Some(receiver) => format!("has been waiting for {receiver} to answer {name} for {time}"),
        None => format!("has been waiting for \"{name}\" for {time}"),
    })
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
