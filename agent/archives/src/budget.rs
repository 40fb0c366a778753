//! Limits for unpacking an archive. A few kilobytes can unpack to terabytes.

use std::io::{self, Read};

/// Unpacked size that is allowed for every archive.
const UNPACKED_FREE_BYTES: u64 = 1 << 30;
/// Maximum ratio of unpacked to packed size, for archives that exceed this. Text often has a ratio
/// of ten or twenty, and logs sometimes of a hundred.
const MAX_UNPACKED_RATIO: u64 = 200;
/// Maximum size of a layer, packed or unpacked.
pub const MAX_LAYER_BYTES: u64 = 200 << 30;
/// Size of the holes that an image's archive may have beyond that. They take time to verify, but no space.
const MAX_HOLES_BYTES: u64 = 500 << 30;
/// Maximum number of files, folders and links in an archive.
const MAX_ENTRIES: u64 = 1_000_000;

/// The bytes and entries that may still be unpacked from an archive.
#[derive(Debug)]
pub struct Budget {
    limit_bytes: u64,
    bytes: u64,
    holes_bytes: u64,
    entries: u64,
}

impl Budget {
    /// Creates the budget for an archive of `packed_bytes`.
    pub fn of_archive(packed_bytes: u64) -> Self {
        let limit_bytes = packed_bytes
            .saturating_mul(MAX_UNPACKED_RATIO)
            .max(UNPACKED_FREE_BYTES);
        Self::new(limit_bytes, MAX_ENTRIES)
    }

    /// Creates the budget for a layer of an image. Its size is only the manifest's claim.
    pub fn of_layer(packed_bytes: u64) -> Self {
        Self::of_archive(packed_bytes.min(MAX_LAYER_BYTES / MAX_UNPACKED_RATIO)).with_holes()
    }

    /// Adds an allowance for zeros that are not written to the disk.
    pub fn with_holes(self) -> Self {
        Self {
            holes_bytes: MAX_HOLES_BYTES,
            ..self
        }
    }

    /// Creates a budget with these limits.
    pub fn new(limit_bytes: u64, entries: u64) -> Self {
        Budget {
            limit_bytes,
            bytes: limit_bytes,
            holes_bytes: 0,
            entries,
        }
    }

    /// Takes one entry from the budget. Fails if none is left.
    pub fn take_entry(&mut self) -> Result<(), io::Error> {
        self.entries = self.entries.checked_sub(1).ok_or_else(|| {
            io::Error::other(format!(
                "it holds more than {MAX_ENTRIES} files, folders and links"
            ))
        })?;
        Ok(())
    }

    /// Takes bytes from the budget. Fails if too few are left.
    pub fn take_bytes(&mut self, bytes: u64) -> Result<(), io::Error> {
        self.bytes = self.bytes.checked_sub(bytes).ok_or_else(|| {
            let limit = self.limit_bytes;
            io::Error::other(format!(
                "it unpacks to more than the {limit} bytes allowed for it"
            ))
        })?;
        Ok(())
    }

    /// Takes the size of a hole from the allowance for holes, and then from the other bytes.
    pub fn take_zeros(&mut self, bytes: u64) -> Result<(), io::Error> {
        let allowed = bytes.min(self.holes_bytes);
        self.holes_bytes -= allowed;
        self.take_bytes(bytes - allowed)
    }

    /// Wraps `reader`, and takes its bytes from the budget.
    pub fn meter<R: Read>(&mut self, reader: R) -> Metered<'_, R> {
        Metered {
            reader,
            budget: self,
        }
    }
}

/// A reader that fails when the budget is used up.
pub struct Metered<'a, R> {
    reader: R,
    budget: &'a mut Budget,
}

impl<R: Read> Read for Metered<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, io::Error> {
        let read = self.reader.read(buffer)?;
        self.budget.take_bytes(read as u64)?;
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_is_proportional_for_large_archives() {
        assert_eq!(Budget::of_archive(0).bytes, 1 << 30);
        assert_eq!(Budget::of_archive(1 << 30).bytes, 200 << 30);
        assert_eq!(Budget::of_archive(u64::MAX).bytes, u64::MAX);
    }

    #[test]
    fn reading_fails_when_the_budget_is_used_up() {
        let mut budget = Budget::new(10, 1);
        let mut out = Vec::new();
        budget.meter(&[0; 6][..]).read_to_end(&mut out).unwrap();
        let error = budget.meter(&[0; 6][..]).read_to_end(&mut out).unwrap_err();
        assert_eq!(
            error.to_string(),
            "it unpacks to more than the 10 bytes allowed for it"
        );
    }

    #[test]
    fn entries_are_counted() {
        let mut budget = Budget::new(10, 1);
        budget.take_entry().unwrap();
        assert!(budget.take_entry().is_err());
    }
}
