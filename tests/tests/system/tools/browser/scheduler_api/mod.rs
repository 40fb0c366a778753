//! `mesos-scheduler` in a browser.

mod drains;
mod pages;
