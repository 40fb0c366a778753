//! `mesos volumes`.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::io::{self, IsTerminal as _};

use clap::{Args, Subcommand};
use client::cluster::Cluster;
use messages::v1::master::Call;
use messages::v1::master::call::{CreateVolumes, DestroyVolumes, GrowVolume, ShrinkVolume, Type};
use messages::v1::resource::{SharedInfo, disk_info::Persistence};
use messages::v1::{self, value, volume::Mode};
use model::{Resource, Resources, Role, Scalar};
use runtime::units::Bytes;
use scheduler_formats::status::VolumeStatus;
use task_names::shown;
use webui::format::megabytes;

use super::inventory::{Inventory, describe, disk_root, is_on_disk, principal, take};
use super::operator::{ONLY_LISTS_HAVE_JSON, call};
use super::reserve::parse_role;
use crate::agent_name::names;
use crate::find;
use crate::output::hints::quote;
use crate::output::{note, print_json, print_text, some_of};
use crate::scheduler::volumes::ServiceVolumes;
use crate::table::Narrowing;

/// Lists or changes persistent volumes.
#[derive(Debug, Args)]
pub(crate) struct Volumes {
    #[command(subcommand)]
    change: Option<Change>,
    /// Prints JSON: the agents with only their volumes as resources, in the form of the operator API.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Creates a volume from disk space that is reserved for a role.
    Create(Create),
    /// Grows or shrinks a volume that no task uses. Its data stays.
    Resize {
        #[command(flatten)]
        name: VolumeName,
        /// The new size, such as 10GB.
        #[arg(long, value_parser = parse_size)]
        size: Scalar,
    },
    /// Destroys a volume and deletes its data. Unless a service had it, the disk space stays reserved.
    Destroy {
        #[command(flatten)]
        name: VolumeName,
        /// Deletes the data without asking.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
struct Create {
    /// Host name, IP address or ID of the agent.
    host: String,
    /// The role that has reserved the disk space.
    #[arg(value_parser = parse_role)]
    role: Role,
    /// The volume's ID, which is unique for the role on this agent.
    id: String,
    /// The size, such as 10GB. By default all of the role's unused space on the disk.
    #[arg(long, value_parser = parse_size)]
    size: Option<Scalar>,
    /// Name under which tasks see the volume in their sandbox.
    #[arg(long, value_name = "NAME", default_value = "data", value_parser = parse_path)]
    path: String,
    /// Uses the PATH or MOUNT disk with this root, not the root disk.
    #[arg(long, value_name = "ROOT")]
    disk: Option<String>,
    /// Lets several tasks use the volume at the same time.
    #[arg(long)]
    shared: bool,
}

/// The arguments that identify a volume.
#[derive(Debug, Args)]
struct VolumeName {
    /// The volume's whole ID, or the whole name of the instance that has it.
    id: String,
    /// Its agent, if several volumes have this ID.
    #[arg(long)]
    host: Option<String>,
    /// Its role, if several volumes have this ID.
    #[arg(long)]
    role: Option<Role>,
}

/// A volume that no task uses, with its agent.
struct IdleVolume {
    agent: Inventory,
    resource: Resource,
    /// The volume's ID and host, for messages.
    title: String,
}

impl Volumes {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        match &self.change {
            Some(_) if self.json => Err(ONLY_LISTS_HAVE_JSON.into()),
            Some(Change::Create(create)) => create.run(cluster).await,
            Some(Change::Resize { name, size }) => {
                if let Some(volume) = ServiceVolumes::read(cluster).await.named(&name.id) {
                    let service = &volume.service;
                    let advice = format!(
                        "This volume belongs to {service}: set its `size` there, and deploy it."
                    );
                    if volume.id.as_str() != name.id {
                        return Err(advice.into());
                    }
                    note(&advice);
                }
                name.find(cluster).await?.resize(cluster, *size).await
            }
            Some(Change::Destroy { name, yes }) => {
                let of_services = ServiceVolumes::read(cluster).await;
                match of_services.named(&name.id) {
                    Some(volume) => {
                        destroy_by_scheduler(&of_services, volume, &name.id, *yes).await
                    }
                    None => name.find(cluster).await?.destroy(cluster, *yes).await,
                }
            }
            None if self.json => list_as_json(cluster).await,
            None => list(cluster).await,
        }
    }
}

impl Create {
    async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let Self { host, role, id, .. } = self;
        let agent = Inventory::find(cluster, host).await?;
        let free = agent.free(Some(role)).filter(|it| it.name() == "disk");
        let disk = self.disk.as_deref();
        let on_disk = free.iter().filter(|it| is_on_disk(it, disk));
        let size = self.size.or(on_disk.filter_map(Resource::amount).max());
        let wanted = Resource::scalar("disk", size.unwrap_or(Scalar::whole(1)));
        let taken = take(&free, &wanted.into(), disk).map_err(|shortage| {
            format!(
                "Too little disk is reserved for '{role}' and unused on {host}. {shortage}\n\
                 Reserve more with `mesos reserve {} {} disk:{}`.",
                quote(host),
                quote(role.as_str()),
                size.map_or("1024".to_owned(), |it| it.to_string())
            )
        })?;
        let mut volumes = taken.to_proto();
        for volume in &mut volumes {
            volume.shared = self.shared.then_some(SharedInfo {});
            let disk = volume.disk.get_or_insert_default();
            disk.persistence = Some(Persistence {
                id: id.clone(),
                principal: principal()?,
            });
            disk.volume = Some(v1::Volume {
                mode: Mode::Rw.into(),
                container_path: self.path.clone(),
                ..v1::Volume::default()
            });
        }
        let agent_id = agent.id.clone();
        let call = Call {
            create_volumes: Some(CreateVolumes { agent_id, volumes }),
            ..call(Type::CreateVolumes)
        };
        agent.apply(cluster, call).await?;
        let size = megabytes(taken.disk().to_f64());
        print_text(&format!(
            "Created the volume '{id}' on {host}, with {size} for '{role}'.\n"
        ))
    }
}

