//! The agent's store of Docker and OCI images.
//!
//! [`Store::pull`] returns a [`Lease`] on an image, with a folder for each of its layers. A container stacks these
//! with overlayfs, or gets a [copy](Store::copy). [`Store::prune`] removes the layers on which nobody has a lease.
//!
//! This crate reads no bytes of an image. It starts `mesos-fetcher --image` for that, and talks to it by the
//! messages in [`protocol`]. The fetcher unpacks and verifies each layer in a staging folder, and the store then
//! renames it into place. So a layer is either complete or absent, whenever either process dies.

mod digest;
mod disk;
mod error;
mod fetcher;
mod gc;
mod image;
mod lease;
mod name;
pub mod protocol;
mod pull;
mod read;
mod registries;
mod source;
mod store;
pub mod whiteouts;

pub use digest::{Digest, Hasher};
pub use error::{Error, InvalidInput};
pub use gc::{GcConfig, Pruned};
pub use image::{Config, Image};
pub use lease::Lease;
pub use name::Name;
pub use protocol::{Progress, WaitCause};
pub use pull::Pull;
pub use registries::{Location, Mirror, PlainRegistry, Registries};
pub use source::{DEFAULT_REGISTRY, Registry, Source};
pub use store::{Options, Statistics, Store};
