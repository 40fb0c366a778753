//! The hooks by which the layers above attach to the core. The core calls these traits, and knows nothing else of them.
//!
//! | hook | lets | implemented in |
//! | --- | --- | --- |
//! | [`Attach`] | a node and its actors carry the state of those layers | `start/attachments.rs` |
//! | [`Platform`](crate::machine::platform::Platform) | connections be encrypted | `tls/network.rs` |
//! | [`CheckSenders`] | certificates decide about messages | `tls/senders.rs` |
//! | [`Recorder`] | traces follow events | `observe/trace.rs` |

pub(crate) mod mark;
pub(crate) mod recorder;

use runtime_core::libprocess::Incoming;

pub(crate) use self::mark::{Mark, Marker, Sampler};
pub(crate) use self::recorder::{Handling, Notes, Recorder};
use super::node::Node;
use crate::machine::platform::PeerCertificate;

/// The state that the core carries for the layers above, without looking into it. [`Node`] implements it.
pub(crate) trait Attach {
    /// The state of a node.
    type ToNode;
    /// The state of an actor, which begins with its declaration.
    type ToActor: Default;

    /// Drops whatever refers back to a node that has closed.
    fn detach(&self);
}

pub(crate) type NodeAttachments = <Node as Attach>::ToNode;
pub(crate) type ActorAttachments = <Node as Attach>::ToActor;

/// Decides which messages a connection may bring.
pub(crate) trait CheckSenders: Send + Sync {
    /// Returns whether the certificate of a node that this one dials is verified, so that its messages can rely on it.
    fn verifies_servers(&self) -> bool;

    /// Returns whether messages of other nodes need a certificate.
    fn checks_senders(&self) -> bool;

    /// Decides whether a message may be delivered. Returns the reason if not.
    fn check_message(
        &self,
        certificate: Option<&PeerCertificate>,
        message: &Incoming,
    ) -> Result<(), String>;
}
