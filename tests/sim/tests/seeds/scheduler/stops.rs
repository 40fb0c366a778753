//! Reads the scheduler's decisions to stop tasks, so that the rules can check its reasons.

use std::sync::Arc;

use scheduler_core::event::Event;
use scheduler_core::state::{Goal, Instance, Revision, State, Workload};
use scheduler_core::{Effect, Name, Timestamp};
use scheduler_formats::status::Status;

use super::facts::Stop;
use super::workloads::Program;

/// Returns the program of a workload's version.
pub fn program_of(name: &Name, revision: &Arc<Revision>, state: &State) -> Program {
    let only = Workload::new(name.clone(), Arc::clone(revision));
    let command = Status::brief(&only, state, Timestamp::default()).command;
    Program::find(&command).expect("each command is a program")
}

/// Returns the stops that a batch of effects announces. `state` is the one at the end of that batch.
pub fn stops_in(effects: &[Effect], state: &State) -> impl Iterator<Item = Stop> {
    (0..effects.len()).filter_map(|first| first_stop(&effects[first..], state))
}

/// Returns the stop that the first effect announces.
fn first_stop(effects: &[Effect], state: &State) -> Option<Stop> {
    let [
        Effect::Publish(Event::Stopped(name, instance, reason)),
        later @ ..,
    ] = effects
    else {
        return None;
    };
    // A batch can have the decisions of several inputs.
    let stops_later = |other: &Instance| {
        later.iter().any(|effect| {
            matches!(effect, Effect::Publish(Event::Stopped(_, stopped, _)) if stopped.id == other.id)
        })
    };
    let workload = state
        .workloads
        .get(name)
        .filter(|workload| !workload.is_proxy())?;
    let wanted = workload.target().into_iter().chain(workload.canary());
    let staying = workload
        .instances
        .values()
        .filter(|other| other.goal == Goal::Run || other.keeps_volumes() || stops_later(other));
    Some(Stop {
        task: instance.task_id.clone(),
        reason: reason.clone(),
        wanted: wanted
            .map(|revision| program_of(name, revision, state))
            .collect(),
        is_canary: workload
            .canary()
            .is_some_and(|canary| canary.config == instance.config),
        staying: staying
            .filter(|other| other.id != instance.id && !workload.spares.contains(&other.id))
            .map(|other| other.task_id.clone())
            .collect(),
    })
}
