//! The commands for the machines, keys and defaults of a cluster from `mesos init`.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use client::cluster::Cluster;
use daemon::store::replace_file;
use messages::v1::AgentId;
use messages::v1::master::Call;
use messages::v1::master::call::{MarkAgentGone, Type};
use model::agent_name::address_in_id;
use serde_json::json;
use setup::api::{operate, selected};
use setup::defaults;
use setup::protocol::{Listing, Request};

use super::operator::{call, send};
use crate::agent_name::{id_of, missing};
use crate::batches::hosted::uncollected_on;
use crate::output::{Format, ask_user, note, print_hint, print_pretty, print_text};
use crate::roster::{Views, await_applied, describe};
use crate::scheduler::volumes::ServiceVolumes;
use crate::table::table;

/// Lists or removes machines.
#[derive(Debug, Args)]
pub(crate) struct Machines {
    #[command(subcommand)]
    command: Option<MachinesCommand>,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum MachinesCommand {
    /// Removes an agent's machine, which may be dead. Its certificate is refused from then on.
    Remove {
        /// The machine's address or name.
        machine: String,
        /// Also removes a machine that has persistent volumes or runs tasks, and kills those.
        #[arg(long)]
        force: bool,
    },
}

impl Machines {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if let Some(MachinesCommand::Remove { machine, force }) = &self.command {
            return remove_machine(address_of(machine).await?, *force, cluster).await;
        }
        let first: Listing = operate(Request::List).await?;
        let views = if first.is_from_minority {
            Some(Views::ask().await)
        } else {
            None
        };
        let listing = views.as_ref().and_then(Views::best).unwrap_or(&first);
        if listing.is_from_minority {
            note(
                "The server that answers doesn't reach most others, so healthy machines may seem silent. See `mesos doctor`.",
            );
        }
        if self.format.json {
            return print_pretty(&listing.machines);
        }
        let rows = listing.machines.iter().map(|it| {
            let joined = it.joined.map_or_else(|| "not yet".to_owned(), setup::date);
            let name = it.name.clone().unwrap_or_else(|| "-".to_owned());
            [
                it.address.to_string(),
                it.role.name().to_owned(),
                joined,
                name,
                describe(&it.state),
            ]
        });
        print_text(&table(
            ["ADDRESS", "ROLE", "JOINED", "NAME", "ROSTER"],
            &Vec::from_iter(rows),
        ))
    }
}

/// Returns the address of the only machine with this name. An address needs no request.
async fn address_of(machine: &str) -> Result<Ipv4Addr, Box<dyn Error>> {
    if let Ok(address) = machine.parse() {
        return Ok(address);
    }
    let all = operate::<Listing>(Request::List).await?.machines;
    let named = all.iter().filter(|it| it.name.as_deref() == Some(machine));
    let problem = match Vec::from_iter(named)[..] {
        [only] => return Ok(only.address),
        [] => "No machine has",
        _ => "Several machines have",
    };
    Err(format!("{problem} the name '{machine}'. Give an address from `mesos machines`.").into())
}

