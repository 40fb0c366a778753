//! Checks that the daemons are there, can be reached, and agree in their clocks and versions.

use std::collections::BTreeMap;

use master_core::views::{Absence, MissingAgent};
use model::release::sort_key;
use webui::format::ago;

use super::{Check, daemons_at, daemons_with, is_local, metrics};
use crate::agent_name::label_of_missing;
use crate::commands::doctor::facts::{Daemon, Facts};
use crate::commands::doctor::suspects::address_of;
use crate::commands::doctor::{Finding, Level, SEE_OUTAGES};

/// Difference between two clocks from which they are reported.
const MAX_CLOCK_SKEW_SECS: f64 = 2.0;

pub(super) fn agents(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("agents");
    let missing = |is_meant: fn(&MissingAgent) -> bool| -> Vec<_> {
        let agents = facts.missing.iter().filter(|agent| is_meant(agent));
        agents
            .map(|agent| format!("{} ({})", label_of_missing(agent), agent.reason))
            .collect()
    };
    check.report(
        Level::Fail,
        "Unreachable",
        &missing(|agent| agent.state == Absence::Unreachable && address_of(agent).is_some()),
        SEE_OUTAGES,
    );
    check.report(
        Level::Fail,
        "Unreachable",
        &missing(|agent| agent.state == Absence::Unreachable && address_of(agent).is_none()),
        "Start mesos-agent there, and read its log. If the machine is lost for good, or its tasks run again under a new \
         agent ID, remove the former ID with `mesos drain --gone ID`. `mesos agents` lists the IDs.",
    );
    check.report(
        Level::Warn,
        "Not connected",
        &missing(|agent| matches!(agent.state, Absence::Disconnected | Absence::Recovering)),
        "That is normal during a restart. If it lasts, see the check `outages`.",
    );
    check.report(
        Level::Warn,
        "Drained or deactivated",
        &facts.out_of_service,
        "They get no tasks until `mesos reactivate HOST`.",
    );
    check.report(
        Level::Fail,
        "IP forwarding is off, so containers reach no other machine, and their ports don't answer",
        &daemons_at(facts, 1.0, |it| it.forwarding_off),
        "Run `sysctl -w net.ipv4.ip_forward=1` there, and remove the line in /etc/sysctl.conf or /etc/sysctl.d that \
         switches it off.",
    );
    check.report(
        Level::Warn,
        "CNI plugins or iptables are missing, so Compose projects and images with ports of their own can't run",
        &daemons_at(facts, 1.0, |metrics| metrics.bridge_programs_missing),
        model::abilities::BRIDGE_ADVICE,
    );
    if facts.agents == 0 && facts.missing.is_empty() {
        let advice = "Start mesos-agent with --master. Its log says why it can't register.";
        check.add(Level::Fail, "There is no agent, so no task can run", advice);
    }
    check.or_ok(format!("{} connected", facts.agents))
}

pub(super) fn addresses(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("addresses");
    let has_several_machines = facts.daemons.iter().any(|it| !is_local(&it.address));
    check.report(
        Level::Fail,
        "Other machines can't use what these advertise",
        &daemons_with(facts, |it| {
            let local = [&it.address, &it.hostname]
                .into_iter()
                .find(|it| is_local(it));
            local.filter(|_| has_several_machines).cloned()
        }),
        "Set --ip or --advertise_ip, and --hostname, to what other machines can reach.",
    );
    check.report(
        Level::Fail,
        "No response from here",
        &daemons_with(facts, |it| it.answer.clone().err()),
        SEE_OUTAGES,
    );
    check.report(
        Level::Warn,
        "No response at the host name, to which other masters redirect",
        &daemons_with(facts, |it| it.answer.as_ref().ok()?.hostname_fault.clone()),
        "Add the name to DNS, or set --hostname to a name or address that works.",
    );
    if facts.unasked > 0 {
        let text = format!("{} daemons were not asked in time", facts.unasked);
        check.add(
            Level::Warn,
            text,
            "Run this on a machine closer to the agents.",
        );
    }
    check.or_ok(format!("{} daemons respond", facts.daemons.len()))
}

