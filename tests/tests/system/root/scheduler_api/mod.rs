//! `mesos-scheduler` with isolators, and with services that need BusyBox.

mod commands;
mod containers;
mod order;
mod pods;
pub(crate) mod published_ports;

/// A web server that starts quickly.
pub(crate) const WEB_SERVER: &str = "echo $VERSION > index.html; exec busybox httpd -f -p $PORT0";

/// Panics unless the program of [`WEB_SERVER`] is installed.
pub(crate) fn require_web_server() {
    tests::Part::Root.require_file("busybox");
}
