//! The checks of what the servers of a cluster from `mesos init` report: their majority, the roster, and backups.

use client::gateway;
use setup::api::CallError;
use setup::protocol::{ListedMachine, Listing, MachineState};

use super::outages::Outage;
use super::{Finding, Level, SEE_OUTAGES};
use crate::output::some_of;
use crate::roster::{Views, label};

/// Names the machines that don't follow the roster, where removed logins go on working.
pub(super) fn check(listing: &Listing, outages: &[Outage]) -> Vec<Finding> {
    let finding = |level, text, advice: &str| Finding {
        check: "membership",
        level,
        text,
        advice: advice.to_owned(),
    };
    let labels = |describe: fn(&ListedMachine) -> Option<String>| -> Vec<_> {
        listing.machines.iter().filter_map(describe).collect()
    };
    let silent = labels(|it| matches!(it.state, MachineState::Silent(_)).then(|| label(it)));
    let behind = labels(|it| match &it.state {
        MachineState::Behind(reason) => Some(format!("{}: {reason}", label(it))),
        _ => None,
    });
    let mut findings = Vec::new();
    if !silent.is_empty() {
        let has_outage = |machine: &ListedMachine| {
            outages
                .iter()
                .any(|it| it.suspect.host() == machine.address.to_string())
        };
        let mut unheard = listing
            .machines
            .iter()
            .filter(|it| matches!(it.state, MachineState::Silent(_)));
        findings.push(finding(
            Level::Warn,
            format!("No server hears mesos-membership of {}. Removed logins still work there, and its certificate will expire.", some_of(&silent)),
            if unheard.all(has_outage) {
                SEE_OUTAGES
            } else {
                "Run `systemctl restart mesos-membership` there, and check its way to the servers' port 5055. Only if an \
                 agent is lost for good, `mesos machines remove ADDRESS` locks it out, with its volumes."
            },
        ));
    }
    if !behind.is_empty() {
        findings.push(finding(
            Level::Fail,
            format!("Can't apply the roster, so removed logins may still work there: {}", some_of(&behind)),
            "Remove the cause, which `journalctl -u mesos-membership` shows there. The machine then catches up by itself.",
        ));
    }
    let following = labels(|it| {
        matches!(it.state, MachineState::Current | MachineState::Pending).then(String::new)
    });
    if findings.is_empty() && !following.is_empty() {
        let text = format!(
            "Machines that follow the roster: {} of {}.",
            following.len(),
            listing.machines.len()
        );
        findings.push(finding(Level::Ok, text, ""));
    }
    findings
}

/// Names the servers whose daily backup has failed.
pub(super) fn backups(listing: &Listing) -> Option<Finding> {
    let failed = listing.machines.iter().filter(|it| it.has_failed_backup);
    let failed: Vec<_> = failed.map(label).collect();
    (!failed.is_empty()).then(|| Finding {
        check: "backups",
        level: Level::Warn,
        text: format!("The latest daily backup has failed on {}", some_of(&failed)),
        advice: "`journalctl -u mesos-backup` there says why. Remove the cause, and run `systemctl start mesos-backup`.".to_owned(),
    })
}

/// Returns a finding if no server that answers is among a majority.
pub(super) fn without_majority(views: &Views) -> Option<Finding> {
    let mut answers = views
        .0
        .iter()
        .map(|(_, view)| view.as_ref().map_err(|it| it.downcast_ref()));
    // A server that refuses the login tells nothing.
    let lacks_majority = answers.all(|view| match view {
        Ok(listing) => listing.is_from_minority,
        Err(error) => matches!(
            error,
            Some(CallError::Unreachable(_) | CallError::Refused { status: 500.., .. })
        ),
    });
    let (text, advice) = match (gateway::selected(), views.best()) {
        _ if views.0.is_empty() || !lacks_majority => return None,
        (Some(gateway), _) => (
            format!("The gateway {} doesn't answer, or doesn't reach most servers", gateway.authority()),
            "Change to another server with `mesos login --via=ADDRESS`, or run `mesos doctor` on one.",
        ),
        (None, None) => (
            "No server answers, so no machine can join or renew its certificate, and no login can change".to_owned(),
            SEE_OUTAGES,
        ),
        (None, Some(_)) => (
            "No server that answers reaches most others, so no login can change".to_owned(),
            "Bring the other servers back. Only if most are lost for good, go on with one survivor, as \
             docs/operate/backup.md says. That loses the changes which it has not received.",
        ),
    };
    Some(Finding {
        check: "membership",
        level: Level::Fail,
        text,
        advice: advice.to_owned(),
    })
}

/// Returns a finding if the user's gateway works, although no master answers through it.
pub(super) fn behind_gateway(views: &Views) -> Option<Finding> {
    let gateway = gateway::selected().filter(|_| views.are_refused() || views.best().is_some())?;
    Some(Finding {
        check: "outages",
        level: Level::Fail,
        text: format!(
            "The gateway {} answers, and no master behind it leads. The cause can't be told from here",
            gateway.authority()
        ),
        advice: "An administrator can run `mesos doctor` as root on a server.".to_owned(),
    })
}
