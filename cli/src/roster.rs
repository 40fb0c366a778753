//! Tells how far the machines have applied the roster, so that no command promises more.

use std::error::Error;
use std::net::Ipv4Addr;
use std::time::Duration;

use client::{gateway, settings};
use futures_util::future::join_all;
use setup::Secret;
use setup::api::{CallError, credentials, operate_as, operate_at};
use setup::protocol::{ListedMachine, Listing, MachineState, Request};
use tokio::time::{Instant, sleep};

use crate::output::some_of;

/// Maximum time that a command waits for the machines. Those of a large cluster can take half a minute.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A server's own view of the cluster, or the reason why it gives none.
type View = Result<Listing, Box<dyn Error>>;

/// The view of each server.
pub(crate) struct Views(pub(crate) Vec<(Ipv4Addr, View)>);

impl Views {
    /// Asks all servers of a cluster from `mesos init`. A gateway gives only its own view, so it is asked once.
    pub(crate) async fn ask() -> Self {
        let servers = settings::selected().map_or(&[][..], |it| &it.servers);
        let count = gateway::selected().map_or(servers.len(), |_| 1);
        let ask = async |server: Ipv4Addr| {
            let (principal, secret) = credentials()?;
            operate_at(&[server], &principal, &secret, Request::List).await
        };
        Self(
            join_all(
                servers
                    .iter()
                    .take(count)
                    .map(async |it| (*it, ask(*it).await)),
            )
            .await,
        )
    }

    /// Returns whether a server has refused the list, as it does for a team's member.
    pub(crate) fn are_refused(&self) -> bool {
        let mut errors = self.0.iter().filter_map(|(_, view)| view.as_ref().err());
        errors.any(|it| {
            matches!(
                it.downcast_ref(),
                Some(CallError::Refused { status: 403, .. })
            )
        })
    }

    /// Returns the view of a server in the majority, if any answers. Earlier releases don't tell theirs, so the server
    /// that hears most machines counts.
    pub(crate) fn best(&self) -> Option<&Listing> {
        let is_silent = |it: &&ListedMachine| matches!(it.state, MachineState::Silent(_));
        let listings = self.0.iter().flat_map(|(_, listing)| listing);
        listings.min_by_key(|it| {
            (
                it.is_from_minority,
                it.machines.iter().filter(is_silent).count(),
            )
        })
    }
}

/// Returns a machine's address, with its name if it has one.
pub(crate) fn label(machine: &ListedMachine) -> String {
    match &machine.name {
        Some(name) => format!("{} ({name})", machine.address),
        None => machine.address.to_string(),
    }
}

/// Describes a state in a few words.
pub(crate) fn describe(state: &MachineState) -> String {
    match state {
        MachineState::Unknown => "-".to_owned(),
        MachineState::Current => "current".to_owned(),
        MachineState::Pending => "pending".to_owned(),
        MachineState::Behind(_) => "behind".to_owned(),
        MachineState::Silent(seconds) => format!("silent for {seconds} s"),
    }
}

/// Waits for the machines after a confirmed change. Returns a sentence that names those which lack it.
pub(crate) async fn await_applied() -> String {
    match credentials() {
        Ok((principal, secret)) => await_applied_as(&principal, &secret).await,
        Err(_) => summary(None),
    }
}

/// Does the same with another login, since the change may have replaced that of the command.
pub(crate) async fn await_applied_as(principal: &str, secret: &Secret) -> String {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        let listing = operate_as::<Listing>(principal, secret, Request::List)
            .await
            .ok();
        let mut machines = listing.iter().flat_map(|it| &it.machines);
        if !machines.any(|it| it.state == MachineState::Pending) || Instant::now() >= deadline {
            return summary(listing.as_ref());
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn summary(listing: Option<&Listing>) -> String {
    let Some(listing) = listing else {
        return "`mesos machines` shows which machines have applied this.".to_owned();
    };
    let joined = listing.machines.iter().filter(|it| it.joined.is_some());
    let others: Vec<_> = joined
        .filter(|it| it.state != MachineState::Current)
        .map(label)
        .collect();
    if others.is_empty() {
        return "All machines have applied this.".to_owned();
    }
    format!(
        "Not known to have applied this yet: {}. The former state holds there until `mesos machines` shows them as current.",
        some_of(&others)
    )
}
