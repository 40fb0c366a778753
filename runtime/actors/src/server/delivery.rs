//! Delivering the messages of other nodes, whichever reader has parsed them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use runtime_wire::Pid;
use runtime_wire::libprocess::{Incoming, Peer};
use tokio::time::sleep;

use crate::drops::Reason;
use crate::mailbox::{Body, Event, Mailbox};
use crate::mark::{self, Mark};
use crate::node::Node;

/// Polling interval while a mailbox is full.
const MAILBOX_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The response to a sender whose address is unknown or forged.
pub const BAD_SENDER: &str = "The sender's address is not acceptable.";

/// Looks up a sender's address. Returns `None` if that fails, or if the address must match the
/// connection's and does not.
pub async fn sender(node: &Node, sender: &Peer, peer: SocketAddr) -> Option<Pid> {
    let pid = match sender {
        Peer::Resolved(pid) => pid.clone(),
        Peer::Named { id, host, port } => {
            Pid::new(id.clone(), node.platform().resolve(host, *port).await.ok()?)
        }
    };
    let is_acceptable =
        !node.inner.config.require_peer_address_match || peer.ip() == pid.address.ip();
    is_acceptable.then_some(pid)
}

/// Delivers a message from another node. Returns the receiver's mailbox, or `None` if there is no
/// such actor.
pub fn deliver(node: &Node, from: Pid, message: Incoming, peer: IpAddr) -> Option<Arc<Mailbox>> {
    let Incoming {
        to,
        name,
        codec,
        traceparent,
        body: bytes,
        ..
    } = message;
    let Some(mailbox) = node.find(to.as_str()) else {
        node.dropped(to.as_str(), &name, &from, Reason::NoSuchActor);
        return None;
    };
    let cause = traceparent.as_deref().and_then(Mark::parse);
    let body = Body::Encoded { codec, bytes };
    let peer = Some(peer);
    let is_taken = mark::within(cause, || {
        mailbox.push(name, Event::Message { from, body, peer })
    });
    is_taken.then_some(mailbox)
}

/// Waits while a mailbox is full.
pub async fn wait_for_room(node: &Node, mailbox: &Mailbox) {
    let limits = node.limits();
    let is_full = || mailbox.is_full(limits.mailbox, limits.mailbox_bytes);
    if is_full() {
        node.inner.held_back.increment();
    }
    while is_full() {
        sleep(MAILBOX_POLL_INTERVAL).await;
    }
}
