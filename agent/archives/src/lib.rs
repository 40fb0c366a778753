//! Archives from outside. No daemon unpacks them in its own process: the agent runs `mesos-fetcher` for that.
//!
//! [`tar`] reads an archive, and hands each [`entry::Entry`] to a sink: a sandbox, a layer of an image, or a [`volume`].

pub mod budget;
pub mod entry;
pub mod holes;
pub mod tar;
pub mod volume;
