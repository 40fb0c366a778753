//! Serving single endpoints on a Unix domain socket, for processes on the same machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;

use tokio::net::{UnixListener, UnixStream};
use tracing::error;

use crate::http::app::Scope;
use crate::http::server::accept;
use crate::node::Node;
use crate::world::Listener;

/// Mode of the socket. All users may connect, as they may to the node's port.
const SOCKET_MODE: u32 = 0o666;

impl Node {
    /// Serves the HTTP paths `endpoints` on a domain socket, too, without encryption. Other requests, and
    /// messages, get 404 there. Replaces the socket of a process that has ended.
    ///
    /// # Errors
    ///
    /// If the socket can't be created, if its path is in use, or in a simulation.
    pub async fn serve_domain_socket(
        &self,
        path: &Path,
        endpoints: &'static [&'static str],
    ) -> io::Result<()> {
        if !self.world().has_threads() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        if is_abandoned(path).await {
            fs::remove_file(path)?;
        }
        let listener = std::os::unix::net::UnixListener::bind(path)?;
        listener.set_nonblocking(true)?;
        fs::set_permissions(path, Permissions::from_mode(SOCKET_MODE))?;
        let node = self.clone();
        self.run_on_thread(move || match UnixListener::from_std(listener) {
            Ok(listener) => {
                actix_rt::spawn(accept(
                    node,
                    Listener::Domain(listener),
                    Scope::Only(endpoints),
                ));
            }
            Err(error) => error!(%error, "can't listen on the domain socket"),
        });
        Ok(())
    }
}

/// Returns whether `path` is a socket on which nobody listens.
async fn is_abandoned(path: &Path) -> bool {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    is_socket && UnixStream::connect(path).await.is_err_and(is_refused)
}
