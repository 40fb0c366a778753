//! The checks. Each is a pure function of the facts.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use master_core::views::Absence;
use model::release::sort_key;
use scheduler_core::proxy;
use scheduler_formats::status::Status;
use webui::format::{ago, percent};

use super::facts::{Daemon, Facts, HOARDING_SECS, Kind};
use super::probe::Metrics;
use super::zookeeper::Ensemble;
use super::{Finding, Level, SEE_OUTAGES};
use crate::agent_name::label_of_missing;
use crate::output::hints::quote;
use crate::output::some_of;

/// Difference between two clocks from which they are reported.
const MAX_CLOCK_SKEW_SECS: f64 = 2.0;
/// Age of a waiting batch from which its team counts as starved, if it runs nothing.
const STARVED_AFTER: Duration = Duration::from_secs(600);
const DAY_SECS: f64 = 86_400.0;
const CERTIFICATE_WARN_DAYS: f64 = 30.0;
const CERTIFICATE_FAIL_DAYS: f64 = 7.0;
/// Free fraction of a disk. Agents remove all old sandboxes at 10%, by default.
const DISK_WARN_FRACTION: f64 = 0.1;
const DISK_FAIL_FRACTION: f64 = 0.02;
const DISK_ADVICE: &str = "Free space in the file system of --work_dir. The daemons then recover by themselves. \
    `mesos top --sort=disk` finds large sandboxes.";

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

