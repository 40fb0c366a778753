//! The checks. Each is a pure function of the facts.

mod daemons;
mod disks;
mod election;
mod security;
#[cfg(test)]
mod tests;
mod work;

use std::net::IpAddr;

use self::daemons::{addresses, agents, clocks, settings, versions};
use self::disks::disks;
pub(super) use self::disks::nearly_full;
use self::election::election;
use self::security::{access, certificates};
use self::work::{frameworks, schedulers, services, teams};
use super::facts::{Daemon, Facts, Kind};
use super::probe::Metrics;
use super::zookeeper::Ensemble;
use super::{Finding, Level, SEE_OUTAGES};
use crate::output::some_of;

/// The findings of one check.
struct Check {
    name: &'static str,
    findings: Vec<Finding>,
}

impl Check {
    const fn new(name: &'static str) -> Self {
        let findings = Vec::new();
        Self { name, findings }
    }

    /// Adds one finding for all culprits, if there are any.
    fn report(&mut self, level: Level, what: &str, culprits: &[String], advice: &str) {
        if !culprits.is_empty() {
            self.add(level, format!("{what}: {}", some_of(culprits)), advice);
        }
    }

    fn add(&mut self, level: Level, text: impl Into<String>, advice: &str) {
        self.findings.push(Finding {
            check: self.name,
            level,
            text: text.into(),
            advice: advice.to_owned(),
        });
    }

    /// Returns the findings, or else one that says that all is well.
    fn or_ok(mut self, text: impl Into<String>) -> Vec<Finding> {
        if self.findings.is_empty() {
            self.add(Level::Ok, text, "");
        }
        self.findings
    }
}

/// Runs all checks.
pub(super) fn all(facts: &Facts) -> Vec<Finding> {
    let checks = [
        agents,
        addresses,
        clocks,
        versions,
        election,
        certificates,
        disks,
        settings,
        frameworks,
        schedulers,
        services,
        teams,
        access,
    ];
    checks.into_iter().flat_map(|check| check(facts)).collect()
}

/// Runs the checks that need neither flags nor metrics, and leaves the remedies for the cluster to its administrators.
pub(super) fn for_member(facts: &Facts) -> Vec<Finding> {
    let mut findings = [agents, clocks, versions, schedulers]
        .map(|check| check(facts))
        .concat();
    let mut own = Check::new("schedulers");
    let silent = daemons_with(facts, |it| {
        it.answer
            .clone()
            .err()
            .filter(|_| it.kind == Kind::Scheduler)
    });
    own.report(Level::Fail, "No response from here", &silent, SEE_OUTAGES);
    if facts.frameworks == 0 && facts.absent_schedulers.is_empty() {
        own.add(
            Level::Fail,
            "The master shows you none. You may be in no team yet",
            SEE_OUTAGES,
        );
    }
    if !own.findings.is_empty() {
        findings.retain(|it| it.check != own.name || it.level != Level::Ok);
    }
    findings.extend(own.findings);
    for finding in findings
        .iter_mut()
        .filter(|it| !it.advice.is_empty() && it.check != "clocks")
    {
        "Tell an administrator.".clone_into(&mut finding.advice);
    }
    let mut others = Check::new("others");
    let text =
        "Not checked, since your login can't see them: ZooKeeper, certificates, disks and settings";
    others.add(Level::Warn, text, "");
    [findings, services(facts), teams(facts), others.findings].concat()
}

/// Returns whether all daemons have one release.
pub(super) fn is_upgraded(facts: &Facts) -> bool {
    let releases = facts
        .daemons
        .iter()
        .map(|it| &it.version)
        .filter(|it| !it.is_empty());
    releases.clone().min() == releases.max()
}

/// Runs the checks that need no master.
pub(super) fn without_master(ensemble: &Ensemble) -> Vec<Finding> {
    let facts = Facts {
        ensemble: Some(ensemble.clone()),
        ..Facts::default()
    };
    election(&facts)
}

/// Returns the daemons for which `fault` has a remark, each with that remark.
fn daemons_with(facts: &Facts, fault: impl Fn(&Daemon) -> Option<String>) -> Vec<String> {
    let named = |daemon: &Daemon| {
        let remark = fault(daemon)?;
        Some(match remark.is_empty() {
            true => daemon.name(),
            false => format!("{} ({remark})", daemon.name()),
        })
    };
    facts.daemons.iter().filter_map(named).collect()
}

/// Returns the daemons in which a metric has a value.
fn daemons_at(facts: &Facts, value: f64, metric: impl Fn(&Metrics) -> Option<f64>) -> Vec<String> {
    daemons_with(facts, |it| {
        (metric(metrics(it)?)? == value).then(String::new)
    })
}

fn metrics(daemon: &Daemon) -> Option<&Metrics> {
    daemon.answer.as_ref().ok()?.metrics.as_ref()
}

/// Returns whether a host, or the host of `host:port`, means the machine of whoever uses it.
fn is_local(address: &str) -> bool {
    let is_local = |host: &str| {
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
    };
    is_local(address)
        || address
            .rsplit_once(':')
            .is_some_and(|(host, _)| is_local(host))
}
