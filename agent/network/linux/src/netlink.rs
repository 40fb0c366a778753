//! Requests to the kernel's network stack, see netlink(7).

use std::fs::File;
use std::io::{self, Read as _, Write as _};

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

/// Size of `nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// Size of `nlattr`.
const ATTRIBUTE_HEADER_BYTES: usize = 4;
/// Messages and attributes start at multiples of this.
const ALIGNMENT: usize = 4;
/// Maximum size of a datagram from the kernel.
const MAX_DATAGRAM_BYTES: usize = 32 << 10;

/// A connection to the kernel, in the network namespace of the thread that has opened it. All methods block.
pub(crate) struct Netlink(File);

impl Netlink {
    pub(crate) fn open(protocol: SockProtocol) -> io::Result<Self> {
        let (family, flags) = (AddressFamily::Netlink, SockFlag::SOCK_CLOEXEC);
        Ok(Self(socket(family, SockType::Raw, flags, protocol)?.into()))
    }

    /// Asks for a change, and waits until it is made.
    pub(crate) fn change(&mut self, kind: u16, body: &[u8]) -> io::Result<()> {
        self.request(kind, libc::NLM_F_ACK, body, |_| {})
    }

    /// Asks for a table, and passes each of its entries to `visit`.
    pub(crate) fn list(
        &mut self,
        kind: u16,
        body: &[u8],
        visit: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        self.request(kind, libc::NLM_F_DUMP, body, visit)
    }

    fn request(
        &mut self,
        kind: u16,
        flags: i32,
        body: &[u8],
        mut visit: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        let length = ((HEADER_BYTES + body.len()) as u32).to_ne_bytes();
        let flags = ((libc::NLM_F_REQUEST | flags) as u16).to_ne_bytes();
        // No sequence number or sender.
        let request: [&[u8]; 5] = [&length, &kind.to_ne_bytes(), &flags, &[0; 8], body];
        self.0.write_all(&request.concat())?;
        let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            let count = self.0.read(&mut datagram)?;
            let mut rest = datagram.get(..count).unwrap_or_default();
            while let &[l0, l1, l2, l3, k0, k1, ..] = rest {
                let length = u32::from_ne_bytes([l0, l1, l2, l3]) as usize;
                let body = rest.get(HEADER_BYTES..length);
                let body = body.ok_or(io::ErrorKind::InvalidData)?;
                if let libc::NLMSG_ERROR | libc::NLMSG_DONE = u16::from_ne_bytes([k0, k1]).into() {
                    return match body.first_chunk().map(|it| i32::from_ne_bytes(*it)) {
                        Some(error @ ..0) => Err(io::Error::from_raw_os_error(-error)),
                        _ => Ok(()),
                    };
                }
                visit(body);
                rest = after(rest, length);
            }
        }
    }
}

/// Returns the value of the first attribute of a kind in a list.
pub(crate) fn attribute(mut list: &[u8], kind: u16) -> Option<&[u8]> {
    while let &[l0, l1, k0, k1, ..] = list {
        let length = usize::from(u16::from_ne_bytes([l0, l1]));
        let value = list.get(ATTRIBUTE_HEADER_BYTES..length)?;
        if u16::from_ne_bytes([k0, k1]) & libc::NLA_TYPE_MASK as u16 == kind {
            return Some(value);
        }
        list = after(list, length);
    }
    None
}

/// Returns the bytes after a message or an attribute of this length.
fn after(bytes: &[u8], length: usize) -> &[u8] {
    let next = length.next_multiple_of(ALIGNMENT);
    bytes.get(next..).unwrap_or_default()
}
