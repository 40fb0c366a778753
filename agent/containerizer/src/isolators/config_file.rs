//! Reads the files in which operators describe networks, volume plugins and seccomp profiles.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use runtime_core::text_file;

/// Maximum size of a file. As JSON, it may take a hundred times as much memory.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Returns the text of a file.
pub(super) fn read(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?.take(MAX_FILE_BYTES + 1);
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        let megabytes = MAX_FILE_BYTES >> 20;
        return Err(io::Error::other(format!(
            "it is larger than {megabytes} MB"
        )));
    }
    Ok(text_file::decode(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_beyond_the_limit_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(MAX_FILE_BYTES).unwrap();
        assert_eq!(read(file.path()).unwrap().len() as u64, MAX_FILE_BYTES);
        file.as_file().set_len(MAX_FILE_BYTES + 1).unwrap();
        let error = read(file.path()).unwrap_err();
        assert!(error.to_string().contains("larger than 1 MB"));
    }
}