impl VolumeName {
    /// Finds the volume. Returns an error if a task uses it.
    async fn find(&self, cluster: &Cluster) -> Result<IdleVolume, Box<dyn Error>> {
        let id = self.id.as_str();
        let mut found = Vec::new();
        for agent in cluster.agents().await?.agents {
            if self
                .host
                .as_ref()
                .is_some_and(|host| !names(&agent).contains(host))
            {
                continue;
            }
            for resource in Inventory::of(&agent)?.total {
                let has_role =
                    self.role.is_none() || resource.reservation_role() == self.role.as_ref();
                if resource.persistence_id() == Some(id) && has_role {
                    found.push((Inventory::of(&agent)?, resource));
                }
            }
        }
        if found.len() > 1 {
            let flags = |(agent, it): &(Inventory, _)| {
                format!("--host={} --role={}", agent.host, role_of(it))
            };
            let flags = some_of(&Vec::from_iter(found.iter().map(flags)));
            return Err(format!("Several volumes have the ID '{id}'. Add one of: {flags}").into());
        }
        let Some((agent, resource)) = found.pop() else {
            return Err(format!("Found no volume '{id}'. `mesos volumes` lists them").into());
        };
        let title = format!("the volume '{id}' on {}", agent.host);
        if agent.used.contains_one(&resource) {
            return Err(
                format!("A task uses {title}. End it first: `mesos volumes` names it").into(),
            );
        }
        Ok(IdleVolume {
            agent,
            resource,
            title,
        })
    }
}

impl IdleVolume {
    async fn resize(self, cluster: &Cluster, size: Scalar) -> Result<(), Box<dyn Error>> {
        let Self {
            agent,
            resource,
            title,
        } = self;
        let former = resource.amount().unwrap_or_default();
        let (agent_id, volume) = (Some(agent.id.clone()), resource.to_proto());
        let space = resource.without_volume();
        let call = match size.cmp(&former) {
            Ordering::Equal => return print_text("The volume has this size already.\n"),
            _ if space.is_exclusive() => {
                return Err(format!("Can't resize {title}: it is a whole MOUNT disk").into());
            }
            Ordering::Less => {
                let value = (former - size).to_f64();
                let subtract = value::Scalar { value };
                Call {
                    shrink_volume: Some(ShrinkVolume {
                        agent_id,
                        volume,
                        subtract,
                    }),
                    ..call(Type::ShrinkVolume)
                }
            }
            Ordering::Greater => {
                let addition = space.with_amount(size - former);
                if !agent.free(space.reservation_role()).contains_one(&addition) {
                    return Err(format!(
                        "To grow, {title} needs another {} of the same reservation. See `mesos reserve`",
                        describe(&addition.into())
                    )
                    .into());
                }
                let addition = addition.to_proto();
                Call {
                    grow_volume: Some(GrowVolume {
                        agent_id,
                        volume,
                        addition,
                    }),
                    ..call(Type::GrowVolume)
                }
            }
        };
        agent.apply(cluster, call).await?;
        print_text(&format!(
            "Resized {title} to {}.\n",
            megabytes(size.to_f64())
        ))
    }

    async fn destroy(self, cluster: &Cluster, is_confirmed: bool) -> Result<(), Box<dyn Error>> {
        let (title, role) = (&self.title, role_of(&self.resource));
        if !is_confirmed {
            confirm(
                title,
                "its ID",
                self.resource.persistence_id().unwrap_or_default(),
            )?;
        }
        let destroy_volumes = Some(DestroyVolumes {
            agent_id: self.agent.id.clone(),
            volumes: vec![self.resource.to_proto()],
        });
        let call = Call {
            destroy_volumes,
            ..call(Type::DestroyVolumes)
        };
        self.agent.apply(cluster, call).await?;
        print_text(&format!(
            "Destroyed {title}. Its space stays reserved for '{role}'.\n"
        ))
    }
}

