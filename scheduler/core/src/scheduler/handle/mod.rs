//! The handlers of inputs and plans, one file for each subject. A handler has no state of its own: its parameters are
//! the parts that it may read or change.

pub(super) mod adoption;
pub(super) mod claims;
pub(super) mod definitions;
pub(super) mod deployments;
mod descriptions;
mod destinations;
pub(super) mod drains;
mod ends;
mod health;
mod image_lookup;
pub(super) mod images;
mod imports;
pub(super) mod launches;
pub(super) mod migrations;
pub(super) mod networks;
pub(super) mod offers;
pub(super) mod plans;
mod pods;
pub(super) mod probes;
pub(super) mod proxies;
pub(super) mod rebalancing;
pub(super) mod recall;
pub(super) mod reconciliation;
pub(super) mod reports;
pub(super) mod restore;
mod reverts;
pub(super) mod rollouts;
pub(super) mod runs;
pub(super) mod secrets;
pub(super) mod stops;
pub(super) mod subscription;
mod unknown_tasks;
pub(super) mod updates;
pub(super) mod used_ports;
mod volume_mounts;
pub(super) mod volume_moves;
pub(super) mod volume_requests;
pub(super) mod volumes;

pub(super) use deployments::Deployer;
pub(super) use descriptions::DescriptionHandler;
pub(super) use launches::Launcher;
pub(super) use networks::NetworkHandler;
pub(super) use unknown_tasks::UnknownTasks;
pub(super) use volume_moves::VolumeMover;
pub(super) use volumes::VolumeHandler;
