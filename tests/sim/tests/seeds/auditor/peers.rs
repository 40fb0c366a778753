//! Checks that queues for peers are limited.
//!
//! Frameworks may apply any number of operations to an agent whose link is held. So the messages about operations may
//! fill a queue up to the limit that the manual states. All others stay far below it, unless a daemon repeats itself.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use messages::internal::{
    AcknowledgeOperationStatusMessage, ApplyOperationMessage, UpdateOperationStatusMessage,
};
use messages::table::Described as _;
use runtime::Mail;

use super::{Findings, Invariant, Sight};
use crate::hosts;
use crate::seams::Tap;

/// Maximum number of bytes queued for one peer, beside the messages about operations.
const MAX_OTHER_BYTES: usize = 128 << 10;

/// Maximum size of a message's HTTP head.
const HEAD_BYTES: usize = 512;

#[derive(Default)]
pub struct Peers {
    /// The messages about operations that each host has sent to each peer since their queue was last empty.
    operations: BTreeMap<(String, SocketAddr), MessageSizes>,
}

/// The bytes of messages, by their name and their operation's UUID, so that a repetition adds nothing.
type MessageSizes = BTreeMap<(&'static str, Vec<u8>), usize>;

/// Returns the UUID of the operation that a message is about, and the size of the message's body.
fn operation_of(message: &dyn Any) -> Option<(&[u8], usize)> {
    if let Some(apply) = message.downcast_ref::<ApplyOperationMessage>() {
        Some((&apply.operation_uuid.value[..], apply.encoded_size()))
    } else if let Some(update) = message.downcast_ref::<UpdateOperationStatusMessage>() {
        let uuid = update.operation_uuid.as_ref()?;
        Some((&uuid.value[..], update.encoded_size()))
    } else {
        let acknowledgement = message.downcast_ref::<AcknowledgeOperationStatusMessage>()?;
        Some((
            &acknowledgement.operation_uuid.value[..],
            acknowledgement.encoded_size(),
        ))
    }
}

impl Invariant for Peers {
    const NAME: &'static str = "peers";

    fn mail(
        &mut self,
        _: Duration,
        tap: &Tap,
        mail: &Mail<'_>,
        message: &dyn Any,
        _: &mut Findings,
    ) {
        if let Some((uuid, body_bytes)) = operation_of(message) {
            let queue = (tap.host.clone(), mail.to.address);
            let sizes = self.operations.entry(queue).or_default();
            sizes.insert((mail.name, uuid.to_vec()), HEAD_BYTES + body_bytes);
        }
    }

    fn look(&mut self, _: Duration, sight: &Sight<'_>, found: &mut Findings) {
        for (host, node) in sight.nodes {
            self.operations
                .retain(|(sender, peer), _| sender != host || node.bytes_waiting_for(*peer) > 0);
            if let Some((peer, bytes)) = node.slowest_peer()
                && bytes > MAX_OTHER_BYTES
            {
                let sizes = self.operations.get(&(host.clone(), peer));
                let operations: usize = sizes.map_or(0, |sizes| sizes.values().sum());
                if bytes > hosts::limits().peer.min(MAX_OTHER_BYTES + operations) {
                    found.say(format!(
                        "{bytes} bytes wait for {peer} on {host}, up to {operations} of them for operations"
                    ));
                }
            }
        }
    }
}
