//! Limits the number of backups in a folder, and keeps them from filling its disk.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use nix::sys::statvfs::statvfs;

use crate::{Result, files};

const PREFIX: &str = "mesos-backup-";
const SUFFIX: &str = ".tar.gz";
const TIME_FORMAT: &str = "%Y-%m-%dT%H%M%SZ";
/// The start of a backup's name while it is being written.
pub(super) const PARTIAL_PREFIX: &str = ".mesos-backup-partial";

/// A backup leaves a tenth of the disk free, or this much if that is less.
const MAX_RESERVE_BYTES: u64 = 5 << 30;

/// Returns the name of a backup from this time since 1970. Later names sort after earlier ones.
pub(super) fn file_name(time: Duration) -> Result<String> {
    let time = jiff::Timestamp::UNIX_EPOCH.checked_add(time)?;
    Ok(format!("{PREFIX}{}{SUFFIX}", time.strftime(TIME_FORMAT)))
}

fn is_backup(name: &str) -> bool {
    let time = name.strip_prefix(PREFIX);
    let time = time.and_then(|it| it.strip_suffix(SUFFIX));
    time.is_some_and(|it| jiff::civil::DateTime::strptime(TIME_FORMAT, it).is_ok())
}

/// Returns the free bytes and all bytes of the disk that has a folder.
pub(super) fn disk_bytes(folder: &Path) -> io::Result<(u64, u64)> {
    let disk = statvfs(folder)?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
    Ok((bytes(disk.blocks_available()), bytes(disk.blocks())))
}

/// The backups in a folder that have the names from [`file_name`]. Other files are left alone.
pub(super) struct Rotation {
    folder: PathBuf,
    /// Oldest first.
    backups: VecDeque<PathBuf>,
}

impl Rotation {
    /// Lists the backups, and removes those that an interruption has left incomplete.
    pub(super) fn open(folder: &Path) -> Result<Self> {
        let mut backups = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with(PARTIAL_PREFIX) {
                files::remove(&entry.path())?;
            } else if is_backup(&name) && entry.file_type()?.is_file() {
                backups.push(entry.path());
            }
        }
        backups.sort();
        Ok(Self {
            folder: folder.to_owned(),
            backups: backups.into(),
        })
    }

    /// Removes old backups if a new one of this size needs their room.
    pub(super) fn make_room(&mut self, bytes: u64) -> Result<()> {
        let (free, total) = disk_bytes(&self.folder)?;
        let needed = bytes.saturating_add(MAX_RESERVE_BYTES.min(total / 10));
        self.free_up(needed.saturating_sub(free))
    }

    /// Removes the oldest backups that have this size together, but never the latest. Removes none if that is too little.
    fn free_up(&mut self, mut lacking: u64) -> Result<()> {
        let mut count = 0;
        while lacking > 0 {
            let older = (self.backups.get(count)).filter(|_| count + 1 < self.backups.len());
            let older = older.ok_or_else(|| {
                let (folder, megabytes) = (self.folder.display(), lacking.div_ceil(1 << 20));
                format!("No backup was made, because it would leave too little room on the disk of {folder}. Free {megabytes} MB there.")
            })?;
            lacking = lacking.saturating_sub(older.metadata()?.len());
            count += 1;
        }
        self.remove_oldest(count)
    }

    /// Removes all but the latest backups. The `new` one counts as the latest, whatever the clock has done.
    pub(super) fn keep_beside(mut self, new: &Path, count: NonZeroUsize) -> Result<()> {
        self.backups.retain(|it| it != new);
        self.remove_oldest(self.backups.len().saturating_sub(count.get() - 1))
    }

    fn remove_oldest(&mut self, count: usize) -> Result<()> {
        (self.backups.drain(..count)).try_for_each(|it| files::remove(&it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a backup of 100 bytes for a day, and returns its path.
    fn write(folder: &Path, day: u64) -> PathBuf {
        let path = folder.join(file_name(Duration::from_secs(day * 86_400)).unwrap());
        fs::write(&path, [0; 100]).unwrap();
        path
    }

    fn existing<const N: usize>(paths: &[PathBuf; N]) -> [bool; N] {
        paths.each_ref().map(|it| it.exists())
    }

    #[test]
    fn the_new_backup_and_other_files_stay() {
        let folder = tempfile::tempdir().unwrap();
        let old = [7, 8, 9].map(|day| write(folder.path(), day));
        let others = ["mesos-backup-mine.tar.gz", ".mesos-backup-partial4"];
        let others = others.map(|it| folder.path().join(it));
        others.iter().for_each(|it| fs::write(it, "").unwrap());

        let rotation = Rotation::open(folder.path()).unwrap();
        // The clock has gone back.
        let new = write(folder.path(), 1);
        rotation.keep_beside(&new, 2.try_into().unwrap()).unwrap();
        assert!(new.exists());
        assert_eq!(existing(&old), [false, false, true]);
        assert_eq!(existing(&others), [true, false]);
    }

    #[test]
    fn old_backups_make_room_only_if_that_is_enough() {
        let folder = tempfile::tempdir().unwrap();
        let old = [1, 2, 3].map(|day| write(folder.path(), day));
        let mut rotation = Rotation::open(folder.path()).unwrap();
        let refusal = rotation.make_room(u64::MAX).unwrap_err().to_string();
        assert!(refusal.contains("No backup was made"), "{refusal}");
        rotation.free_up(201).unwrap_err();
        rotation.free_up(0).unwrap();
        assert_eq!(existing(&old), [true; 3]);
        rotation.free_up(101).unwrap();
        assert_eq!(existing(&old), [false, false, true]);
    }
}
