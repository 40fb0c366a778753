//! Disk space that the agent keeps allocated, and gives back when the disk is full.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use daemon::store::keep_private;
use rustix::fs::{FallocateFlags, fallocate};

/// Name that the file has in the work directory while it is created.
const NAME: &str = ".ballast";

/// A file without a name. So no backup copies it, and its space is free when the agent has ended.
#[derive(Debug, Default)]
pub(super) struct Ballast {
    file: Option<File>,
    /// The size that was last asked for.
    bytes: u64,
}

impl Ballast {
    /// Changes the size. A failure is not repeated for the same size. Blocks.
    pub(super) fn resize(&mut self, work_dir: &Path, bytes: u64) -> io::Result<()> {
        let previous = std::mem::replace(&mut self.bytes, bytes);
        if bytes == previous {
            return Ok(());
        }
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(create(&work_dir.join(NAME))?),
        };
        if bytes < previous {
            return file.set_len(bytes);
        }
        Ok(fallocate(file, FallocateFlags::empty(), 0, bytes)?)
    }
}

fn create(path: &Path) -> io::Result<File> {
    let file = File::create(path)?;
    keep_private(&file)?;
    fs::remove_file(path)?;
    Ok(file)
}
