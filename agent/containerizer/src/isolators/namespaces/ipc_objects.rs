//! Finds the shared memory, semaphores and message queues that a command has left in its container.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileExt as _;

use rustix::fs::fstatfs;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// The kernel's tables of System V objects. Each has a heading, and a line for each object.
const TABLES: [&str; 3] = [
    "/proc/sysvipc/shm",
    "/proc/sysvipc/sem",
    "/proc/sysvipc/msg",
];

/// Number of bytes to read from a table, which is more than its heading has.
const TABLE_START_BYTES: usize = 512;

/// Open files that show the objects of a container with its own IPC namespace.
#[derive(Debug)]
pub(super) struct IpcObjects {
    /// Its `/dev/shm`.
    shm: File,
    tables: Vec<File>,
}

impl IpcObjects {
    /// Opens the files for the container of a process.
    pub(super) fn open(pid: i32) -> io::Result<Self> {
        let namespace = File::open(format!("/proc/{pid}/ns/ipc"))?;
        // A table shows the namespace of the thread that has opened it.
        let opening = std::thread::Builder::new().spawn(move || -> io::Result<Vec<File>> {
            let kind = LinkNameSpaceType::InterProcessCommunication;
            move_into_link_name_space(namespace.as_fd(), Some(kind))?;
            TABLES.into_iter().map(File::open).collect()
        })?;
        Ok(Self {
            tables: opening.join().map_err(|_| io::ErrorKind::Other)??,
            shm: File::open(format!("/proc/{pid}/root/dev/shm/."))?,
        })
    }

    /// Returns whether there are no objects.
    pub(super) fn is_empty(&self) -> bool {
        let has_only_heading = |table: &File| {
            let mut text = [0; TABLE_START_BYTES];
            let length = table.read_at(&mut text, 0);
            let heading = text.iter().position(|byte| *byte == b'\n');
            length.is_ok_and(|length| heading.is_some_and(|end| end + 1 == length))
        };
        // The folder itself counts as one file of its file system.
        fstatfs(&self.shm).is_ok_and(|it| it.f_files == it.f_ffree + 1)
            && self.tables.iter().all(has_only_heading)
    }
}
