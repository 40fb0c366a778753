//! `mesos volumes move`. The scheduler decides about each step, and this command copies the data.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use client::agent_client::AgentError;
use client::cluster::Cluster;
use extensions::transfers::Contents;
use http::{Method, StatusCode};
use runtime_core::percent;
use scheduler_core::VolumeId;
use scheduler_formats::status::{MoveStatus, VolumeStatus};
use tokio::time::{Instant, sleep};

use super::copying::{self, Progress, report_special_files, size};
use super::name::{FoundVolume, RELEASE_TIMEOUT, VolumeName, select};
use super::steps::{ROOM_TIMEOUT, Steps, find_incoming, retry};
use crate::agent_name::{find_agent, id_of};
use crate::commands::operator::POLL_INTERVAL;
use crate::output::hints::quote;
use crate::output::{note, print_hint, some_of};
use crate::scheduler::Scheduler;

/// Time after which the user is told that the instance has not stopped.
const STOP_NOTE_DELAY: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(super) struct Move {
    /// The name of an instance, of a service or job that has only one, or of a group's volume, or the ID of a volume.
    pub(super) name: String,
    /// Host name, IP address or ID of the destination.
    #[arg(required_unless_present = "cancel")]
    host: Option<String>,
    /// Calls an unfinished move off. The instance runs on its old volumes, and the new ones are destroyed.
    #[arg(long, conflicts_with = "host")]
    cancel: bool,
}

/// A move that the scheduler has begun.
struct Mover<'a> {
    steps: Steps<'a>,
    /// The name of the instance.
    instance: &'a str,
    host: &'a str,
    /// All volumes, as they were before the move.
    volumes: &'a [VolumeStatus],
    /// The IDs of those that move, once the destination has room.
    moving: OnceCell<Vec<String>>,
}

/// A volume, and the empty one that is to get its data.
struct Pair {
    from: FoundVolume,
    to: FoundVolume,
    contents: Contents,
}

impl Move {
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let scheduler = &Scheduler::new(cluster);
        let all: Vec<VolumeStatus> = scheduler.get("volumes").await?;
        let volume = *select(all.iter(), &self.name)?.first().ok_or_else(|| {
            format!(
                "No service or job has a volume '{}'. `mesos volumes` lists them",
                self.name
            )
        })?;
        let (instance, path) = (
            &volume.instance_name(),
            &format!("volumes/{}/move", volume.id),
        );
        if volume.is_outdated {
            return Err(format!(
                "The newest copy of {instance} is missing. `mesos status` says what to do."
            )
            .into());
        }
        let Some(host) = &self.host else {
            return cancel(scheduler, path, volume).await;
        };
        let agent = find_agent(cluster, host).await?;
        let host = &agent.agent_info.hostname;
        if id_of(&agent) == volume.agent_id.as_str() {
            return print_hint(&format!("{instance} is on {host} already.\n"));
        }
        // If the source is away, nothing need be reserved.
        VolumeName::unique(volume.id.as_str())
            .find(cluster)
            .await
            .map_err(|_| {
                format!(
                    "The master shows you no such volume on {}. Its agent may be away. Nothing has changed.",
                    volume.host
                )
            })?;
        let target = format!("{path}?to={}", percent::encode(id_of(&agent)));
        let begun: MoveStatus = scheduler.call(Method::POST, &target, Bytes::new()).await?;
        let mover = Mover {
            steps: Steps {
                scheduler,
                path: path.clone(),
                id: begun.id,
            },
            instance,
            host,
            volumes: &all,
            moving: OnceCell::new(),
        };
        if let Err(error) = mover.steps.run(mover.run()).await {
            mover.give_up(volume, &*error).await?;
        }
        let source = &volume.host;
        print_hint(&match mover.moving.get().map(Vec::as_slice) {
            Some(several @ [_, _, ..]) if !mover.consumers().is_empty() => format!(
                "Moved {instance} to {host}. The old copies stay on {source} until `mesos volumes destroy ID`:\n  {}\n",
                several.join("\n  ")
            ),
            _ => format!(
                "Moved {instance} to {host}. The old copy stays on {source} until `mesos volumes destroy {}`.\n",
                volume.id
            ),
        })
    }
}

async fn cancel(
    scheduler: &Scheduler<'_>,
    path: &str,
    volume: &VolumeStatus,
) -> Result<(), Box<dyn Error>> {
    let (instance, host) = (volume.instance_name(), &volume.host);
    if scheduler.get::<Option<MoveStatus>>(path).await?.is_none() {
        return print_hint(&format!(
            "{instance} has no unfinished move. It is on {host}.\n"
        ));
    }
    scheduler
        .call::<Option<MoveStatus>>(Method::DELETE, path, Bytes::new())
        .await?;
    print_hint(&format!(
        "Called the move off. {instance} stays on {host}.\n"
    ))
}

