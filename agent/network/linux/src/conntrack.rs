//! The kernel's table of connections. The numbers are those of `linux/netfilter/nfnetlink_conntrack.h`.
//!
//! The kernel applies the rules of `nat` only to the first packet of a flow. A client that keeps sending UDP from one
//! port never starts a new flow, so its packets would ignore every change of the rules.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};

use nix::sys::socket::SockProtocol;

use super::netlink::{Netlink, attribute};

const SUBSYSTEM: u16 = (libc::NFNL_SUBSYS_CTNETLINK as u16) << 8;
const GET: u16 = SUBSYSTEM | 1;
const DELETE: u16 = SUBSYSTEM | 2;

/// `nfgenmsg`, with which each message starts: the family, and no version or ID.
const IPV4: [u8; 4] = [libc::AF_INET as u8, 0, 0, 0];

const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_IP_V4_SRC: u16 = 1;
const CTA_IP_V4_DST: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_DST_PORT: u16 = 3;

/// A flow of UDP over IPv4.
#[derive(Debug)]
pub(crate) struct UdpFlow {
    /// The address and port to which the client sends.
    pub(crate) destination: Ipv4Addr,
    port: u16,
    /// The address to which the rules have translated that.
    pub(crate) receiver: Ipv4Addr,
}

/// Removes the flows of UDP over IPv4 to these ports of this machine. Blocks.
///
/// # Errors
///
/// Fails if the kernel refuses.
pub fn forget_udp(ports: &[u16]) -> io::Result<()> {
    forget_udp_if(|flow| ports.contains(&flow.port) && is_local(flow.destination))
}

/// Removes flows in the namespace of this thread. Blocks.
pub(crate) fn forget_udp_if(is_stale: impl Fn(&UdpFlow) -> bool) -> io::Result<()> {
    let mut kernel = Netlink::open(SockProtocol::NetlinkNetFilter)?;
    let mut flows = Vec::new();
    kernel.list(GET, &IPV4, |flow| {
        if udp_flow(flow).is_some_and(|it| is_stale(&it)) {
            flows.push(flow.to_vec());
        }
    })?;
    // The kernel accepts its own description of a flow as the name of that flow.
    for flow in flows {
        match kernel.change(DELETE, &flow) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            deleted => deleted?,
        }
    }
    Ok(())
}

/// Reads the kernel's description of a flow. Returns `None` if it is not UDP.
fn udp_flow(flow: &[u8]) -> Option<UdpFlow> {
    let attributes = flow.get(IPV4.len()..)?;
    let tuple = attribute(attributes, CTA_TUPLE_ORIG)?;
    let protocol = attribute(tuple, CTA_TUPLE_PROTO)?;
    let is_udp = attribute(protocol, CTA_PROTO_NUM)? == [libc::IPPROTO_UDP as u8];
    let address = |tuple, kind| {
        let bytes = attribute(attribute(tuple, CTA_TUPLE_IP)?, kind)?;
        bytes.first_chunk::<4>().copied().map(Ipv4Addr::from)
    };
    let port = attribute(protocol, CTA_PROTO_DST_PORT)?.first_chunk()?;
    is_udp.then_some(UdpFlow {
        destination: address(tuple, CTA_IP_V4_DST)?,
        port: u16::from_be_bytes(*port),
        receiver: address(attribute(attributes, CTA_TUPLE_REPLY)?, CTA_IP_V4_SRC)?,
    })
}

/// Returns whether this machine has an address. Flows to the same port of other machines must stay.
fn is_local(ip: Ipv4Addr) -> bool {
    let bound = UdpSocket::bind((ip, 0));
    !bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}
