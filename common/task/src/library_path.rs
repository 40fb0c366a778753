//! The folders in which the loader finds a driver's libraries, whatever `LD_LIBRARY_PATH` the task sets.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

/// The loader's variable.
pub const VARIABLE: &str = "LD_LIBRARY_PATH";
/// The variable in which an isolator names the folders that must come first in [`VARIABLE`].
pub const PREFIX_VARIABLE: &str = "MESOS_LIBRARY_PATH_PREFIX";

/// Returns the folders of `prefix`, and then the other ones of `path`.
pub fn with_prefix(prefix: &OsStr, path: Option<&OsStr>) -> OsString {
    let mut folders = Vec::new();
    // An empty path has no folders, but an empty entry stands for the working directory.
    let lists = [prefix].into_iter().chain(path).filter(|it| !it.is_empty());
    for folder in lists.flat_map(|it| it.as_bytes().split(|byte| *byte == b':')) {
        if !folders.contains(&folder) {
            folders.push(folder);
        }
    }
    OsString::from_vec(folders.join(&b':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_comes_first_and_once() {
        for (path, expected) in [
            (None, "/a:/b"),
            (Some(""), "/a:/b"),
            (Some("/own:/b"), "/a:/b:/own"),
            (Some("/a:/b:/own:"), "/a:/b:/own:"),
        ] {
            let joined = with_prefix(OsStr::new("/a:/b"), path.map(OsStr::new));
            assert_eq!(joined, expected);
        }
    }
}