/// Destroys a service's volume. Its scheduler also returns the reservations.
async fn destroy_by_scheduler(
    all: &ServiceVolumes<'_>,
    volume: &VolumeStatus,
    typed: &str,
    is_confirmed: bool,
) -> Result<(), Box<dyn Error>> {
    let is_sibling = |it: &&VolumeStatus| it.instance == volume.instance;
    let paths = Vec::from_iter(all.iter().filter(is_sibling).map(|it| it.path.clone()));
    let (paths, service, host) = (some_of(&paths), &volume.service, &volume.host);
    let title = format!("'{paths}' of {service} on {host}");
    if !is_confirmed {
        let kind = match typed == volume.id.as_str() {
            true => "its ID",
            false => "the instance's name",
        };
        confirm(&title, kind, typed)?;
    }
    all.destroy(volume.id.as_str()).await?;
    print_text(&format!("The scheduler destroys {title}.\n"))
}

/// Asks the user to type `id` again, which is a volume's ID or another `kind` of name.
fn confirm(title: &str, kind: &str, id: &str) -> Result<(), Box<dyn Error>> {
    let warning = format!("This deletes all data of {title} for good.");
    if !io::stdin().is_terminal() {
        return Err(format!("{warning} Add --yes to confirm.").into());
    }
    note(&format!("{warning} Type {kind} to confirm:"));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    match answer.trim() == id {
        true => Ok(()),
        false => Err(format!("That is not {kind}. Nothing was deleted.").into()),
    }
}

fn role_of(volume: &Resource) -> &str {
    volume.reservation_role().map_or("*", Role::as_str)
}

/// Parses the name of a volume in a sandbox. The master accepts more, but agents can't attach that.
fn parse_path(text: &str) -> Result<String, &'static str> {
    match text.contains('/') || matches!(text, "" | "." | ".." | "stdout" | "stderr") {
        true => Err("expected a name such as 'data', without '/', and not 'stdout' or 'stderr'"),
        false => Ok(text.to_owned()),
    }
}

/// Parses a size, and returns it in megabytes.
fn parse_size(text: &str) -> Result<Scalar, String> {
    let of_apache = text.parse::<Bytes>().ok();
    let megabytes = of_apache.map(|it| it.get() as f64 / Bytes::megabytes(1).get() as f64);
    let megabytes = megabytes.or_else(|| scheduler_core::spec::units::megabytes(text));
    let megabytes = megabytes.ok_or("write megabytes, or a size such as 2GB")?;
    if megabytes < 1.0 {
        return Err("expected at least 1MB".to_owned());
    }
    Scalar::from_f64(megabytes).map_err(|error| error.to_string())
}

async fn list(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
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
    let idle = |it: &VolumeStatus| format!("- ({}: {})", it.instance_name(), it.state);
    let mut rows = Vec::new();
    for agent in cluster.agents().await?.agents {
        let agent = Inventory::of(&agent)?;
        for volume in &agent.total {
            let (Some(id), Some(key)) = (volume.persistence_id(), key(&agent.id, volume)) else {
                continue;
            };
            let mount = volume.disk().and_then(|disk| disk.volume.as_ref());
            let sharing = if volume.is_shared() { " (shared)" } else { "" };
            let users = match users.get(&key) {
                Some(users) => some_of(users),
                None if agent.used.contains_one(volume) => {
                    "an executor or a hidden task".to_owned()
                }
                None => of_services.get(id).map_or_else(|| "-".to_owned(), idle),
            };
            rows.push([
                id.to_owned(),
                agent.host.clone(),
                role_of(volume).to_owned(),
                megabytes(volume.amount().unwrap_or_default().to_f64()),
                disk_root(volume).unwrap_or("root").to_owned(),
                mount
                    .map(|it| it.container_path.clone())
                    .unwrap_or_default(),
                users + sharing,
            ]);
        }
    }
    // The master doesn't list the volumes of agents that are away.
    let listed = HashSet::<String>::from_iter(rows.iter().map(|[id, ..]| id.clone()));
    for volume in of_services
        .iter()
        .filter(|it| !listed.contains(it.id.as_str()))
    {
        let size = volume.megabytes.map(|size| megabytes(size as f64));
        rows.push([
            volume.id.to_string(),
            format!("{} (missing)", volume.host),
            "-".to_owned(),
            size.unwrap_or_default(),
            "-".to_owned(),
            volume.path.clone(),
            idle(volume),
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

async fn list_as_json(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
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
