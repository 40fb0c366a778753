//! The calls of the v1 APIs that read files.

use messages::v1;
use runtime::http::Response;

use crate::FileRoots;

/// Answers LIST_FILES. Blocks on disk I/O.
pub fn list_files(
    roots: &FileRoots,
    principal: Option<&str>,
    path: &str,
) -> Result<Vec<v1::FileInfo>, Response> {
    roots
        .list(principal, path)
        .map_err(|error| error.response())
}

/// Answers READ_FILE with the size of the file and a part of its content. Blocks on disk I/O.
pub fn read_file(
    roots: &FileRoots,
    principal: Option<&str>,
    path: &str,
    offset: u64,
    length: Option<u64>,
) -> Result<(u64, Vec<u8>), Response> {
    roots
        .read(principal, path, offset, length)
        .map_err(|error| error.response())
}
