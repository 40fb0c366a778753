//! `mesos-scheduler` with published clients.

mod clients;
mod compose_files;