pub(super) fn clocks(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("clocks");
    let clock = |daemon: &Daemon| daemon.answer.as_ref().ok()?.clock;
    // The reference is the median of the daemons' machines. This machine breaks a tie.
    let by_host: BTreeMap<_, _> = (facts.daemons.iter())
        .filter_map(|it| Some((&it.hostname, clock(it)?)))
        .collect();
    let mut all: Vec<_> = by_host.into_values().collect();
    all.extend(all.len().is_multiple_of(2).then_some((0.0, 0.0)));
    all.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (earliest, latest) = all.get(all.len() / 2).copied().unwrap_or_default();
    // Slow responses widen the ranges, and must not look like a wrong clock.
    let skew = |(least, most): (f64, f64)| match (least - latest, earliest - most) {
        (ahead, _) if ahead > MAX_CLOCK_SKEW_SECS => Some(format!("{} ahead", ago(ahead))),
        (_, behind) if behind > MAX_CLOCK_SKEW_SECS => Some(format!("{} behind", ago(behind))),
        _ => None,
    };
    let mut wrong = daemons_with(facts, |it| skew(clock(it)?));
    wrong.extend(skew((0.0, 0.0)).map(|it| format!("this machine ({it})")));
    check.report(
        Level::Warn,
        "Different from most others",
        &wrong,
        "Run chrony or systemd-timesyncd everywhere. Schedules, certificates and logs depend on it.",
    );
    check.or_ok("Within a few seconds of each other")
}

pub(super) fn versions(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("versions");
    let releases = facts.daemons.iter().map(|it| it.version.as_str());
    let newest = releases.max_by_key(|it| sort_key(it)).unwrap_or_default();
    let is_behind = |release: &str| !release.is_empty() && sort_key(release) < sort_key(newest);
    let title = format!("Behind {newest}");
    let behind = |of_apache: bool| {
        daemons_with(facts, |daemon| {
            let is_meant = is_behind(&daemon.version) && is_of_apache(daemon) == of_apache;
            is_meant.then(|| daemon.version.clone())
        })
    };
    check.report(
        Level::Warn,
        &title,
        &behind(false),
        "Install the new package there, on one machine after another. Tasks keep running.",
    );
    check.report(
        Level::Warn,
        &title,
        &behind(true),
        "They run Apache Mesos. Move them as docs/apache/migrating.md describes, which ends an agent's tasks.",
    );
    let answers = facts.daemons.iter().flat_map(|it| &it.answer);
    let proxies: Vec<_> = answers
        .flat_map(|it| &it.proxies)
        .filter(|it| is_behind(&it.release))
        .map(|it| format!("proxy {} ({})", it.host, it.release))
        .collect();
    check.report(
        Level::Warn,
        &title,
        &proxies,
        "They keep working, and those before 1.16 open the ports of `uses` to strangers. Once all agents are upgraded, \
         `mesos restart mesos-proxy` replaces them, which ends their open connections.",
    );
    check.or_ok(format!("All have {newest}"))
}

/// Returns whether a daemon has one of Apache's releases, which end before 1.12.
fn is_of_apache(daemon: &Daemon) -> bool {
    sort_key(&daemon.version) < sort_key("1.12.0")
}

pub(super) fn settings(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("settings");
    let damaged = daemons_with(facts, |daemon| {
        let it = metrics(daemon)?;
        let files = [
            ("--acls", it.acls_damaged),
            ("credentials", it.credentials_damaged),
            ("--whitelist", it.whitelist_damaged),
            ("key or certificate", it.tls_files_unusable),
        ];
        let damaged = files.into_iter().find(|(_, metric)| *metric == Some(1.0));
        damaged.map(|(file, _)| file.to_owned())
    });
    let advice = "The daemon's log names the mistake. Correct it before the next restart.";
    check.report(
        Level::Fail,
        "A changed file can't be used",
        &damaged,
        advice,
    );
    check.report(
        Level::Fail,
        "The local copy of the state in ZooKeeper is damaged",
        &daemons_at(facts, 1.0, |metrics| metrics.copy_damaged),
        "The daemon replaces it by itself. If this stays, its log names the cause.",
    );
    check.or_ok("No damaged files")
}
