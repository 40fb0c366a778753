//! The records of a node's work, for programs that show them. Reading them asks no actor, so it works
//! while one is stuck.
//!
//! Start at [`Node::mailboxes`](crate::Node::mailboxes), [`Node::peers`](crate::Node::peers) or
//! [`Node::drops`](crate::Node::drops).

pub use crate::activity::{Activity, Handled, Pending, Slowest};
pub use crate::drops::{Dropped, Drops, Reason};
pub use crate::flows::{Flow, Flows, Place};
pub use crate::mailbox::{Declared, Mailbox, Queued};
pub use crate::peer::{PeerView, Peers};
pub use crate::waiting::{Kind, Waiting, name_of};
