//! The uploads that one server has or receives, with their limits and lifetimes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Write as _};

use model::uploads::Upload;
use runtime::units::Bytes;
use thiserror::Error;
use tracing::{info, warn};
use uploads::Hashing;

use super::Named;
use super::disk::{Disk, read_verified};
use super::metrics::StoreMetrics;

/// Maximum number of uploads. The list of all must fit into one message.
const MAX_UPLOADS: usize = 50_000;

/// Maximum number of a group's uploads.
const MAX_GROUP_UPLOADS: usize = 5_000;

/// Space that uploads leave free beside the machine's reserve, so that tasks can still start there.
const MIN_FREE_BYTES: u64 = 512 << 20;

/// Number of rounds without a part after which an incomplete upload is removed.
const STALL_ROUNDS: u32 = 12;

/// Number of rounds after a client's request in which a short disk keeps a spare upload. `mesos run` renews its uploads sooner.
const FRESH_ROUNDS: u32 = 36;

/// The reason why a store refuses a part.
#[derive(Debug, Error)]
pub enum PutError {
    /// The whole has another hash or size than its name says.
    #[error(
        "the content does not have the hash and the size in the upload's name, and was discarded"
    )]
    Mismatch,
    /// The owner has reached its total.
    #[error(
        "a team or group may have {MAX_GROUP_UPLOADS} uploads of {0} together. Remove services, jobs or batches, whose \
         uploads then go within an hour, or ask an administrator to raise the schedulers' --max_group_uploads_size"
    )]
    GroupFull(Bytes),
    /// The owner is a team that has too little disk space left. The text says so.
    #[error("{0}")]
    TeamFull(String),
    /// All owners together have reached the limit.
    #[error("the cluster has {MAX_UPLOADS} uploads: remove services, jobs or batches")]
    StoreFull,
    /// The disk has too little space.
    #[error(
        "the upload would leave less than {} free in the scheduler's --work_dir, beside --disk_reserve. Free \
         space on that server",
        Bytes::new(MIN_FREE_BYTES)
    )]
    DiskFull,
    /// The disk has failed.
    #[error("the scheduler's disk fails: {0}")]
    Disk(#[from] io::Error),
}

pub(super) struct Holdings {
    disk: Box<dyn Disk>,
    complete: BTreeMap<Upload, Lifetime>,
    incoming: BTreeMap<Upload, Incoming>,
    /// The spare uploads, as the leader has last told them.
    spare: BTreeSet<Upload>,
    grace_rounds: u32,
}

#[derive(Default)]
struct Lifetime {
    /// Whether a definition or a batch has named it since a client's latest request. Only the leader knows that.
    was_named: bool,
    /// The rounds for which a client's latest request still makes the upload wanted.
    leased_rounds: u32,
    /// The rounds since the leader last wanted it.
    unwanted_rounds: u32,
}

struct Incoming {
    hash: Hashing<io::Sink>,
    /// The rounds since the latest part.
    stalled_rounds: u32,
}

impl Holdings {
    pub(super) fn recover(disk: Box<dyn Disk>, grace_rounds: u32) -> io::Result<Self> {
        let complete = disk
            .recover()?
            .into_iter()
            .map(|it| (it, Lifetime::default()))
            .collect();
        Ok(Self {
            disk,
            complete,
            incoming: BTreeMap::new(),
            spare: BTreeSet::new(),
            grace_rounds,
        })
    }

    pub(super) fn has(&self, upload: &Upload) -> bool {
        self.complete.contains_key(upload)
    }

    /// Returns the offset of the next part, or the size of a complete upload.
    pub(super) fn received(&self, upload: &Upload) -> u64 {
        if self.has(upload) {
            return upload.archive().bytes();
        }
        self.incoming.get(upload).map_or(0, |it| it.hash.written())
    }

    pub(super) const fn spare(&self) -> &BTreeSet<Upload> {
        &self.spare
    }

    pub(super) fn set_spare(&mut self, spare: BTreeSet<Upload>) {
        self.spare = spare;
    }

