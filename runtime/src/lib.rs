//! The actor runtime: libprocess in Rust. Knows nothing of Mesos.
//!
//! An [`Actor`] is a deterministic state machine that lives on a [`Node`], is addressed as
//! `id@host:port`, and meets the world only through its [`Context`]. Nodes use the wire form of
//! libprocess, so the processes of Apache Mesos are peers like any other.
//!
//! ```
//! use std::time::Duration;
//!
//! use runtime::{Actor, Declaration, Node, NodeConfig, Placement};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Add(u64);
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Total(u64);
//! runtime::message!(Add = "example.Add", Total = "example.Total");
//!
//! impl runtime::Request for Add {
//!     type Response = Total;
//! }
//!
//! struct Sum(u64);
//!
//! impl Actor for Sum {
//!     const KIND: &'static str = "sum";
//!
//!     fn declare(declaration: &mut Declaration<Self>) {
//!         declaration.on_request("Adds a number.", |sum, _, Add(number), _| {
//!             sum.0 += number;
//!             Total(sum.0)
//!         });
//!     }
//! }
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let start = || Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()));
//!     let (here, there) = (start().await?, start().await?);
//!     let sum = there.spawn("sum", Sum(40), Placement::Here)?;
//!     let Total(total) = here.ask(sum.pid(), Add(2), Duration::from_secs(60)).await?;
//!     assert_eq!(total, 42);
//!     Ok(())
//! }
//! ```
//!
//! | to | see |
//! | --- | --- |
//! | let the compiler check what an actor accepts | [`Address`] |
//! | learn that an actor has ended, and why | [`Context::link`], [`Handle::ended`] |
//! | respond to a request later | [`Declaration::on_request_later`] |
//! | restart an actor after a panic | [`Node::supervise`] |
//! | free a node's port and threads | [`Node::shutdown`] |
//! | send much without loss | [`Context::when_room`], [`Node::room`] |
//!
//! # Features
//!
//! | feature | adds |
//! | --- | --- |
//! | `http`, by default | endpoints and streams, the page `/__actors__/`, `/metrics`, traces |
//! | `tls`, by default | encrypted connections. Needs a C compiler |
//! | `simulator` | a [`World`] with simulated sockets and time |
//!
//! # Layers
//!
//! | layer | modules |
//! | --- | --- |
//! | extensions, which add methods to the types below | `reply`, `supervisor`, `wait`, `http` |
//! | actors | `actor`, `context`, `handle`, `address`, `host`, `family`, `request` |
//! | nodes | `node`, `mailbox`, `links`, `peer`, `server`, `refusal`, `network`, `filter` |
//! | the machine, or its simulation | `world`, `platform`, `tls`, `system`, `metrics`, `limits`, `open_files`, `sync` |
//!
//! A module imports from its own layer and those below, with few exceptions: nodes and declarations hold the state of
//! `http`, nodes fail requests, and `world` and `system` name a filter and a node in their signatures. `observe` stands
//! beside the layers. They write to the few records that `observe.rs` exports, and its endpoints read them all.
//!
//! # The way of a message
//!
//! `server.rs` accepts a connection. `server/connection.rs` reads messages from it, with the wire's
//! `libprocess/reader.rs`, and `node/sending.rs` puts them into the receiver's `mailbox.rs`. `host.rs` calls the
//! handler that `actor.rs` has kept.
//!
//! A message to another node goes from `node/sending.rs` to `peer/sending.rs`. Between two of our nodes, one connection
//! serves both ways, and `peer/reader.rs` reads it.

mod actor;
mod address;
mod context;
mod family;
mod filter;
mod former_paths;
mod handle;
mod host;
#[cfg(feature = "http")]
pub mod http;
pub mod limits;
mod links;
mod mailbox;
pub mod metrics;
mod network;
mod node;
mod observe;
pub mod open_files;
mod peer;
mod platform;
mod refusal;
mod reply;
mod request;
mod server;
mod supervisor;
mod sync;
pub mod system;
#[cfg_attr(not(feature = "tls"), path = "tls/absent.rs")]
pub mod tls;
mod wait;
mod world;

pub use actor::{Actor, Declaration};
pub use address::{Accepts, Address};
pub use context::{Context, Timer};
pub use filter::{Mail, MessageFilter, Pattern, Rule, Rules};
#[doc(hidden)]
pub use former_paths::*;
pub use handle::Handle;
pub use limits::Limits;
pub use links::ExitReason;
pub use mailbox::Queued;
pub use node::{Node, NodeConfig, NodeError, Placement, SpawnError, run};
#[cfg(feature = "http")]
pub use observe::{TRACE_REPORT, Trace, publish_version};
pub use observe::{inspect, mark::Causes};
pub use refusal::{Refusal, Refused};
pub use reply::Reply;
pub use request::{AskError, Request};
pub use runtime_core::{
    ActorId, Codec, DecodeError, EncodeError, Env, LocalMessage, Message, MessageSet,
    MessageVisitor, ParsePidError, Pid, Serde, Time, local_message, message, message_set, recordio,
    units,
};
pub use server::Start;
pub use supervisor::{Restarts, Supervised};
pub use tokio::time::Instant;
pub use uuid::Uuid;
pub use world::{Socket, World};
