//! The agent daemon: an actor, HTTP endpoints, files and containers around the core, which makes
//! the decisions.
//!
//! [`start`] runs an agent on its own node, so a process can have several. [`Ports`] contains the
//! agent's interfaces to the machine.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

mod actor;
#[allow(clippy::disallowed_methods)]
mod api;
#[allow(clippy::disallowed_methods)]
mod checkpoints;
mod containers;
mod daemon;
#[allow(clippy::disallowed_methods)]
mod disk;
mod disk_space;
mod domain_socket;
mod effects;
mod executor_tokens;
mod flags;
mod image_requests;
mod inspection;
mod launch_trace;
#[allow(clippy::disallowed_methods)]
mod leader;
mod login;
mod machine;
mod machine_name;
#[allow(clippy::disallowed_methods)]
mod metrics;
mod nested;
mod options;
mod ports;
mod program;
mod resources;
mod results;
mod storage;
mod takeover;
mod unimplemented;
#[allow(clippy::disallowed_methods)]
mod upload_cache;
pub mod upload_downloads;
mod usage;
#[allow(clippy::disallowed_methods)]
mod volume_copies;
mod work_dir;

pub use checkpoints::{CheckpointError, Checkpoints, FileCheckpoints, MemoryCheckpoints, Writing};
pub use containerizer::remove_tree;
pub use daemon::{Ended, Running, StartError, Surroundings, start};
pub use disk::{Answer, Disk, DiskError, NoDisk, RealDisk, SourceError};
pub use domain_socket::DomainSocketError;
pub use flags::PROGRAM;
pub use machine::Machine;
pub use options::isolation::read as read_isolator_options;
pub use options::{OptionError, Options};
pub use ports::{Ports, PortsError};
pub use program::{advise, clean_up, end_containers, main, read_options, start_real};
pub use results::{MemoryResultFiles, ResultFiles};
pub use takeover::TakeoverError;
pub use volume_copies::{ArchiveStream, FolderChange, FolderState, Packer, VolumeFiles};
pub use work_dir::{WorkDirError, create_work_dir};