fn schedulers(facts: &Facts) -> Vec<Finding> {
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

fn services(facts: &Facts) -> Vec<Finding> {
    let (mut down, mut short, mut crowded, mut count) = (Vec::new(), Vec::new(), Vec::new(), 0);
    let (mut closed, mut crashing) = (Vec::new(), Vec::new());
    let mut cut_off = Vec::new();
    let (mut starved, mut uneven) = (Vec::new(), Vec::new());
    let mut failed_jobs = Vec::new();
    for status in &facts.survey.workloads {
        starved.extend(status.is_starved.then(|| (status, status.summary.clone())));
        cut_off.extend(status.network_fault.clone().map(|fault| (status, fault)));
        if status.is_job && status.trigger.is_some() && status.is_troubled && !status.is_starved {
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
    report(Level::Warn, "A scheduled job fails", &failed_jobs, why);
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
    let advice = "Run it again when `mesos status` works.";
    check.report(Level::Warn, "Not checked", &facts.survey.errors, advice);
    check.or_ok(format!("{count} with all their instances"))
}

/// Finds the teams whose batches get no room at all.
fn teams(facts: &Facts) -> Vec<Finding> {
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

fn agents(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("agents");
    let missing = |states: &[Absence]| -> Vec<_> {
        let agents = facts.missing.iter().filter(|it| states.contains(&it.state));
        agents
            .map(|it| format!("{} ({})", label_of_missing(it), it.reason))
            .collect()
    };
    check.report(
        Level::Fail,
        "Unreachable",
        &missing(&[Absence::Unreachable]),
        SEE_OUTAGES,
    );
    check.report(
        Level::Warn,
        "Not connected",
        &missing(&[Absence::Disconnected, Absence::Recovering]),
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
    if facts.agents == 0 && facts.missing.is_empty() {
        let advice = "Start mesos-agent with --master. Its log says why it can't register.";
        check.add(Level::Fail, "There is no agent, so no task can run", advice);
    }
    check.or_ok(format!("{} connected", facts.agents))
}

fn addresses(facts: &Facts) -> Vec<Finding> {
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

fn clocks(facts: &Facts) -> Vec<Finding> {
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

fn versions(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("versions");
    let releases = facts.daemons.iter().map(|it| it.version.as_str());
    let newest = releases.max_by_key(|it| sort_key(it)).unwrap_or_default();
    let is_behind = |release: &str| !release.is_empty() && sort_key(release) < sort_key(newest);
    let title = format!("Behind {newest}");
    check.report(
        Level::Warn,
        &title,
        &daemons_with(facts, |it| {
            is_behind(&it.version).then(|| it.version.clone())
        }),
        "Install the new package there, on one machine after another. Tasks keep running.",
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
        "They keep working. Once all agents are upgraded, `mesos restart mesos-proxy` replaces them, which ends \
         their open connections.",
    );
    check.or_ok(format!("All have {newest}"))
}

fn election(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("zookeeper");
    check.report(
        Level::Fail,
        "Not connected to it",
        &daemons_at(facts, 0.0, |it| it.zookeeper_connected),
        "Check that the servers in --zk can be reached from there.",
    );
    check.report(
        Level::Warn,
        "The number of masters doesn't fit --quorum",
        &daemons_at(facts, 1.0, |it| it.quorum_mismatch),
        "Start the missing masters, or correct --quorum. `mesos masters` lists them.",
    );
    let Some(ensemble) = &facts.ensemble else {
        let mut all = facts.daemons.iter().filter_map(metrics);
        if facts.is_leader_distrusted {
            let text =
                "Its servers were not checked, because the leading master's machine has an outage";
            check.add(Level::Warn, text, SEE_OUTAGES);
        } else if all.any(|it| it.zookeeper_connected.is_some()) {
            let text = "Its servers were not asked, because the master doesn't show its flags";
            check.add(Level::Warn, text, "Give their URL as --master=zk://….");
        }
        return check.or_ok("Not in use: there is one master");
    };
    let faulty = ensemble.servers.iter();
    let faulty =
        faulty.filter_map(|(server, fault)| Some(format!("{server} ({})", fault.as_ref()?)));
    let (faulty, servers) = (Vec::from_iter(faulty), ensemble.servers.len());
    check.report(
        if faulty.len() * 2 >= servers {
            Level::Fail
        } else {
            Level::Warn
        },
        "Not serving",
        &faulty,
        "No master can lead without most of them. See the check `outages`, or else these servers' logs.",
    );
    let masters = ensemble.masters.as_ref().map(Vec::len);
    match masters {
        Some(0) => check.add(
            Level::Fail,
            "No master stands for election",
            "Start mesos-master with the same --zk, including its path.",
        ),
        Some(1) => check.add(
            Level::Warn,
            "No master can take over from the only one",
            "Bring the other masters back, or start another mesos-master with the same --zk.",
        ),
        None if faulty.len() < servers => check.add(
            Level::Warn,
            "The list of masters can't be read",
            "`mesos masters` says why.",
        ),
        _ => {}
    }
    if servers < 3 && masters > Some(1) {
        let text = "No master can lead if one server fails";
        check.add(
            Level::Warn,
            text,
            "Run three or five servers, and name all in --zk.",
        );
    }
    check.or_ok(format!(
        "{servers} servers, {} masters",
        masters.unwrap_or(0)
    ))
}

fn certificates(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("certificates");
    // A daemon counts by its own clock, which may be wrong.
    let days = |daemon: &Daemon| {
        let (ahead, _) = daemon.answer.as_ref().ok()?.clock.unwrap_or_default();
        Some(metrics(daemon)?.certificate_days? + (ahead / DAY_SECS).round())
    };
    for (level, range) in [
        (Level::Fail, f64::MIN..CERTIFICATE_FAIL_DAYS),
        (Level::Warn, CERTIFICATE_FAIL_DAYS..CERTIFICATE_WARN_DAYS),
    ] {
        let ending = daemons_with(facts, |it| {
            match days(it).filter(|it| range.contains(it))? {
                ..=0.0 => Some("expired".to_owned()),
                days => Some(format!("{} left", ago(days * DAY_SECS))),
            }
        });
        let advice = "On a cluster from `mesos init`, `journalctl -u mesos-membership` there says why it is not renewed. On \
            any other, replace the certificate's files, which needs no restart.";
        check.report(level, "Near their end", &ending, advice);
    }
    check.or_ok(
        match facts.daemons.iter().filter_map(days).reduce(f64::min) {
            Some(days) => format!("The first one expires in {days:.0} days"),
            None => "None seen".to_owned(),
        },
    )
}

/// Judges disks by their names and free fractions. Returns nothing if all have room.
pub(super) fn nearly_full(disks: &[(String, f64)]) -> Vec<Finding> {
    let mut check = Check::new("disks");
    for (level, range) in [
        (Level::Fail, 0.0..DISK_FAIL_FRACTION),
        (Level::Warn, DISK_FAIL_FRACTION..DISK_WARN_FRACTION),
    ] {
        let full = disks.iter().filter(|(_, free)| range.contains(free));
        let full: Vec<_> = full
            .map(|(name, free)| format!("{name} ({} free)", percent(*free)))
            .collect();
        check.report(level, "Nearly full", &full, DISK_ADVICE);
    }
    check.findings
}

fn disks(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("disks");
    let free = |daemon: &Daemon| metrics(daemon)?.disk_free_fraction();
    let disks = facts
        .daemons
        .iter()
        .filter_map(|it| Some((it.name(), free(it)?)));
    check.findings = nearly_full(&disks.collect::<Vec<_>>());
    check.report(
        Level::Fail,
        "Refusing new tasks, because less than --disk_reserve is free",
        &daemons_at(facts, 1.0, |it| it.disk_pressure),
        "Free space or inodes there. The agent has removed what it may, and never deletes a volume.",
    );
    let open_volumes = facts.daemons.iter().flat_map(|daemon| {
        let folders = daemon.answer.iter().flat_map(|it| &it.open_volumes);
        folders.map(|folder| format!("{}:{folder}", daemon.hostname))
    });
    check.report(
        Level::Warn,
        "Volumes that every task on their machine can enter",
        &Vec::from_iter(open_volumes),
        "If their tasks run in images or with filesystem/linux, run `chmod 700` on the folder above them. \
         Otherwise run `chmod 750` on each. The agent's /open-volumes lists all.",
    );
    // Agents of Apache Mesos tell only this.
    let keeps_none = daemons_at(facts, 0.0, |it| {
        it.sandbox_max_age.filter(|_| it.disk_bytes.is_none())
    });
    check.report(
        Level::Warn,
        "Too full to keep old sandboxes",
        &keeps_none,
        DISK_ADVICE,
    );
    check.or_ok(
        match facts.daemons.iter().filter_map(free).reduce(f64::min) {
            Some(free) => format!("The fullest has {} free", percent(free)),
            None => "None seen".to_owned(),
        },
    )
}

fn settings(facts: &Facts) -> Vec<Finding> {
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
    check.or_ok("No damaged files")
}

fn frameworks(facts: &Facts) -> Vec<Finding> {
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
    let hides_all = |it: &Daemon| {
        let count = metrics(it)?.frameworks_connected?;
        (facts.frameworks == 0 && count > 0.0).then(|| format!("{count} connected"))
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

fn access(facts: &Facts) -> Vec<Finding> {
    let mut check = Check::new("open ports");
    check.report(
        Level::Warn,
        "Whoever reaches these can run commands",
        &daemons_with(facts, |it| {
            let is_open = metrics(it)?.open_to_all == Some(1.0) && !is_local(&it.address);
            is_open.then(|| it.address.clone())
        }),
        "Require credentials or certificates (docs/operate/security.md), or close the ports to others.",
    );
    let unprotected = facts.ensemble.iter().filter(|it| !it.has_credentials);
    let servers = unprotected
        .flat_map(|it| &it.servers)
        .map(|(server, _)| server.clone());
    check.report(
        Level::Warn,
        "Whoever reaches ZooKeeper can change the registry",
        &Vec::from_iter(servers.filter(|it| !is_local(it))),
        "Put user:password@ into the masters' --zk, or close the ports to others.",
    );
    check.report(
        Level::Warn,
        "Not checked for this, nor for disks and certificates",
        &daemons_with(facts, |it| match &it.answer.as_ref().ok()?.metrics {
            None => Some("refuses its metrics".to_owned()),
            Some(metrics) => metrics
                .open_to_all
                .is_none()
                .then(|| "Apache Mesos".to_owned()),
        }),
        "Metrics need a principal that get_endpoints allows. Agents get your credentials only if \
         the master has --authenticate_agents, and a scheduler only if MESOS_SCHEDULER is its URL.",
    );
    check.or_ok("None lets other machines run commands without credentials")
}
