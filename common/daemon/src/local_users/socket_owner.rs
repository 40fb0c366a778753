//! Asks Linux who owns a TCP socket, by `sock_diag(7)`. `/proc/net/tcp` would list all sockets, and can skip some
//! while others open and close.

use std::io;
use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::SockDiagMessage;
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6, IPPROTO_TCP, TCP_LISTEN};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

/// Matches any socket with the given addresses: `INET_DIAG_NOCOOKIE`.
const ANY_COOKIE: [u8; 8] = [0xff; 8];
const MAX_RESPONSE_BYTES: usize = 4096;

/// The user who has created a socket that is still open.
#[derive(Debug, Clone, Copy)]
pub(super) struct SocketOwner {
    pub(super) user_id: u32,
    pub(super) inode: u64,
}

impl SocketOwner {
    /// Returns the owner of the socket that is connected from `source` to `destination`, if it is open in this network
    /// namespace.
    pub(super) fn find(source: SocketAddr, destination: SocketAddr) -> io::Result<Option<Self>> {
        let source_address = source.ip().to_canonical();
        let request = InetRequest {
            family: match source_address {
                IpAddr::V4(_) => AF_INET,
                IpAddr::V6(_) => AF_INET6,
            },
            protocol: IPPROTO_TCP,
            extensions: ExtensionFlags::empty(),
            states: StateFlags::all(),
            socket_id: SocketId {
                source_port: source.port(),
                destination_port: destination.port(),
                source_address,
                destination_address: destination.ip().to_canonical(),
                interface_id: 0,
                cookie: ANY_COOKIE,
            },
        };
        match ask_kernel(SockDiagMessage::InetRequest(request))? {
            NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(response)) => {
                let found = response.header;
                // Without a match, Linux returns a listener on that port. A closed socket has no inode, and may be
                // listed as root's.
                let is_open = found.state != TCP_LISTEN && found.inode != 0;
                Ok(is_open.then(|| Self {
                    user_id: found.uid,
                    inode: found.inode.into(),
                }))
            }
            NetlinkPayload::Error(error) => match error.to_io() {
                error if error.kind() == io::ErrorKind::NotFound => Ok(None),
                error => Err(error),
            },
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// Sends one request. The kernel has queued its response when `send` returns, so nothing waits.
fn ask_kernel(request: SockDiagMessage) -> io::Result<NetlinkPayload<SockDiagMessage>> {
    let socket = rustix::net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    )?;
    let mut message = NetlinkMessage::from(request);
    message.header.flags = NLM_F_REQUEST;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    rustix::net::send(&socket, &bytes, SendFlags::empty())?;

    bytes.resize(MAX_RESPONSE_BYTES, 0);
    let (length, _) = rustix::net::recv(&socket, bytes.as_mut_slice(), RecvFlags::DONTWAIT)?;
    bytes.truncate(length);
    let response = NetlinkMessage::deserialize(&bytes).map_err(io::Error::other)?;
    Ok(response.payload)
}
