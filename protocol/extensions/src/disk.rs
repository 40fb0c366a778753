//! The free space that an agent keeps. A scheduler on its machine leaves the same.

/// The reserve is at most the size of the disk divided by this.
const DISK_PER_RESERVE: u64 = 10;

/// Returns the size of the reserve on a disk of `total` bytes. `wanted` is `--disk_reserve`.
pub fn reserve_bytes(wanted: u64, total: u64) -> u64 {
    wanted.min(total / DISK_PER_RESERVE)
}
