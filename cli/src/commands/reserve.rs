//! `mesos reservations`.

use std::error::Error;

use clap::{Args, Subcommand};
use client::cluster::Cluster;
use messages::v1::master::Call;
use messages::v1::master::call::{ReserveResources, Type, UnreserveResources};
use model::resources::{Reservation, ReservationKind};
use model::{Resource, Resources, Role};

use super::inventory::{Inventory, describe, principal, take};
use super::operator::{call, parse_resources};
use crate::output::{Format, print_text};

/// Lists or changes reservations.
#[derive(Debug, Args)]
pub(crate) struct Reservations {
    #[command(subcommand)]
    change: Option<Change>,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Reserves an agent's resources for a role.
    Add(Reserve),
    /// Releases reserved resources.
    Remove(Unreserve),
}

impl Reservations {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        match &self.change {
            None => list(cluster, self.format).await,
            Some(Change::Add(command)) => command.run(cluster).await,
            Some(Change::Remove(command)) => command.run(cluster).await,
        }
    }
}

/// Reserves resources.
#[derive(Debug, Args)]
struct Reserve {
    /// Host name, IP address or ID of the agent.
    host: String,
    /// The role that gets the resources, together with the roles below it.
    #[arg(value_parser = parse_role)]
    role: Role,
    /// The resources, such as 'cpus:2;mem:4096;disk:10240'.
    #[arg(value_parser = parse_resources)]
    resources: Resources,
    /// Takes the resources from the reservation of this parent role, not from unreserved ones.
    #[arg(long, value_name = "ROLE", value_parser = parse_role)]
    from: Option<Role>,
    /// Takes `disk` from the PATH or MOUNT disk with this root, not from the root disk.
    #[arg(long, value_name = "ROOT")]
    disk: Option<String>,
}

/// Gives reserved resources back.
#[derive(Debug, Args)]
struct Unreserve {
    /// Host name, IP address or ID of the agent.
    host: String,
    /// The role that has the reservation.
    #[arg(value_parser = parse_role)]
    role: Role,
    /// The resources, such as 'cpus:2;mem:4096'. By default all that no task or volume uses.
    #[arg(value_parser = parse_resources)]
    resources: Option<Resources>,
    /// Takes `disk` from the PATH or MOUNT disk with this root, not from the root disk.
    #[arg(long, value_name = "ROOT", requires = "resources")]
    disk: Option<String>,
}

/// Parses a role that can have reservations.
pub(super) fn parse_role(text: &str) -> Result<Role, String> {
    match Role::parse(text) {
        Ok(role) if role.is_any() => Err("the default role '*' can't have reservations".to_owned()),
        role => role.map_err(|error| error.to_string()),
    }
}

impl Reserve {
    async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let Self { host, role, .. } = self;
        if let Some(from) = self
            .from
            .as_ref()
            .filter(|from| role == *from || !role.is_within(from))
        {
            return Err(format!("--from: '{from}' is not a parent role of '{role}'").into());
        }
        let agent = Inventory::find(cluster, host).await?;
        let free = agent.free(self.from.as_ref());
        let taken = take(&free, &self.resources, self.disk.as_deref()).map_err(|shortage| {
            let pool = match &self.from {
                Some(from) => format!("reserved for '{from}'"),
                None => "unreserved".to_owned(),
            };
            format!("Too little is {pool} and unused on {host}. {shortage}")
        })?;
        let reserved = taken.push_reservation(&Reservation {
            kind: ReservationKind::Dynamic,
            role: role.clone(),
            principal: principal()?.map(Into::into),
            labels: None,
        });
        let reserve_resources = Some(ReserveResources {
            agent_id: agent.id.clone(),
            source: Vec::new(),
            resources: reserved.to_proto(),
        });
        let call = Call {
            reserve_resources,
            ..call(Type::ReserveResources)
        };
        agent.apply(cluster, call).await?;
        let reserved = describe(&reserved);
        print_text(&format!("Reserved {reserved} on {host} for '{role}'.\n"))
    }
}

impl Unreserve {
    async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let Self { host, role, .. } = self;
        let agent = Inventory::find(cluster, host).await?;
        let is_ours = |resource: &Resource| resource.reservation_role() == Some(role);
        let all = agent.total.filter(is_ours);
        let dynamic = all.filter(Resource::is_dynamically_reserved);
        if all.is_empty() {
            return Err(format!(
                "'{role}' has no reservation on {host}. `mesos reservations` lists the reservations"
            )
            .into());
        }
        if dynamic.is_empty() {
            return Err(format!(
                "The reservation of '{role}' on {host} is static: change --resources of the agent"
            )
            .into());
        }
        let free = agent.free(Some(role));
        let free = free.filter(Resource::is_dynamically_reserved);
        let taken = match &self.resources {
            None => free,
            Some(wanted) => take(&free, wanted, self.disk.as_deref()).map_err(|shortage| {
                format!("Too little is reserved for '{role}' and unused on {host}. {shortage}")
            })?,
        };
        if taken.is_empty() {
            return Err(format!(
                "Tasks or volumes use the whole reservation of '{role}' on {host}. \
                 `mesos ps` and `mesos volumes` list them"
            )
            .into());
        }
        let unreserve_resources = Some(UnreserveResources {
            agent_id: agent.id.clone(),
            resources: taken.to_proto(),
        });
        let call = Call {
            unreserve_resources,
            ..call(Type::UnreserveResources)
        };
        agent.apply(cluster, call).await?;
        let (rest, taken) = (dynamic - &taken, describe(&taken));
        print_text(&format!("Unreserved {taken} of '{role}' on {host}.\n"))?;
        if !rest.is_empty() {
            print_text(&format!("Still reserved: {}.\n", describe(&rest)))?;
        }
        Ok(())
    }
}

async fn list(cluster: &Cluster, format: Format) -> Result<(), Box<dyn Error>> {
    let mut rows = Vec::new();
    for agent in cluster.agents().await?.agents {
        let agent = Inventory::of(&agent)?;
        for (role, reserved) in agent.total.reserved() {
            let free = agent.free(Some(&role));
            for (kind, is_dynamic) in [("static", false), ("dynamic", true)] {
                let is_of_kind = |it: &Resource| it.is_dynamically_reserved() == is_dynamic;
                let reserved = reserved.filter(is_of_kind);
                if !reserved.is_empty() {
                    rows.push([
                        agent.label.clone(),
                        role.to_string(),
                        kind.to_owned(),
                        describe(&reserved),
                        describe(&free.filter(is_of_kind)),
                    ]);
                }
            }
        }
    }
    rows.sort();
    format.print_table(["HOST", "ROLE", "KIND", "RESERVED", "UNUSED"], &rows)
}