    /// Finds the spare uploads on the leader. Returns the bytes of those that count for each group.
    pub(super) fn review(&mut self, named: &Named) -> BTreeMap<String, u64> {
        self.spare = &named.of_old_versions - &named.in_use;
        let mut counted: Vec<_> = self.incoming.keys().collect();
        for (upload, lifetime) in &mut self.complete {
            let is_in_use = named.in_use.contains(upload);
            lifetime.was_named |= is_in_use || self.spare.contains(upload);
            if lifetime.was_named && !is_in_use {
                self.spare.insert(upload.clone());
            } else if is_in_use || lifetime.leased_rounds > 0 {
                counted.push(upload);
            }
        }
        let mut bytes = BTreeMap::<_, u64>::new();
        for upload in counted {
            if let Some(group) = upload.group() {
                *bytes.entry(group.to_owned()).or_default() += upload.archive().bytes();
            }
        }
        bytes
    }

    /// Removes spare uploads until the disk has room for `bytes` more, unless all of them are too few for those.
    /// The group with most loses its largest first.
    pub(super) fn make_room(&mut self, bytes: u64) {
        let Some(free) = self
            .disk
            .free_bytes()
            .ok()
            .filter(|_| !self.spare.is_empty())
        else {
            return;
        };
        let mut missing = (MIN_FREE_BYTES + bytes).saturating_sub(free);
        let is_stale =
            |it: &Lifetime| it.leased_rounds <= self.grace_rounds.saturating_sub(FRESH_ROUNDS);
        let present = (self.spare.iter()).filter(|it| self.complete.get(*it).is_some_and(is_stale));
        if missing == 0 || (bytes > 0 && total_bytes(present.clone()) < missing) {
            return;
        }
        let mut by_size: Vec<_> = present.collect();
        by_size.sort_by_key(|it| it.archive().bytes());
        // Each upload ranks by the bytes that its group has left when its turn comes.
        let (mut sums, mut ranked) = (BTreeMap::<_, u64>::new(), BTreeSet::new());
        for upload in by_size {
            let sum = sums.entry(upload.group()).or_default();
            *sum += upload.archive().bytes();
            ranked.insert((*sum, upload.clone()));
        }
        while missing > 0
            && let Some((_, upload)) = ranked.pop_last()
        {
            missing = missing.saturating_sub(upload.archive().bytes());
            self.remove(&upload, "the disk is short, and only old versions name it");
        }
    }

    /// Checks that a client may add an upload, and makes room for it. An incomplete one counts with its whole size.
    pub(super) fn admit(&mut self, upload: &Upload, max_group_bytes: u64) -> Result<(), PutError> {
        if self.received(upload) > 0 {
            return Ok(());
        }
        let all = || {
            self.complete
                .keys()
                .chain(self.incoming.keys())
                .chain([upload])
        };
        let of_group = || all().filter(|it| it.group() == upload.group());
        if of_group().count() > MAX_GROUP_UPLOADS || total_bytes(of_group()) > max_group_bytes {
            return Err(PutError::GroupFull(Bytes::new(max_group_bytes)));
        }
        if all().count() > MAX_UPLOADS {
            return Err(PutError::StoreFull);
        }
        self.make_room(upload.archive().bytes());
        self.check_space(upload)
    }

    /// Checks that the disk has room for the rest of an upload.
    pub(super) fn check_space(&self, upload: &Upload) -> Result<(), PutError> {
        let rest = upload.archive().bytes() - self.received(upload);
        if self.disk.free_bytes()? < MIN_FREE_BYTES + rest {
            return Err(PutError::DiskFull);
        }
        Ok(())
    }

    /// Adds a part if it is the next one. So parts can be repeated, and several senders can share the work.
    /// An error discards all parts.
    pub(super) fn add_part(
        &mut self,
        upload: &Upload,
        offset: u64,
        part: &[u8],
    ) -> Result<(), PutError> {
        if part.is_empty() || self.has(upload) || offset != self.received(upload) {
            return Ok(());
        }
        let written = self.write(upload, offset, part);
        written.inspect_err(|error| self.remove(upload, &error.to_string()))
    }

    fn write(&mut self, upload: &Upload, offset: u64, part: &[u8]) -> Result<(), PutError> {
        self.check_space(upload)?;
        let earlier = self.incoming.remove(upload);
        let mut hash = earlier.map_or_else(|| Hashing::new(io::sink()), |it| it.hash);
        hash.write_all(part)?;
        self.disk.write(upload, offset, part)?;
        if hash.written() < upload.archive().bytes() {
            self.incoming.insert(
                upload.clone(),
                Incoming {
                    hash,
                    stalled_rounds: 0,
                },
            );
            return Ok(());
        }
        if hash.id() != *upload.archive() {
            return Err(PutError::Mismatch);
        }
        self.disk.complete(upload)?;
        self.complete.insert(upload.clone(), Lifetime::default());
        info!(%upload, "stored an upload");
        Ok(())
    }