impl Mover<'_> {
    async fn run(&self) -> Result<(), Box<dyn Error>> {
        let (instance, host) = (self.instance, self.host);
        note(&format!("Reserving room for {instance} on {host}"));
        let mut pairs = Vec::new();
        let copies = self.wait_for_room().await?.copies;
        self.moving
            .get_or_init(|| copies.keys().map(ToString::to_string).collect());
        // The volumes of a group are all on one disk.
        let (is_one_disk, mut taken) = (!self.consumers().is_empty(), 0);
        for (from, to) in &copies {
            let pair = self.check(from, to, taken).await?;
            taken += if is_one_disk { pair.contents.bytes } else { 0 };
            pairs.push(pair);
        }
        match &self.consumers()[..] {
            [] => note(&format!("Stopping {instance}")),
            consumers => note(&format!("Stopping {}", some_of(consumers))),
        }
        self.steps.step(Method::POST, "/stop").await?;
        self.wait_for_stop().await?;
        for pair in &pairs {
            note(&format!("Copying {} to {host}", pair.from.title));
            pair.copy().await?;
        }
        self.steps.step(Method::POST, "/finish").await?;
        Ok(())
    }

    /// Returns the services and jobs that share the volumes which move.
    fn consumers(&self) -> Vec<String> {
        let ids: BTreeSet<_> = self
            .moving
            .get()
            .into_iter()
            .flatten()
            .map(String::as_str)
            .collect();
        let moving = self
            .volumes
            .iter()
            .filter(|it| ids.contains(it.id.as_str()));
        let names: BTreeSet<_> = moving
            .flat_map(|it| it.consumers.iter().flatten())
            .collect();
        names.into_iter().cloned().collect()
    }

    async fn wait_for_room(&self) -> Result<MoveStatus, Box<dyn Error>> {
        let late = || {
            format!(
                "{} has offered no room for {} seconds. Until the move is over, a quota must hold the instance twice",
                self.host,
                ROOM_TIMEOUT.as_secs()
            )
        };
        Ok(self.steps.wait_for_room().await?.ok_or_else(late)?)
    }

    /// Checks that both agents take part, and that the data fits.
    async fn check(
        &self,
        from: &VolumeId,
        to: &VolumeId,
        taken_bytes: u64,
    ) -> Result<Pair, Box<dyn Error>> {
        let cluster = self.steps.scheduler.cluster;
        let from = VolumeName::unique(from.as_str()).find(cluster).await?;
        let contents = from.measure().await?.contents;
        let (to, usage) = find_incoming(cluster, to).await?;
        let needed = size(contents.bytes);
        if contents.bytes > usage.size_bytes {
            return Err(format!(
                "{} holds {needed}, which is more than its `size`. Raise that first",
                from.title
            )
            .into());
        }
        let total = contents.bytes.saturating_add(taken_bytes);
        if total > usage.room_bytes {
            let (host, needed, room) = (self.host, size(total), size(usage.room_bytes));
            return Err(format!(
                "the data needs {needed}, and the disk of {host} has room for {room}"
            )
            .into());
        }
        if let Some(room) = usage.room_entries.filter(|it| *it < contents.entries) {
            let (host, files) = (self.host, contents.entries);
            return Err(format!(
                "the volume has {files} files, and the disk of {host} has {room} free inodes"
            )
            .into());
        }
        Ok(Pair { from, to, contents })
    }

    async fn wait_for_stop(&self) -> Result<(), Box<dyn Error>> {
        let mut note_due = Some(Instant::now() + STOP_NOTE_DELAY);
        while !self.steps.status().await?.is_stopped {
            if note_due.take_if(|it| *it < Instant::now()).is_some() {
                note(
                    "Still waiting. A task gets its grace period, and a run without `resume` may finish. Ctrl-C calls the move off.",
                );
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Calls the move off after an error. Succeeds if the move was finished, and only the response was lost.
    async fn give_up(&self, volume: &VolumeStatus, error: &dyn Error) -> Result<(), String> {
        let (instance, cause) = (self.instance, error.to_string());
        let outcome = async {
            self.steps.step(Method::DELETE, "").await?;
            self.steps
                .scheduler
                .get::<Vec<VolumeStatus>>("volumes")
                .await
        };
        let is_moved = |it: &VolumeStatus| {
            it.title() == volume.title()
                && it.is_in_force()
                && it.host == self.host
                && it.agent_id != volume.agent_id
        };
        let consequence = match outcome.await {
            Ok(all) if all.iter().any(is_moved) => return Ok(()),
            Ok(_) => format!("It stays on {} with its data.", volume.host),
            Err(_) => format!(
                "The scheduler does not answer. It ends an unfinished move by itself, and `mesos status {}` tells the rest.",
                quote(&volume.service)
            ),
        };
        Err(format!(
            "Can't move {instance} to {}: {}. {consequence}",
            self.host,
            cause.trim_end_matches('.')
        ))
    }
}

impl Pair {
    async fn copy(&self) -> Result<(), Box<dyn Error>> {
        let is_taken = |error: &AgentError| matches!(error, AgentError::Refused { status, .. } if *status == StatusCode::CONFLICT);
        let mut export = retry(
            RELEASE_TIMEOUT,
            async || self.from.client.export().await,
            is_taken,
        )
        .await?;
        report_special_files(self.contents);
        let progress = Progress::new(Some(self.contents.archive_bytes));
        // It never replaces data: if this command is slow, another may have finished the move.
        copying::import(&self.to.client, false, &progress, async || {
            Ok(export.next().await?)
        })
        .await
    }
}
