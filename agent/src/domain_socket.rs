//! The Unix domain socket for executors. It is cheaper than TCP, uses up no ports, and needs no encryption.

use std::io;
use std::path::PathBuf;

use agent_core::DomainSocket;
use runtime::Node;
use thiserror::Error;
use tracing::{info, warn};

/// The paths of the executor API. The socket serves nothing else.
const ENDPOINTS: &[&str] = &[
    "/api/v1/executor",
    "/slave(1)/api/v1/executor",
    "/slave(1)/api/v1/executor/containers",
];

/// The reason why the agent can't listen on its domain socket.
#[derive(Debug, Error)]
#[error("cannot listen on '{}': {reason}; choose another --domain_socket_location", path.display())]
pub struct DomainSocketError {
    path: PathBuf,
    reason: io::Error,
}

/// Listens on the socket. Returns `None` if the agent goes on without it.
///
/// # Errors
///
/// Fails only if `--http_executor_domain_sockets` is true.
pub(crate) async fn serve(
    socket: DomainSocket,
    node: &Node,
) -> Result<Option<DomainSocket>, DomainSocketError> {
    let is_required = socket.is_for_all_executors;
    // The socket would let in local users who have no certificate.
    if node.requires_certificates() && !is_required {
        info!("executors get no domain socket, because they need certificates");
        return Ok(None);
    }
    let Err(reason) = node.serve_domain_socket(&socket.path, ENDPOINTS).await else {
        info!(path = %socket.path.display(), "serving executors on a domain socket");
        return Ok(Some(socket));
    };
    let error = DomainSocketError {
        path: socket.path,
        reason,
    };
    if is_required {
        return Err(error);
    }
    warn!("new executors use the agent's port: {error}");
    Ok(None)
}
