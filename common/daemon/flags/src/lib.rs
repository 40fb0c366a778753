//! Command-line flags, environment variables and files, with the grammar of Apache Mesos.
//!
//! A table of [`Flag`]s drives parsing, `--help` and `/flags`:
//!
//! ```
//! use daemon_flags::{Flag, Loaded, Program};
//!
//! const FLAGS: &[Flag] = &[
//!     Flag::integer("port", "Port to listen on.").default("5050"),
//!     Flag::duration("ping_timeout", "Timeout of a ping.").default("15secs"),
//!     Flag::text("zk", "URL of ZooKeeper."),
//! ];
//! let program = Program {
//!     name: "example",
//!     version: "example 1.0",
//!     environment_prefix: "EXAMPLE_",
//!     arguments: "",
//!     flags: &[FLAGS],
//! };
//! let args = ["--port=6000".to_owned()];
//! let environment = [("EXAMPLE_PING_TIMEOUT".to_owned(), "1mins".to_owned())];
//! let loaded = program.load(args, environment);
//! let Ok(Loaded::Run(flags)) = loaded else { panic!() };
//! assert_eq!(flags.get::<u16>("port").unwrap(), 6000);
//! assert_eq!(flags.get::<Option<String>>("zk").unwrap(), None);
//! assert_eq!(flags.shown()["ping_timeout"], "1mins");
//! ```

mod entry;
mod error;
mod file;
mod folder;
mod given;
mod load;
mod loaded;
mod locator;
mod refusal;
mod secret;
mod table;
pub mod text_file;
mod usage;
mod value;
mod zk_url;

pub use error::FlagError;
pub use file::read_value;
pub use folder::CONFIG_DIR;
pub use load::{Loaded, Program};
pub use loaded::Flags;
pub use locator::{LocatorError, MasterLocator};
pub use refusal::Refusal;
pub use secret::{Secret, hide_credentials};
pub use table::{Flag, Kind, Support};
pub use value::{FromValue, Value, ValueError};
pub use zk_url::{ZkUrl, ZkUrlError};
