//! The decision who may connect to a node, for messages and HTTP alike.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;

use crate::machine::socket::Socket;

/// Decides who may connect to a node's port and to its domain socket.
pub trait ConnectionCheck: Debug + Send + Sync {
    /// Returns the text of the response 403 if the client is not admitted.
    fn refusal(&self, client: Client) -> Option<String>;
}

/// A client that has just connected, as the system knows it.
#[derive(Debug, Clone, Copy)]
pub enum Client {
    /// A client of the port.
    Tcp {
        /// The client's end of the connection.
        peer: SocketAddr,
        /// The node's end.
        local: SocketAddr,
    },
    /// A client of the domain socket.
    Domain {
        /// The user of the process that has connected.
        user_id: u32,
        /// That process.
        pid: Option<i32>,
    },
}

impl Client {
    pub(super) fn of(socket: &Socket) -> io::Result<Self> {
        if let Socket::Real(stream) = socket {
            return Ok(Self::Tcp {
                peer: stream.peer_addr()?,
                local: stream.local_addr()?,
            });
        }
        let Socket::Domain(stream) = socket else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let credentials = stream.peer_cred()?;
        Ok(Self::Domain {
            user_id: credentials.uid(),
            pid: credentials.pid(),
        })
    }
}
