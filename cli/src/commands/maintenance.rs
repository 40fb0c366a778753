//! `mesos maintenance`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use clap::{Args, Subcommand};
use client::cluster::Cluster;
use messages::v1::allocator::inverse_offer_status::Status;
use messages::v1::maintenance::{ClusterStatus, Schedule, Window};
use messages::v1::master::Call;
use messages::v1::master::call::{
    StartMaintenance, StopMaintenance, Type, UpdateMaintenanceSchedule,
};
use messages::v1::master::response::get_agents::Agent;
use messages::v1::{DurationInfo, MachineId, TimeInfo, Unavailability};
use model::agent_name::AgentNames;
use scheduler_core::spec::units::parse_duration;
use webui::format::{ago, utc};

use super::now;
use super::operator::{ONLY_LISTS_HAVE_JSON, call, send};
use crate::agent_name::{self, id_of, ip_of, names, no_agent};
use crate::output::{print_json, print_text, some_of};
use crate::scheduler::evacuate::Evacuate;
use crate::table::table;

const NANOS_PER_SECOND: f64 = 1e9;

/// Lists or changes the schedule of maintenance.
#[derive(Debug, Args)]
pub(crate) struct Maintenance {
    #[command(subcommand)]
    change: Option<Change>,
    /// Prints the schedule as JSON, in the form of the operator API.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Announces maintenance of machines to frameworks. Replaces their former windows.
    Schedule(Plan),
    /// Removes machines from the schedule.
    Cancel(Hosts),
    /// Moves services off scheduled machines, then shuts their agents down. They can't register again.
    Down {
        #[command(flatten)]
        hosts: Hosts,
        #[command(flatten)]
        evacuate: Evacuate,
    },
    /// Lets the agents of machines that are down register again, and ends their maintenance.
    Up(Hosts),
}

#[derive(Debug, Args)]
struct Hosts {
    /// Host names or IP addresses of the machines.
    #[arg(required = true)]
    hosts: Vec<String>,
}

#[derive(Debug, Args)]
struct Plan {
    #[command(flatten)]
    hosts: Hosts,
    /// Time until the start, such as 2days. By default it starts now.
    #[arg(long = "in", value_name = "DURATION", value_parser = parse_duration)]
    delay: Option<Duration>,
    /// The start in seconds since 1970, as printed by: date -d 'sunday 22:00' +%s
    #[arg(long, value_name = "SECONDS", conflicts_with = "delay")]
    at: Option<u32>,
    /// Length of the maintenance, such as 2hrs. By default it has no end.
    #[arg(long, value_parser = parse_duration)]
    duration: Option<Duration>,
}

impl Maintenance {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let response = send(cluster, call(Type::GetMaintenanceSchedule)).await?;
        let schedule = response
            .get_maintenance_schedule
            .unwrap_or_default()
            .schedule;
        let (call, hosts, result) = match &self.change {
            Some(_) if self.json => return Err(ONLY_LISTS_HAVE_JSON.into()),
            None if self.json => return print_json(&schedule),
            None => return list(cluster, &schedule).await,
            Some(Change::Schedule(plan)) => return plan.run(cluster, schedule).await,
            Some(Change::Cancel(hosts)) => {
                let machines = hosts.scheduled(&schedule, &cluster.agents().await?.agents)?;
                let call = update(without(schedule, &machines));
                (call, hosts, "Cancelled the maintenance of")
            }
            Some(Change::Down { hosts, evacuate }) => {
                let mut agents = cluster.agents().await?.agents;
                let machines = hosts.scheduled(&schedule, &agents)?;
                agents.retain(|agent| machines.iter().any(|it| is_same(it, &machine_of(agent))));
                let ids = agents.iter().map(|it| id_of(it).to_owned()).collect();
                evacuate.run(cluster, ids, false).await?;
                let call = Call {
                    start_maintenance: Some(StartMaintenance { machines }),
                    ..call(Type::StartMaintenance)
                };
                (call, hosts, "Started the maintenance of")
            }
            Some(Change::Up(hosts)) => {
                let machines = hosts.scheduled(&schedule, &[])?;
                let call = Call {
                    stop_maintenance: Some(StopMaintenance { machines }),
                    ..call(Type::StopMaintenance)
                };
                (call, hosts, "Ended the maintenance of")
            }
        };
        send(cluster, call).await?;
        print_text(&format!("{result} {}.\n", some_of(&hosts.hosts)))
    }
}

impl Hosts {
    /// Returns the machines with these names among `known`, or else the first unknown name. A name of
    /// a single agent counts as that of its machine.
    fn select(&self, known: &[MachineId], agents: &[Agent]) -> Result<Vec<MachineId>, &str> {
        let mut selected = BTreeSet::new();
        for host in &self.hosts {
            // Agents on different machines can share the last part of their IDs.
            let of_agent = agent_name::select(agents, host)
                .ok()
                .flatten()
                .map(machine_of);
            let has_name = |machine: &&MachineId| {
                let own = AgentNames {
                    id: "",
                    hostname: machine.hostname(),
                    ip: machine.ip().parse().ok(),
                };
                own.contains(host) || of_agent.as_ref().is_some_and(|it| is_same(it, machine))
            };
            let mut found = known.iter().filter(has_name).peekable();
            found.peek().ok_or(host.as_str())?;
            selected.extend(found.map(|it| (it.hostname.clone(), it.ip.clone())));
        }
        let machine = |(hostname, ip)| MachineId { hostname, ip };
        Ok(selected.into_iter().map(machine).collect())
    }

