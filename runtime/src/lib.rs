//! The actor runtime: libprocess in Rust. Knows nothing of Mesos.
//!
//! An [`Actor`] is a deterministic state machine that lives on a [`Node`], is addressed as
//! `id@host:port`, and meets the world only through its [`Context`]. Nodes use the wire form of
//! libprocess, so the processes of Apache Mesos are peers like any other.
//!
//! # The way of a message
//!
//! `http/server.rs` accepts a connection, `http/connection.rs` reads messages from it and
//! `http/delivery.rs` puts them into the mailbox of their receiver. `host.rs` has the actor's handler called.
//! A message to another node goes from `node/sending.rs` to `peer/connection.rs`.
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

mod activity;
mod actor;
mod context;
mod drops;
mod filter;
mod flows;
mod former_paths;
mod handle;
mod host;
pub mod http;
pub mod inspect;
mod introspection;
pub mod limits;
mod links;
mod mailbox;
mod mark;
pub mod metrics;
mod node;
pub mod open_files;
mod page;
mod peer;
mod places;
mod run;
mod sync;
pub mod system;
pub mod tls;
mod trace;
mod waiting;
mod world;

pub use actor::{Actor, Declaration};
pub use context::{Context, Timer};
pub use filter::{Mail, MessageFilter, Pattern, Rule, Rules};
#[doc(hidden)]
pub use former_paths::*;
pub use handle::Handle;
pub use introspection::publish_version;
pub use limits::Limits;
pub use mailbox::Queued;
pub use mark::Causes;
pub use node::{Node, NodeConfig, NodeError, Placement, SpawnError};
pub use run::run;
pub use runtime_core::{
    ActorId, Codec, DecodeError, EncodeError, Env, LocalMessage, Message, MessageSet,
    ParsePidError, Pid, Time, local_message, message, message_set, recordio, units,
};
pub use tokio::time::Instant;
pub use trace::Trace;
pub use uuid::Uuid;
pub use world::{Socket, World};
