//! The seccomp filter that leaves of the capability `NET_RAW` only what `ping` needs.
//!
//! BusyBox's `ping` opens a raw socket, and one with a file capability doesn't start without `NET_RAW`. But all
//! containers of a machine share a bridge, on which forged ARP or IP packets would divert the traffic of other teams.

use std::collections::BTreeMap;

use launch::Instruction;
use libc::c_int;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule, TargetArch,
};
use syscalls::Sysno;

use crate::isolator::IsolatorError;
use crate::isolators::seccomp::instructions;

/// The families of sockets that send frames of their own making.
const FRAME_FAMILIES: [c_int; 3] = [libc::AF_LLC, libc::AF_PACKET, libc::AF_XDP];

/// The obsolete type of an `AF_INET` socket that stands for `AF_PACKET`.
const SOCK_PACKET: c_int = 10;

/// The bits of a socket's type that are not flags.
const TYPE_MASK: u64 = 0xf;

/// The options by which a socket sends from another's address, each with its level.
const FORGING_OPTIONS: [(c_int, c_int); 3] = [
    (libc::IPPROTO_IP, libc::IP_HDRINCL),
    (libc::IPPROTO_IP, libc::IP_TRANSPARENT),
    (libc::IPPROTO_IPV6, libc::IPV6_TRANSPARENT),
];

/// Returns the filter for this kind of processor.
pub(super) fn filter() -> Result<Vec<Instruction>, IsolatorError> {
    let program = compile().map_err(|error| format!("cannot filter the image's sockets: {error}"));
    Ok(instructions(&program.map_err(IsolatorError::Invalid)?))
}

fn compile() -> Result<BpfProgram, BackendError> {
    // The kernel reads only the lower half of these arguments.
    let compare = |index, operator, value: c_int| {
        SeccompCondition::new(
            index,
            SeccompCmpArgLen::Dword,
            operator,
            value.cast_unsigned().into(),
        )
    };
    let is = |index, value| compare(index, SeccompCmpOp::Eq, value);
    let has_type = |kind| compare(1, SeccompCmpOp::MaskedEq(TYPE_MASK), kind);
    let is_not_icmp = compare(2, SeccompCmpOp::Ne, libc::IPPROTO_ICMP)?;
    let mut sockets = vec![
        vec![
            is(0, libc::AF_INET)?,
            has_type(libc::SOCK_RAW)?,
            is_not_icmp,
        ],
        vec![is(0, libc::AF_INET)?, has_type(SOCK_PACKET)?],
        // ICMPv6 also announces neighbours and routers.
        vec![is(0, libc::AF_INET6)?, has_type(libc::SOCK_RAW)?],
    ];
    for family in FRAME_FAMILIES {
        sockets.push(vec![is(0, family)?]);
    }
    let mut options = Vec::new();
    for (level, name) in FORGING_OPTIONS {
        options.push(vec![is(1, level)?, is(2, name)?]);
    }
    let mut refused = BTreeMap::new();
    for (call, cases) in [(Sysno::socket, sockets), (Sysno::setsockopt, options)] {
        let rules: Result<_, _> = cases.into_iter().map(SeccompRule::new).collect();
        refused.insert(call.id().into(), rules?);
    }
    let error = SeccompAction::Errno(libc::EPERM.cast_unsigned());
    let processor = TargetArch::try_from(std::env::consts::ARCH)?;
    SeccompFilter::new(refused, SeccompAction::Allow, error, processor)?.try_into()
}

#[cfg(test)]
mod tests {
    use nix::sys::socket::{
        AddressFamily, SockFlag, SockProtocol, SockType, setsockopt, socket, sockopt,
    };

    use super::*;

    #[test]
    fn the_only_raw_sockets_are_those_of_ping() {
        let filtered = std::thread::spawn(|| {
            let open =
                |family, kind, protocol| socket(family, kind, SockFlag::SOCK_CLOEXEC, protocol);
            let for_ping =
                || open(AddressFamily::Inet, SockType::Raw, Some(SockProtocol::Icmp)).err();
            let unfiltered = for_ping();
            seccompiler::apply_filter(&compile().unwrap()).unwrap();
            assert_eq!(for_ping(), unfiltered);
            for (family, protocol) in [
                (AddressFamily::Inet, Some(SockProtocol::Raw)),
                (AddressFamily::Inet, Some(SockProtocol::Tcp)),
                (AddressFamily::Inet6, Some(SockProtocol::IcmpV6)),
                (AddressFamily::Packet, None),
            ] {
                let error = open(family, SockType::Raw, protocol).err();
                assert_eq!(error, Some(nix::Error::EPERM), "{family:?} {protocol:?}");
            }
            let plain = open(AddressFamily::Inet, SockType::Datagram, None).unwrap();
            setsockopt(&plain, sockopt::ReuseAddr, &true).unwrap();
            let forging = setsockopt(&plain, sockopt::IpTransparent, &true);
            assert_eq!(forging, Err(nix::Error::EPERM));
        });
        filtered.join().unwrap();
    }
}
