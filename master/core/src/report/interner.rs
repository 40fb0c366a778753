//! Values that many messages repeat, by their encoding.

use std::collections::HashMap;

use crate::limits::{MAX_INTERNED_BYTES, RECORD_BYTES};

/// A table of decoded values. When it is full, it forgets all of them and starts anew.
#[derive(Debug)]
pub(super) struct Interner<T> {
    values: HashMap<Box<[u8]>, T>,
    bytes: usize,
}

impl<T> Default for Interner<T> {
    fn default() -> Self {
        Self {
            values: HashMap::new(),
            bytes: 0,
        }
    }
}

impl<T: Clone> Interner<T> {
    /// Returns the approximate memory of the table.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, encoded: &[u8]) -> Option<T> {
        self.values.get(encoded).cloned()
    }

    /// Keeps a value that takes about `value_bytes`, and returns it.
    pub(super) fn insert(&mut self, encoded: &[u8], value: T, value_bytes: usize) -> T {
        let bytes = RECORD_BYTES + encoded.len() + value_bytes;
        if bytes > MAX_INTERNED_BYTES {
            return value;
        }
        if self.bytes + bytes > MAX_INTERNED_BYTES {
            *self = Self::default();
        }
        self.bytes += bytes;
        self.values.insert(encoded.into(), value.clone());
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_starts_anew_and_skips_what_never_fits() {
        let mut table = Interner::default();
        for key in [b"a", b"b", b"c"] {
            table.insert(key, (), MAX_INTERNED_BYTES / 3);
        }
        table.insert(b"d", (), MAX_INTERNED_BYTES);
        let kept = [b"a", b"b", b"c", b"d"].map(|key| table.get(key).is_some());
        assert_eq!(kept, [false, false, true, false]);
        assert!(table.bytes() <= MAX_INTERNED_BYTES / 2);
    }
}
