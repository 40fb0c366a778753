//! The disk of a simulated server.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use model::uploads::Upload;
use scheduler::server::uploads::Disk;

/// The size of a part. It is small, so that faults meet copies halfway.
pub const PART_BYTES: usize = 16;

#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<Files>>);

#[derive(Default)]
pub struct Files {
    pub complete: BTreeMap<Upload, Vec<u8>>,
    pub partial: BTreeMap<Upload, Vec<u8>>,
    pub refuses_writes: bool,
}

pub fn part_of(content: &[u8], offset: u64) -> Vec<u8> {
    let rest = content.iter().skip(offset as usize);
    rest.take(PART_BYTES).copied().collect()
}

impl MemoryDisk {
    pub fn files(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap()
    }
}

impl Disk for MemoryDisk {
    fn recover(&self) -> io::Result<Vec<Upload>> {
        self.files().partial.clear();
        Ok(self.files().complete.keys().cloned().collect())
    }

    fn write(&self, upload: &Upload, offset: u64, part: &[u8]) -> io::Result<()> {
        let mut files = self.files();
        if files.refuses_writes {
            return Err(io::Error::other("a simulated fault"));
        }
        let file = files.partial.entry(upload.clone()).or_default();
        file.resize(offset as usize, 0);
        file.extend(part);
        Ok(())
    }

    fn complete(&self, upload: &Upload) -> io::Result<()> {
        let content = self
            .files()
            .partial
            .remove(upload)
            .ok_or(io::ErrorKind::NotFound)?;
        self.files().complete.insert(upload.clone(), content);
        Ok(())
    }

    fn read(&self, upload: &Upload, offset: u64) -> io::Result<Vec<u8>> {
        let files = self.files();
        Ok(part_of(
            files.complete.get(upload).ok_or(io::ErrorKind::NotFound)?,
            offset,
        ))
    }

    fn remove(&self, upload: &Upload) -> io::Result<()> {
        self.files().partial.remove(upload);
        self.files().complete.remove(upload);
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(1 << 40)
    }
}
