//! Reads the files that `mesos deploy` is given.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use scheduler_compose::{FileKind, Files};
use scheduler_formats::MAX_DOCUMENT_BYTES;

/// The files of this machine. `-` is standard input.
#[derive(Default)]
pub(super) struct Disk {
    /// The content of each pipe, which can be read only once.
    pipes: RefCell<BTreeMap<PathBuf, Vec<u8>>>,
}

impl Files for Disk {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        if let Some(bytes) = self.pipes.borrow().get(path) {
            return Ok(bytes.clone());
        }
        let is_stdin = path == Path::new("-");
        let input: Box<dyn Read> = if is_stdin {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path)?)
        };
        let mut bytes = Vec::new();
        // The readers refuse the one byte too many.
        input
            .take(MAX_DOCUMENT_BYTES as u64 + 1)
            .read_to_end(&mut bytes)?;
        if is_stdin || !path.is_file() {
            self.pipes
                .borrow_mut()
                .insert(path.to_owned(), bytes.clone());
        }
        Ok(bytes)
    }

    fn kind(&self, path: &Path) -> Option<FileKind> {
        let is_empty = || fs::read_dir(path).is_ok_and(|mut it| it.next().is_none());
        Some(if !fs::metadata(path).ok()?.is_dir() {
            FileKind::File
        } else if is_empty() {
            FileKind::EmptyFolder
        } else {
            FileKind::Folder
        })
    }
}
