//! Actors, their mailboxes and links, and the node that they live on. With `remote`, this is the runtime's core.

// Rustdoc lists the methods of `Node` in the order of their modules, so those for authors come first.
pub(crate) mod client;
pub(crate) mod host;
pub(crate) mod request;
pub(crate) mod supervisor;
mod wait;

pub(crate) mod actor;
pub(crate) mod address;
pub(crate) mod context;
pub(crate) mod event;
mod family;
pub(crate) mod filter;
pub(crate) mod handle;
pub(crate) mod hooks;
mod lease;
pub(crate) mod links;
pub(crate) mod mailbox;
pub(crate) mod node;
pub(crate) mod open_requests;
pub(crate) mod records;
pub(crate) mod refusal;
pub(crate) mod reply;
