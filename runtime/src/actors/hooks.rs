//! The hooks by which the layers above attach to the core. The core calls these traits, and carries the layers' state
//! ([`NodeAttachments`], [`ActorAttachments`]) without looking into it.
//!
//! | hook | lets | implemented in |
//! | --- | --- | --- |
//! | [`Platform`](crate::machine::platform::Platform) | connections be encrypted | `tls/network.rs` |
//! | [`CheckSenders`] | certificates decide about messages | `tls/senders.rs` |
//! | [`Recorder`] | traces follow events | `observe/trace.rs` |

pub(crate) mod mark;
pub(crate) mod recorder;

use runtime_core::libprocess::Incoming;

pub(crate) use self::mark::{Mark, Marker, Sampler};
pub use self::recorder::{Handling, Notes, Recorder};
use crate::machine::platform::PeerCertificate;
pub(crate) use crate::start::attachments::{ActorAttachments, NodeAttachments};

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
