//! The bounded queue of encoded messages for one connection.

use std::mem::{swap, take};

use bytes::BytesMut;
use runtime_core::http::Limits;
use runtime_core::libprocess::{Incoming, MessageReader, Received};

use crate::machine::limits::FAIR_SHARE;
use crate::remote::incoming::READ_BYTES;

/// Encoded messages, one behind the other, so that a burst becomes one write.
#[derive(Debug, Default)]
pub(super) struct Queue {
    encoded: Vec<u8>,
    /// The size of `encoded`.
    waiting: Size,
    /// The size of its front, which has waited for an earlier connection.
    moved: Size,
    /// The start and size of each [provisional](super::responses::Way::is_provisional) response in `encoded`.
    provisional: Vec<(usize, Size)>,
    writing: Size,
    /// While the queue is paused, the only bytes that are still written.
    paused: Option<Vec<u8>>,
    sent: u64,
    dropped: u64,
    /// Messages dropped since the queue became full. `None` while there is room.
    dropping: Option<u64>,
}

/// The size of some messages.
#[derive(Debug, Default, Clone, Copy)]
struct Size {
    messages: u64,
    bytes: usize,
    /// The bytes of responses that were taken beyond the limit. They leave the room for other messages.
    excess: usize,
}

impl Size {
    fn of_message(is_excess: bool, bytes: usize) -> Self {
        Self {
            messages: 1,
            bytes,
            excess: if is_excess { bytes } else { 0 },
        }
    }

    fn add(&mut self, other: Self) {
        self.messages += other.messages;
        self.bytes += other.bytes;
        self.excess += other.excess;
    }

    fn subtract(&mut self, other: Self) {
        self.messages -= other.messages;
        self.bytes -= other.bytes;
        self.excess -= other.excess;
    }
}

impl Queue {
    /// Returns whether `size` more bytes may wait: within `limit` for this peer, and within
    /// `all_limit` for all peers together, for which `all` bytes wait now.
    ///
    /// A full queue has room again when half of it is gone, so that it does not change its state
    /// with each message.
    pub(super) fn has_room(&self, size: usize, limit: usize, all: usize, all_limit: usize) -> bool {
        let bytes = self.limited_bytes().saturating_add(size);
        let limit = match self.dropping {
            Some(_) if self.bytes() > 0 => limit / 2,
            _ => limit,
        };
        bytes <= limit && (bytes <= FAIR_SHARE || all.saturating_add(size) <= all_limit)
    }

    /// Counts a message for which there is no room. Returns true for the first one.
    pub(super) fn drop_message(&mut self) -> bool {
        self.dropped += 1;
        let is_first = self.dropping.is_none();
        *self.dropping.get_or_insert(0) += 1;
        is_first
    }

    /// Counts a message of an actor that is taken. Returns the number of messages dropped before, the first time.
    pub(super) fn admit_message(&mut self) -> Option<u64> {
        self.sent += 1;
        self.dropping.take()
    }

    /// Adds a message. Returns its size.
    pub(super) fn push(&mut self, is_excess: bool, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        write(&mut self.encoded);
        let bytes = self.encoded.len() - self.waiting.bytes;
        self.waiting.add(Size::of_message(is_excess, bytes));
        bytes
    }

    /// Marks the last message, which has this size, as provisional.
    pub(super) fn mark_provisional(&mut self, is_excess: bool, bytes: usize) {
        let start = self.encoded.len() - bytes;
        self.provisional
            .push((start, Size::of_message(is_excess, bytes)));
    }

    /// Moves the provisional messages behind those of another queue. Nothing must have been taken since they were marked.
    pub(super) fn move_provisional(&mut self, other: &mut Self) {
        let mut kept = Vec::new();
        let mut end = 0;
        for (start, size) in take(&mut self.provisional) {
            kept.extend_from_slice(self.encoded.get(end..start).unwrap_or_default());
            end = start + size.bytes;
            (other.encoded).extend_from_slice(self.encoded.get(start..end).unwrap_or_default());
            self.waiting.subtract(size);
            other.waiting.add(size);
        }
        self.encoded.splice(..end, kept);
    }

    /// Moves all waiting bytes into an empty batch, to be written. They count as waiting until
    /// [`finish`](Self::finish).
    pub(super) fn take(&mut self, batch: &mut Vec<u8>) {
        if let Some(last) = &mut self.paused {
            return swap(batch, last);
        }
        swap(batch, &mut self.encoded);
        (self.writing, self.moved) = (take(&mut self.waiting), Size::default());
    }

    /// Notes that the taken bytes have been written. Returns their number.
    pub(super) fn finish(&mut self) -> usize {
        take(&mut self.writing).bytes
    }

    /// Holds all messages back, and has only `last` written.
    pub(super) fn pause(&mut self, last: Vec<u8>) {
        self.paused = Some(last);
    }

    pub(super) fn resume(&mut self) {
        self.paused = None;
    }

    /// Moves the waiting messages of an earlier connection behind those of this one.
    pub(super) fn inherit(&mut self, earlier: &mut Self) {
        self.encoded.append(&mut earlier.encoded);
        self.sent += take(&mut earlier.sent);
        self.waiting.add(take(&mut earlier.waiting));
        earlier.moved = Size::default();
    }

