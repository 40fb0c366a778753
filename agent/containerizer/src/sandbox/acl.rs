//! Access control lists, by which the user of a nested container can pass through the sandboxes above its own.
//!
//! The format is that of `include/uapi/linux/posix_acl_xattr.h`: a version, and then entries in the order of their
//! tags.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Mutex, PoisonError};

use rustix::fs::{XattrFlags, fgetxattr, fsetxattr, fstat};
use rustix::io::Errno;

const ATTRIBUTE: &str = "system.posix_acl_access";
const VERSION: [u8; 4] = 2_u32.to_le_bytes();
/// Maximum size of a list, which is enough for 500 users.
const MAX_BYTES: usize = 4096;

const OWNER: u16 = 0x01;
const USER: u16 = 0x02;
const OWNING_GROUP: u16 = 0x04;
const MASK: u16 = 0x10;
const OTHERS: u16 = 0x20;
/// The ID in entries that name nobody.
const NO_ID: u32 = u32::MAX;
/// The permission to pass through a folder.
const SEARCH: u16 = 1;

/// An entry: its tag, its ID and its permissions.
type Entry = (u16, u32, u16);

/// Held from reading a list until it is written, since the tasks of a group start together.
static CHANGING: Mutex<()> = Mutex::new(());

/// Lets a user pass through a folder, but not list it.
pub(crate) fn allow_traversal(folder: &OwnedFd, uid: u32) -> io::Result<()> {
    let _changing = CHANGING.lock().unwrap_or_else(PoisonError::into_inner);
    let stat = fstat(folder)?;
    if stat.st_uid == uid {
        return Ok(());
    }
    let mut bytes = vec![0; MAX_BYTES];
    let mut entries = match fgetxattr(folder, ATTRIBUTE, &mut bytes[..]) {
        Ok(length) => decode(bytes.get(VERSION.len()..length).unwrap_or_default()),
        Err(Errno::NODATA) => of_mode(stat.st_mode),
        Err(error) => return Err(error.into()),
    };
    if entries
        .iter()
        .any(|(tag, id, _)| (*tag, *id) == (USER, uid))
    {
        return Ok(());
    }
    entries.push((USER, uid, SEARCH));
    entries.sort_unstable();
    Ok(fsetxattr(
        folder,
        ATTRIBUTE,
        &encode(&entries),
        XattrFlags::empty(),
    )?)
}

/// Returns the list that grants the same as a mode.
fn of_mode(mode: u32) -> Vec<Entry> {
    let bits = |shift: u32| ((mode >> shift) & 0o7) as u16;
    vec![
        (OWNER, NO_ID, bits(6)),
        (OWNING_GROUP, NO_ID, bits(3)),
        (MASK, NO_ID, bits(3) | SEARCH),
        (OTHERS, NO_ID, bits(0)),
    ]
}

fn decode(bytes: &[u8]) -> Vec<Entry> {
    let entry = |&[t0, t1, p0, p1, ref id @ ..]: &[u8; 8]| {
        let (tag, permissions) = (u16::from_le_bytes([t0, t1]), u16::from_le_bytes([p0, p1]));
        (tag, u32::from_le_bytes(*id), permissions)
    };
    bytes.as_chunks().0.iter().map(entry).collect()
}

fn encode(entries: &[Entry]) -> Vec<u8> {
    let mut bytes = VERSION.to_vec();
    for (tag, id, permissions) in entries {
        bytes.extend(tag.to_le_bytes());
        bytes.extend(permissions.to_le_bytes());
        bytes.extend(id.to_le_bytes());
    }
    bytes
}
