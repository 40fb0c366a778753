//! Zip archives.

use std::ffi::OsString;
use std::io::{self, Read, Seek};
use std::os::unix::ffi::OsStringExt as _;

use archives::entry::{Entry, Kind, Privileges, Sink as _};
use rustix::fs::{FileType, Timespec};
use zip::read::ZipFile;
use zip::{DateTime, ExtraField, System, ZipArchive};

use super::writer::Writer;

/// Modes of entries that don't specify one, before the umask.
const FILE_MODE: u32 = 0o664;
const FOLDER_MODE: u32 = 0o775;
/// Attributes of MS-DOS.
const DOS_READ_ONLY: u32 = 0x01;
const DOS_FOLDER: u32 = 0x10;
/// Maximum length of a link's target.
const MAX_TARGET_BYTES: u64 = 4096;

/// Extracts an archive.
pub(super) fn unpack(
    mut archive: ZipArchive<impl Read + Seek>,
    writer: &mut Writer<'_>,
) -> io::Result<()> {
    for index in 0..archive.len() {
        let mut content = archive.by_index(index)?;
        let entry = entry(&mut content)?;
        writer.add(&entry, |file, budget| {
            io::copy(&mut budget.meter(content), file).map(drop)
        })?;
    }
    Ok(())
}

/// Returns an entry with the type and the mode that libarchive gives it.
fn entry(file: &mut ZipFile<'_, impl Read>) -> io::Result<Entry> {
    let name = name(file)?;
    let attributes = file.external_attributes();
    let (unix, dos) = match file.system() {
        System::Unix => (attributes >> 16, 0),
        System::Dos => (0, attributes),
        _ => (0, 0),
    };
    let file_type = FileType::from_raw_mode(unix);
    let is_folder = file_type.is_dir() || dos & DOS_FOLDER != 0 || name.ends_with('/');
    let mode = match (unix, is_folder) {
        (0, true) => FOLDER_MODE,
        (0, false) if dos & DOS_READ_ONLY != 0 => FILE_MODE & !0o222,
        (0, false) => FILE_MODE,
        (_, true) if !file_type.is_dir() => unix | 0o111,
        _ => unix,
    };
    let kind = if is_folder {
        Kind::Folder
    } else if file_type.is_symlink() {
        let mut target = Vec::new();
        file.take(MAX_TARGET_BYTES).read_to_end(&mut target)?;
        Kind::Symlink(OsString::from_vec(target).into())
    } else {
        Kind::File
    };
    Ok(Entry {
        path: name.into(),
        kind,
        mode,
        modified: modified(file).map(|tv_sec| Timespec { tv_sec, tv_nsec: 0 }),
        privileges: Privileges::default(),
    })
}

/// Returns the entry's name. Most names are in UTF-8, but few archives declare that. Names that
/// aren't valid UTF-8 are in code page 437.
fn name(file: &ZipFile<'_, impl Read>) -> io::Result<String> {
    let name = match str::from_utf8(file.name_raw()) {
        Ok(name) => name.to_owned(),
        Err(_) => file.name()?.into_owned(),
    };
    // Programs of Windows, such as PowerShell, use its separator.
    match file.system() == System::Dos && !name.contains('/') {
        true => Ok(name.replace('\\', "/")),
        false => Ok(name),
    }
}

/// Returns the time of modification in seconds since 1970.
fn modified(file: &ZipFile<'_, impl Read>) -> Option<i64> {
    let exact = file.extra_data_fields().find_map(|field| match field {
        ExtraField::ExtendedTimestamp(times) => times.mod_time(),
        _ => None,
    });
    exact
        .map(i64::from)
        .or_else(|| from_local_time(file.last_modified()?))
}

/// Converts a time of MS-DOS, which has no time zone and is taken to be in that of this machine.
#[expect(
    unsafe_code,
    reason = "only the C library knows the machine's time zone"
)]
fn from_local_time(time: DateTime) -> Option<i64> {
    let mut local = libc::tm {
        tm_sec: time.second().into(),
        tm_min: time.minute().into(),
        tm_hour: time.hour().into(),
        tm_mday: time.day().into(),
        tm_mon: i32::from(time.month()) - 1,
        tm_year: i32::from(time.year()) - 1900,
        tm_wday: 0,
        tm_yday: 0,
        tm_isdst: -1,
        tm_gmtoff: 0,
        tm_zone: std::ptr::null(),
    };
    // SAFETY: the pointer is valid during the call, and no thread changes the environment.
    let seconds = unsafe { libc::mktime(&raw mut local) };
    (seconds != -1).then_some(seconds)
}
