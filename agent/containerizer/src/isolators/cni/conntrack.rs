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
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_IP_V4_DST: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_DST_PORT: u16 = 3;

/// Removes the flows of UDP over IPv4 to these ports of this machine. Blocks.
pub(super) fn forget_udp(ports: &[u16]) -> io::Result<()> {
    let mut kernel = Netlink::open(SockProtocol::NetlinkNetFilter)?;
    let mut flows = Vec::new();
    kernel.list(GET, &IPV4, |flow| {
        if udp_destination(flow).is_some_and(|(ip, port)| ports.contains(&port) && is_local(ip)) {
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

/// Returns the address to which the client of a flow sends, if that flow is UDP.
fn udp_destination(flow: &[u8]) -> Option<(Ipv4Addr, u16)> {
    let tuple = attribute(flow.get(IPV4.len()..)?, CTA_TUPLE_ORIG)?;
    let protocol = attribute(tuple, CTA_TUPLE_PROTO)?;
    let is_udp = attribute(protocol, CTA_PROTO_NUM)? == [libc::IPPROTO_UDP as u8];
    let ip = attribute(attribute(tuple, CTA_TUPLE_IP)?, CTA_IP_V4_DST)?.first_chunk::<4>()?;
    let port = attribute(protocol, CTA_PROTO_DST_PORT)?.first_chunk()?;
    is_udp.then_some((Ipv4Addr::from(*ip), u16::from_be_bytes(*port)))
}

/// Returns whether this machine has an address. Flows to the same port of other machines must stay.
fn is_local(ip: Ipv4Addr) -> bool {
    let bound = UdpSocket::bind((ip, 0));
    !bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}
