//! Checks of schedulers, frameworks, and the work that they run.

use std::time::Duration;

use master_core::views::Absence;
use scheduler_core::proxy;
use scheduler_formats::status::Status;
use webui::format::ago;

use super::{Check, daemons_at, daemons_with, metrics};
use crate::commands::doctor::facts::{Daemon, Facts, HOARDING_SECS, Kind};
use crate::commands::doctor::{Finding, Level};
use crate::output::hints::quote;

/// Age of a waiting batch from which its team counts as starved, if it runs nothing.
const STARVED_AFTER: Duration = Duration::from_secs(600);

pub(super) fn schedulers(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("schedulers");
    check.report(
        Level::Fail,
        "Not connected, so no instance is replaced and no job starts",
        &facts.absent_schedulers,
        "Run `systemctl start mesos-scheduler` on the servers, and read its log. Its tasks run on until its --failover_timeout ends.",
    );
    check.report(
        Level::Fail,
        "Could not take over, because its key or its version doesn't fit the state",
        &daemons_at(facts, 1.0, |it| it.state_unusable),
        "Give it the leader's --secrets_key and version, and restart it. Its log says which differs.",
    );
    let running = facts.daemons.iter().filter(|it| it.kind == Kind::Scheduler);
    check.or_ok(format!("{} seen", running.count()))
}

pub(super) fn services(facts: &Facts) -> Vec<Finding> {
    let (mut down, mut short, mut crowded, mut count) = (Vec::new(), Vec::new(), Vec::new(), 0);
    let (mut closed, mut crashing) = (Vec::new(), Vec::new());
    let mut cut_off = Vec::new();
    let (mut starved, mut uneven) = (Vec::new(), Vec::new());
    let mut failed_jobs = Vec::new();
    for status in &facts.survey.workloads {
        starved.extend(status.is_starved.then(|| (status, status.summary.clone())));
        cut_off.extend(status.network_fault.clone().map(|fault| (status, fault)));
        if status.is_job && status.is_troubled && !status.is_starved {
            failed_jobs.push((status, status.summary.clone()));
        }
        let Some(it) = status.availability else {
            continue;
        };
        count += 1;
        let named = (status, format!("{}/{}", it.available, it.wanted));
        // Several agents may share a host. Earlier schedulers don't say what runs on each agent.
        let can_spread =
            !status.is_per_agent && !status.has_only_group_volumes && status.name != proxy::NAME;
        if let Some(imbalance) = &status.imbalance {
            uneven.push((status, imbalance.clone()));
        } else if can_spread && it.wanted > 1 && it.available > 1 && it.hosts == 1 {
            crowded.push(named.clone());
        }
        closed.extend(status.port_fault.clone().map(|fault| (status, fault)));
        match it.available {
            available if available >= it.wanted => {
                crashing.extend(status.crashes.map(|it| (status, format!("{it} in a row"))));
            }
            0 if status.deployment.is_none() => down.push(named),
            _ if status.is_starved => {}
            _ => short.push(named),
        }
    }
    let mut check = Check::new("services");
    // The advice names the first service, so that its command can be pasted.
    let mut report = |level, what: &str, culprits: &[(&Status, String)], advice: &str| {
        let first = culprits.first().map_or("", |(it, _)| &it.name);
        let names = culprits
            .iter()
            .map(|(it, remark)| format!("{} ({remark})", it.name));
        check.report(
            level,
            what,
            &Vec::from_iter(names),
            &advice.replace("NAME", first),
        );
    };
    let why = "`mesos why NAME` explains it.";
    report(Level::Fail, "No instance is available", &down, why);
    report(Level::Fail, "A published port may not work", &closed, why);
    report(Level::Fail, "A private network may not work", &cut_off, why);
    report(
        Level::Warn,
        "A job fails, or its run is held or overdue",
        &failed_jobs,
        why,
    );
    report(Level::Warn, "Instances keep ending", &crashing, why);
    report(Level::Warn, "Short of instances", &short, why);
    report(Level::Warn, "Waiting for room", &starved, why);
    report(
        Level::Warn,
        "Unevenly spread",
        &uneven,
        "`mesos rebalance` moves the surplus.",
    );
    let advice =
        "They fail together. Once another agent has room, `mesos restart NAME` spreads them.";
    report(Level::Warn, "All instances on one host", &crowded, advice);
    let unknown: Vec<_> = facts.survey.unknown.iter().cloned().collect();
    let advice = "`mesos state unknown` says what to do.";
    check.report(Level::Warn, "Unknown since a restore", &unknown, advice);
    let advice = "Run it again when `mesos status` works.";
    check.report(Level::Warn, "Not checked", &facts.survey.errors, advice);
    check.report(
        Level::Warn,
        "Not checked, for lack of their scheduler",
        &facts.absent_schedulers,
        advice,
    );
    check.or_ok(format!("{count} with all their instances"))
}

/// Finds the teams whose batches get no room at all.
pub(super) fn teams(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("teams");
    for warning in &facts.survey.full_teams {
        check.add(
            Level::Warn,
            warning,
            "`mesos teams` shows its use and its limits.",
        );
    }
    for batch in &facts.survey.idle_batches {
        let age = facts.time.since(batch.created);
        if age >= STARVED_AFTER {
            let (name, age) = (&batch.name, ago(age.as_secs_f64()));
            let text = format!(
                "No command of its team runs, and {name} is {age} old: {}",
                batch.summary()
            );
            let advice = format!(
                "`mesos why {name}` explains it, and `mesos teams` shows who has the room."
            );
            check.add(Level::Warn, text, &advice);
        }
    }
    check.findings
}

pub(super) fn frameworks(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("frameworks");
    let hoarders = facts.hoarders.iter();
    check.report(
        Level::Warn,
        &format!("Holding offers for more than {HOARDING_SECS} s"),
        &Vec::from_iter(hoarders.map(|(name, count)| format!("{name} ({count})"))),
        "No other framework gets these resources. Restart its scheduler, or set the master's \
         --offer_timeout.",
    );
    check.report(
        Level::Warn,
        "Disconnected",
        &facts.disconnected,
        &format!(
            "Start its scheduler before its failover timeout ends: for a batch, `mesos run` with the same --state. Only \
             if nobody needs it, `mesos teardown {}` removes it, which kills its tasks.",
            quote(facts.disconnected.first().map_or("", String::as_str))
        ),
    );
    // During a failover, they may have connected between the two reads.
    let is_settled = (facts.missing.iter()).all(|it| it.state != Absence::Recovering);
    let hides_all = |it: &Daemon| {
        let count = metrics(it)?.frameworks_connected.filter(|_| is_settled)?;
        (!facts.shows_frameworks && count > 0.0).then(|| format!("{count} connected"))
    };
    check.report(
        Level::Warn,
        "Hidden from you, so no service is checked",
        &daemons_with(facts, hides_all),
        "Let the master's rule `view_frameworks` show them to your principal.",
    );
    check.or_ok(format!(
        "{} connected, and none holds offers",
        facts.frameworks
    ))
}