    /// Returns a part of a complete upload.
    pub(super) fn read(&mut self, upload: &Upload, offset: u64) -> Option<Vec<u8>> {
        let part = self.has(upload).then(|| self.disk.read(upload, offset))?;
        part.inspect_err(|error| self.read_failed(upload, error))
            .ok()
    }

    /// Removes an upload if its hash has changed, so that it is copied or sent again.
    pub(super) fn verify(&mut self, upload: &Upload) {
        if self.has(upload)
            && let Err(error) = read_verified(&*self.disk, upload, |_, _| Ok(()))
        {
            self.read_failed(upload, &error);
        }
    }

    fn read_failed(&mut self, upload: &Upload, error: &io::Error) {
        warn!(%upload, %error, "can't read an upload");
        // Other errors, such as too many open files, say nothing about what may be the only copy.
        if matches!(
            error.kind(),
            ErrorKind::NotFound | ErrorKind::UnexpectedEof | ErrorKind::InvalidData
        ) {
            self.remove(upload, "it is damaged");
        }
    }

    /// Keeps a complete upload for a client. Returns `false` if there is none.
    pub(super) fn lease(&mut self, upload: &Upload) -> bool {
        let Some(lifetime) = self.complete.get_mut(upload) else {
            return false;
        };
        *lifetime = Lifetime {
            leased_rounds: self.grace_rounds,
            ..Lifetime::default()
        };
        true
    }

    pub(super) fn leased(&self) -> impl Iterator<Item = &Upload> {
        let leased = self.complete.iter().filter(|it| it.1.leased_rounds > 0);
        leased.map(|it| it.0)
    }

    /// Counts a round, and removes the incomplete uploads whose senders have gone.
    pub(super) fn expire_incoming(&mut self) {
        let stalled = self.incoming.extract_if(.., |_, it| {
            it.stalled_rounds += 1;
            it.stalled_rounds > STALL_ROUNDS
        });
        for (upload, _) in stalled.collect::<Vec<_>>() {
            self.remove(&upload, "its sender has stopped");
        }
    }

    /// Counts a round in which the leader wants these uploads, and removes those that were unwanted for too long.
    pub(super) fn expire_unwanted(&mut self, wanted: &BTreeSet<Upload>) {
        let expired = self.complete.extract_if(.., |upload, it| {
            it.leased_rounds = it.leased_rounds.saturating_sub(1);
            it.unwanted_rounds = if wanted.contains(upload) {
                0
            } else {
                it.unwanted_rounds + 1
            };
            it.unwanted_rounds > self.grace_rounds
        });
        for (upload, _) in expired.collect::<Vec<_>>() {
            self.remove(&upload, "nothing names it");
        }
    }

    fn remove(&mut self, upload: &Upload, reason: &str) {
        self.complete.remove(upload);
        self.incoming.remove(upload);
        match self.disk.remove(upload) {
            Ok(()) => info!(%upload, reason, "removed an upload"),
            Err(error) => warn!(%upload, reason, %error, "can't remove an upload"),
        }
    }

    pub(super) fn publish(&self, metrics: &StoreMetrics) {
        let mut by_group = BTreeMap::<_, u64>::new();
        for upload in self.complete.keys() {
            *by_group.entry(upload.group()).or_default() += upload.archive().bytes();
        }
        metrics.complete.set(self.complete.len() as f64);
        metrics.incoming.set(self.incoming.len() as f64);
        metrics.bytes.set(total_bytes(self.complete.keys()) as f64);
        let largest = by_group.into_values().max().unwrap_or(0);
        metrics.largest_group_bytes.set(largest as f64);
    }
}

fn total_bytes<'a>(uploads: impl Iterator<Item = &'a Upload>) -> u64 {
    uploads.map(|it| it.archive().bytes()).sum()
}

#[cfg(test)]
mod tests {
    use super::super::Folder;
    use super::*;

