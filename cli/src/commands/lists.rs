//! `mesos ps`, `mesos masters` and `mesos frameworks`.

use std::collections::{HashMap, HashSet};
use std::error::Error;

use crate::ask_agents::inherited;
use crate::find::{self, last_time};
use crate::listed_masters::ListedMaster;
use crate::suggest::did_you_mean;
use crate::table::{Narrowing, table};
use clap::Args;
use client::cluster::{Cluster, ClusterError};
use client::detector::{ListDetector, Standing, Standings};
use daemon::flags::MasterLocator;
use extensions::task_names::TaskName;
use futures_util::future::join_all;
use messages::v1::master::response::GetAgents;
use messages::v1::{Task, TaskState};
use model::Resources;
use model::batch::Progress;
use model::task_state::TaskStateExt as _;
use runtime::{Node, World};
use webui::format::{ago, amount, megabytes};
use zookeeper::election;
use zookeeper::health::Candidate;

use crate::agent_name;
use crate::batches::{self, Batch, precedence};
use crate::commands::backup::SESSION_TIMEOUT;
use crate::commands::{connect, now};
use crate::output::{note, print_json, print_text};
use crate::release;
use crate::scheduler::by_name::is_listed;

/// The option that all lists share.
#[derive(Debug, Args)]
pub(crate) struct Json {
    /// Prints JSON, in the form of the operator API.
    #[arg(long)]
    json: bool,
}

/// Lists tasks, newest first.
#[derive(Debug, Args)]
pub(crate) struct Tasks {
    /// Only tasks of this service, job, instance, group or batch, or with this name.
    pub(super) name: Option<String>,
    /// Includes tasks that have ended.
    #[arg(short, long)]
    all: bool,
    /// Only tasks of this framework: its name or ID.
    #[arg(long)]
    framework: Option<String>,
    /// Only tasks on this agent: its host name, IP address or ID.
    #[arg(long)]
    host: Option<String>,
    /// Only tasks in this state, such as `running` or `failed`. Implies --all.
    #[arg(long)]
    state: Option<String>,
    #[command(flatten)]
    format: Json,
}

impl Tasks {
    fn has_name(&self, task: &Task, batch: Option<&Batch>) -> bool {
        let id = &task.task_id.value;
        match batch {
            // The name of a batch doesn't also mean the command of another.
            Some(batch) if TaskName::of(task).is_none() => {
                batch.framework_id() == task.framework_id.value
            }
            _ => (self.name.as_ref())
                .is_none_or(|text| is_listed(text, id, &task.name, TaskName::of(task))),
        }
    }

    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let (tasks, agents) = (cluster.tasks().await?, cluster.agents().await?);
        let frameworks = cluster.frameworks().await?;
        let missing = match tasks.unreachable_tasks.is_empty() {
            true => Vec::new(),
            false => agent_name::missing(cluster).await?,
        };
        let hosts: HashMap<_, _> = agents
            .agents
            .iter()
            .map(|agent| (agent_name::id_of(agent), agent_name::label(agent)))
            .chain(
                missing
                    .iter()
                    .map(|it| (it.id.as_str(), agent_name::label_of_missing(it))),
            )
            .collect();
        let names: HashMap<_, _> = frameworks
            .frameworks
            .iter()
            .chain(&frameworks.completed_frameworks)
            .map(|framework| &framework.framework_info)
            .filter_map(|info| Some((info.id.as_ref()?.value.as_str(), info.name.as_str())))
            .collect();
        let host = |task: &Task| {
            let id = task.agent_id.value.as_str();
            hosts.get(id).map_or(id, String::as_str).to_owned()
        };
        let framework = |task: &Task| {
            let id = task.framework_id.value.as_str();
            (*names.get(id).unwrap_or(&id)).to_owned()
        };

