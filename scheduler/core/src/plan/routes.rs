//! The published ports of a service, and the instances behind them.

use std::collections::BTreeMap;

use super::proven_at;
use crate::Timestamp;
use crate::proxy::ProxyConfig;
use crate::spec::Spec;
use crate::state::{Goal, Instance, Phase, Workload};

/// Returns the addresses behind each number that a service publishes.
pub(crate) fn routes(
    service: &Workload,
    config: &ProxyConfig,
    now: Timestamp,
) -> BTreeMap<u16, Vec<String>> {
    let former = service
        .former_ports
        .iter()
        .map(|(number, it)| (*number, it.key.clone()));
    let used = service
        .used_ports
        .iter()
        .map(|(key, number)| (*number, key.clone()));
    let mut keys = BTreeMap::from_iter(former.chain(used));
    keys.extend(service.publishing_specs().flat_map(|it| config.numbers(it)));
    if keys.is_empty() {
        return BTreeMap::new();
    }
    let instances = receivers(service, now);
    let list = |(number, key): (u16, String)| {
        let addresses = instances
            .iter()
            .filter_map(|it| address(service, it, number, &key));
        (number, addresses.collect())
    };
    keys.into_iter().map(list).collect()
}

/// Returns the available instances. Without any, returns those that may run, and prefers those that have worked.
fn receivers(service: &Workload, now: Timestamp) -> Vec<&Instance> {
    let may_run = |it: &&Instance| {
        it.goal == Goal::Run
            && it.started.is_some()
            && matches!(it.phase, Phase::Running | Phase::Unreachable)
    };
    let rank = |it: &Instance| {
        (
            service.is_available(it, now),
            proven_at(it, &service.current).is_some(),
        )
    };
    let best = service.tasks().filter(may_run).map(rank).max();
    let all = service.tasks().filter(may_run);
    all.filter(|it| Some(rank(it)) == best).collect()
}

/// Returns the address of the port that an instance's own version publishes on `number`, or else of the one with
/// this key. A port that was renamed is found by its place.
fn address(service: &Workload, instance: &Instance, number: u16, key: &str) -> Option<String> {
    let find = |spec: &Spec| Some(spec.task.tcp_ports().find(|it| it.1 == key)?.0);
    let own = service.spec_of(instance);
    let renamed = |other: &Spec| {
        let index = find(other)?;
        let name = &own.task.ports.get(index)?.name;
        (other.task.ports.iter().all(|it| it.name != *name)).then_some(index)
    };
    let mut versions = service.revisions.values().rev();
    let index = (own
        .task
        .ports
        .iter()
        .position(|it| it.publish == Some(number)))
    .or_else(|| find(own))
    .or_else(|| versions.find_map(|it| renamed(&it.spec)));
    service.address_of(instance, index?)
}
