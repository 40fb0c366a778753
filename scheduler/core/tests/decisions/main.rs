//! Tests the decision core against a model of a cluster, in virtual time.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod access;
mod cluster;
mod descriptions;
mod disks;
mod doubt;
mod finishing;
mod fronts;
mod gates;
mod gating_checks;
mod group_volume_moves;
mod group_volumes;
mod image_lookups;
mod images;
mod jobs;
mod known_failures;
mod network_lists;
mod kept_places;
mod lost_volumes;
mod min_uptime;
mod networks;
mod on_deploy;
mod outcomes;
mod placement;
mod pods;
mod ports;
mod publishing;
mod records;
mod registry;
mod resolved_images;
mod restored;
mod resuming;
mod retries;
mod rollouts;
mod routers;
mod seeds;
mod sharing;
mod spreading;
mod teams;
mod triggers;
mod udp_and_loopback;
mod unknown_limits;
mod uploads;
mod volume_moves;
mod volumes;
