//! The disk reserve: free space that tasks must leave for the state of the daemons.
//!
//! This file decides when to measure containers, which one to evict, and when to give up ballast.
//! `handle/disk_space.rs` acts on that. A container is evicted in two cases:
//!
//! - It exceeds its requests by at least the whole reserve, and cleaning up has not freed enough.
//! - Containers have taken half of what was left of the reserve, and this one has grown most.
//!
//! So tasks keep running if something else has filled the disk.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

pub use extensions::disk::reserve_bytes;
use model::ids::ContainerId;

use crate::limits::{
    MAX_BALLAST_BYTES, MAX_SPACE_CHECK_INTERVAL, MAX_WRITE_BYTES_PER_SECOND,
    MIN_SPACE_CHECK_INTERVAL,
};

/// The ballast is at most the reserve divided by this.
const RESERVE_PER_BALLAST: u64 = 4;
/// Number of steps in which the ballast is released. A task that takes the first one gives itself away.
const BALLAST_STEPS: u64 = 4;

/// An amount of the two things that a file system can run out of.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskAmount {
    /// Allocated space.
    pub bytes: u64,
    /// Files and folders.
    pub inodes: u64,
}

/// The size and the free space of the file system with the work directory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// Its size. A file system without a limit on inodes reports none.
    pub total: DiskAmount,
    /// The part that users other than root can still allocate.
    pub available: DiskAmount,
}

/// The space that a container takes on that file system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Its sandbox, and its changes to images.
    pub sandbox: DiskAmount,
    /// Its writable persistent volumes.
    pub volumes: DiskAmount,
    /// The part of `volumes` that is in those without a size. Only its growth counts against the container.
    pub without_size: DiskAmount,
    /// The part of `volumes` that is shared with a container earlier in the same measurement.
    pub repeated: DiskAmount,
}

/// A container that could be evicted.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Occupant {
    pub(crate) used: Footprint,
    /// The `disk` that it has requested for its sandbox.
    pub(crate) sandbox_bytes: u64,
    /// The total size of its volumes.
    pub(crate) volume_bytes: u64,
}

/// The fullness of the disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Pressure {
    /// At least twice the reserve is available.
    #[default]
    None,
    /// Less than twice the reserve is available.
    Low,
    /// Less than the reserve is available.
    High,
}

/// The state of the disk and its containers at the last measurement that mattered.
#[derive(Debug)]
struct Baseline {
    /// The room on the disk, in bytes.
    room: u64,
    /// The ballast at that time.
    ballast: u64,
    occupants: BTreeMap<ContainerId, Occupant>,
    /// Whether the cleanup had ended.
    is_clean: bool,
}

/// The guard of the reserve.
#[derive(Debug, Default)]
pub(crate) struct DiskReserve {
    /// `--disk_reserve`.
    max_bytes: u64,
    space: DiskSpace,
    /// The space that the agent keeps allocated, to release it when the disk is full.
    ballast: u64,
    /// Set only under high pressure.
    baseline: Option<Baseline>,
    /// Set while containers are measured: whether the cleanup had ended when that began.
    measuring: Option<bool>,
}

// === impl DiskSpace ===

impl DiskSpace {
    /// Returns the bytes that are the same fraction of the disk as these inodes.
    fn inodes_as_bytes(&self, inodes: u64) -> Option<u64> {
        let product = u128::from(inodes) * u128::from(self.total.bytes);
        u64::try_from(product.checked_div(self.total.inodes.into())?).ok()
    }

    /// Returns whether a smaller fraction of the inodes is available than of the bytes.
    pub(crate) fn lacks_inodes(&self) -> bool {
        self.inodes_as_bytes(self.available.inodes)
            .is_some_and(|it| it < self.available.bytes)
    }

    /// Returns the scarcer part of an amount, as bytes.
    pub(crate) fn weigh(&self, amount: DiskAmount) -> u64 {
        if self.lacks_inodes() {
            self.inodes_as_bytes(amount.inodes).unwrap_or(u64::MAX)
        } else {
            amount.bytes
        }
    }

    /// Returns the available part of the scarcer resource, as bytes.
    pub(crate) fn room(&self) -> u64 {
        self.weigh(self.available)
    }

    /// Returns the space that a container takes.
    fn size(&self, occupant: &Occupant) -> u64 {
        let Footprint {
            sandbox, volumes, ..
        } = occupant.used;
        self.weigh(sandbox).saturating_add(self.weigh(volumes))
    }

    /// Returns the space that a container takes beyond its requests.
    pub(crate) fn excess(&self, occupant: &Occupant) -> u64 {
        let beyond = |used, requested| self.weigh(used).saturating_sub(requested);
        let in_sandbox = beyond(occupant.used.sandbox, occupant.sandbox_bytes);
        let in_volumes = beyond(occupant.used.volumes, occupant.volume_bytes);
        in_sandbox.saturating_add(in_volumes.saturating_sub(self.weigh(occupant.used.without_size)))
    }
}

// === impl DiskReserve ===

impl DiskReserve {
    pub(crate) fn new(max_bytes: u64) -> Self {
        Self {
            max_bytes,
            ..Self::default()
        }
    }

    /// Returns the latest state of the disk.
    pub(crate) const fn space(&self) -> DiskSpace {
        self.space
    }

