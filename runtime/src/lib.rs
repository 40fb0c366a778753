//! The actor runtime: libprocess in Rust. Knows nothing of Mesos.
//!
//! An [`Actor`] is a deterministic state machine that lives on a [`Node`], is addressed as
//! `id@host:port`, and meets the world only through its [`Context`]. Nodes use the wire form of
//! libprocess, so the processes of Apache Mesos are peers like any other.
//!
//! The actors, mailboxes, timers, links and peers are those of the small crate [`runtime_actors`]: start there
//! to follow a message. This crate adds what a node can have besides:
//!
//! | part | joins the small runtime in |
//! | --- | --- |
//! | [`http`] endpoints and streams | `http/server.rs`, `hosted.rs` |
//! | [`tls`], and the simulator's [`World`] | `tls/connections.rs` |
//! | [`metrics`] | `metrics.rs` |
//! | [requests](Request) with a response | `request.rs` |
//! | [traces](Trace) | `trace.rs` |
//! | [filters](MessageFilter) for tests | `node/sending.rs` |
//! | the page `/__actors__/` and other built-in endpoints | `start.rs` |
//!
//! [`Node`], [`Context`], [`Declaration`] and [`Handle`] wrap the types of the same names, and add the methods of
//! these parts.
//!
//! ```
//! use runtime::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Add(u64);
//! runtime::message!(Add = "example.Add");
//!
//! struct Sum(u64);
//!
//! impl Actor for Sum {
//!     const KIND: &'static str = "sum";
//!     fn declare(declaration: &mut Declaration<Self>) {
//!         declaration.on("Adds a number.", Self::add);
//!     }
//! }
//!
//! impl Sum {
//!     fn add(&mut self, _from: &Pid, Add(number): Add, _context: &mut Context<'_, Self>) {
//!         self.0 += number;
//!     }
//! }
//!
//! runtime::run(async {
//!     let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).await.unwrap();
//!     let sum = node.spawn("sum", Sum(0), Placement::Here).unwrap();
//!     node.send(&node.pid("nobody"), sum.pid(), Add(2));
//!     assert_eq!(sum.ask(|sum, _| sum.0).await, Some(2));
//! });
//! ```

mod actor;
mod context;
mod filter;
mod former_paths;
mod handle;
mod hosted;
pub mod http;
pub mod inspect;
mod introspection;
pub mod limits;
pub mod metrics;
mod node;
mod page;
mod request;
mod start;
pub mod system;
pub mod tls;
mod trace;
mod wait;
mod world;

pub use actor::{Actor, Declaration};
pub use context::Context;
pub use filter::{Mail, MessageFilter, Pattern, Rule, Rules};
#[doc(hidden)]
pub use former_paths::*;
pub use handle::Handle;
pub use introspection::publish_version;
pub use limits::Limits;
pub use node::{Node, NodeConfig, NodeError};
pub use request::{Request, RequestError};
pub use runtime_actors::inspect::Queued;
pub use runtime_actors::mark::Causes;
pub use runtime_actors::{Placement, SpawnError, Timer, open_files, run};
pub use runtime_core::MessageVisitor;
pub use runtime_core::{
    ActorId, Codec, DecodeError, EncodeError, Env, LocalMessage, Message, MessageSet,
    ParsePidError, Pid, Time, local_message, message, message_set, recordio, units,
};
pub use tokio::time::Instant;
pub use trace::{TRACE_REPORT, Trace};
pub use uuid::Uuid;
pub use world::{Socket, World};
