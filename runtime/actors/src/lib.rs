//! The small runtime: actors, mailboxes, timers, links and peers.
//!
//! An [`Actor`] is a deterministic state machine that lives on a [`Node`], is addressed as
//! `id@host:port`, and meets the world only through its [`Context`]. Nodes use the wire form of
//! libprocess. The crate `runtime` builds on this one, and most programs depend on that.
//!
//! Two nodes exchange messages:
//!
//! ```
//! use runtime_actors::{Actor, Context, Declaration, Node, NodeConfig, Pid, Placement};
//! use tokio::sync::oneshot;
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Number(u64);
//! runtime_actors::message!(Number = "example.Number");
//!
//! struct Doubler;
//!
//! impl Actor for Doubler {
//!     const KIND: &'static str = "doubler";
//!     fn declare(declaration: &mut Declaration<Self>) {
//!         declaration.on("Doubles a number.", |_, from, Number(number), context| {
//!             context.send(from, Number(2 * number));
//!         });
//!     }
//! }
//!
//! struct Asker(Pid, Option<oneshot::Sender<u64>>);
//!
//! impl Actor for Asker {
//!     const KIND: &'static str = "asker";
//!     fn declare(declaration: &mut Declaration<Self>) {
//!         declaration.on("The result.", |asker, _, Number(number), _| {
//!             asker.1.take().unwrap().send(number).unwrap();
//!         });
//!     }
//!     fn initialize(&mut self, context: &mut Context<'_, Self>) {
//!         context.send(&self.0, Number(21));
//!     }
//! }
//!
//! runtime_actors::run(async {
//!     let start = || Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).unwrap();
//!     let (here, there) = (start(), start());
//!     let doubler = there.spawn("doubler", Doubler, Placement::Here).unwrap();
//!     let (sender, result) = oneshot::channel();
//!     let asker = Asker(doubler.pid().clone(), Some(sender));
//!     here.spawn("asker", asker, Placement::Here).unwrap();
//!     assert_eq!(result.await, Ok(42));
//! });
//! ```
//!
//! # The way of a message
//!
//! `server.rs` accepts a connection, `server/connection.rs` reads messages from it and
//! `server/delivery.rs` puts them into the receiver's `mailbox.rs`. `host.rs` calls the handler.
//! A message to another node goes from `node/sending.rs` to `peer/connection.rs`.
//!
//! # Building on it
//!
//! | to add | use |
//! | --- | --- |
//! | encryption, or a simulation | a [`platform::Platform`] |
//! | metrics | a [`metrics::Registry`] |
//! | traces | a [`trace::Recorder`] |
//! | other requests on the same port | [`server::accept`] and [`Actor::request`] |
//! | a view of the actors' work | [`inspect`] |

mod activity;
mod actor;
mod bodies;
mod config;
mod context;
mod drops;
mod flows;
mod handle;
mod host;
pub mod inspect;
pub mod limits;
mod links;
mod mailbox;
pub mod mark;
pub mod metrics;
mod node;
pub mod open_files;
mod peer;
mod places;
pub mod platform;
mod run;
pub mod server;
pub mod sync;
pub mod trace;
mod waiting;

pub use actor::{Actor, Declaration};
pub use config::NodeConfig;
pub use context::{Context, Timer};
pub use handle::Handle;
pub use limits::Limits;
pub use node::{Node, Placement, SpawnError};
pub use run::run;
pub use runtime_wire::{ActorId, Codec, LocalMessage, Message, Pid, local_message, message};