    /// Returns the size of the reserve on this disk. It is 0 until the disk was checked.
    pub(crate) fn bytes(&self) -> u64 {
        reserve_bytes(self.max_bytes, self.space.total.bytes)
    }

    /// Returns the size that the ballast should have.
    pub(crate) const fn ballast(&self) -> u64 {
        self.ballast
    }

    pub(crate) fn pressure(&self) -> Pressure {
        match self.space.room().checked_div(self.bytes()) {
            Some(0) => Pressure::High,
            Some(1) => Pressure::Low,
            _ => Pressure::None,
        }
    }

    /// Returns the time until the next check: as long as the fastest writer needs to reach the reserve.
    pub(crate) fn check_interval(&self) -> Duration {
        let margin = self.space.room().saturating_sub(self.bytes());
        Duration::from_millis(margin / (MAX_WRITE_BYTES_PER_SECOND / 1000))
            .clamp(MIN_SPACE_CHECK_INTERVAL, MAX_SPACE_CHECK_INTERVAL)
    }

    /// Records the state of the disk.
    pub(crate) fn observe(&mut self, space: DiskSpace) {
        self.space = space;
        if self.pressure() != Pressure::High {
            self.baseline = None;
        }
        if space.room() >= self.bytes() + self.full_ballast() {
            self.ballast = self.full_ballast();
        }
    }

    /// Returns whether the containers must be measured now. Otherwise none of them is to blame, and a
    /// full disk gets some ballast back. `is_clean` tells that no cleanup is about to free space.
    pub(crate) fn needs_measurement(&mut self, is_clean: bool) -> bool {
        if self.pressure() != Pressure::High || self.measuring.is_some() {
            return false;
        }
        // A walk through all sandboxes is costly, so none is repeated while little changes.
        let is_current = self.baseline.as_ref().is_some_and(|it| {
            let change = (it.room + it.ballast).abs_diff(self.space.room() + self.ballast);
            change < self.tolerance(it) && (it.is_clean || !is_clean)
        });
        if !is_current {
            self.measuring = Some(is_clean);
        } else if is_clean && self.space.room() < self.min_room() {
            let step = self.full_ballast().div_ceil(BALLAST_STEPS);
            self.ballast = self.ballast.saturating_sub(step);
        }
        !is_current
    }

    /// Returns whether the reserve is short although the cleanup has ended, and no container is to blame.
    pub(crate) fn blames_nobody(&self) -> bool {
        self.measuring.is_none() && self.baseline.as_ref().is_some_and(|it| it.is_clean)
    }

    /// Forgets a measurement that has failed.
    pub(crate) const fn cancel_measurement(&mut self) {
        self.measuring = None;
    }

    /// Takes a measurement with the state of the disk just after it. Returns the container to evict.
    pub(crate) fn judge(
        &mut self,
        space: DiskSpace,
        occupants: BTreeMap<ContainerId, Occupant>,
        is_clean: bool,
    ) -> Option<(ContainerId, Occupant)> {
        let is_clean = self.measuring.take().unwrap_or(false) && is_clean;
        self.observe(space);
        if self.pressure() != Pressure::High {
            return None;
        }
        let largest = occupants.iter().max_by_key(|(_, it)| space.excess(it));
        let offender = largest
            .filter(|(_, it)| is_clean && space.excess(it) >= self.bytes())
            .or_else(|| self.fastest_grower(&occupants))
            .map(|(id, occupant)| (id.clone(), *occupant));
        self.baseline = offender.is_none().then(|| Baseline {
            room: space.room(),
            ballast: self.ballast,
            occupants,
            is_clean,
        });
        offender
    }

    /// Returns the container that has grown most, if containers have caused most of a large loss of room.
    fn fastest_grower<'a>(
        &self,
        occupants: &'a BTreeMap<ContainerId, Occupant>,
    ) -> Option<(&'a ContainerId, &'a Occupant)> {
        let (baseline, space) = (self.baseline.as_ref()?, &self.space);
        let lost = (baseline.room + baseline.ballast).saturating_sub(space.room() + self.ballast);
        let growth = |(id, now): &(&ContainerId, &Occupant)| {
            let before = baseline.occupants.get(*id).map_or(0, |it| space.size(it));
            space.size(now).saturating_sub(before)
        };
        // A shared volume has grown for each of its users, but counts once in the sum.
        let repeated = |(id, now): &(&ContainerId, &Occupant)| {
            let before = baseline.occupants.get(*id).map(|it| it.used.repeated);
            let before = space.weigh(before.unwrap_or_default());
            space.weigh(now.used.repeated).saturating_sub(before)
        };
        let growths = occupants
            .iter()
            .map(|it| growth(&it).saturating_sub(repeated(&it)));
        let is_to_blame = growths.fold(0, u64::saturating_add) > lost / 2;
        let fastest = occupants.iter().max_by_key(growth);
        fastest.filter(|_| lost >= self.tolerance(baseline) && is_to_blame)
    }

    fn full_ballast(&self) -> u64 {
        MAX_BALLAST_BYTES.min(self.bytes() / RESERVE_PER_BALLAST)
    }

    /// Returns the room below which the disk counts as full: half a step of the ballast.
    fn min_room(&self) -> u64 {
        (self.full_ballast() / BALLAST_STEPS / 2).max(1)
    }

    /// Returns the change of room after which a baseline is out of date.
    fn tolerance(&self, baseline: &Baseline) -> u64 {
        (baseline.room / 2).max(self.min_room())
    }
}
