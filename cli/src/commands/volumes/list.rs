//! The list of all volumes.

use std::collections::{HashMap, HashSet};
use std::error::Error;

use client::cluster::Cluster;
use messages::v1;
use model::{Resource, Resources};
use scheduler_core::spec::PLACEHOLDER_PATH;
use scheduler_formats::status::VolumeStatus;
use task_names::shown;
use webui::format::megabytes;

use super::role_of;
use crate::commands::inventory::{Inventory, disk_root};
use crate::find;
use crate::output::{print_json, print_text, some_of};
use crate::scheduler::volumes::ServiceVolumes;
use crate::table::Narrowing;

pub(super) async fn list(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let key = |agent: &v1::AgentId, volume: &Resource| {
        let id = volume.persistence_id()?;
        Some([&agent.value, role_of(volume), id].map(str::to_owned))
    };
    let mut users: HashMap<_, Vec<_>> = HashMap::new();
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
    let of_services = ServiceVolumes::read(cluster).await;
    let (mut rows, mut listed) = (Vec::new(), HashSet::new());
    for agent in cluster.agents().await?.agents {
        let agent = Inventory::of(&agent)?;
        for volume in &agent.total {
            let (Some(id), Some(key)) = (volume.persistence_id(), key(&agent.id, volume)) else {
                continue;
            };
            let mount = volume.disk().and_then(|disk| disk.volume.as_ref());
            if mount.is_some_and(|it| it.container_path == PLACEHOLDER_PATH) {
                continue;
            }
            listed.insert(id.to_owned());
            let known = of_services.get(id);
            let shared = known.and_then(consumers);
            // Each consumer has its own path.
            let mount = mount.filter(|_| shared.is_none());
            let sharing = if volume.is_shared() && shared.is_none() {
                " (shared)"
            } else {
                ""
            };
            let users = shared.unwrap_or_else(|| match users.get(&key) {
                Some(users) => some_of(users),
                None if agent.used.contains_one(volume) => {
                    "an executor or a hidden task".to_owned()
                }
                None => match of_services.copied_to(id) {
                    Some(it) => format!("- ({}: unfinished copy)", it.instance_name()),
                    None => known.map_or_else(|| "-".to_owned(), idle),
                },
            });
            let size = volume.amount().filter(|_| !volume.is_unsized_volume());
            rows.push([
                known.map_or_else(|| id.to_owned(), shown_id),
                agent.label.clone(),
                role_of(volume).to_owned(),
                size.map_or_else(|| "-".to_owned(), |it| megabytes(it.to_f64())),
                disk_root(volume).unwrap_or("root").to_owned(),
                mount
                    .map(|it| it.container_path.clone())
                    .unwrap_or_default(),
                users + sharing,
            ]);
        }
    }
    // The master doesn't list the volumes of agents that are away.
    for volume in of_services
        .iter()
        .filter(|it| !listed.contains(it.id.as_str()))
    {
        let size = volume.megabytes.map(|size| megabytes(size as f64));
        rows.push([
            shown_id(volume),
            format!("{} (missing)", volume.host),
            "-".to_owned(),
            size.unwrap_or_else(|| "-".to_owned()),
            "-".to_owned(),
            volume.path.clone(),
            consumers(volume).unwrap_or_else(|| idle(volume)),
        ]);
    }
    rows.sort();
    let titles = ["ID", "HOST", "ROLE", "SIZE", "DISK", "PATH", "USED BY"];
    let narrowing = Narrowing {
        hide_first: &["DISK", "ROLE", "PATH"],
        cut: &[],
    };
    print_text(&narrowing.table(titles, &rows))
}

/// Returns the text by which commands find a volume: the name for the current copy of a group's, and else the ID.
fn shown_id(volume: &VolumeStatus) -> String {
    if volume.is_current {
        volume.service.clone()
    } else {
        volume.id.to_string()
    }
}

fn idle(volume: &VolumeStatus) -> String {
    format!("- ({}: {})", volume.instance_name(), volume.state)
}

/// Describes the use of a group's volume.
fn consumers(volume: &VolumeStatus) -> Option<String> {
    Some(match volume.consumers.as_deref()? {
        names if names.is_empty() || !volume.is_current => idle(volume),
        names if volume.is_in_use => some_of(names),
        names => format!("{} ({})", some_of(names), volume.state),
    })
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