        if let Some(state) = &self.state {
            let name = format!("TASK_{}", plain_state(state).to_uppercase());
            TaskState::from_str_name(&name).ok_or_else(|| {
                format!("There is no state '{state}'. Some are: running, finished, failed, killed")
            })?;
        }
        if let Some(framework) = &self.framework {
            find::named_framework(&frameworks, framework)?;
        }
        let known = agents.agents.iter().flat_map(agent_name::names);
        let known = known.chain(missing.iter().flat_map(agent_name::names_of_missing));
        let named = known
            .clone()
            .filter(|it| self.host.as_ref().is_some_and(|host| it.contains(host)));
        let named: HashSet<_> = named.map(|it| it.id).collect();
        if let Some(host) = &self.host
            && named.is_empty()
        {
            let suggestion = did_you_mean(
                host,
                known.map(|it| it.hostname).filter(|it| !it.is_empty()),
            );
            note(&format!(
                "No agent has the host name or ID '{host}'.{suggestion}"
            ));
        }
        let target = match &self.name {
            Some(text) => {
                precedence::find(cluster, text, &find::all_tasks(&tasks).collect::<Vec<_>>())
                    .await?
            }
            None => None,
        };
        let batch = match &self.name {
            Some(text) if target.is_none() && batches::has_framework(&frameworks, text) => {
                batches::find(cluster, text).await?
            }
            _ => None,
        };
        if let Some(target) = &target {
            note(&target.headline());
        } else if let Some(batch) = &batch {
            note(&format!("{} {}", batch.name, batch.summary()));
        } else if let Some(text) = &self.name
            && !find::all_tasks(&tasks).any(|it| self.has_name(it, None))
        {
            let suggestion = find::suggest_task(&tasks, text);
            note(&format!("No task belongs to '{text}'.{suggestion}"));
        }
        let includes_ended = self.all || self.state.is_some();
        if let Some(gap) = incompleteness(cluster, &agents, includes_ended).await? {
            note(&gap);
        }
        let ended = match includes_ended {
            true => &tasks.completed_tasks[..],
            false => &[],
        };
        let mut shown: Vec<_> = tasks
            .tasks
            .iter()
            .chain(&tasks.unreachable_tasks)
            .chain(ended)
            .filter(|task| {
                let state = self.state.as_ref();
                let (by_host, agent) = (self.host.as_ref(), task.agent_id.value.as_str());
                let by_framework = self.framework.as_ref();
                target
                    .as_ref()
                    .map_or_else(|| self.has_name(task, batch.as_ref()), |it| it.owns(task))
                    && state.is_none_or(|state| state_word(task) == plain_state(state))
                    && by_host.is_none_or(|wanted| named.contains(agent) || agent == wanted)
                    && by_framework.is_none_or(|wanted| {
                        framework(task) == *wanted || task.framework_id.value.ends_with(wanted)
                    })
            })
            .collect();
        shown.sort_by(|a, b| last_time(b).total_cmp(&last_time(a)));
        if self.format.json {
            return print_json(&shown);
        }
        let now = now();
        let rows: Vec<_> = shown
            .into_iter()
            .map(|task| {
                let resources = Resources::from_proto_lossy(&task.resources);
                [
                    extensions::task_names::shown(task).into_owned(),
                    state_and_health(task),
                    // A task has no status before it starts, such as while its image is pulled.
                    match task.statuses.is_empty() {
                        true => "-".to_owned(),
                        false => ago(now - last_time(task)),
                    },
                    framework(task),
                    host(task),
                    amount(resources.scalar("cpus").to_f64()),
                    megabytes(resources.scalar("mem").to_f64()),
                    task.task_id.value.clone(),
                ]
            })
            .collect();
        let titles = [
            "NAME",
            "STATE",
            "FOR",
            "FRAMEWORK",
            "HOST",
            "CPUS",
            "MEMORY",
            "ID",
        ];
        let narrowing = Narrowing {
            hide_first: &["ID", "FRAMEWORK"],
            cut: &[],
        };
        print_text(&narrowing.table(titles, &rows))?;
        // Commands that wait have no tasks, so the table alone would hide most of a batch.
        let connected = frameworks.frameworks.iter().filter(|it| it.connected);
        for info in connected.map(|it| &it.framework_info) {
            if let Some(progress) =
                Progress::of(info).filter(|it| it.total() > 1 && self.name.is_none())
            {
                note(&format!("The batch {} has {progress}.", info.name));
            }
        }
        Ok(())
    }
}

/// Returns a note if the master's list of tasks is incomplete because of a failover.
async fn incompleteness(
    cluster: &Cluster,
    agents: &GetAgents,
    includes_ended: bool,
) -> Result<Option<String>, ClusterError> {
    let awaited = agents.recovered_agents.len();
    if awaited > 0 {
        return Ok(Some(format!(
            "This list is incomplete: {awaited} of {} agents have not returned since the master's failover.",
            awaited + agents.agents.len()
        )));
    }
    let lacks_ended = includes_ended && !inherited(cluster, &agents.agents).await?.is_empty();
    Ok(lacks_ended.then(|| {
        "This list may lack tasks that ended under an earlier master. `mesos logs` and `mesos inspect` find them."
            .to_owned()
    }))
}

/// Returns the word for a state that is given as `running` or `TASK_RUNNING`.
fn plain_state(state: &str) -> String {
    let state = state.to_lowercase();
    state.strip_prefix("task_").unwrap_or(&state).to_owned()
}

fn state_and_health(task: &Task) -> String {
    let mut health = task.statuses.iter().rev().map(|status| status.healthy);
    let state = state_word(task);
    match health.next().flatten() {
        Some(false) if !task.state().is_terminal() => format!("{state}, unhealthy"),
        _ => state,
    }
}

/// Returns a task's state as a word, such as `running`.
pub(crate) fn state_word(task: &Task) -> String {
    let name = task.state().name();
    name.strip_prefix("TASK_").unwrap_or(name).to_lowercase()
}