async fn remove_machine(
    address: Ipv4Addr,
    force: bool,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error>> {
    selected()?;
    let is_there = |id: &str| address_in_id(id) == Some(IpAddr::V4(address));
    let agents = match cluster.agents().await {
        Ok(all) => all.agents,
        // A stolen machine must be locked out even while no master leads.
        Err(error) if force => {
            operate::<()>(Request::RemoveMachine(address)).await?;
            return Err(format!("{address} is locked out, but its tasks don't count as ended yet. Repeat this later.\n{error}").into());
        }
        Err(error) => return Err(error.into()),
    };
    let agents = Vec::from_iter(agents.iter().filter(|it| is_there(id_of(it))));
    let is_server = selected()?.servers.contains(&address);
    if !force
        && !is_server
        && agents
            .iter()
            .any(|it| it.active && !it.allocated_resources.is_empty())
    {
        return Err(format!("{address} runs tasks. Move them with `mesos drain {address}`. If the machine is dead, or to kill them, add --force.").into());
    }
    let mut ids = Vec::from_iter(agents.iter().map(|it| id_of(it).to_owned()));
    ids.extend(
        missing(cluster)
            .await?
            .iter()
            .map(|it| it.id.to_string())
            .filter(|it| is_there(it)),
    );
    ids.sort();
    ids.dedup();
    let volumes = ServiceVolumes::read(cluster).await;
    let foreign = volumes.foreign_loss(agents.iter().copied());
    let loss: Vec<_> = volumes.loss_of(&ids).into_iter().chain(foreign).collect();
    if !loss.is_empty() && !is_server {
        ask_user(&loss.join(" "), force, "--force")?;
    }
    let loss = loss.into_iter().chain(uncollected_on(cluster, &ids).await);
    operate::<()>(Request::RemoveMachine(address)).await?;
    for value in ids {
        let mark_agent_gone = Some(MarkAgentGone {
            agent_id: AgentId { value },
        });
        send(
            cluster,
            Call {
                mark_agent_gone,
                ..call(Type::MarkAgentGone)
            },
        )
        .await?;
    }
    print_hint(&format!(
        "Removed {address}. To return, it needs `mesos join` with a new token, or with that of a scaling group. {}\n{}",
        await_applied().await,
        loss.map(|it| it + "\n").collect::<String>()
    ))
}

/// Shows or exports the cluster's authority.
#[derive(Debug, Subcommand)]
pub(crate) enum Authority {
    /// Prints its certificate, for a browser, curl or Prometheus.
    Show,
    /// Writes its keys, machines and logins to a file, for a backup. Runs on a server.
    Export {
        /// The file to write.
        #[arg(short, long)]
        output: PathBuf,
    },
    /// Adds a name to the servers' certificates, so that browsers accept them under it.
    AddName {
        /// A host name or a public address.
        #[arg(value_parser = setup::parse_name)]
        name: String,
    },
    /// Takes such a name out.
    RemoveName {
        /// The name.
        name: String,
    },
}

impl Authority {
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Show => print_text(&selected()?.authority),
            Self::Export { output } => export(&output),
            Self::AddName { name } => set_name(name, true).await,
            Self::RemoveName { name } => set_name(name, false).await,
        }
    }
}

fn export(output: &Path) -> Result<(), Box<dyn Error>> {
    let text = serde_json::to_vec_pretty(&setup::store::load_cluster()?)?;
    replace_file(output, &text)
        .map_err(|error| format!("can't write {}: {error}", output.display()))?;
    note("Whoever has this file can do everything in the cluster, and decrypt its secrets.");
    Ok(())
}

async fn set_name(name: String, is_certified: bool) -> Result<(), Box<dyn Error>> {
    let mut names: Vec<String> = operate(Request::SetName { name, is_certified }).await?;
    names.push("their own addresses".to_owned());
    print_text(&format!(
        "The servers' certificates are for: {}. {}\n",
        names.join(", "),
        await_applied().await
    ))
}

/// Lists or adopts the settings that new clusters have.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos defaults --adopt=preemption")]
pub(crate) struct Defaults {
    /// Gives this setting to all machines, for good. The daemons that read it restart, and tasks go on.
    #[arg(long, value_name = "NAME")]
    adopt: Option<String>,
    #[command(flatten)]
    format: Format,
}

impl Defaults {
    pub(crate) async fn run(self) -> Result<(), Box<dyn Error>> {
        if let Some(name) = self.adopt {
            operate::<()>(Request::Adopt(name)).await?;
            return print_hint(&format!("{}\n", await_applied().await));
        }
        let listing: Listing = operate(Request::List).await?;
        if self.format.json {
            let entries = defaults::ALL.map(|it| {
                json!({"name": it.name, "effect": it.effect, "is_adopted": listing.defaults.contains(it.name)})
            });
            return print_pretty(&entries);
        }
        let lines = defaults::ALL.map(|it| {
            let state = if listing.defaults.contains(it.name) {
                "adopted"
            } else {
                "not adopted"
            };
            format!("{}: {state}\n  {}\n", it.name, it.effect)
        });
        print_text(&lines.concat())
    }
}
