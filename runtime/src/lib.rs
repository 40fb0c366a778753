//! The actor runtime: libprocess in Rust. Knows nothing of Mesos.
//!
//! An [`Actor`] is a deterministic state machine that lives on a [`Node`], is addressed as
//! `id@host:port`, and meets the world only through its [`Context`]. Nodes use the wire form of
//! libprocess, so the processes of Apache Mesos are peers like any other.
//!
//! ```
//! use runtime::{Node, NodeConfig, Placement, actor};
//!
//! struct Sum(u64);
//!
//! #[actor]
//! impl Sum {
//!     /// Adds a number.
//!     pub fn add(&mut self, number: u64) -> u64 {
//!         self.0 += number;
//!         self.0
//!     }
//! }
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let start = || Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()));
//!     let (here, there) = (start().await?, start().await?);
//!     let sum = there.spawn("sum", Sum(40), Placement::Here)?;
//!     assert_eq!(here.client::<Sum>(sum.pid()).add(2).await?, 42);
//!     Ok(())
//! }
//! ```
//!
//! | to | see |
//! | --- | --- |
//! | write an actor, and call it | [`actor`], [`Node::client`] |
//! | work beside the handlers | [`Context::task`], [`Context::blocking`] |
//! | learn that an actor has ended, and why | [`Context::link`], [`Handle::ended`] |
//! | respond to a request later | [`Reply`] |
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
pub use actors::client::{Caller, HasClient};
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
/// Makes an actor of a type, from the methods in this `impl` block.
///
/// | a method that | handles |
/// | --- | --- |
/// | is `pub`, and takes `&self` or `&mut self` | the request `KIND.METHOD`, whose fields are its arguments. Its result is the response |
/// | has `#[on]`, `#[on_any]` or `#[on_local]` | the [`Message`], [`MessageSet`] or [`LocalMessage`] that is its argument |
/// | has `#[endpoint("PATH")]` | HTTP requests below `/<actor>/PATH`. It takes an `http::Request` and an `http::Responder` |
/// | has the name of one in [`Actor`], such as `initialize` or `finalize` | that event |
///
/// Each of them may be `async`. Nothing else touches the actor until it returns. A parameter gets its value by its type:
///
/// | type | value |
/// | --- | --- |
/// | `&mut Context<'_, Self>` | the [`Context`] |
/// | `&Pid` | the sender, or the actor that has ended |
/// | `Reply<T>` | the [`Reply`], with which a public method responds later |
/// | any other | an argument. That of a public method must be a serde type, and may have `#[serde(…)]` |
///
/// The public methods of `Bank` are also those of its [client](Node::client), the new type `BankClient`. Their documentation
/// is shown by `/help`. `KIND` is the type's name in snake case, unless you write `#[actor(kind = "NAME")]`.
///
/// The name `runtime` must mean this crate. If you depend only on `actors`, write `use actors::runtime;`.
///
/// ```
/// use runtime::{AskError, Context, Node, Pid, Placement, World, actor};
///
/// struct Bank(u64);
///
/// #[actor]
/// impl Bank {
///     /// Adds money.
///     pub fn deposit(&mut self, amount: u64) -> u64 {
///         self.0 += amount;
///         self.0
///     }
///
///     /// Moves all money to another bank. Returns whether that bank has confirmed it.
///     pub async fn close(&mut self, to: Pid, context: &mut Context<'_, Self>) -> bool {
///         let other = context.node().client::<Bank>(&to);
///         other.deposit(std::mem::take(&mut self.0)).await.is_ok()
///     }
/// }
///
/// runtime::run(async {
///     let node = Node::offline(World::Real);
///     let [one, two] = ["one", "two"].map(|name| node.spawn(name, Bank(5), Placement::Here).unwrap());
///     assert!(node.client::<Bank>(one.pid()).close(two.pid().clone()).await?);
///     assert_eq!(node.client::<Bank>(two.pid()).deposit(0).await?, 10);
///     Ok::<_, AskError>(())
/// })?;
/// # Ok::<_, AskError>(())
/// ```
pub use runtime_macros::actor;
#[doc(hidden)]
pub use serde;
pub use server::connection_check::{Client, ConnectionCheck};
pub use start::{NodeConfig, NodeError};
pub use tokio::time::Instant;
pub use uuid::Uuid;