    /// Notes that all waiting messages have waited for an earlier connection.
    pub(super) fn mark_moved(&mut self) {
        self.moved = self.waiting;
    }

    /// Removes the messages that have waited for an earlier connection.
    pub(super) fn remove_moved(&mut self) -> Vec<u8> {
        let moved = take(&mut self.moved);
        self.waiting.subtract(moved);
        self.encoded.drain(..moved.bytes).collect()
    }

    /// Removes all messages. Returns the waiting ones.
    pub(super) fn clear(&mut self) -> Vec<u8> {
        take(self).encoded
    }

    /// Returns the number of bytes that wait or are being written.
    pub(super) fn bytes(&self) -> usize {
        self.waiting.bytes + self.writing.bytes
    }

    /// Returns the number of bytes that count against the limit for one peer.
    pub(super) fn limited_bytes(&self) -> usize {
        self.bytes() - self.waiting.excess - self.writing.excess
    }

    /// Returns the number of messages that wait or are being written.
    pub(super) fn messages(&self) -> u64 {
        self.waiting.messages + self.writing.messages
    }

    /// Returns the number of messages taken so far.
    pub(super) fn sent(&self) -> u64 {
        self.sent
    }

    /// Returns the number of messages dropped so far.
    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(super) fn is_full(&self) -> bool {
        self.dropping.is_some()
    }
}

/// Reads encoded messages that are lost. Keeping their names as they are added would slow each down.
pub(super) fn decode(encoded: &[u8]) -> impl Iterator<Item = Incoming> + use<'_> {
    // In pieces, since a copy would double the memory of a full queue.
    let (mut buffer, mut pieces) = (BytesMut::new(), encoded.chunks(READ_BYTES));
    let mut reader = MessageReader::new(Limits {
        head_bytes: usize::MAX,
        body_bytes: u64::MAX,
        ..Limits::default()
    });
    let next = move || loop {
        match reader.read(&mut buffer) {
            Ok(Received::Message { message, .. }) => return Some(message),
            Ok(Received::Incomplete) => buffer.extend_from_slice(pieces.next()?),
            _ => return None,
        }
    };
    std::iter::from_fn(next).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(queue: &mut Queue, size: usize) -> usize {
        queue.push(false, |out| out.resize(out.len() + size, 0))
    }

    fn push_text(queue: &mut Queue, text: &str) {
        queue.push(false, |out| out.extend_from_slice(text.as_bytes()));
    }

    fn taken(queue: &mut Queue) -> Vec<u8> {
        let mut batch = Vec::new();
        queue.take(&mut batch);
        batch
    }

    #[test]
    fn a_full_queue_has_room_again_when_half_is_gone() {
        let mut queue = Queue::default();
        let has_room = |queue: &Queue| queue.has_room(10, 100, 0, usize::MAX);
        for _ in 0..10 {
            assert!(has_room(&queue));
            assert_eq!((queue.admit_message(), push(&mut queue, 10)), (None, 10));
        }
        assert!(!has_room(&queue));
        assert!(queue.drop_message() && !queue.drop_message());
        assert_eq!(taken(&mut queue).len(), 100);
        assert!(!has_room(&queue), "bytes being written count");
        assert_eq!(queue.finish(), 100);
        assert!(has_room(&queue));
        assert_eq!((queue.sent(), queue.dropped()), (10, 2));
        assert_eq!(queue.admit_message(), Some(2));
        assert_eq!(queue.admit_message(), None);
    }

    #[test]
    fn an_empty_queue_has_all_its_room_after_a_drop() {
        let mut queue = Queue::default();
        queue.drop_message();
        assert!(queue.has_room(100, 100, 0, usize::MAX));
    }

    #[test]
    fn bytes_being_written_never_move_and_others_only_once() {
        let (mut first, mut second) = (Queue::default(), Queue::default());
        push_text(&mut first, "first");
        assert_eq!(taken(&mut first), b"first");
        push_text(&mut first, "second");
        assert_eq!((first.bytes(), first.messages()), (11, 2));
        second.inherit(&mut first);
        second.mark_moved();
        assert_eq!((first.bytes(), first.messages()), (5, 1));
        push_text(&mut second, "third");
        assert_eq!(second.remove_moved(), b"second");
        assert_eq!((second.bytes(), second.messages()), (5, 1));
        assert_eq!(taken(&mut second), b"third");
    }

    #[test]
    fn provisional_messages_move_in_their_order_and_leave_the_others() {
        let mut route = Queue::default();
        let mut other = Queue::default();
        for text in ["a", "BB", "c", "DD", "EE", "f"] {
            push_text(&mut route, text);
            if text.len() == 2 {
                route.mark_provisional(false, 2);
            }
        }
        route.move_provisional(&mut other);
        assert_eq!((route.bytes(), other.bytes()), (3, 6));
        assert_eq!(taken(&mut route), b"acf");
        assert_eq!(taken(&mut other), b"BBDDEE");
    }

    #[test]
    fn a_small_queue_has_room_whatever_waits_for_others() {
        let mut queue = Queue::default();
        assert!(queue.has_room(FAIR_SHARE, usize::MAX, 1000, 1000));
        push(&mut queue, FAIR_SHARE);
        assert!(!queue.has_room(1, usize::MAX, 1000, 1000));
    }
}
