//! Everything that crosses the wire: pids, messages and their codecs, the libprocess form, RecordIO.
//! Pure: no socket, no clock.

pub mod http;
pub mod libprocess;
pub mod message;
mod message_set;
pub mod percent;
pub mod pid;
pub mod recordio;
mod value;

pub use message::{Codec, DecodeError, EncodeError, LocalMessage, Message};
pub use message_set::{MessageSender, MessageSet, MessageVisitor};
pub use pid::{ActorId, ParsePidError, Pid};
pub use value::Serde;
