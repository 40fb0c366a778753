//! A driver for frameworks. A framework is an actor that owns a [`SchedulerDriver`] and implements
//! [`SchedulerActor`], whose methods are called for the master's events.
//!
//! The driver keeps the framework subscribed to the leading master, by the v1 HTTP API or by
//! libprocess (see [`SchedulerConfig::transport`]), and sends its calls. It also handles:
//!
//! - **Subscribing.** The driver asks a [`Detector`](crate::connection::Detector) for the leader and
//!   follows redirects. When the connection breaks, it subscribes again with the same framework id
//!   after a random delay (see [`Backoff`]). It disconnects from a master that misses five
//!   heartbeats. It only gives up when the master refuses the framework
//!   ([`SchedulerActor::refused`]).
//! - **Reconciliation.** A framework that subscribes again, also after a restart with its id in
//!   [`SchedulerConfig::framework_info`], may have missed updates. The driver then requests the
//!   status of the tasks that it launched and that have not ended, and of
//!   [`SchedulerActor::tasks`]. It repeats the request until it knows the status of each, since a
//!   master does not answer for agents that have not reregistered yet. Then it requests the status
//!   of all tasks that the master knows, to find forgotten ones. [`SchedulerConfig::reconcile`]
//!   turns this off.
//! - **Acknowledgements.** The driver acknowledges an update when [`SchedulerActor::update`]
//!   returns, so the framework must have stored its effects by then. With
//!   [`Acknowledgements::Explicit`] the framework acknowledges updates itself. The same holds for
//!   [the statuses of operations](SchedulerActor::operation_update).
//! - **Deduplication.** An agent repeats an update until it is acknowledged. With
//!   [`Acknowledgements::Automatic`] the driver recognises repeated updates by their uuid, and
//!   acknowledges them without calling the framework again. After a restart, the framework receives
//!   unacknowledged updates again. Updates without a uuid (results of reconciliation, and updates
//!   that the master itself created) are always passed on.
//! - **Offers.** The driver knows which offers are valid. Using one that was already used,
//!   rescinded, or lost with the connection fails with [`CallError::NoOffer`]. If the master
//!   rescinds an offer while a launch is on its way, the tasks' updates have the state `TASK_LOST`
//!   or `TASK_DROPPED` and the reason `REASON_INVALID_OFFERS`.
//!
//! A call is sent at most once. Without a master, calls fail with [`CallError::NotSubscribed`];
//! send them again when `subscribed` is called.
//!
//! ```
//! use actors::connection::FixedDetector;
//! use actors::scheduler_driver::{
//!     SchedulerActor, SchedulerConfig, SchedulerDriver, Transport,
//! };
//! use actors::messages::v1::{FrameworkId, FrameworkInfo, Offer, TaskStatus};
//! use actors::runtime::{Actor, Context, Declaration, Node, NodeConfig, Placement};
//! use tokio::sync::oneshot;
//!
//! /// Subscribes, tells its id, and wants nothing.
//! struct Idle {
//!     driver: SchedulerDriver,
//!     subscribed: Option<oneshot::Sender<String>>,
//! }
//!
//! impl Actor for Idle {
//!     const KIND: &'static str = "idle";
//!     fn declare(_: &mut Declaration<Self>) {}
//!     fn initialize(&mut self, context: &mut Context<'_, Self>) {
//!         self.driver.start(context);
//!     }
//! }
//!
//! impl SchedulerActor for Idle {
//!     fn driver(&mut self) -> &mut SchedulerDriver {
//!         &mut self.driver
//!     }
//!     fn subscribed(&mut self, id: &FrameworkId, _: &mut Context<'_, Self>) {
//!         self.subscribed.take().map(|told| told.send(id.value.clone()));
//!     }
//!     fn offers(&mut self, _: Vec<Offer>, _: &mut Context<'_, Self>) {
//!         let _ = self.driver.decline_held(None);
//!     }
//!     fn update(&mut self, _: TaskStatus, _: &mut Context<'_, Self>) {}
//! }
//!
//! let info = FrameworkInfo { user: "me".into(), name: "idle".into(), ..Default::default() };
//! # use messages::{internal, scheduler};
//! # /// Takes every framework.
//! # struct Master;
//! # impl Actor for Master {
//! #     const KIND: &'static str = "master";
//! #     fn declare(declaration: &mut Declaration<Self>) {
//! #         declaration.on("", |_, from, _: scheduler::Call, context| {
//! #             let framework_id = FrameworkId { value: "F".into() };
//! #             let master_info = Default::default();
//! #             context.send(from, internal::FrameworkRegisteredMessage { framework_id, master_info });
//! #         });
//! #     }
//! # }
//! runtime::run(async {
//!     let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into())).await?;
//! #   node.spawn("master", Master, Placement::Here)?;
//! #   let address = node.address().to_string();
//!     // `address` is the master's, such as "127.0.0.1:5050".
//!     let config = SchedulerConfig {
//!         transport: Transport::Libprocess { login: None },
//!         ..SchedulerConfig::new(FixedDetector::at(&address)?, info)
//!     };
//!     let (subscribed, id) = oneshot::channel();
//!     let idle = Idle { driver: SchedulerDriver::new(config), subscribed: Some(subscribed) };
//!     node.spawn("idle", idle, Placement::Here)?;
//!     println!("subscribed as {}", id.await?);
//!     Ok::<_, Box<dyn std::error::Error>>(())
//! })
//! .unwrap();
//! ```

mod actor;
mod call_result;
mod calls;
mod claims;
mod config;
mod core;
mod dispatch;
mod driver;
mod events;
mod held_offers;
mod launched_tasks;
mod libprocess;
mod probe;
mod recent_updates;
mod reconciler;
mod refusal;
mod room;
mod transport;

pub use actor::SchedulerActor;
pub use call_result::{CallError, CallId};
pub use config::{Acknowledgements, Backoff, SchedulerConfig, Transport};
pub use driver::SchedulerDriver;
pub use refusal::Refusal;
pub use room::Room;
pub use transport::endpoint;
