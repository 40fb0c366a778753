//! `mesos roles`.

use std::collections::BTreeMap;
use std::error::Error;

use clap::{Args, Subcommand};
use client::cluster::{Cluster, ClusterError};
use messages::v1::WeightInfo;
use messages::v1::master::Call;
use messages::v1::master::call::{Type, UpdateWeights};
use model::{Quantities, Resources, Role, Scalar};
use serde::Deserialize;
use serde_json::Value;
use webui::format::{amounts, percent};

use super::operator::{ONLY_LISTS_HAVE_JSON, call, send};
use crate::output::print_text;
use crate::table::table;

/// Lists roles, or sets a weight.
#[derive(Debug, Args)]
pub(crate) struct Roles {
    #[command(subcommand)]
    change: Option<Change>,
    /// Prints JSON, in the form of the master's `/roles`.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Sets a role's weight. With twice the weight, it gets twice the share of its siblings.
    Weight {
        /// The role, such as `eng` or `eng/web`.
        role: Role,
        /// A positive number. Roles start with 1.
        #[arg(value_parser = parse_weight, allow_negative_numbers = true)]
        weight: f64,
    },
}

/// Amounts by resource name. Unlike in [`Quantities`], zero is kept, because it is a valid limit.
pub(super) type Amounts = BTreeMap<String, f64>;

/// A role in `/roles`. The amounts include those of the roles below it.
#[derive(Debug, Deserialize)]
pub(super) struct RoleState {
    pub(super) name: String,
    weight: f64,
    pub(super) quota: QuotaState,
    allocated: Amounts,
    reserved: Amounts,
}

/// The quota of a role in `/roles`.
#[derive(Debug, Deserialize)]
pub(super) struct QuotaState {
    pub(super) guarantee: Amounts,
    pub(super) limit: Amounts,
    /// Resources that count against the quota: those in use, and unused reservations.
    pub(super) consumed: Amounts,
}

impl Roles {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        match &self.change {
            Some(_) if self.json => Err(ONLY_LISTS_HAVE_JSON.into()),
            Some(Change::Weight { role, weight }) => set_weight(cluster, role, *weight).await,
            None if self.json => {
                let roles: Value = cluster.json("/master/roles").await?;
                print_text(&format!("{roles}\n"))
            }
            None => list(cluster).await,
        }
    }
}

/// Returns the roles. Each is directly followed by those below it.
pub(super) async fn read(cluster: &Cluster) -> Result<Vec<RoleState>, ClusterError> {
    #[derive(Deserialize)]
    struct Response {
        roles: Vec<RoleState>,
    }
    let Response { mut roles } = cluster.json("/master/roles").await?;
    roles.sort_by(|a, b| a.name.split('/').cmp(b.name.split('/')));
    Ok(roles)
}

/// Formats amounts for a table.
pub(super) fn cell(of: &Amounts) -> String {
    amounts(of.iter().map(|(name, amount)| (name.as_str(), *amount)))
}

fn quantities(amounts: &Amounts) -> Quantities {
    let amounts = amounts.iter();
    amounts
        .map(|(name, amount)| (name.as_str(), Scalar::round(*amount)))
        .collect()
}

async fn list(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let mut total = Quantities::new();
    for agent in cluster.agents().await?.agents {
        total += &Resources::from_proto_lossy(&agent.total_resources).scalar_quantities();
    }
    let row = |mut role: RoleState| {
        for amounts in [&mut role.allocated, &mut role.reserved] {
            amounts.retain(|_, amount| *amount > 0.0);
        }
        [
            "  ".repeat(role.name.matches('/').count()) + &role.name,
            role.weight.to_string(),
            cell(&role.quota.guarantee),
            cell(&role.quota.limit),
            cell(&role.reserved),
            cell(&role.allocated),
            percent(quantities(&role.allocated).largest_fraction_of(&total)),
        ]
    };
    let rows: Vec<_> = read(cluster).await?.into_iter().map(row).collect();
    let titles = [
        "ROLE",
        "WEIGHT",
        "GUARANTEE",
        "LIMIT",
        "RESERVED",
        "USED",
        "SHARE",
    ];
    print_text(&table(titles, &rows))
}

fn parse_weight(text: &str) -> Result<f64, &'static str> {
    let weight = text.parse().ok();
    let weight = weight.filter(|weight: &f64| weight.is_finite() && *weight > 0.0);
    weight.ok_or("expected a number above 0, such as 2.5")
}

async fn set_weight(cluster: &Cluster, role: &Role, weight: f64) -> Result<(), Box<dyn Error>> {
    let weight_infos = vec![WeightInfo {
        weight,
        role: Some(role.to_string()),
    }];
    let call = Call {
        update_weights: Some(UpdateWeights { weight_infos }),
        ..call(Type::UpdateWeights)
    };
    send(cluster, call).await?;
    print_text(&format!("Role '{role}' has the weight {weight}.\n"))
}