/// Lists the masters that `locator` finds in ZooKeeper.
pub(crate) async fn masters(locator: &str, format: &Json) -> Result<(), Box<dyn Error>> {
    let cluster = connect(locator)?;
    if let Some(standings) = cluster.standings().await {
        return listed_masters(&cluster, standings, format).await;
    }
    let locator = MasterLocator::read(locator)?;
    if let MasterLocator::Fixed(only) = &locator
        && cluster.is_from_init()
    {
        let detector = ListDetector::new(vec![only.clone()], cluster.authorization.clone());
        let standings = detector.ask_all(&Node::offline(World::Real)).await;
        return listed_masters(&cluster, standings, format).await;
    }
    let MasterLocator::ZooKeeper(url) = locator else {
        return Err(
            "One master doesn't stand for all: give --master a comma-separated list of them, or \
                    zk://host:port/path"
                .into(),
        );
    };
    let zookeeper = zookeeper::open(&url, SESSION_TIMEOUT);
    let mut masters = election::registered(&*zookeeper).await?;
    // ZooKeeper has the version for frameworks, which is the same in all releases.
    let requests = masters.iter_mut().map(async |master| {
        let address = Candidate::from(&*master).address;
        master.version = release::ask(cluster.client(), &address).await;
    });
    join_all(requests).await;
    if format.json {
        return print_json(&masters);
    }
    let rows: Vec<_> = masters
        .iter()
        .enumerate()
        .map(|(number, master)| {
            [
                format!("{}:{}", master.hostname(), master.port),
                if number == 0 { "leads" } else { "waits" }.to_owned(),
                master.version().to_owned(),
                master.id.clone(),
            ]
        })
        .collect();
    print_text(&table(["ADDRESS", "STATE", "VERSION", "ID"], &rows))
}

/// Prints the masters of a list. The table also has those that don't respond.
async fn listed_masters(
    cluster: &Cluster,
    standings: Standings,
    format: &Json,
) -> Result<(), Box<dyn Error>> {
    if standings.leader().is_none() && standings.refuser().is_some() {
        return Err(ClusterError::Unauthenticated.into());
    }
    if standings.are_all_down() {
        return Err(ClusterError::NoneLeads(standings).into());
    }
    let masters = ListedMaster::describe_all(cluster, standings).await;
    if format.json {
        let running = masters.iter().filter(|it| it.fault().is_none());
        return print_json(&Vec::from_iter(running.map(|it| &it.info)));
    }
    let rows = Vec::from_iter(masters.iter().map(|master| {
        let state = match master.standing {
            Standing::Leads { .. } => "leads",
            Standing::Waits { .. } => "waits",
            Standing::Refuses => "refuses",
            Standing::Unknown(_) => "missing",
        };
        let (version, id) = (master.info.version(), master.info.id.as_str());
        [master.address.as_str(), state, version, id].map(str::to_owned)
    }));
    print_text(&table(["ADDRESS", "STATE", "VERSION", "ID"], &rows))?;
    for master in &masters {
        if let Some(fault) = master.fault() {
            note(&format!("{}: {fault}", master.address));
        }
    }
    Ok(())
}

fn id_of(id: Option<&String>) -> String {
    id.cloned().unwrap_or_default()
}

/// Lists frameworks.
#[derive(Debug, Args)]
pub(crate) struct Frameworks {
    /// Includes frameworks that have ended.
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    format: Json,
}

impl Frameworks {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let all = cluster.frameworks().await?;
        let ended = match self.all {
            true => &all.completed_frameworks[..],
            false => &[],
        };
        let shown: Vec<_> = all.frameworks.iter().chain(ended).collect();
        if self.format.json {
            return print_json(&shown);
        }
        let now = now();
        let rows: Vec<_> = shown
            .into_iter()
            .map(|framework| {
                let used = Resources::from_proto_lossy(&framework.allocated_resources);
                let info = &framework.framework_info;
                let ended = framework.unregistered_time.as_ref();
                let since = ended.or(framework.registered_time.as_ref());
                let state = match (ended, framework.active, framework.connected) {
                    (Some(_), ..) => "ended",
                    (_, true, _) => "active",
                    (_, _, true) => "inactive",
                    _ => "disconnected",
                };
                [
                    info.name.clone(),
                    state.to_owned(),
                    ago(now - since.map_or(0, |it| it.nanoseconds) as f64 / 1e9),
                    info.user.clone(),
                    amount(used.scalar("cpus").to_f64()),
                    megabytes(used.scalar("mem").to_f64()),
                    framework.offers.len().to_string(),
                    id_of(info.id.as_ref().map(|id| &id.value)),
                ]
            })
            .collect();
        let titles = [
            "NAME", "STATE", "FOR", "USER", "CPUS", "MEMORY", "OFFERS", "ID",
        ];
        print_text(&table(titles, &rows))
    }
}