    fn upload(group: &str, content: &[u8]) -> Upload {
        let mut hash = Hashing::new(io::sink());
        hash.write_all(content).unwrap();
        Upload::new(Some(group), hash.id()).unwrap()
    }

    #[test]
    fn a_wrong_abandoned_or_interrupted_upload_leaves_no_file() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Holdings::recover(Box::new(Folder::within(folder.path())), 1).unwrap();
        let files = || {
            folder
                .path()
                .join("uploads/v1/shop")
                .read_dir()
                .map_or(0, Iterator::count)
        };
        let (mut holdings, upload) = (open(), upload("shop", b"abcd"));
        for wrong in [&b"abcx"[..], b"abcde"] {
            assert!(matches!(
                holdings.add_part(&upload, 0, wrong),
                Err(PutError::Mismatch)
            ));
            assert_eq!(files(), 0);
        }
        holdings.add_part(&upload, 0, b"ab").unwrap();
        (0..=STALL_ROUNDS).for_each(|_| holdings.expire_incoming());
        assert_eq!(files(), 0);
        holdings.add_part(&upload, 0, b"ab").unwrap();
        holdings = open();
        assert_eq!(files(), 0);
        for (offset, part) in [(2, b"cd"), (0, b"ab"), (0, b"ab"), (2, b"cd")] {
            holdings.add_part(&upload, offset, part).unwrap();
        }
        assert_eq!(open().read(&upload, 1).unwrap(), b"bcd");
    }

    /// A disk with room for ten bytes of uploads.
    struct Small(Folder);

    impl Disk for Small {
        fn recover(&self) -> io::Result<Vec<Upload>> {
            self.0.recover()
        }

        fn write(&self, upload: &Upload, offset: u64, part: &[u8]) -> io::Result<()> {
            self.0.write(upload, offset, part)
        }

        fn complete(&self, upload: &Upload) -> io::Result<()> {
            self.0.complete(upload)
        }

        fn read(&self, upload: &Upload, offset: u64) -> io::Result<Vec<u8>> {
            self.0.read(upload, offset)
        }

        fn remove(&self, upload: &Upload) -> io::Result<()> {
            self.0.remove(upload)
        }

        fn free_bytes(&self) -> io::Result<u64> {
            Ok(MIN_FREE_BYTES + 10 - total_bytes(self.0.recover()?.iter()))
        }
    }

    #[test]
    fn only_old_versions_count_for_no_team_and_make_way_on_a_short_disk() {
        let folder = tempfile::tempdir().unwrap();
        let mut holdings =
            Holdings::recover(Box::new(Small(Folder::within(folder.path()))), 1).unwrap();
        let [current, older, oldest] = [&b"abcd"[..], b"ab", b"abc"].map(|content| {
            let upload = upload("shop", content);
            holdings.add_part(&upload, 0, content).unwrap();
            upload
        });
        let named = Named {
            in_use: [current.clone()].into(),
            of_old_versions: [current.clone(), older.clone(), oldest.clone()].into(),
        };
        assert_eq!(holdings.review(&named)["shop"], 4);
        for (bytes, kept) in [
            (1, [true; 3]),
            (2, [true, true, false]),
            (99, [true, true, false]),
            (6, [true, false, false]),
        ] {
            holdings.make_room(bytes);
            assert_eq!([&current, &older, &oldest].map(|it| holdings.has(it)), kept);
        }
    }

    #[test]
    fn the_reserve_is_no_free_space() {
        let folder = tempfile::tempdir().unwrap();
        let free = |reserve| {
            let disk = Folder::within(folder.path()).with_reserve(reserve);
            disk.free_bytes().unwrap()
        };
        assert!(free(u64::MAX) < free(0));
    }

    #[test]
    fn a_groups_total_counts_incomplete_uploads_and_no_other_group() {
        let folder = tempfile::tempdir().unwrap();
        let mut holdings = Holdings::recover(Box::new(Folder::within(folder.path())), 1).unwrap();
        holdings
            .add_part(&upload("shop", b"abcd"), 0, b"a")
            .unwrap();
        let mut fits = |group, content: &[u8]| holdings.admit(&upload(group, content), 6).is_ok();
        assert!(fits("shop", b"abcd") && fits("shop", b"12") && fits("blog", b"123"));
        assert!(!fits("shop", b"123"));
    }
}
