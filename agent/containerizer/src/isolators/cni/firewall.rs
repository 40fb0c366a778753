//! Restores the containers' rules of iptables after a firewall's reload has removed them.
//!
//! Nothing announces a reload. So the agent lists the tables now and then, and counts how often they name each container.
//! If a count has fallen, that container's rules are made again (`attachments/rules.rs`).

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::ids::ContainerId;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::sleep;

use super::attachments::Attachments;
use super::port_mapper::Iptables;
use super::{Phase, Shared, default_bridge, forwarding, namespace};
use crate::blocking;

/// Delay between two checks. It doubles after each check that fails.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Number of restorations in a row after which a lower count is accepted. A plugin may keep its rules elsewhere, as in
/// firewalld, or the missing rule was not the container's. Fewer attempts could be undone by further reloads.
const MAX_ATTEMPTS: u8 = 3;

const TABLES: [&str; 2] = ["nat", "filter"];

/// Folder in `--work_dir`, beside that of the containers, for the output of iptables.
const FOLDER: &str = "firewall";

/// For each of [`TABLES`], the number of times that its rules name a container.
type Mentions = [usize; 2];

type Failure = Box<dyn Error + Send + Sync>;

/// The metrics of restorations.
#[derive(Debug, Default)]
pub(super) struct Counters {
    succeeded: AtomicU64,
    failed: AtomicU64,
}

/// A container that has joined its networks.
struct Watched {
    attachments: Attachments,
    /// The counts at the last check that found all its rules. Starts at 1 for each table in which it has made rules.
    expected: Mentions,
    /// Number of restorations in a row that have not reached `expected`.
    attempts: u8,
}

/// For each of [`TABLES`], the number of times that each word occurs in its rules.
#[derive(Default)]
struct Listing([HashMap<String, usize>; 2]);

// === impl Counters ===

impl Counters {
    pub(super) fn succeeded(&self) -> u64 {
        self.succeeded.load(Ordering::Relaxed)
    }

    pub(super) fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }
}

// === impl Listing ===

impl Listing {
    async fn read(shared: &Shared) -> Result<Self, Failure> {
        let (plugins, folder) = (&shared.plugins, &shared.root.with_file_name(FOLDER));
        fs::create_dir_all(folder)?;
        let mut listing = Self::default();
        for (table, words) in TABLES.into_iter().zip(&mut listing.0) {
            *words = count_words(
                &Iptables {
                    plugins,
                    folder,
                    table,
                }
                .list()
                .await?,
            );
        }
        Ok(listing)
    }

    fn mentions(&self, attachments: &Attachments) -> Mentions {
        let marks = attachments.marks();
        self.0
            .each_ref()
            .map(|words| marks.iter().filter_map(|it| words.get(it)).sum())
    }
}

/// Counts the words of rules. An IPv4 address is one word, without its prefix or port.
fn count_words(rules: &str) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    for word in rules.split([' ', '\n', '/', ':', '"', '\\']) {
        *counts.entry(word.to_owned()).or_default() += 1;
    }
    counts
}

fn is_below(some: Mentions, others: Mentions) -> bool {
    some.iter().zip(others).any(|(one, other)| *one < other)
}

// === The checks ===

/// Starts the checks. They end with the isolator.
pub(super) fn watch(shared: &Arc<Shared>) {
    let shared = Arc::downgrade(shared);
    // Not on the threads for blocking work: a timer that they poll panics while the runtime shuts down.
    tokio::spawn(async move {
        let (mut watched, mut delay) = (BTreeMap::new(), CHECK_INTERVAL);
        loop {
            sleep(delay).await;
            let Some(shared) = shared.upgrade() else {
                return;
            };
            let checking = blocking::spawn(async move {
                let Err(error) = check(&shared, &mut watched).await else {
                    return (watched, CHECK_INTERVAL);
                };
                shared.restorations.failed.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(
                    "containers may lack their rules of iptables, trying again later: {error}"
                );
                (watched, MAX_CHECK_INTERVAL.min(delay * 2))
            });
            let Some(next) = checking.await else {
                return;
            };
            (watched, delay) = next;
        }
    });
}

