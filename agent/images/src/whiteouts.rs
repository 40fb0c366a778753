//! Whiteouts, by which a layer removes files of the layers below it.

use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use rustix::fs::{CWD, FileType, Mode, XattrFlags, lgetxattr, lsetxattr, mknodat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// The start of a whiteout's name in an archive. The rest is the name that it removes.
pub const PREFIX: &str = ".wh.";
/// The name in an archive that hides the lower layers' content of its folder.
pub const OPAQUE_NAME: &str = ".wh..wh..opq";
/// The extended attribute by which overlayfs hides the lower layers' content of a folder.
const OPAQUE_ATTRIBUTE: &str = "trusted.overlay.opaque";

/// The form of whiteouts in unpacked layers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// Devices and extended attributes, which overlayfs reads.
    Overlay,
    /// Files whose names start with `.wh.`, as in the archives. Such layers can only be copied.
    Names,
}

impl Format {
    /// Finds out which format a file system can hold, by trying it in the new folder `scratch`.
    pub(crate) fn probe(scratch: &Path) -> io::Result<Self> {
        fs::create_dir(scratch)?;
        let tried = hide(&scratch.join("file")).and_then(|()| make_opaque(scratch));
        fs::remove_dir_all(scratch)?;
        match tried {
            Ok(()) => Ok(Self::Overlay),
            // A full disk says nothing about the format.
            Err(error @ (Errno::NOSPC | Errno::DQUOT)) => Err(error.into()),
            Err(_) => Ok(Self::Names),
        }
    }
}

/// Creates the whiteout of overlayfs for a path.
pub fn hide(path: &Path) -> rustix::io::Result<()> {
    mknodat(CWD, path, FileType::CharacterDevice, Mode::empty(), 0)
}

/// Marks a folder as opaque for overlayfs.
pub fn make_opaque(folder: &Path) -> rustix::io::Result<()> {
    lsetxattr(folder, OPAQUE_ATTRIBUTE, b"y", XattrFlags::empty())
}

/// Returns the name that a file with this name removes.
pub fn hidden_name(name: &OsStr) -> Option<&OsStr> {
    let hidden = name.as_bytes().strip_prefix(PREFIX.as_bytes())?;
    (!matches!(hidden, b"" | b"." | b"..")).then(|| OsStr::from_bytes(hidden))
}

/// Returns whether a file is a whiteout of overlayfs.
pub fn is_whiteout(file: &Metadata) -> bool {
    file.file_type().is_char_device() && file.rdev() == 0
}

/// Returns whether a layer's folder is opaque, in either format.
pub fn is_opaque(folder: &Path) -> bool {
    let mut value = [0];
    lgetxattr(folder, OPAQUE_ATTRIBUTE, &mut value).is_ok_and(|_| value == *b"y")
        || folder.join(OPAQUE_NAME).symlink_metadata().is_ok()
}
