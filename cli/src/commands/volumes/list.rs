//! The list of all volumes.

use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::time::{Duration, SystemTime};

use client::cluster::Cluster;
use client::volume_client::VolumeClient;
use extensions::task_names::shown;
use extensions::transfers::Contents;
use futures_util::future::join_all;
use messages::v1;
use model::{Resource, Resources};
use scheduler_core::spec::PLACEHOLDER_PATH;
use scheduler_formats::status::VolumeStatus;
use tokio::time::{Instant, timeout_at};
use webui::format::{ago, megabytes};

use super::copying::size;
use super::role_of;
use crate::ask_agents::{address_of, within};
use crate::commands::inventory::{Inventory, disk_root};
use crate::find;
use crate::output::{note, print_json, print_text, some_of};
use crate::scheduler::volumes::ServiceVolumes;
use crate::table::Narrowing;

/// Maximum time for measuring the data in all volumes.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of volumes that one agent measures at a time.
const MEASUREMENTS_PER_AGENT: usize = 4;

const TITLES: [&str; 11] = [
    "ID", "HOST", "ROLE", "SIZE", "DISK", "PATH", "DATA", "LAST USE", "OWNER", "STATE", "USED BY",
];

/// A volume's agent, role and ID, which together are unique.
type Key = [String; 3];

/// One copy of a volume.
struct Row<'a> {
    /// The master's entry, with the agent. The master doesn't list the volumes of agents that are away.
    listed: Option<(&'a Inventory, &'a Resource)>,
    /// The scheduler's entry.
    known: Option<&'a VolumeStatus>,
    /// The tasks that have it.
    tasks: &'a [String],
    contents: Option<Contents>,
}

pub(super) async fn list(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let (users, of_services) = (users(cluster).await?, ServiceVolumes::read(cluster).await);
    let listed = cluster.agents().await?.agents;
    let agents = listed
        .iter()
        .map(Inventory::of)
        .collect::<Result<Vec<_>, _>>()?;
    let reachable = listed
        .iter()
        .zip(&agents)
        .filter(|(_, it)| volumes_of(it).next().is_some());
    let deadline = Instant::now() + MEASURE_TIMEOUT;
    // Each agent returns what it has by the deadline, which the further second is for.
    let measuring = within(
        MEASURE_TIMEOUT + Duration::from_secs(1),
        reachable,
        |(entry, agent)| measure(cluster, address_of(entry), agent, deadline),
    );
    let measured: HashMap<_, _> = measuring.await.into_iter().flatten().collect();

    let (mut rows, mut seen) = (Vec::new(), HashSet::new());
    for agent in &agents {
        for (key, volume) in volumes_of(agent) {
            seen.extend(volume.persistence_id());
            rows.push(Row {
                listed: Some((agent, volume)),
                known: volume.persistence_id().and_then(|it| of_services.get(it)),
                tasks: users.get(&key).map_or(&[], Vec::as_slice),
                contents: measured.get(&key).copied(),
            });
        }
    }
    let is_incomplete = rows.iter().any(|it| it.contents.is_none());
    let missing = of_services
        .iter()
        .filter(|it| !seen.contains(it.id.as_str()));
    rows.extend(missing.map(|it| Row {
        listed: None,
        known: Some(it),
        tasks: &[],
        contents: None,
    }));
    // The copies of one volume stand together, the newest first.
    rows.sort_by_cached_key(|row| {
        row.known
            .map(|it| (it.title(), !it.is_newest))
            .ok_or_else(|| row.id())
    });
    let cells: Vec<_> = rows.iter().map(|it| it.cells(&of_services)).collect();
    let narrowing = Narrowing {
        hide_first: &["DISK", "ROLE", "PATH", "SIZE", "USED BY"],
        cut: &[],
    };
    print_text(&narrowing.table(TITLES, &cells))?;
    if is_incomplete {
        note(&format!(
            "?: not measured within {} seconds, or you may not read that volume.",
            MEASURE_TIMEOUT.as_secs()
        ));
    }
    Ok(())
}

fn key(agent: &v1::AgentId, volume: &Resource) -> Option<Key> {
    Some([&agent.value, role_of(volume), volume.persistence_id()?].map(str::to_owned))
}

fn path_of(volume: &Resource) -> Option<&str> {
    Some(&volume.disk()?.volume.as_ref()?.container_path)
}

/// Iterates over an agent's volumes that have data.
fn volumes_of(agent: &Inventory) -> impl Iterator<Item = (Key, &Resource)> {
    let all = agent
        .total
        .iter()
        .filter(|it| path_of(it) != Some(PLACEHOLDER_PATH));
    all.filter_map(|it| Some((key(&agent.id, it)?, it)))
}

/// Returns the names of the tasks on each volume.
async fn users(cluster: &Cluster) -> Result<HashMap<Key, Vec<String>>, Box<dyn Error>> {
    let mut users = HashMap::<_, Vec<_>>::new();
    for task in cluster
        .tasks()
        .await?
        .tasks
        .iter()
        .filter(|it| find::is_active(it))
    {
        let resources = Resources::from_proto_lossy(&task.resources);
        for volume in resources.iter().filter_map(|it| key(&task.agent_id, it)) {
            users
                .entry(volume)
                .or_default()
                .push(shown(task).into_owned());
        }
    }
    Ok(users)
}

