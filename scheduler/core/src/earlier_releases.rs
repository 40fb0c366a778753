//! The guesses that a restore needs where nobody has recorded the facts: for the copies that release 1.14 or an earlier
//! one has created, and for agents that tell no launches. No other file guesses.

use std::time::Duration;

use crate::VolumeId;
use crate::spec::Job;
use crate::state::{UnknownVolume, VolumeName, Workload};

/// Number of runs or task IDs that a lost state is assumed to have used at most.
const ASSUMED_USE: u32 = 100;

/// Returns whether a copy without a name has an ID like those of a group's volume.
pub(crate) fn may_be_copy_of(id: &VolumeId, volume: &VolumeName) -> bool {
    id.as_str().starts_with(&volume.copy_prefix())
}

/// Returns whether a copy without a name has the path and the role of a workload's volume.
pub(crate) fn may_belong_to(copy: &UnknownVolume, workload: &Workload, role: &str) -> bool {
    let mut own = workload.spec().task.own_volumes();
    own.any(|(volume, _)| volume.path == copy.path)
        && copy.role.as_ref().is_none_or(|own| own == role)
}

/// Returns the number of task IDs that an instance skips, if it was last launched `elapsed` ago.
///
/// A lost state can't have launched it more than once in each second. Its clock may have been ahead, though.
pub(crate) fn skipped_task_ids(elapsed: Duration, is_restored: bool) -> u32 {
    let seconds = u32::try_from(elapsed.as_secs()).unwrap_or(0);
    seconds.max(if is_restored { ASSUMED_USE } else { 0 })
}

/// Returns the number of runs that a job skips. A run that resumes would find the progress of a lost one with its number.
pub(crate) fn skipped_runs(job: &Job) -> u64 {
    if job.resume { ASSUMED_USE.into() } else { 0 }
}
