//! `mesos doctor`: gathers [`Facts`] about a cluster, and prints the findings of the [`checks`].

mod checks;
mod defaults;
mod facts;
mod full_disks;
mod machines;
mod probe;
mod schedulers;
mod zookeeper;

use std::error::Error;
use std::fmt::Write as _;

use clap::Args;
use client::cluster::Cluster;
use serde::Serialize;
use setup::api::{CallError, operate};
use setup::protocol::{Listing, Request};

use self::facts::Facts;
use crate::output::hints::polish;
use crate::output::{print, print_text};

/// Checks a cluster.
#[derive(Debug, Args)]
#[command(after_help = "Exits with status 1 if a check fails. Warnings don't count.")]
pub(crate) struct Doctor {
    /// Prints the findings as JSON.
    #[arg(long)]
    json: bool,
}

/// The weight of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Level {
    Ok,
    /// Something may fail later, or could not be checked.
    Warn,
    /// Something doesn't work, or is about to stop.
    Fail,
}

/// A result of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Finding {
    check: &'static str,
    level: Level,
    text: String,
    /// The remedy. Empty if all is well.
    advice: String,
}

impl Doctor {
    /// Checks the cluster whose master is at `locator`.
    pub(crate) async fn run(&self, cluster: &Cluster, locator: &str) -> Result<(), Box<dyn Error>> {
        let (findings, error) = match Facts::gather(cluster, locator).await {
            Ok(facts) => (findings(&facts).await, None),
            // Without a master, ZooKeeper or a full disk is the likely cause.
            Err(error) => {
                let (ensemble, disks) =
                    tokio::join!(zookeeper::ask_locator(locator), full_disks::ask(cluster));
                let mut findings = ensemble
                    .as_ref()
                    .map(checks::without_master)
                    .unwrap_or_default();
                findings.extend(checks::nearly_full(&disks));
                if findings.is_empty() {
                    return Err(error.into());
                }
                (findings, Some(error))
            }
        };
        match self.json {
            true => print(format!("{}\n", serde_json::to_string(&findings)?).as_bytes())?,
            false => print_text(&report(&findings)?)?,
        }
        let failures = findings.iter().filter(|it| it.level == Level::Fail).count();
        match (error, failures) {
            (Some(error), _) => Err(error.into()),
            (None, 0) => Ok(()),
            (None, 1) => Err("Found 1 problem.".into()),
            (None, _) => Err(format!("Found {failures} problems.").into()),
        }
    }
}

/// Runs the checks for which the user's login suffices.
async fn findings(facts: &Facts) -> Vec<Finding> {
    match operate::<Listing>(Request::List).await {
        Ok(listing) => {
            let offers = checks::is_upgraded(facts).then(|| defaults::offers(&listing));
            [
                checks::all(facts),
                machines::check(&listing),
                offers.unwrap_or_default(),
            ]
            .concat()
        }
        Err(error) => match error.downcast_ref() {
            Some(CallError::Refused { status: 403, .. }) => checks::for_member(facts),
            Some(CallError::Unreachable(_) | CallError::Refused { status: 500.., .. }) => {
                [checks::all(facts), vec![machines::without_servers(&*error)]].concat()
            }
            _ => checks::all(facts),
        },
    }
}

fn report(findings: &[Finding]) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    for finding in findings {
        let level = match finding.level {
            Level::Ok => "ok",
            Level::Warn => "WARN",
            Level::Fail => "FAIL",
        };
        writeln!(text, "{level:<6}{:<14}{}", finding.check, finding.text)?;
        if !finding.advice.is_empty() {
            writeln!(text, "{:<20}{}", "", polish(&finding.advice))?;
        }
    }
    Ok(text)
}
