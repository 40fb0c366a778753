//! The batches of a pool that want to launch, and the order of their turns.
//!
//! The person whose tasks have the fewest CPUs comes first, and then her batch with the fewest tasks. So further
//! batches get a person no greater share.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use scheduler_core::Timestamp;

use crate::api::BatchId;

/// The principal that has submitted a batch.
type Owner = Option<String>;

/// The order of a person's batches: the one with the fewest running commands comes first, and of those the oldest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub(super) running: usize,
    pub(super) created: Timestamp,
    pub(super) id: BatchId,
}

/// A person's batches with equal needs. If the first one doesn't fit, none does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Line {
    /// The text of their needs.
    pub(super) class: String,
    pub(super) owner: Owner,
}

/// A batch's entry in the queue.
#[derive(Debug, Clone)]
pub(super) struct QueueEntry {
    pub(super) line: Line,
    pub(super) rank: Rank,
    /// The time since which it has had this rank.
    pub(super) since: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    lines: BTreeMap<Line, BTreeSet<Rank>>,
    /// The CPUs of the tasks of each person who has any, in thousandths.
    millicpus: BTreeMap<Owner, u64>,
}

/// The next batch of each line in a round of offers, by person.
#[derive(Default)]
pub(super) struct Turns(BTreeMap<Owner, BTreeMap<Rank, Line>>);

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub(super) fn has_line(&self, line: &Line) -> bool {
        self.lines.contains_key(line)
    }

    pub(super) fn has_several_classes(&self) -> bool {
        let mut classes = self.lines.keys().map(|it| &it.class);
        (classes.next().zip(classes.next_back())).is_some_and(|(first, last)| first != last)
    }

    pub(super) fn insert(&mut self, QueueEntry { line, rank, .. }: &QueueEntry) {
        self.lines.entry(line.clone()).or_default().insert(*rank);
    }

    pub(super) fn remove(&mut self, entry: Option<&QueueEntry>) {
        if let Some(QueueEntry { line, rank, .. }) = entry
            && let Some(ranks) = self.lines.get_mut(line)
        {
            ranks.remove(rank);
            if ranks.is_empty() {
                self.lines.remove(line);
            }
        }
    }

    /// Replaces the part that one batch has in its owner's CPUs.
    pub(super) fn charge(&mut self, owner: &Owner, former_millicpus: u64, millicpus: u64) {
        match self.share(owner).saturating_sub(former_millicpus) + millicpus {
            0 => self.millicpus.remove(owner),
            sum => self.millicpus.insert(owner.clone(), sum),
        };
    }

    fn share(&self, owner: &Owner) -> u64 {
        self.millicpus.get(owner).copied().unwrap_or(0)
    }

    fn lines_of<'a>(
        &'a self,
        class: &'a str,
    ) -> impl Iterator<Item = (&'a Line, &'a BTreeSet<Rank>)> {
        let first = Line {
            class: class.to_owned(),
            owner: None,
        };
        let from_first = self.lines.range(first..);
        from_first.take_while(move |(line, _)| line.class == class)
    }

    /// Iterates over all batches.
    pub(super) fn batches(&self) -> impl Iterator<Item = BatchId> {
        self.lines.values().flatten().map(|it| it.id)
    }

    /// Iterates over the batches with these needs.
    pub(super) fn batches_of<'a>(&'a self, class: &'a str) -> impl Iterator<Item = BatchId> {
        self.lines_of(class).flat_map(|it| it.1).map(|it| it.id)
    }

    /// Returns the next one of those batches.
    pub(super) fn first_of(&self, class: &str) -> Option<BatchId> {
        let lines = self.lines_of(class);
        let heads =
            lines.filter_map(|(line, ranks)| Some((self.share(&line.owner), ranks.first()?)));
        heads.min().map(|it| it.1.id)
    }

    /// Returns the next batch of each class, in the order of their turns.
    pub(super) fn heads(&self) -> Vec<BatchId> {
        let mut heads: Vec<_> = (self.lines.iter())
            .filter_map(|(line, ranks)| {
                Some((self.share(&line.owner), ranks.first()?, &line.class))
            })
            .collect();
        heads.sort_unstable();
        let mut classes = BTreeSet::new();
        heads.retain(|it| classes.insert(it.2));
        heads.into_iter().map(|it| it.1.id).collect()
    }

    /// Begins a round with the lines whose first batches may fit.
    pub(super) fn turns(&self, may_fit: impl Fn(BatchId) -> bool) -> Turns {
        let mut turns = Turns::default();
        for (line, ranks) in &self.lines {
            if let Some(rank) = ranks.first().filter(|it| may_fit(it.id)) {
                turns.add(line.clone(), *rank);
            }
        }
        turns
    }
}

impl Turns {
    /// Takes the next batch. Its line leaves the round, unless [`Self::resume`] follows.
    pub(super) fn take(&mut self, queue: &Queue) -> Option<(Rank, Line)> {
        let waiting = self.0.iter_mut().filter(|it| !it.1.is_empty());
        let (_, heads) = waiting
            .min_by_key(|(owner, heads)| (queue.share(owner), heads.keys().next().copied()))?;
        heads.pop_first()
    }

    /// Gives a turn to the batch after `rank` in a line. One that has launched is there again, with a higher rank.
    pub(super) fn resume(&mut self, queue: &Queue, line: Line, rank: Rank) {
        let ranks = queue.lines.get(&line);
        if let Some(next) = ranks.and_then(|it| it.range((Excluded(rank), Unbounded)).next()) {
            self.add(line, *next);
        }
    }

    fn add(&mut self, line: Line, rank: Rank) {
        let heads = self.0.entry(line.owner.clone()).or_default();
        heads.insert(rank, line);
    }
}
