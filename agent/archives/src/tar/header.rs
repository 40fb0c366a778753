//! The headers of tar archives, as described in libarchive's tar(5).

use std::ffi::OsString;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::ffi::OsStringExt as _;

use rustix::fs::{Dev, Timespec, makedev};

use super::damaged;

/// Size of a header. Contents are padded to a multiple of it.
pub(super) const BLOCK_BYTES: usize = 512;

const NAME: Range<usize> = 0..100;
const MODE: Range<usize> = 100..108;
const USER: Range<usize> = 108..116;
const GROUP: Range<usize> = 116..124;
const SIZE: Range<usize> = 124..136;
const MODIFIED: Range<usize> = 136..148;
const CHECKSUM: Range<usize> = 148..156;
const TYPE: usize = 156;
const TARGET: Range<usize> = 157..257;
const MAGIC: Range<usize> = 257..263;
const DEVICE_MAJOR: Range<usize> = 329..337;
const DEVICE_MINOR: Range<usize> = 337..345;
const PREFIX: Range<usize> = 345..500;
const GNU_REAL_SIZE: Range<usize> = 483..495;

/// One block of an archive.
pub(super) struct Header(pub(super) [u8; BLOCK_BYTES]);

impl Header {
    /// Reads a header. Returns `None` at the end of the archive, whose mark may be missing.
    pub(super) fn read(archive: &mut impl Read) -> io::Result<Option<Self>> {
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        archive.take(BLOCK_BYTES as u64).read_to_end(&mut block)?;
        if block.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let header = Self(block.try_into().map_err(|_| damaged("it is cut off"))?);
        match header.is_valid() {
            true => Ok(Some(header)),
            false => Err(damaged("the checksum of a header is wrong")),
        }
    }

    fn is_valid(&self) -> bool {
        let bytes = self.0.iter().enumerate();
        let bytes = bytes.map(|(at, byte)| if CHECKSUM.contains(&at) { b' ' } else { *byte });
        // Some old programs add signed bytes.
        let signed: i64 = bytes.clone().map(|it| i64::from(it.cast_signed())).sum();
        let unsigned: i64 = bytes.map(i64::from).sum();
        number(self.field(CHECKSUM)).is_some_and(|sum| sum == unsigned || sum == signed)
    }

    pub(super) fn field(&self, range: Range<usize>) -> &[u8] {
        self.0.get(range).unwrap_or_default()
    }

    pub(super) const fn kind(&self) -> u8 {
        self.0[TYPE]
    }

    pub(super) fn path(&self) -> Vec<u8> {
        let (prefix, name) = (text(self.field(PREFIX)), text(self.field(NAME)));
        match self.field(MAGIC) == b"ustar\0" && !prefix.is_empty() {
            true => [prefix, b"/", name].concat(),
            false => name.to_vec(),
        }
    }

    pub(super) fn target(&self) -> Vec<u8> {
        text(self.field(TARGET)).to_vec()
    }

    pub(super) fn mode(&self) -> Option<u32> {
        u32::try_from(number(self.field(MODE))?).ok()
    }

    pub(super) fn user(&self) -> u32 {
        self.id(USER)
    }

    pub(super) fn group(&self) -> u32 {
        self.id(GROUP)
    }

    pub(super) fn device(&self) -> Dev {
        makedev(self.id(DEVICE_MAJOR), self.id(DEVICE_MINOR))
    }

    /// Returns the number in a field that many archives leave empty or fill with nonsense.
    fn id(&self, range: Range<usize>) -> u32 {
        let id = number(self.field(range)).and_then(|id| u32::try_from(id).ok());
        id.unwrap_or_default()
    }

    /// Returns the size of the content in the archive.
    pub(super) fn size(&self) -> io::Result<u64> {
        size(self.field(SIZE))
    }

    /// Returns the size of a sparse file in GNU's format, with its holes.
    pub(super) fn gnu_real_size(&self) -> io::Result<u64> {
        size(self.field(GNU_REAL_SIZE))
    }

    pub(super) fn modified(&self) -> Option<Timespec> {
        let tv_sec = number(self.field(MODIFIED))?;
        Some(Timespec { tv_sec, tv_nsec: 0 })
    }
}

/// The records of pax headers, which replace fields of the next header.
#[derive(Default)]
pub(super) struct Records(Vec<(Vec<u8>, Vec<u8>)>);

