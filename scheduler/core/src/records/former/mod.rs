//! Converts the records of earlier formats, once, when they are loaded.

mod volumes;

use std::sync::Arc;

use extensions::ends::Details;
use model::TaskId;
use serde::Deserialize;

use super::{HEADER_KEY, Migration, RESTORED_KEY, RecordError, Records, Write, changes, parse};
use crate::state::{Deployment, Failure, Outcome, Shutdown, Stage, State, Workload};

/// Earlier formats stored the outcomes of versions only with their deployments.
const FIRST_FORMAT_WITH_OUTCOMES: u32 = 5;

/// Earlier formats stored the copies of volumes with instances.
const FIRST_FORMAT_WITH_VOLUMES: u32 = 8;

/// The launches of earlier formats had no notes for agents to remember.
const FIRST_FORMAT_WITH_NOTES: u32 = 11;

/// Earlier formats knew their launches by a time, the revision.
const FIRST_FORMAT_WITH_LINEAGE: u32 = 12;

/// Converts a state that was read from records of this format. A leader's first write stores the result.
pub(super) fn convert(
    state: &mut State,
    format: u32,
    records: &Records,
) -> Result<(), RecordError> {
    if let Some(restored) = &mut state.restored
        && format < FIRST_FORMAT_WITH_NOTES
    {
        Arc::make_mut(restored).lacks_notes = true;
    }
    if format < FIRST_FORMAT_WITH_LINEAGE {
        add_lineage(state, records)?;
        add_shutdowns(state, records)?;
    }
    if format < FIRST_FORMAT_WITH_VOLUMES {
        let former = state.clone();
        volumes::migrate(state, records)?;
        migrate_given_up(state, records)?;
        if format < FIRST_FORMAT_WITH_OUTCOMES {
            add_outcomes(state);
        }
        let all = former.workloads.keys().cloned().collect();
        state.migration = Migration(changes(&former, state, &all, false).into());
    }
    Ok(())
}

/// Begins the lineage at the revision. During a restore, the later launches must be recalled once more.
fn add_lineage(state: &mut State, records: &Records) -> Result<(), RecordError> {
    #[derive(Deserialize)]
    struct FormerHeader {
        #[serde(default)]
        revision: u64,
    }
    if let Some(value) = records.get(HEADER_KEY) {
        let revision = parse::<FormerHeader>(HEADER_KEY, value)?.revision;
        state.lineage.root = state.doubt().map_or(revision, |doubt| doubt.launched.0);
    }
    Ok(())
}

/// Gives the files that a shutdown has left the time of their task's end, which only the last failure had.
fn add_shutdowns(state: &mut State, records: &Records) -> Result<(), RecordError> {
    #[derive(Deserialize)]
    struct FormerFiles {
        #[serde(default)]
        was_interrupted: bool,
    }
    let mut writes = Vec::new();
    for (name, workload) in &state.workloads.clone() {
        let Some(end) = &workload.last_failure else {
            continue;
        };
        for (id, files) in &workload.container_files {
            let key = format!("workload/{name}@files/{}", id.as_str());
            if let Some(value) = records.get(&key).filter(|_| files.task_id == end.task_id)
                && parse::<FormerFiles>(&key, value)?.was_interrupted
                && let Some(workload) = state.workloads.get_mut(name)
                && let Some(files) = Arc::make_mut(workload).container_files.get_mut(id)
            {
                files.shutdown = Some(Shutdown {
                    time: end.time,
                    host: end.host.clone(),
                });
                writes.push(Write::json(key, Some(&*files)));
            }
        }
    }
    state.migration = Migration(writes.into());
    Ok(())
}

/// Derives the details of a workload's last failure from its message, if the record with this key has none.
pub(super) fn add_details(
    failure: &mut Failure,
    key: &str,
    records: &Records,
) -> Result<(), RecordError> {
    #[derive(Deserialize)]
    struct StoredWorkload {
        last_failure: StoredFailure,
    }
    #[derive(Deserialize)]
    struct StoredFailure {
        details: Option<Details>,
    }
    if let Some(value) = records
        .get(key)
        .filter(|_| failure.details == Details::default())
    {
        let stored = parse::<StoredWorkload>(key, value)?.last_failure.details;
        failure.details = stored.unwrap_or_else(|| Details::from_words(&failure.message));
    }
    Ok(())
}

/// Gives versions the outcomes that only their deployments had.
fn add_outcomes(state: &mut State) {
    let past = state.past_deployments.iter().rev();
    for deployment in state.deployments.values().chain(past) {
        for action in deployment.actions() {
            if let Some(workload) = state.workloads.get_mut(&action.name)
                && let Some(outcome) = former_outcome(workload, deployment)
            {
                let workload = Arc::make_mut(workload);
                if outcome == Outcome::Succeeded && !workload.is_removed {
                    workload.stable = workload.stable.max(Some(deployment.version));
                }
                workload.outcomes.insert(deployment.version, outcome);
            }
        }
    }
}

/// Returns the outcome of the version that a deployment has brought, unless it is stored already or still open.
fn former_outcome(workload: &Workload, deployment: &Deployment) -> Option<Outcome> {
    let version = deployment.version;
    if !workload.revisions.contains_key(&version) || workload.outcomes.contains_key(&version) {
        return None;
    }
    let outcome = deployment.end.as_ref().map(|(_, outcome)| outcome);
    if version != workload.current.version || workload.is_removed {
        return outcome.cloned();
    }
    let is_done = workload.stage == Stage::Done;
    match outcome {
        Some(it) if it.failed_service().as_ref() == Some(&workload.name) => outcome.cloned(),
        Some(Outcome::Cancelled) => None,
        _ => is_done.then_some(Outcome::Succeeded),
    }
}

/// Takes over the tasks that were given up during a restore. Earlier formats recorded no others.
fn migrate_given_up(state: &mut State, records: &Records) -> Result<(), RecordError> {
    #[derive(Deserialize)]
    struct FormerRestored {
        #[serde(default)]
        given_up: Vec<TaskId>,
    }
    if let Some(value) = records.get(RESTORED_KEY) {
        let former: FormerRestored = parse(RESTORED_KEY, value)?;
        let time = state.launched;
        state
            .given_up
            .extend(former.given_up.into_iter().map(|entry| (entry, time)));
    }
    Ok(())
}

/// Derives what a workload's record lacks before format 3. Steps were barriers then, and the oldest
/// instances with volumes ran.
pub(super) fn add_stage(workload: &mut Workload, records: &Records) -> Result<(), RecordError> {
    let stored = workload.deployment.as_ref();
    let stored = stored.and_then(|id| records.get_key_value(&format!("deployment/{id}")));
    if let Some((key, value)) = stored {
        let deployment: Deployment = parse(key, value)?;
        let mut steps = deployment.steps.iter().enumerate();
        let own = steps.find_map(|(index, step)| {
            let action = step.iter().find(|action| action.name == workload.name)?;
            Some((index, action.before))
        });
        workload.stage = match own {
            Some((index, before)) if index > deployment.step => Stage::Waiting {
                before,
                since: deployment.version,
            },
            Some((index, _)) if index == deployment.step => Stage::Started(deployment.step_started),
            _ => Stage::Done,
        };
    }
    let mut ranked = Vec::from_iter(workload.volume_holders());
    ranked.sort_by_key(|instance| instance.created);
    let surplus = ranked.iter().skip(workload.count() as usize);
    workload.spares = surplus.rev().map(|instance| instance.id.clone()).collect();
    Ok(())
}
