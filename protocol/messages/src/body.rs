//! The one kind of buffer from which messages are decoded. Each further kind would compile every decoder once more.

use bytes::{Buf, Bytes};

/// The unread part of an encoded message.
#[derive(Debug, Clone, Copy)]
pub struct Body<'a> {
    unread: &'a [u8],
    /// The whole message, if its `bytes` fields share that memory. Otherwise they are copied.
    shared: Option<&'a Bytes>,
}

impl<'a> Body<'a> {
    pub(crate) fn copied(bytes: &'a [u8]) -> Self {
        Self {
            unread: bytes,
            shared: None,
        }
    }

    pub(crate) fn shared(bytes: &'a Bytes) -> Self {
        Self {
            unread: bytes,
            shared: Some(bytes),
        }
    }
}

impl Buf for Body<'_> {
    #[inline]
    fn remaining(&self) -> usize {
        self.unread.len()
    }

    #[inline]
    fn chunk(&self) -> &[u8] {
        self.unread
    }

    #[inline]
    fn advance(&mut self, count: usize) {
        self.unread.advance(count);
    }

    fn copy_to_bytes(&mut self, length: usize) -> Bytes {
        // prost has checked that this many bytes remain.
        let (value, rest) = self.unread.split_at(length);
        self.unread = rest;
        match self.shared {
            Some(whole) => whole.slice_ref(value),
            None => Bytes::copy_from_slice(value),
        }
    }
}
