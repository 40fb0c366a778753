//! `mesos state`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use ::scheduler::server::store::{Export, Keys};
use clap::Subcommand;
use client::cluster::Cluster;
use extensions::task_names::TaskName;
use http::Method;
use journal::Contents as _;
use messages::v1::Task;
use model::{AgentId, FrameworkId, Resources, TaskId};
use scheduler_core::Name;
use scheduler_core::request::{AdoptedTask, Adoption};
use scheduler_core::state::{Restored, State, UnknownVolume};
use tokio::time::timeout;
use webui::is_scheduler;

use super::state_file;
use super::state_uploads::StateUploads;
use crate::batches;
use crate::commands::backup;
use crate::find::is_active;
use crate::output::status::headline;
use crate::output::{Format, hints, note, print_hint, print_pretty, print_text};
use crate::scheduler::{Scheduler, Selection, Workloads as _};

/// Maximum time for which a restore waits for the master. It also works without one.
const MASTER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Summarizes a state.
    Show(backup::Show),
    /// Writes a state as JSON, and its uploads beside it, also while its scheduler runs.
    #[group(skip)]
    Export {
        #[command(flatten)]
        export: backup::Export,
        #[command(flatten)]
        uploads: StateUploads,
    },
    /// Writes a state back after it was lost, or moves that of a single scheduler to ZooKeeper.
    Restore {
        #[command(flatten)]
        restore: backup::Restore,
        #[command(flatten)]
        uploads: StateUploads,
        /// The scheduler's key. The secrets are checked against it, and encrypted if they are not.
        #[arg(long = "secrets-key", alias = "secrets_key", value_name = "FILE")]
        key: Option<PathBuf>,
        /// The key of the export, if it has another one.
        #[arg(
            long = "previous-secrets-key",
            alias = "previous_secrets_key",
            value_name = "FILE"
        )]
        previous_key: Option<PathBuf>,
        /// Leaves out the secrets that neither key decrypts, and lists them.
        #[arg(long, alias = "drop_lost_secrets")]
        drop_lost_secrets: bool,
    },
    /// Prints a service file with the work of the former programs `mesos services` and `mesos jobs`.
    Convert {
        /// Their --state.
        file: PathBuf,
    },
    /// Lists the tasks and volumes that a restored state doesn't know.
    Unknown(Format),
    /// Makes a service's unknown tasks its instances, without a restart.
    Adopt {
        /// The service, or a group. Its definition should be the one that the tasks run.
        name: Name,
        /// Gives it an instance on this unknown volume instead. Repeat it for each of its paths. Tasks on another
        /// copy of the volume are stopped.
        #[arg(long = "volume", value_name = "ID")]
        volumes: Vec<String>,
    },
}

impl Command {
    pub(super) async fn run(&self, scheduler: &Scheduler<'_>) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Show(command) => show(command, &command.source.read().await?),
            Self::Export {
                export: command,
                uploads,
            } => {
                let export: Export = command.source.read().await?;
                let state = export.state()?;
                if export.plain_secrets() > 0 {
                    note(
                        "The export has secrets that are not encrypted, since the scheduler has no --secrets_key.",
                    );
                }
                command.write(&export)?;
                Ok(uploads.export(command, &state)?)
            }
            Self::Restore {
                restore: command,
                uploads,
                key,
                previous_key,
                drop_lost_secrets,
            } => {
                let keys = Keys::read(key.as_deref(), previous_key.as_deref())?;
                let mut export: Export = command.read()?;
                let lost = match drop_lost_secrets {
                    true => export.drop_lost_secrets(&keys)?,
                    false => Vec::new(),
                };
                restore(command, uploads, export, &keys, scheduler.cluster).await?;
                print_lost_secrets(&lost)
            }
            Self::Convert { file } => print_text(&state_file::convert(file)?),
            Self::Unknown(Format { json: true }) => {
                print_pretty(&scheduler.get::<serde_json::Value>("unknown").await?)
            }
            Self::Unknown(_) => {
                print_unknown(&scheduler.get("unknown").await?, scheduler.cluster).await?;
                print_unknown_batches(scheduler.cluster).await
            }
            Self::Adopt { name, volumes } => adopt(name, volumes, scheduler).await,
        }
    }
}

fn show(command: &backup::Show, export: &Export) -> Result<(), Box<dyn Error>> {
    let (state, stamp) = (export.state()?, export.stamp());
    let tasks = state.workloads.values().flat_map(|it| it.tasks());
    let secrets = format!(
        "{} ({} not encrypted)",
        state.secrets.len(),
        export.plain_secrets()
    );
    let framework = state
        .framework_id
        .as_ref()
        .map_or("none", FrameworkId::as_str);
    let rows = [
        ("Framework", framework.to_owned()),
        ("Epoch", stamp.epoch.to_string()),
        ("Services", state.services().count().to_string()),
        ("Jobs", state.jobs().count().to_string()),
        ("Instances", tasks.count().to_string()),
        ("Volumes", state.known_volumes().len().to_string()),
        ("Secrets", secrets),
    ];
    command.print(&rows, export.size(), stamp.saved)
}

