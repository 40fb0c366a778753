//! Looks hosted batches and their commands up by name or ID, many in one request.
//!
//! `sim:2` is always command 2 of the batch `sim`. `sim-2` is that command only if no batch is called `sim-2`.

use std::collections::HashMap;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use client::cluster::{Cluster, ClusterError};
use runtime_core::percent::encode;
use scheduler_batch::api::BatchStatus;
use tokio::time::sleep;

use super::hosted::Hosted;
use super::target::Target;
use super::{is_called, several};
use crate::outage::Outage;
use crate::scheduler::owners::candidates;
use crate::scheduler::{Scheduler, SchedulerError};

/// Maximum number of names in one request.
const MAX_NAMES: usize = 100;

/// Delay before a lookup is repeated in an outage.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Maximum time for which a command waits for its first answer. The address of the cluster may be wrong.
pub(crate) const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// The meaning of one text. It is an error if several batches fit.
pub(crate) type Found<'a> = Result<Option<Target<'a>>, String>;

/// The schedulers that may host a batch.
pub(super) struct Hosts<'a>(pub(super) Vec<Scheduler<'a>>);

/// Splits the name of a command into that of its batch and its number.
pub(super) fn split_command(text: &str) -> Option<(&str, usize)> {
    let (batch, number) = text.rsplit_once([':', '-'])?;
    let is_plain = number.bytes().all(|it| it.is_ascii_digit());
    Some((batch, number.parse().ok().filter(|_| is_plain)?))
}

/// Returns the meaning of each text. Repeats the requests for as long as `outage` allows.
pub(crate) async fn find_all<'a>(
    cluster: &'a Cluster,
    texts: &[String],
    mut outage: Outage,
) -> Result<Vec<Found<'a>>, Box<dyn Error>> {
    loop {
        let attempt = async { Hosts::connected(cluster).await?.find(texts).await };
        match attempt.await {
            Ok(found) => return Ok(found),
            Err(error) => outage.tolerate(error)?,
        }
        sleep(RETRY_DELAY).await;
    }
}

impl<'a> Hosts<'a> {
    /// Returns clients that repeat no request.
    pub(super) async fn connected(cluster: &'a Cluster) -> Result<Self, ClusterError> {
        candidates(cluster).await.map(Self)
    }

    /// Returns clients that wait for a failover.
    pub(super) fn patient(&self) -> Self {
        Self(self.0.iter().map(patient).collect())
    }

    /// Returns the meaning of each text.
    pub(super) async fn find(&self, texts: &[String]) -> Result<Vec<Found<'a>>, Box<dyn Error>> {
        let texts: Vec<_> = texts.iter().map(|it| it.trim_matches('/')).collect();
        let mut batches = self
            .batches(texts.iter().copied().filter(|it| !it.contains(':')))
            .await?;
        let unknown = texts.iter().filter(|it| !batches.contains_key(*it));
        let of_commands = self
            .batches(unknown.filter_map(|it| Some(split_command(it)?.0)))
            .await?;
        batches.extend(of_commands);
        let mut found = Vec::new();
        for text in texts {
            let (typed, number) = match split_command(text) {
                Some((batch, number)) if !batches.contains_key(text) => (batch, Some(number)),
                _ => (text, None),
            };
            let has_command = |it: &Hosted<'_>| {
                number.is_none_or(|number| (1..=it.status.counts.total()).contains(&number))
            };
            found.push(
                match batches.get(typed).map(Vec::as_slice).unwrap_or_default() {
                    [batch] if has_command(batch) => {
                        let command = match number {
                            Some(number) => Some(batch.command(number).await?),
                            None => None,
                        };
                        Ok(Some(Target {
                            batch: batch.clone(),
                            command,
                            typed: typed.to_owned(),
                        }))
                    }
                    [] | [_] => Ok(None),
                    all => Err(ambiguity(typed, all)),
                },
            );
        }
        Ok(found)
    }

    /// Returns the best matches of each name that has any. An ID or a whole name is better than a name without its team.
    async fn batches<'t>(
        &self,
        names: impl Iterator<Item = &'t str>,
    ) -> Result<HashMap<&'t str, Vec<Hosted<'a>>>, SchedulerError> {
        let mut names: Vec<_> = names
            .filter(|it| it.parse::<scheduler_core::Name>().is_ok())
            .collect();
        names.sort_unstable();
        names.dedup();
        let mut found = HashMap::<_, Vec<Hosted<'a>>>::new();
        for scheduler in &self.0 {
            let client = Rc::new(patient(scheduler));
            for chunk in names.chunks(MAX_NAMES) {
                let query: Vec<_> = chunk
                    .iter()
                    .map(|it| format!("name={}", encode(it)))
                    .collect();
                for status in scheduler
                    .get::<Vec<BatchStatus>>(&format!("batches?{}", query.join("&")))
                    .await?
                {
                    let id = status.id.to_string();
                    for name in chunk
                        .iter()
                        .filter(|it| **it == id || is_called(status.name.as_str(), it))
                    {
                        found.entry(*name).or_default().push(Hosted {
                            scheduler: client.clone(),
                            status: status.clone(),
                        });
                    }
                }
            }
        }
        for (name, matches) in &mut found {
            if matches.iter().any(|it| is_whole(it, name)) {
                matches.retain(|it| is_whole(it, name));
            }
        }
        Ok(found)
    }
}

/// Returns whether a text is the whole name or the ID of a batch.
pub(super) fn is_whole(batch: &Hosted<'_>, text: &str) -> bool {
    batch.status.name.as_str() == text || batch.status.id.to_string() == text
}

/// Words the error for several matches. Those of different schedulers may differ only in their IDs.
fn ambiguity(text: &str, matches: &[Hosted<'_>]) -> String {
    let name = |it: &Hosted<'_>| {
        if is_whole(it, text) {
            it.status.id.to_string()
        } else {
            it.status.name.to_string()
        }
    };
    several(text, &matches.iter().map(name).collect::<Vec<_>>())
}

fn patient<'a>(scheduler: &Scheduler<'a>) -> Scheduler<'a> {
    Scheduler::chosen(scheduler.cluster, scheduler.choice().to_owned())
}
