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
//! | `simulator` | the module `simulation`, for tests on simulated hosts with faults |
//!
//! The crate's `README.md` leads through its layers, and follows a message from the socket to its handler.

// Rustdoc lists the methods of `Node` in the order of these modules, so those for authors come first.
mod start;

mod actors;
#[cfg(feature = "http")]
pub mod http;
mod machine;
mod observe;
mod remote;
mod server;
#[cfg(feature = "simulator")]
pub mod simulation;
#[cfg_attr(not(feature = "tls"), path = "tls/absent.rs")]
pub mod tls;

pub use actors::actor::{Actor, Declaration};
pub use actors::address::{Accepts, Address};
pub use actors::context::{Context, Timer};
pub use actors::filter::{Mail, MessageFilter, Pattern, Rule, Rules};
pub use actors::handle::Handle;
pub use actors::hooks::mark::Causes;
pub use actors::links::ExitReason;
pub use actors::mailbox::Queued;
pub use actors::node::{Node, Placement, SpawnError, run};
pub use actors::refusal::{Refusal, Refused};
pub use actors::reply::Reply;
pub use actors::request::{AskError, Request};
pub use actors::supervisor::{Restarts, Supervised};
pub use machine::limits::{self, Limits};
pub use machine::socket::Socket;
pub use machine::world::World;
pub use machine::{metrics, open_files};
#[cfg(feature = "http")]
pub use observe::{TRACE_REPORT, Trace, publish_version};
pub use observe::{inspect, system};
pub use runtime_core::{
    ActorId, Codec, DecodeError, EncodeError, Env, LocalMessage, Message, MessageSet,
    MessageVisitor, ParsePidError, Pid, Serde, Time, local_message, message, message_set, recordio,
    units,
};
pub use server::connection_check::{Client, ConnectionCheck};
pub use start::{NodeConfig, NodeError};
pub use tokio::time::Instant;
pub use uuid::Uuid;
