//! Fuzz targets for all decoders of external input.
//!
//! A [`Target`] is a function that decodes its input and panics if the decoder misbehaves. Decoders
//! must not panic, must not depend on how their input is split, and must be able to read what they
//! have written. The fuzzer runs each target indefinitely. The test `smoke` runs all of them
//! briefly, with reproducible inputs.

#![allow(clippy::expect_used, reason = "a target panics to report a failure")]

mod api;
mod archive;
mod boundary;
mod compose;
mod definitions;
mod encodings;
mod files;
mod flags;
mod image;
mod internal;
mod locators;
mod message_reader;
mod payload;
mod percent;
mod pid;
mod pieces;
mod recordio;
mod registry;
mod resources;
mod units;

/// A decoder under test.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// Name of the target and of its fuzzer binary.
    pub name: &'static str,
    /// Runs the decoder. Panics on a failure.
    pub run: fn(&[u8]),
    /// Returns the initial inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

macro_rules! targets {
    ($($name:ident: $run:path, $seeds:path;)*) => {
        /// All targets.
        pub const TARGETS: &[Target] = &[$(
            Target { name: stringify!($name), run: $run, seeds: $seeds },
        )*];

        $(
            #[doc = concat!("The target `", stringify!($name), "`.")]
            pub fn $name(data: &[u8]) {
                $run(data);
            }
        )*
    };
}

targets! {
    http_boundary: boundary::run, boundary::seeds;
    message_reader: message_reader::run, message_reader::seeds;
    recordio: recordio::run, recordio::seeds;
    percent: percent::run, percent::seeds;
    pid: pid::run, pid::seeds;
    scheduler_api: api::scheduler, api::scheduler_seeds;
    executor_api: api::executor, api::executor_seeds;
    master_api: api::master, api::master_seeds;
    agent_api: api::agent, api::agent_seeds;
    task_info: api::task, api::task_seeds;
    internal_messages: internal::run, internal::seeds;
    resources: resources::resources, resources::resources_seeds;
    attributes: resources::attributes, resources::attributes_seeds;
    roles: resources::roles, resources::roles_seeds;
    units: units::run, units::seeds;
    locators: locators::run, locators::seeds;
    flags: flags::run, flags::seeds;
    files: files::run, files::seeds;
    registry: registry::run, registry::seeds;
    archive: archive::run, archive::seeds;
    payload: payload::run, payload::seeds;
    image: image::run, image::seeds;
    definitions: definitions::run, definitions::seeds;
    compose: compose::run, compose::seeds;
}

fn owned(seeds: &[&[u8]]) -> Vec<Vec<u8>> {
    seeds.iter().map(|seed| seed.to_vec()).collect()
}