/// Returns the contents of those volumes that an agent has measured by the deadline.
async fn measure(
    cluster: &Cluster,
    address: &str,
    agent: &Inventory,
    deadline: Instant,
) -> Vec<(Key, Contents)> {
    let (keys, mut measured) = (
        volumes_of(agent).map(|(key, _)| key).collect::<Vec<_>>(),
        Vec::new(),
    );
    for part in keys
        .chunks(MEASUREMENTS_PER_AGENT)
        .take_while(|_| Instant::now() < deadline)
    {
        let asking = part.iter().map(async |key @ [_, role, id]: &Key| {
            let client = VolumeClient::new(cluster.client(), address, role, id);
            Some((
                key.clone(),
                timeout_at(deadline, client.usage())
                    .await
                    .ok()?
                    .ok()?
                    .contents,
            ))
        });
        measured.extend(join_all(asking).await.into_iter().flatten());
    }
    measured
}

impl Row<'_> {
    /// Returns the text by which commands find it: the name for the current copy of a group's volume, and else the ID.
    fn id(&self) -> String {
        match (self.known, self.listed) {
            (Some(known), _) if known.is_current && !known.is_outdated => known.service.clone(),
            (Some(known), _) => known.id.to_string(),
            (None, listed) => listed
                .and_then(|(_, it)| it.persistence_id())
                .unwrap_or_default()
                .to_owned(),
        }
    }

    fn is_in_use(&self) -> bool {
        self.listed
            .is_some_and(|(agent, volume)| agent.used.contains_one(volume))
    }

    fn cells(&self, all: &ServiceVolumes<'_>) -> [String; TITLES.len()] {
        let (agent, volume) = self.listed.unzip();
        let or_dash = |text: Option<&str>| text.unwrap_or("-").to_owned();
        let reserved = volume
            .and_then(|it| it.amount().filter(|_| !it.is_unsized_volume()))
            .map(|it| it.to_f64());
        let reserved = reserved.or_else(|| Some(self.known?.megabytes? as f64));
        // Each consumer of a group's volume has a path of its own.
        let path = match self.known {
            Some(known) => known.consumers.is_none().then_some(known.path.as_str()),
            None => volume.and_then(path_of),
        };
        let source = volume.and_then(|it| all.copied_to(it.persistence_id()?));
        [
            self.id(),
            agent.map_or_else(
                || format!("{} (missing)", self.known.map_or("", |it| &it.host)),
                |it| it.label.clone(),
            ),
            or_dash(volume.map(role_of)),
            or_dash(reserved.map(megabytes).as_deref()),
            or_dash(volume.map(|it| disk_root(it).unwrap_or("root"))),
            or_dash(path),
            self.contents
                .map_or_else(|| or_dash(volume.map(|_| "?")), |it| size(it.bytes)),
            self.last_use(),
            or_dash(
                self.known
                    .or(source)
                    .map(VolumeStatus::instance_name)
                    .as_deref(),
            ),
            if source.is_some() {
                "unfinished copy".to_owned()
            } else {
                self.state(all)
            },
            self.users(),
        ]
    }

    /// Describes the end of its latest task, or else the latest change of its files.
    fn last_use(&self) -> String {
        let modified = self.contents.map(|it| it.modified).filter(|it| *it > 0);
        let now = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs();
        match self.known.and_then(|it| it.last_used).max(modified) {
            _ if self.is_in_use() => "now".to_owned(),
            Some(time) => ago(now.saturating_sub(time) as f64),
            None => "-".to_owned(),
        }
    }

    fn state(&self, all: &ServiceVolumes<'_>) -> String {
        match self.known {
            Some(known) if known.is_newest && all.has_other_copies(known) => {
                format!("{}, newest", known.state)
            }
            Some(known) => known.state.clone(),
            None if self.is_in_use() => "in use".to_owned(),
            None => "idle".to_owned(),
        }
    }

    fn users(&self) -> String {
        let consumers = self
            .known
            .filter(|it| it.is_current)
            .and_then(|it| it.consumers.as_deref());
        let users = match consumers.unwrap_or(self.tasks) {
            [] if self.is_in_use() => "an executor or a hidden task".to_owned(),
            [] => "-".to_owned(),
            names => some_of(names),
        };
        let is_shared = self.known.is_none() && self.listed.is_some_and(|(_, it)| it.is_shared());
        users + if is_shared { " (shared)" } else { "" }
    }
}

pub(super) async fn list_as_json(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let mut agents = cluster.agents().await?.agents;
    for agent in &mut agents {
        for resources in [
            &mut agent.total_resources,
            &mut agent.allocated_resources,
            &mut agent.offered_resources,
        ] {
            resources.retain(|it| it.disk.as_ref().is_some_and(|it| it.persistence.is_some()));
        }
    }
    agents.retain(|agent| !agent.total_resources.is_empty());
    print_json(&agents)
}
