//! Names the machines that don't follow the roster. Removed logins go on working there.

use std::error::Error;

use setup::protocol::{ListedMachine, Listing, MachineState};

use super::{Finding, Level};
use crate::output::some_of;
use crate::roster::label;

/// Returns the findings about the machines' `mesos-membership`.
pub(super) fn check(listing: &Listing) -> Vec<Finding> {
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
        findings.push(finding(
            Level::Warn,
            format!("No server hears mesos-membership of {}. Removed logins still work there, and its certificate will expire.", some_of(&silent)),
            "Run `systemctl restart mesos-membership` there, and check its way to the servers' port 5055. \
             If an agent is gone for good, run `mesos machines remove ADDRESS`.",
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

/// Returns the finding that no server can tell about the machines.
pub(super) fn without_servers(error: &dyn Error) -> Finding {
    let reason: Vec<_> = error
        .to_string()
        .split_whitespace()
        .map(str::to_owned)
        .collect();
    Finding {
        check: "membership",
        level: Level::Fail,
        text: format!(
            "No machine can join or renew its certificate, and no login can change. {}",
            reason.join(" ")
        ),
        advice: "See `systemctl status mesos-membership` on the servers.".to_owned(),
    }
}
