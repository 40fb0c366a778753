//! The rule that says when a log needs a snapshot.

/// Maximum size of the entries since the last snapshot, as a multiple of its size. This keeps the log
/// proportional to its contents.
const MAX_GROWTH_FACTOR: usize = 2;
/// Size up to which the entries since the last snapshot never cause a new one.
const MIN_GROWTH_BYTES: usize = 1 << 20;
/// Size beyond which they always do.
const MAX_GROWTH_BYTES: usize = 256 << 20;
/// Maximum number of entries since the last snapshot, so that a new leader soon has read the log.
const MAX_ENTRIES: usize = 1000;
/// Size of a snapshot that takes about as long to read as one small entry. A large snapshot may be
/// followed by more than [`MAX_ENTRIES`].
const SNAPSHOT_BYTES_PER_ENTRY: usize = 64 << 10;

/// The growth of a log under one leader. Each leader's first snapshot is due at once, since it also
/// removes what earlier leaders have left behind.
#[derive(Debug, Default)]
pub struct Compaction {
    /// Size of the entries since the last snapshot.
    appended_bytes: usize,
    /// Number of those entries.
    entries: usize,
    /// `None` until this leader has written a snapshot.
    snapshot_bytes: Option<usize>,
    is_running: bool,
}

impl Compaction {
    /// Counts an entry of this size.
    pub fn appended(&mut self, bytes: usize) {
        self.appended_bytes += bytes;
        self.entries += 1;
    }

    /// Returns whether the caller must now write a snapshot, and then call [`Self::finished`].
    pub fn begin_if_due(&mut self) -> bool {
        let is_due = self.snapshot_bytes.is_none_or(|size| {
            let limit = (MAX_GROWTH_FACTOR * size).clamp(MIN_GROWTH_BYTES, MAX_GROWTH_BYTES);
            self.appended_bytes > limit
                || self.entries > MAX_ENTRIES.max(size / SNAPSHOT_BYTES_PER_ENTRY)
        });
        if !is_due || self.is_running {
            return false;
        }
        (self.is_running, self.appended_bytes, self.entries) = (true, 0, 0);
        true
    }

    /// Records that a snapshot of this size is stored.
    pub fn finished(&mut self, bytes: usize) {
        (self.is_running, self.snapshot_bytes) = (false, Some(bytes));
    }

    /// Returns the size of the last snapshot and of the entries since then, without compression.
    pub fn log_bytes(&self) -> usize {
        self.snapshot_bytes.unwrap_or_default() + self.appended_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_due_at_first_and_after_many_or_large_entries() {
        let mut compaction = Compaction::default();
        assert!(compaction.begin_if_due());
        assert!(!compaction.begin_if_due(), "one is written at a time");
        for (entries, bytes) in [(MAX_ENTRIES, 1), (2, MIN_GROWTH_BYTES)] {
            compaction.finished(MIN_GROWTH_BYTES);
            (0..entries).for_each(|_| compaction.appended(bytes));
            assert!(!compaction.begin_if_due());
            compaction.appended(1);
            assert!(compaction.begin_if_due());
        }
    }
}