    /// Finds the machines in the schedule. Those that are down have no agent.
    fn scheduled(&self, schedule: &Schedule, agents: &[Agent]) -> Result<Vec<MachineId>, String> {
        let machines = schedule.windows.iter().flat_map(|it| &it.machine_ids);
        self.select(&Vec::from_iter(machines.cloned()), agents)
            .map_err(|host| {
                format!(
                    "'{host}' is not in the schedule. `mesos maintenance schedule` adds a machine"
                )
            })
    }
}

impl Plan {
    async fn run(&self, cluster: &Cluster, schedule: Schedule) -> Result<(), Box<dyn Error>> {
        let agents = cluster.agents().await?.agents;
        let hosts = &self.hosts.hosts;
        let chosen = agents.iter().filter(|it| {
            hosts
                .iter()
                .any(|host| names(it).iter().any(|it| it.contains(host)))
        });
        let known = chosen.map(machine_of);
        let machine_ids = self
            .hosts
            .select(&Vec::from_iter(known), &agents)
            .map_err(|name| no_agent(name, &agents))?;
        let start = match self.at {
            Some(seconds) => Duration::from_secs(seconds.into()),
            None => Duration::from_secs_f64(now()) + self.delay.unwrap_or_default(),
        };
        let nanoseconds = |time: Duration| {
            i64::try_from(time.as_nanos()).map_err(|_| "That time is too far away")
        };
        let duration = self.duration.map(nanoseconds).transpose()?;
        let unavailability = Unavailability {
            start: TimeInfo {
                nanoseconds: nanoseconds(start)?,
            },
            duration: duration.map(|nanoseconds| DurationInfo { nanoseconds }),
        };
        let mut schedule = without(schedule, &machine_ids);
        schedule.windows.push(Window {
            machine_ids,
            unavailability,
        });
        send(cluster, update(schedule)).await?;
        let (hosts, start) = (some_of(&self.hosts.hosts), utc(start.as_secs_f64()));
        print_text(&format!(
            "Scheduled the maintenance of {hosts} for {start}.\n"
        ))
    }
}

/// Returns whether the master has an agent's machine in its schedule. False if it can't be asked.
pub(super) async fn is_scheduled(cluster: &Cluster, agent: &Agent) -> bool {
    let response = send(cluster, call(Type::GetMaintenanceSchedule)).await.ok();
    let schedule = response.and_then(|it| it.get_maintenance_schedule);
    let windows = schedule.unwrap_or_default().schedule.windows;
    let mut machines = windows.iter().flat_map(|it| &it.machine_ids);
    machines.any(|it| is_same(it, &machine_of(agent)))
}

/// Returns an agent's machine, which matches it only with both its host name and its address.
fn machine_of(agent: &Agent) -> MachineId {
    MachineId {
        hostname: Some(agent.agent_info.hostname.to_lowercase()),
        ip: ip_of(agent).map(str::to_owned),
    }
}

fn is_same(a: &MachineId, b: &MachineId) -> bool {
    a.hostname().eq_ignore_ascii_case(b.hostname()) && a.ip() == b.ip()
}

/// Removes machines from a schedule, and the windows that become empty.
fn without(mut schedule: Schedule, machines: &[MachineId]) -> Schedule {
    for window in &mut schedule.windows {
        window
            .machine_ids
            .retain(|it| !machines.iter().any(|machine| is_same(machine, it)));
    }
    schedule.windows.retain(|it| !it.machine_ids.is_empty());
    schedule
}

fn update(schedule: Schedule) -> Call {
    Call {
        update_maintenance_schedule: Some(UpdateMaintenanceSchedule { schedule }),
        ..call(Type::UpdateMaintenanceSchedule)
    }
}

async fn list(cluster: &Cluster, schedule: &Schedule) -> Result<(), Box<dyn Error>> {
    let response = send(cluster, call(Type::GetMaintenanceStatus)).await?;
    let ClusterStatus {
        draining_machines,
        down_machines,
    } = response.get_maintenance_status.unwrap_or_default().status;
    let key = |it: &MachineId| (it.hostname().to_lowercase(), it.ip().to_owned());
    let down: BTreeSet<_> = down_machines.iter().map(key).collect();
    let answers: BTreeMap<_, _> = draining_machines
        .iter()
        .map(|it| (key(&it.id), &it.statuses))
        .collect();
    let mut rows = Vec::new();
    for window in &schedule.windows {
        let Unavailability { start, duration } = window.unavailability;
        let duration = duration.map(|it| ago(it.nanoseconds as f64 / NANOS_PER_SECOND));
        for machine in &window.machine_ids {
            let answers = answers
                .get(&key(machine))
                .map_or(&[][..], |it| it.as_slice());
            let count = |status| answers.iter().filter(|it| it.status() == status).count();
            let is_down = down.contains(&key(machine));
            rows.push([
                machine.hostname().to_owned(),
                machine.ip().to_owned(),
                if is_down { "down" } else { "scheduled" }.to_owned(),
                utc(start.nanoseconds as f64 / NANOS_PER_SECOND),
                duration.clone().unwrap_or_else(|| "-".to_owned()),
                match answers.len() {
                    0 => "-".to_owned(),
                    all => format!(
                        "{} of {all} accept, {} decline",
                        count(Status::Accept),
                        count(Status::Decline)
                    ),
                },
            ]);
        }
    }
    let titles = [
        "HOST",
        "ADDRESS",
        "STATE",
        "START",
        "DURATION",
        "FRAMEWORKS",
    ];
    print_text(&table(titles, &rows))
}