/// Restores the rules that are missing, for one container after another. Returns the last error.
async fn check(
    shared: &Shared,
    watched: &mut BTreeMap<ContainerId, Watched>,
) -> Result<(), Failure> {
    update_watched(shared, watched);
    if watched
        .values()
        .all(|it| it.expected == Mentions::default())
    {
        return Ok(());
    }
    // These rules name no container, and those of an earlier release have never had them.
    if shared.default_dir(default_bridge::NAME).is_some()
        && (watched.values()).any(|container| container.attachments.is_in(default_bridge::NAME))
    {
        let folder = shared.root.with_file_name(FOLDER);
        fs::create_dir_all(&folder)?;
        forwarding::restrict(&shared.plugins, &folder).await?;
    }
    let before = Listing::read(shared).await?;
    let (mut repeated, mut result) = (Vec::new(), Ok(()));
    for (id, container) in watched {
        let found = before.mentions(&container.attachments);
        if !is_below(found, container.expected) {
            (container.expected, container.attempts) = (found, 0);
        } else if let Some(_is_busy) = claim(shared, id) {
            match restore(shared, id, &container.attachments).await {
                Ok(()) => repeated.push((container, found)),
                Err(error) => result = Err(format!("container {id}: {error}").into()),
            }
        }
    }
    if repeated.is_empty() {
        return result;
    }
    let (after, mut count) = (Listing::read(shared).await?, 0);
    for (container, found) in repeated {
        let restored = after.mentions(&container.attachments);
        count += u64::from(is_below(found, restored));
        container.attempts += 1;
        if !is_below(restored, container.expected) || container.attempts >= MAX_ATTEMPTS {
            (container.expected, container.attempts) = (restored, 0);
        }
    }
    if count > 0 {
        shared
            .restorations
            .succeeded
            .fetch_add(count, Ordering::Relaxed);
        tracing::warn!(
            containers = count,
            "restored rules of iptables that were removed, probably by a firewall's reload"
        );
    }
    result
}

/// Adds the containers that have joined their networks, and removes those that leave them.
fn update_watched(shared: &Shared, watched: &mut BTreeMap<ContainerId, Watched>) {
    let mut before = std::mem::take(watched);
    for entry in fs::read_dir(&shared.root).into_iter().flatten().flatten() {
        let id = ContainerId::from(entry.file_name().to_string_lossy().into_owned());
        if !is_settled(shared, &mut shared.phases(), &id) {
            continue;
        }
        // A file that can't be read is reported when its container ends.
        let container = before.remove(&id).or_else(|| {
            let attachments =
                Attachments::read(&entry.path(), &shared.options.plugin_dirs).ok()??;
            let expected = TABLES.map(|it| usize::from(attachments.has_rules_in(it)));
            Some(Watched {
                attachments,
                expected,
                attempts: 0,
            })
        });
        watched.extend(container.map(|it| (id, it)));
    }
}

/// Returns whether a container is in its networks, and no plugin runs for it.
fn is_settled(
    shared: &Shared,
    phases: &mut BTreeMap<ContainerId, Phase>,
    id: &ContainerId,
) -> bool {
    // A receiver must not be awaited after it has reported its end.
    if let Some(Phase::Joining(done)) = phases.get_mut(id)
        && done.try_recv() != Err(TryRecvError::Empty)
    {
        phases.remove(id);
    }
    !phases.contains_key(id) && namespace::exists(&shared.folder(id))
}

/// Keeps a settled container from leaving its networks until the result is dropped.
fn claim(shared: &Shared, id: &ContainerId) -> Option<oneshot::Sender<()>> {
    let mut phases = shared.phases();
    is_settled(shared, &mut phases, id).then(|| {
        let (is_busy, done) = oneshot::channel();
        phases.insert(id.clone(), Phase::Joining(done));
        is_busy
    })
}

async fn restore(
    shared: &Shared,
    id: &ContainerId,
    attachments: &Attachments,
) -> Result<(), Failure> {
    if attachments.is_in(default_bridge::NAME) && shared.default_dir(default_bridge::NAME).is_some()
    {
        default_bridge::admit_mapped_ports(&shared.plugins, &shared.folder(id)).await;
    }
    Ok(attachments.restore_rules(&shared.plugins).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_and_an_id_are_found_as_whole_words() {
        let words = count_words(
            r#"-A POSTROUTING -s 10.231.0.2/32 -m comment --comment "name: \"n\" id: \"abc\"" -j CNI-5a15
-A CNI-DN-5a15 -p tcp -j DNAT --to-destination 10.231.0.2:80
-A CNI-FORWARD -s 10.231.0.20/32 -m comment --comment "container_id: abcd" -j ACCEPT"#,
        );
        assert_eq!(["10.231.0.2", "abc", "abcd"].map(|it| words[it]), [2, 1, 1]);
    }
}
