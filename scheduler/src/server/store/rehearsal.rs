//! The state of a rehearsal: a copy of a cluster that runs beside its original.
//!
//! The copy must not reach the original's proxies and tasks, so it forgets all instances. Its services and jobs have the
//! real secrets, and would act on the same outside systems, so none of them starts before a user asks for it.

use std::sync::Arc;

use scheduler_core::spec::{Count, Kind};
use scheduler_core::state::{Gates, Stage, State, Workload};

/// Returns the definitions and secrets of a state, with its services scaled to zero and its jobs disabled.
pub(super) fn idle(state: State) -> State {
    let kept = state.services().chain(state.jobs());
    let workloads = kept.map(|it| (it.name.clone(), Arc::new(stopped(it.clone()))));
    let workloads = workloads.collect();
    let mut secrets = state.secrets.clone();
    // The original's proxies obey whoever has this key. The scheduler makes a new one.
    for proxy in state.workloads.values().filter(|it| it.is_proxy()) {
        secrets.remove(&proxy.name);
    }
    State {
        workloads,
        secrets,
        networks: Default::default(),
        deployments: Default::default(),
        volumes: Default::default(),
        discarded_volumes: Default::default(),
        given_up: Default::default(),
        restored: None,
        ..state
    }
}

fn stopped(mut workload: Workload) -> Workload {
    match &mut Arc::make_mut(&mut workload.current).spec.kind {
        Kind::Service(service) => service.count = Count::Fixed(0),
        Kind::Job(job) => job.disabled = true,
    }
    let current = Arc::clone(&workload.current);
    workload.revisions.insert(current.version, current);
    workload.instances.clear();
    workload.spares.clear();
    workload.former_ports.clear();
    workload.runs.active.clear();
    workload.runs.finished_parents.clear();
    workload.runs.next = None;
    Workload {
        deployment: None,
        stage: Stage::Done,
        gates: Gates::default(),
        delay: None,
        ..workload
    }
}
