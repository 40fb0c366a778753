//! A job that is posted again. Chronos' clients change one by sending back all that they have read.

use scheduler_core::Timestamp;
use scheduler_core::spec::{EnvValue, Job, Kind, Schedule, Spec, Trigger};
use scheduler_core::state::{Runs, Workload};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{job, read_job};

/// Adapts a posted definition to the job that it replaces.
///
/// A part that is as the API shows it stays as it is stored, with all that Chronos' JSON lacks. A repeat
/// that has ended begins again.
pub fn update(old: &Workload, new: &mut Spec, now: Timestamp) {
    let shown = read_job(&job(old)).ok();
    let Some(shown) = shown.as_ref().and_then(|it| it.workloads.first()) else {
        return;
    };
    let (Some(stored), Some(shown_job), Kind::Job(posted)) =
        (old.spec().job(), shown.spec.job(), &mut new.kind)
    else {
        return;
    };
    let (is_as_shown, disabled) = (posted.trigger == shown_job.trigger, posted.disabled);
    keep_unchanged(posted, shown_job, stored);
    posted.disabled = disabled;
    posted.stopped &= disabled;
    if !is_as_shown && let Some(schedule) = begun_again(old, posted, now) {
        posted.trigger = Trigger::Schedule(schedule);
    }

    keep_unchanged(&mut new.task, &shown.spec.task, &old.spec().task);
    // Chronos' JSON shows the mounts of a group's volume, but not the volume.
    for volume in old.spec().task.group_volumes() {
        if !new.task.volumes.contains(volume.folder) {
            new.task.volumes.push(volume.folder.clone());
        }
    }
    for (name, value) in &old.spec().task.env {
        if matches!(value, EnvValue::Secret(_)) && !new.task.env.contains_key(name) {
            new.task.env.insert(name.clone(), value.clone());
        }
    }
}

/// Gives each field that has its `shown` value the `stored` one.
fn keep_unchanged<T: Serialize + DeserializeOwned>(posted: &mut T, shown: &T, stored: &T) {
    let fields = |it: &T| match serde_json::to_value(it) {
        Ok(Value::Object(fields)) => fields,
        _ => serde_json::Map::new(),
    };
    let (shown, mut stored, mut merged) = (fields(shown), fields(stored), fields(posted));
    stored.retain(|key, _| merged.get(key) == shown.get(key));
    merged.extend(stored);
    if let Ok(merged) = serde_json::from_value(Value::Object(merged)) {
        *posted = merged;
    }
}

/// Returns the posted repeat with a new start, if the old one would not make it run again.
fn begun_again(old: &Workload, posted: &Job, now: Timestamp) -> Option<Schedule> {
    let Trigger::Schedule(schedule @ Schedule::Repeat(repeat)) = &posted.trigger else {
        return None;
    };
    let (times, mut fresh) = (schedule.times(now).ok()?, Runs::default());
    fresh.set_trigger(posted, now);
    let is_queued = old.runs.active.iter().any(|run| run.launches == 0);
    let due = fresh.next.filter(|next| *next <= now && !is_queued)?;
    let is_in_time = posted
        .max_lateness
        .is_none_or(|most| now.since(due) <= most);
    let start = match times.count()? {
        1 if is_in_time => now,
        2.. if old.runs.remaining == Some(0) => times.after(now)?,
        _ => return None,
    };
    Some(Schedule::Repeat(repeat.starting_at(start, fresh.remaining)))
}
