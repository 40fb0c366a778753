//! `mesos doctor`: gathers [`Facts`] about a cluster, and prints the findings of the [`checks`].
//!
//! The daemons that don't respond or are missing are [`suspects`]. Each gets a direct [`contact`], from which [`outages`] tells the cause.

mod checks;
mod contact;
mod defaults;
mod facts;
mod full_disks;
mod machines;
mod outages;
mod own_machine;
mod probe;
mod schedulers;
mod suspects;
mod zookeeper;

use std::error::Error;
use std::fmt::Write as _;

use clap::Args;
use client::cluster::{Cluster, ClusterError};
use client::http_client::Client;
use client::settings;
use serde::Serialize;

use self::facts::Facts;
use crate::output::hints::polish;
use crate::output::{print, print_text};
use crate::roster::Views;

/// The advice of a finding whose cause the check `outages` names.
const SEE_OUTAGES: &str = "See the check `outages`.";

/// Checks a cluster.
#[derive(Debug, Args)]
#[command(after_help = "Exits with status 1 if a check fails. Warnings don't count.")]
pub(crate) struct Doctor {
    /// Prints the findings as JSON.
    #[arg(long)]
    json: bool,
}

/// The weight of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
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
        let (facts, views) = tokio::join!(Facts::gather(cluster, locator), Views::ask());
        let error = match facts {
            Ok(facts) => return self.conclude(&findings(facts, &views, &cluster.client()).await),
            Err(
                error @ (ClusterError::Unauthenticated | ClusterError::Refused { status: 403, .. }),
            ) => return Err(error.into()),
            Err(error) => error,
        };
        if settings::is_unconfigured() {
            return Err(error.into());
        } else if let Some(finding) = own_machine::wrong_clock().await {
            return self.conclude(&[finding]);
        }
        let client = cluster.client();
        let (ensemble, disks, mut outages) = tokio::join!(
            zookeeper::ask_locator(locator),
            full_disks::ask(cluster),
            contact::examine(suspects::without_master(&views, locator), &client)
        );
        // Where no daemon accepts a connection, an address that the user has typed may just be wrong. The error says so.
        outages.retain(|it| cluster.is_from_init() || it.is_frozen());
        let mut findings = outages::findings(&outages);
        findings.extend(machines::without_majority(&views));
        findings.extend(ensemble.iter().flat_map(checks::without_master));
        findings.extend(checks::nearly_full(&disks));
        findings.extend(machines::behind_gateway(&views));
        if !findings.is_empty() {
            self.print(&findings)?;
        }
        // After the reason, the error would advise this very command.
        let text = error.to_string();
        let reason = text
            .lines()
            .next()
            .filter(|_| !outages.is_empty() || (cluster.is_from_init() && !findings.is_empty()));
        Err(reason.unwrap_or(&text).into())
    }

    /// Checks this machine. Fails if it has lost its address, which would distort all other findings.
    pub(crate) fn check_own_machine(&self) -> Result<(), Box<dyn Error>> {
        own_machine::lost_address().map_or(Ok(()), |it| self.conclude(&[it]))
    }

    fn conclude(&self, findings: &[Finding]) -> Result<(), Box<dyn Error>> {
        self.print(findings)?;
        match findings.iter().filter(|it| it.level == Level::Fail).count() {
            0 => Ok(()),
            1 => Err("Found 1 problem.".into()),
            failures => Err(format!("Found {failures} problems.").into()),
        }
    }

    fn print(&self, findings: &[Finding]) -> Result<(), Box<dyn Error>> {
        if self.json {
            return print(format!("{}\n", serde_json::to_string(findings)?).as_bytes());
        }
        print_text(&report(findings)?)
    }
}

/// Runs the checks for which the user's login suffices. The causes of outages come first.
async fn findings(mut facts: Facts, views: &Views, client: &Client) -> Vec<Finding> {
    if views.are_refused() {
        return checks::for_member(&facts);
    }
    let outages = contact::examine(suspects::of(&facts, views), client).await;
    facts.distrust(&outages);
    let mut findings = outages::findings(&outages);
    if findings.is_empty() {
        findings.push(Finding {
            check: "outages",
            level: Level::Ok,
            text: "none found".to_owned(),
            advice: String::new(),
        });
    }
    findings.extend(checks::all(&facts));
    findings.extend(machines::without_majority(views));
    if let Some(listing) = views.best().filter(|it| !it.is_from_minority) {
        findings.extend(machines::check(listing, &outages));
        findings.extend(machines::backups(listing));
        if checks::is_upgraded(&facts) {
            findings.extend(defaults::offers(listing));
        }
    }
    findings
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
