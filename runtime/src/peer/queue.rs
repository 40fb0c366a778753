//! The bounded queue of encoded messages for one peer.

use bytes::{Bytes, BytesMut};
use runtime_core::http::Limits;
use runtime_core::libprocess::{Incoming, MessageReader, Received};

use crate::limits::FAIR_SHARE;

/// Encoded messages, one behind the other, so that a burst becomes one write.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: Vec<u8>,
    waiting_messages: u64,
    /// Bytes and messages that are being written.
    writing: Bytes,
    writing_messages: u64,
    sent: u64,
    dropped: u64,
    /// Messages dropped since the queue became full. `None` while there is room.
    dropping: Option<u64>,
}

impl Queue {
    /// Returns whether `size` more bytes may wait: within `limit` for this peer, and within
    /// `all_limit` for all peers together, for which `all` bytes wait now.
    ///
    /// A full queue has room again when half of it is gone, so that it does not change its state
    /// with each message.
    pub(super) fn has_room(&self, size: usize, limit: usize, all: usize, all_limit: usize) -> bool {
        let bytes = self.bytes().saturating_add(size);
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

    /// Notes that there is room. Returns the number of messages dropped before, the first time.
    pub(super) fn recover(&mut self) -> Option<u64> {
        self.dropping.take()
    }

    /// Adds a message. Returns its size.
    pub(super) fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let before = self.waiting.len();
        write(&mut self.waiting);
        self.waiting_messages += 1;
        self.sent += 1;
        self.waiting.len() - before
    }

    /// Returns all waiting bytes, to be written. They count as waiting until
    /// [`finish`](Self::finish).
    pub(super) fn take(&mut self) -> Bytes {
        self.writing = std::mem::take(&mut self.waiting).into();
        self.writing_messages = std::mem::take(&mut self.waiting_messages);
        self.writing.clone()
    }

    /// Notes that the taken bytes have been written. Returns their number.
    pub(super) fn finish(&mut self) -> usize {
        self.writing_messages = 0;
        std::mem::take(&mut self.writing).len()
    }

    /// Reads the messages that wait or are being written. Keeping their names as they are added would slow each down.
    pub(super) fn into_messages(self) -> impl Iterator<Item = Incoming> {
        let mut buffer = BytesMut::from(self.writing);
        buffer.extend_from_slice(&self.waiting);
        let mut reader = MessageReader::new(Limits {
            head_bytes: usize::MAX,
            body_bytes: u64::MAX,
            ..Limits::default()
        });
        let next = move || match reader.read(&mut buffer) {
            Ok(Received::Message { message, .. }) => Some(message),
            _ => None,
        };
        std::iter::from_fn(next).flatten()
    }

    /// Moves the waiting messages, but not those being written, to a new connection's queue.
    pub(super) fn move_waiting(&mut self) -> Self {
        Self {
            waiting: std::mem::take(&mut self.waiting),
            waiting_messages: std::mem::take(&mut self.waiting_messages),
            ..Self::default()
        }
    }

    /// Returns the number of bytes that wait or are being written.
    pub(super) fn bytes(&self) -> usize {
        self.waiting.len() + self.writing.len()
    }

    /// Returns the number of messages that wait or are being written.
    pub(super) fn messages(&self) -> u64 {
        self.waiting_messages + self.writing_messages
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

#[cfg(test)]
mod tests {
    use super::*;

    fn push(queue: &mut Queue, size: usize) -> usize {
        queue.push(|out| out.resize(out.len() + size, 0))
    }

    #[test]
    fn a_full_queue_has_room_again_when_half_is_gone() {
        let mut queue = Queue::default();
        let has_room = |queue: &Queue| queue.has_room(10, 100, 0, usize::MAX);
        for _ in 0..10 {
            assert!(has_room(&queue));
            assert_eq!(push(&mut queue, 10), 10);
        }
        assert!(!has_room(&queue));
        assert!(queue.drop_message() && !queue.drop_message());
        assert_eq!(queue.take().len(), 100);
        assert!(!has_room(&queue), "bytes being written count");
        assert_eq!(queue.finish(), 100);
        assert!(has_room(&queue));
        assert_eq!((queue.recover(), queue.recover()), (Some(2), None));
        assert_eq!((queue.sent(), queue.dropped()), (10, 2));
    }

    #[test]
    fn an_empty_queue_has_all_its_room_after_a_drop() {
        let mut queue = Queue::default();
        queue.drop_message();
        assert!(queue.has_room(100, 100, 0, usize::MAX));
    }

    #[test]
    fn bytes_being_written_never_move() {
        let mut queue = Queue::default();
        queue.push(|out| out.extend_from_slice(b"first"));
        assert_eq!(queue.take(), "first");
        queue.push(|out| out.extend_from_slice(b"second"));
        assert_eq!((queue.bytes(), queue.messages()), (11, 2));
        let mut moved = queue.move_waiting();
        assert_eq!((queue.bytes(), queue.messages()), (5, 1));
        assert_eq!(moved.take(), "second");
    }

    #[test]
    fn a_small_queue_has_room_whatever_waits_for_others() {
        let mut queue = Queue::default();
        assert!(queue.has_room(FAIR_SHARE, usize::MAX, 1000, 1000));
        push(&mut queue, FAIR_SHARE);
        assert!(!queue.has_room(1, usize::MAX, 1000, 1000));
    }
}
