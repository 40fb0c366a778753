//! The plan of a service with canaries. It is planned as two services: the old version with all its
//! instances, and the new one with only the canaries.

use std::sync::Arc;

use super::routes::Routes;
use super::{Plan, Progress, Situation, service, with_count};
use crate::spec::Service;
use crate::state::{Obstacle, Phase, Revision, Stage, Workload};

pub(super) fn plan(
    workload: &Workload,
    old: &Arc<Revision>,
    settings: &Service,
    situation: &Situation<'_>,
    routes: &mut Routes<'_>,
) -> Plan {
    let (new, count) = (&workload.current, workload.count());
    let part = |has_canaries: bool| {
        let all = workload.instances.clone().into_iter();
        let own = all.filter(|(_, it)| (it.config == new.config) == has_canaries);
        Workload {
            instances: own.collect(),
            ..workload.clone()
        }
    };
    let (serving, on_trial) = (part(false), part(true));

    let at_rest = with_count(settings, count);
    let mut plan = service::plan(&serving, old, &at_rest, None, situation, routes);

    let settings = new.spec.service().unwrap_or(settings);
    let mut settings = with_count(settings, settings.rollout.canary.min(count));
    // Canaries may wait for days, and one that moves then is no lack of progress.
    if matches!(workload.stage, Stage::Canary { is_proven, .. } if is_proven) {
        settings.rollout.progress_timeout = None;
    }
    let started = workload.rollout_started();
    let canaries = service::plan(&on_trial, new, &settings, started, situation, routes);

    // One version is launched at a time. The old one goes first, unless none of it runs: then
    // the canary may be its repair. But a canary that finds no room must not hold it up for ever.
    let is_serving =
        (serving.tasks()).any(|it| it.phase == Phase::Running && it.config == old.config);
    let has_deadline = started.is_some() && settings.rollout.progress_timeout.is_some();
    if !canaries.launch.is_empty() && (plan.launch.is_empty() || (!is_serving && has_deadline)) {
        (plan.launch, plan.revision) = (canaries.launch, canaries.revision);
    }
    plan.stop.extend(canaries.stop);
    plan.give_up.extend(canaries.give_up);
    plan.forget_finished.extend(canaries.forget_finished);
    plan.wake = plan.wake.into_iter().chain(canaries.wake).min();
    plan.timing_since = plan
        .timing_since
        .into_iter()
        .chain(canaries.timing_since)
        .min();
    plan.watches_cluster |= canaries.watches_cluster;
    let is_restarting = (serving.tasks())
        .any(|it| it.config != old.config && old.spec.has_same_instances(workload.spec_of(it)));
    plan.obstacle = match canaries.progress {
        Progress::Done if !is_restarting => Some(Obstacle::Promotion),
        _ => canaries.obstacle.or(plan.obstacle),
    };
    plan.progress = canaries.progress;
    plan
}
