//! `mesos-scheduler` with images and networks.

mod containers;
mod docker_rules;
mod images;
mod published_ports;
