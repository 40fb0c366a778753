//! The file with an agent's reservations, volumes and operations.
//!
//! It has the place and the format that it has in Apache Mesos, so either agent can take over the work
//! directory of the other. It is apart from the database, which is removed to get a new agent ID.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use agent_core::checkpoint::ResourcesRecord;
use daemon::store::keep_private;
use messages::binary;
use messages::internal::slave::ResourceState;
use messages::table::Described;
use rustix::fs::{CWD, FallocateFlags, RenameFlags, fallocate, renameat_with};

/// The file: a `ResourceState`, after its length as four bytes. Whatever follows is ignored.
const STATE: &str = "resources_and_operations.state";

/// The file that takes the next state, and then swaps names with [`STATE`].
const SPARE: &str = "resources_and_operations.spare";

/// The file of Apache Mesos before 1.8: a `Resource` after the other, each after its length.
const OLD_STATE: &str = "resources.info";

/// The state that an agent of Apache Mesos was about to reach when it was killed. [`STATE`] has that
/// operation as pending.
const UNFINISHED: [&str; 2] = ["resources_and_operations.target", "resources.target"];

/// Disk space that is kept allocated beyond the content of both files. It lets the agent destroy a
/// volume that has filled the disk.
const RESERVED_BYTES: u64 = 256 << 10;

/// The files in `meta/resources` of a work directory.
#[derive(Debug)]
pub(super) struct ResourcesFile {
    pub(super) folder: PathBuf,
}

impl ResourcesFile {
    pub(super) fn new(work_dir: &Path) -> Self {
        let folder = agent_core::paths::resources(work_dir);
        Self { folder }
    }

    /// Reads the record. It is empty if there is no file.
    pub(super) fn read(&self) -> io::Result<ResourcesRecord> {
        let mut record = ResourcesRecord::default();
        if let Some(bytes) = if_found(fs::read(self.folder.join(STATE)))? {
            let state: ResourceState = next_message(&mut bytes.as_slice())?;
            (record.resources, record.operations) = (state.resources, state.operations);
        } else if let Some(bytes) = if_found(fs::read(self.folder.join(OLD_STATE)))? {
            let mut rest = bytes.as_slice();
            while !rest.is_empty() {
                record.resources.push(next_message(&mut rest)?);
            }
        }
        Ok(record)
    }

    /// Creates both files while there is room for them.
    pub(super) fn prepare(&self) -> io::Result<()> {
        if !self.folder.join(STATE).exists() {
            self.write(&self.read()?)?;
        }
        for name in [STATE, SPARE] {
            let file = self.open(name)?;
            reserve(&file, file.metadata()?.len());
        }
        Ok(())
    }

    /// Replaces the record. After a crash, either the new or the previous one is there.
    pub(super) fn write(&self, record: &ResourcesRecord) -> io::Result<()> {
        let message = binary::encode(&ResourceState {
            operations: record.operations.clone(),
            resources: record.resources.clone(),
        });
        let length = u32::try_from(message.len()).map_err(io::Error::other)?;
        crate::disk::create_durably(&self.folder)?;
        // Apache Mesos would delete every volume that such a file lacks.
        for name in UNFINISHED {
            if_found(fs::remove_file(self.folder.join(name)))?;
        }
        // The file is not truncated, since that would release its space.
        let file = self.open(SPARE)?;
        file.write_all_at(&[&length.to_ne_bytes(), &message[..]].concat(), 0)?;
        reserve(&file, length.into());
        file.sync_all()?;
        let (spare, state) = (self.folder.join(SPARE), self.folder.join(STATE));
        // There is nothing to swap with at first, and some file systems can't swap.
        if renameat_with(CWD, &spare, CWD, &state, RenameFlags::EXCHANGE).is_err() {
            fs::rename(spare, state)?;
        }
        File::open(&self.folder)?.sync_all()
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let mut options = File::options();
        let options = options.create(true).truncate(false).write(true);
        let file = options.open(self.folder.join(name))?;
        keep_private(&file)?;
        Ok(file)
    }
}

fn reserve(file: &File, length: u64) {
    // Fails if the disk is full already, or if its file system can't allocate in advance.
    let _ = fallocate(file, FallocateFlags::KEEP_SIZE, 0, length + RESERVED_BYTES);
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Decodes a message after its length, and moves `bytes` to the rest.
fn next_message<M: Described>(bytes: &mut &[u8]) -> io::Result<M> {
    let split = bytes.split_first_chunk().and_then(|(length, rest)| {
        rest.split_at_checked(usize::try_from(u32::from_ne_bytes(*length)).ok()?)
    });
    let (message, rest) = split.ok_or_else(|| io::Error::other("the file is incomplete"))?;
    *bytes = rest;
    // The limit for messages from the network must not keep an agent from reading its own file.
    binary::decode_trusted(message).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use model::{Resources, Role};

    use super::*;

    fn record(resources: &str) -> ResourcesRecord {
        ResourcesRecord {
            resources: Resources::parse(resources, &Role::any())
                .unwrap()
                .to_proto(),
            operations: Vec::new(),
        }
    }

    #[test]
    fn a_shorter_record_replaces_a_longer_one() {
        let work = tempfile::tempdir().unwrap();
        let file = ResourcesFile::new(work.path());
        file.prepare().unwrap();
        fs::write(file.folder.join(UNFINISHED[0]), "").unwrap();
        for resources in ["cpus:1;mem:2;disk:3", "cpus:4;mem:5", "cpus:6", ""] {
            file.write(&record(resources)).unwrap();
            assert_eq!(file.read().unwrap(), record(resources));
        }
        assert_eq!(fs::read_dir(&file.folder).unwrap().count(), 2);
    }

    #[test]
    fn the_file_of_older_agents_is_converted() {
        let work = tempfile::tempdir().unwrap();
        let file = ResourcesFile::new(work.path());
        let expected = record("cpus:1;mem:2");
        let mut bytes = Vec::new();
        for message in expected.resources.iter().map(binary::encode) {
            bytes.extend(u32::try_from(message.len()).unwrap().to_ne_bytes());
            bytes.extend(message);
        }
        fs::create_dir_all(&file.folder).unwrap();
        fs::write(file.folder.join(OLD_STATE), bytes).unwrap();
        file.prepare().unwrap();
        fs::remove_file(file.folder.join(OLD_STATE)).unwrap();
        assert_eq!(file.read().unwrap(), expected);
    }
}