impl Records {
    /// Adds the records of a header. Each is `LENGTH KEY=VALUE\n`, and values can contain any byte.
    pub(super) fn parse(&mut self, mut rest: &[u8]) -> Option<()> {
        while rest.first().is_some_and(|byte| *byte != 0) {
            let space = rest.iter().position(|byte| *byte == b' ')?;
            let length = usize::try_from(decimal(rest.get(..space)?)?).ok()?;
            let record = rest.get(space + 1..length)?.strip_suffix(b"\n")?;
            let mut parts = record.splitn(2, |byte| *byte == b'=');
            self.add(parts.next()?, parts.next()?);
            rest = rest.get(length..)?;
        }
        Some(())
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.0.push((key.to_vec(), value.to_vec()));
    }

    /// Returns all values of a key.
    pub(super) fn all<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let found = self.0.iter().filter(move |(it, _)| it == key.as_bytes());
        found.map(|(_, value)| value.as_slice())
    }

    pub(super) fn get<'a>(&'a self, key: &'a str) -> Option<&'a [u8]> {
        self.all(key).last().filter(|value| !value.is_empty())
    }

    pub(super) fn size(&self, key: &str) -> io::Result<Option<u64>> {
        let parse = |value| decimal(value).ok_or_else(|| damaged("a size is not a number"));
        self.get(key).map(parse).transpose()
    }

    /// Returns the number of a user or group.
    pub(super) fn id(&self, key: &str) -> Option<u32> {
        u32::try_from(decimal(self.get(key)?)?).ok()
    }

    /// Returns the names and values of the extended attributes.
    pub(super) fn attributes(&self) -> Vec<(OsString, Vec<u8>)> {
        let attributes = self.0.iter().filter_map(|(key, value)| {
            let name = key.strip_prefix(b"SCHILY.xattr.")?;
            Some((OsString::from_vec(name.to_vec()), value.clone()))
        });
        attributes.collect()
    }

    /// Returns the time of modification, which is in seconds with a fraction.
    pub(super) fn modified(&self) -> Option<Timespec> {
        let time = str::from_utf8(self.get("mtime")?).ok()?;
        let (seconds, fraction) = time.split_once('.').unwrap_or((time, ""));
        let nanoseconds: u32 = format!("{fraction:0<9.9}").parse().ok()?;
        Some(Timespec {
            tv_sec: seconds.parse().ok()?,
            tv_nsec: nanoseconds.into(),
        })
    }
}

/// Returns the bytes before the first zero.
pub(super) fn text(field: &[u8]) -> &[u8] {
    field.split(|byte| *byte == 0).next().unwrap_or_default()
}

pub(super) fn decimal(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

pub(super) fn size(field: &[u8]) -> io::Result<u64> {
    let size = number(field).and_then(|size| u64::try_from(size).ok());
    size.ok_or_else(|| damaged("a size is not a number"))
}

/// Parses a number of a header: octal digits, or a signed binary number after a set bit. An empty field is zero.
fn number(field: &[u8]) -> Option<i64> {
    let (first, rest) = field.split_first()?;
    if first & 0x80 != 0 {
        let start = i64::from((first << 1).cast_signed() >> 1);
        let append = |sum: i64, byte: &u8| sum.checked_mul(256)?.checked_add((*byte).into());
        return rest.iter().try_fold(start, append);
    }
    match str::from_utf8(text(field)).ok()?.trim() {
        "" => Some(0),
        digits => i64::from_str_radix(digits, 8).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_octal_or_binary() {
        assert_eq!(number(b"  644 \0\0"), Some(0o644));
        assert_eq!(number(&[0; 12]), Some(0));
        assert_eq!(
            number(&[0x80, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0]),
            Some(8 << 30)
        );
        assert_eq!(number(&[0xff; 12]), Some(-1));
        assert_eq!(number(&[0x81; 12]), None);
        assert_eq!(number(b"9"), None);
    }

    #[test]
    fn invalid_records_are_refused() {
        for records in [
            "1 a=b\n",
            "7 a=b\n",
            "6 a=bc",
            "5 ab\n",
            "a=b\n",
            "99999999999999999999 ",
        ] {
            assert_eq!(
                Records::default().parse(records.as_bytes()),
                None,
                "{records}"
            );
        }
    }
}
