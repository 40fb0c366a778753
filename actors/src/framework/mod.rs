//! Frameworks with little code: implement [`Scheduler`] and call [`run`].
//!
//! ```no_run
//! use actors::framework::{Driver, Room, Scheduler, TaskSpec, run};
//! use actors::messages::v1::{FrameworkInfo, Offer, TaskStatus};
//! use actors::model::{Role, task_state::TaskStateExt as _};
//!
//! /// Runs one command.
//! struct Once {
//!     task: TaskSpec,
//!     is_launched: bool,
//! }
//!
//! impl Scheduler for Once {
//!     fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
//!         for offer in offers {
//!             let mut room = Room::of(&offer, &Role::any());
//!             let task = self.task.place("hello", &mut room);
//!             if !self.is_launched && let Some(task) = task {
//!                 self.is_launched = driver.launch(vec![offer.id], vec![task], None).is_ok();
//!             }
//!         }
//!     }
//!
//!     fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
//!         println!("{:?}", status.state());
//!         if status.state().is_terminal() {
//!             driver.finish();
//!         }
//!     }
//! }
//!
//! let info = FrameworkInfo { name: "once".into(), ..Default::default() };
//! let task = TaskSpec::new("cpus:0.1;mem:32".parse().unwrap()).command("echo hello");
//! run("127.0.0.1:5050", info, Once { task, is_launched: false }).unwrap();
//! ```
//!
//! | to | use |
//! | --- | --- |
//! | describe a task with an image, ports, a check or an executor | [`TaskSpec`] |
//! | wait | [`Driver::after`] |
//! | receive messages from other threads | [`Receive`] |
//! | log in, upload files, or leave logging and Ctrl-C to the program | [`Runner`] |
//! | run in async code | [`run_async`] |
//! | map inputs over copies of the program, or talk to them | the module `workers` |
//! | serve HTTP, talk to executors, or outlive the process | a [`SchedulerActor`](crate::scheduler_driver::SchedulerActor) and [`Runner::serve`] |
//! | test with a simulated cluster | the crate `simulator` |

mod actor;
mod check;
mod errors;
mod inbox;
mod needs;
mod runner;
mod scheduler;
mod serve;
pub(crate) mod signals;
mod start;
mod task_spec;
mod timers;
mod user;

pub use crate::scheduler_driver::Room;
pub use check::Check;
pub use errors::{RunError, ServeError, SettingsError};
#[doc(hidden)]
pub use inbox::Inbox;
pub use inbox::Receive;
pub use needs::{NEEDS_LABEL, Needs, NeedsError, needs_labels};
pub use runner::{Runner, Stopper, run, run_async};
pub use scheduler::{Driver, Scheduler};
#[cfg(feature = "tls")]
pub(crate) use start::StartError;
pub use task_spec::{TaskSpec, port_of};
pub use timers::Timer;
#[doc(no_inline)]
pub use tokio::sync::mpsc::{Receiver, Sender, channel};
pub use user::{UnknownUser, current_user};
