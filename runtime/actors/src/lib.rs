//! The former name of [`runtime`] without its default features. New programs depend on that crate.
//!
//! The types are those of [`runtime`], except for [`NodeConfig`]: with this one, [`Node::start`] returns at once, and
//! the node takes nothing but plain messages.

pub use runtime::former_actors::*;
pub use runtime::{
    Actor, ActorId, Codec, Context, Declaration, Handle, Limits, LocalMessage, Message, Node, Pid,
    Placement, SpawnError, Timer, limits, local_message, message, open_files, run,
};
