//! Checks of certificates and open ports.

use webui::format::ago;

use super::{Check, daemons_with, is_local, metrics};
use crate::commands::doctor::facts::{Daemon, Facts};
use crate::commands::doctor::{Finding, Level};

const DAY_SECS: f64 = 86_400.0;
const CERTIFICATE_WARN_DAYS: f64 = 30.0;
const CERTIFICATE_FAIL_DAYS: f64 = 7.0;

pub(super) fn certificates(facts: &Facts) -> Vec<Finding> {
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

pub(super) fn access(facts: &Facts) -> Vec<Finding> {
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