async fn restore(
    command: &backup::Restore,
    uploads: &StateUploads,
    export: Export,
    keys: &Keys,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error>> {
    let (export, state) = export.for_restore(keys)?;
    if command.zk.is_some() && export.plain_secrets() > 0 {
        return Err(
            "All clients of ZooKeeper could read the secrets in this state. Add the \
                    --secrets-key of the schedulers to encrypt them"
                .into(),
        );
    }
    let comparison = timeout(MASTER_TIMEOUT, compare(&state, cluster)).await;
    let comparison = comparison.ok().and_then(Result::ok);
    if let Some((_, Some(objection))) = comparison.as_ref().filter(|_| !command.force) {
        return Err(objection.as_str().into());
    }
    let revived = export.revived_batches();
    command.write(export).await?;
    uploads.restore(command, &state);
    revived.iter().for_each(|text| note(text));
    match comparison {
        Some((unknown, _)) => print_unknown(&unknown, cluster).await,
        None => print_hint(
            "The master can't be asked for tasks and volumes that are newer than the export. The scheduler \
             leaves them alone, and `mesos state unknown` lists them once it runs.\n",
        ),
    }
}

/// The tasks and volumes that a state doesn't know, and the hosts of the agents that may have more.
#[derive(serde::Deserialize)]
struct Unknown {
    #[serde(flatten)]
    found: Restored,
    absent: Option<BTreeMap<AgentId, String>>,
}

/// Returns the tasks and volumes that a state doesn't know, and any reason not to restore it.
async fn compare(
    state: &State,
    cluster: &Cluster,
) -> Result<(Unknown, Option<String>), Box<dyn Error>> {
    let frameworks = cluster.frameworks().await?.frameworks;
    let id = state.framework_id.as_ref().map(FrameworkId::to_proto);
    let own = frameworks
        .iter()
        .find(|it| id.is_some() && it.framework_info.id == id);
    let mut others = frameworks.iter().map(|it| &it.framework_info);
    let objection = match (own, others.find(|it| is_scheduler(it))) {
        (Some(own), _) => own.connected.then(|| {
            let url = own.framework_info.webui_url();
            format!("The scheduler of this state leads at {url}. Stop it first. If it is dead, add --force")
        }),
        (None, other) => other.map(|other| {
            format!(
                "This is the state of a framework that the master doesn't have, and the master has the \
                 scheduler '{}'. Check the export and --master, or add --force",
                other.name
            )
        }),
    };

    let mut unknown = Restored::default();
    let instances = state.workloads.values().flat_map(|it| it.tasks());
    let known = BTreeSet::from_iter(instances.flat_map(|it| it.task_ids()));
    let own_tasks = active_tasks(cluster).await?.into_iter();
    for task in own_tasks.filter(|it| Some(&it.framework_id) == id.as_ref()) {
        unknown
            .tasks
            .insert(task.task_id.into(), task.agent_id.into());
    }
    unknown.tasks.retain(|id, _| !known.contains(id));

    let (role, known) = (
        own.map(|it| it.framework_info.role()),
        state.known_volumes(),
    );
    let listed = cluster.agents().await?;
    let inactive = listed.agents.iter().filter(|it| !it.active);
    let absent = inactive
        .map(|it| &it.agent_info)
        .chain(&listed.recovered_agents);
    let absent = absent.filter_map(|it| Some((it.id.as_ref()?.into(), it.hostname.clone())));
    let absent = Some(absent.collect());
    for agent in listed.agents {
        let (info, resources) = (
            &agent.agent_info,
            Resources::from_proto_lossy(&agent.total_resources),
        );
        let agent = info.id.as_ref().map(AgentId::from).unwrap_or_default();
        let own = resources
            .iter()
            .filter(|it| it.reservation_role().map(|it| it.as_str()) == role);
        let volumes = own.filter_map(|it| UnknownVolume::of(it, &agent, &info.hostname));
        unknown
            .volumes
            .extend(volumes.filter(|(id, _)| !known.contains(id)));
    }
    Ok((
        Unknown {
            found: unknown,
            absent,
        },
        objection,
    ))
}

async fn active_tasks(cluster: &Cluster) -> Result<Vec<Task>, Box<dyn Error>> {
    let all = cluster.tasks().await?;
    let active = all.tasks.into_iter().filter(is_active);
    Ok(active.chain(all.unreachable_tasks).collect())
}

fn print_lost_secrets(names: &[String]) -> Result<(), Box<dyn Error>> {
    if names.is_empty() {
        return Ok(());
    }
    print_hint(&format!(
        "These secrets were left out. Tasks that need them can't start until `mesos secrets set NAME`:\n  {}\n",
        names.join("\n  ")
    ))
}

async fn print_unknown(all: &Unknown, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let (unknown, absent) = (&all.found, all.absent.iter().flat_map(BTreeMap::values));
    let absent = Vec::from_iter(absent.map(String::as_str)).join(", ");
    if !absent.is_empty() {
        print_text(&format!(
            "These agents are away, and may have tasks and volumes that the state doesn't know: {absent}\n"
        ))?;
    }
    if unknown.tasks.is_empty() && unknown.volumes.is_empty() {
        return print_text(match absent.is_empty() {
            true => "The state knows all tasks and volumes of services and jobs.\n",
            false => "It knows those of the other agents.\n",
        });
    }
    let mut text = "The state doesn't know these. The scheduler leaves them alone:\n".to_owned();
    // Without the master, the IDs must do.
    let tasks = active_tasks(cluster).await.unwrap_or_default();
    let named = |it: &Task| Some((TaskId::from(&it.task_id), TaskName::of(it)?));
    let names = BTreeMap::from_iter(tasks.iter().filter_map(named));
    for id in unknown.tasks.keys() {
        match names.get(id) {
            Some(name) => writeln!(text, "  task {name}")?,
            None => writeln!(text, "  task {id}")?,
        }
    }
    for (id, copy) in &unknown.volumes {
        let UnknownVolume {
            host, path, volume, ..
        } = copy;
        let owner = volume
            .as_ref()
            .map(|it| format!(" of {it}"))
            .unwrap_or_default();
        let remark = if copy.is_unfinished {
            ", an unfinished copy that nothing will use"
        } else {
            ""
        };
        writeln!(text, "  volume {id} ('{path}'{owner} on {host}){remark}")?;
    }
    text.push_str(
        "To keep them, deploy the service's latest definition with `mesos deploy --no-wait FILE`. The scheduler \
         then adopts what leaves no doubt. For the rest:\n  \
         mesos state adopt NAME              adopts its tasks with their volumes\n  \
         mesos state adopt NAME --volume=ID  adopts a volume that no task uses\n\
         To end a task:\n  \
         mesos kill TASK\n",
    );
    if !unknown.volumes.is_empty() {
        text.push_str(
            "An unknown volume may have the newest data. `mesos volumes` shows its size and last use.\n",
        );
    }
    print_hint(&text.replace("\n  mesos ", &format!("\n  {} ", hints::program())))
}

async fn print_unknown_batches(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    // Without the master, the scheduler's own list must do.
    let batches = batches::unknown::list(cluster).await.unwrap_or_default();
    if batches.is_empty() {
        return Ok(());
    }
    let mut text = "No scheduler has these batches, and their commands still run:\n".to_owned();
    for (id, tasks) in &batches {
        let example = tasks.first().map_or("", |task| &task.name);
        writeln!(
            text,
            "  batch {id} ({} running, such as {example})",
            tasks.len()
        )?;
    }
    text.push_str("End such a batch with `mesos kill ID` before you submit it again.\n");
    print_hint(&text)
}

async fn adopt(
    name: &Name,
    volumes: &[String],
    scheduler: &Scheduler<'_>,
) -> Result<(), Box<dyn Error>> {
    if let Selection::Group(members) = scheduler.select(name).await? {
        if !volumes.is_empty() {
            return Err(format!(
                "{name} is a group. With --volume, name the service or job that is to use it."
            )
            .into());
        }
        let unknown: Restored = scheduler.get("unknown").await?;
        let services = members
            .iter()
            .filter(|it| !it.is_job)
            .filter_map(|it| it.name.parse::<Name>().ok());
        let services: Vec<_> = services
            .filter(|it| unknown.tasks_of(it).next().is_some())
            .collect();
        for service in &services {
            adopt_for(service, &[], scheduler).await?;
        }
        if services.is_empty() {
            note(&format!("No service of {name} has an unknown task."));
        }
        return Ok(());
    }
    adopt_for(name, volumes, scheduler).await
}

async fn adopt_for(
    name: &Name,
    volumes: &[String],
    scheduler: &Scheduler<'_>,
) -> Result<(), Box<dyn Error>> {
    let adoption = if volumes.is_empty() {
        let unknown: Restored = scheduler.get("unknown").await?;
        let own = BTreeSet::from_iter(unknown.tasks_of(name).map(|(id, _)| id));
        if own.is_empty() {
            note(&format!("{name} has no unknown task."));
        }
        let tasks = active_tasks(scheduler.cluster).await?;
        Adoption::Tasks(
            tasks
                .iter()
                .map(AdoptedTask::of)
                .filter(|it| own.contains(&it.id))
                .collect(),
        )
    } else {
        Adoption::Volumes(volumes.iter().map(|id| id.as_str().into()).collect())
    };
    let (path, body) = (format!("adopt/{name}"), serde_json::to_vec(&adoption)?);
    let () = scheduler.call(Method::POST, &path, body.into()).await?;
    print_text(&headline(&scheduler.status(name).await?))
}
