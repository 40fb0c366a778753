//! `mesos quota`.

use std::collections::BTreeMap;
use std::error::Error;

use clap::{ArgGroup, Args, Subcommand};
use client::cluster::Cluster;
use messages::v1::master::Call;
use messages::v1::master::call::{Type, UpdateQuota};
use messages::v1::quota::QuotaConfig;
use messages::v1::value;
use model::resources::advice;
use model::{Quantities, Role};
use webui::format::amounts;

use super::operator::{ONLY_LISTS_HAVE_JSON, call, send};
use super::roles::{self, RoleState, cell};
use crate::output::{print_json, print_text};
use crate::table::table;

/// Guarantees or limits, by resource name.
pub(super) type Bounds = BTreeMap<String, value::Scalar>;

/// Lists or changes quota.
#[derive(Debug, Args)]
pub(crate) struct Quota {
    #[command(subcommand)]
    change: Option<Change>,
    /// Prints JSON, in the form of the operator API.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Replaces a role's guarantee, its limit, or both.
    Set(Set),
    /// Removes a role's guarantee and limit.
    Remove {
        /// The role.
        role: Role,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("bounds").args(["guarantee", "limit"]).multiple(true).required(true)))]
struct Set {
    /// The role, such as `eng` or `eng/web`.
    role: Role,
    /// Resources to keep available for the role, such as 'cpus:2;mem:4096'. '' removes the guarantee.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_bounds)]
    guarantee: Option<Bounds>,
    /// Maximum resources that the role may hold, in the same form. '' removes the limit.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_bounds)]
    limit: Option<Bounds>,
    /// Accepts guarantees beyond the cluster's size, and a limit below what the role holds now.
    #[arg(long)]
    force: bool,
}

impl Quota {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        match &self.change {
            Some(_) if self.json => Err(ONLY_LISTS_HAVE_JSON.into()),
            Some(Change::Set(set)) => set.run(cluster).await,
            Some(Change::Remove { role }) => remove(cluster, role).await,
            None if self.json => print_json(&configs(cluster).await?),
            None => list(cluster).await,
        }
    }
}

impl Set {
    async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let former = config(cluster, &self.role).await?.unwrap_or_default();
        let config = QuotaConfig {
            role: self.role.to_string(),
            guarantees: self.guarantee.clone().unwrap_or(former.guarantees),
            limits: self.limit.clone().unwrap_or(former.limits),
        };
        let describe = |kind: &str, bounds: &Bounds| {
            let all = bounds.iter().map(|(name, it)| (name.as_str(), it.value));
            match bounds.is_empty() {
                true => format!("no {kind}"),
                false => format!("a {kind} of {}", amounts(all)),
            }
        };
        let guarantee = describe("guarantee", &config.guarantees);
        let limit = describe("limit", &config.limits);
        update(cluster, config, self.force).await?;
        let role = &self.role;
        print_text(&format!("Role '{role}' has {guarantee} and {limit}.\n"))
    }
}

/// Sets the limit of a role, and says so.
pub(super) async fn set_limit(
    cluster: &Cluster,
    role: Role,
    limit: Bounds,
) -> Result<(), Box<dyn Error>> {
    let set = Set {
        role,
        guarantee: None,
        limit: Some(limit),
        force: true,
    };
    set.run(cluster).await
}

/// Returns the limits of a role.
pub(super) async fn limits_of(cluster: &Cluster, role: &Role) -> Result<Bounds, Box<dyn Error>> {
    Ok(config(cluster, role).await?.unwrap_or_default().limits)
}

/// Removes the quota of a role, if it has one.
pub(super) async fn remove_if_set(cluster: &Cluster, role: &Role) -> Result<(), Box<dyn Error>> {
    match config(cluster, role).await? {
        Some(_) => remove(cluster, role).await,
        None => Ok(()),
    }
}

async fn remove(cluster: &Cluster, role: &Role) -> Result<(), Box<dyn Error>> {
    if config(cluster, role).await?.is_none() {
        return Err(
            format!("Role '{role}' has no quota. `mesos quota` lists those that do").into(),
        );
    }
    let config = QuotaConfig {
        role: role.to_string(),
        ..QuotaConfig::default()
    };
    // The check of the cluster's size must not block a change that only lowers the guarantees.
    update(cluster, config, true).await?;
    print_text(&format!("Role '{role}' has no quota any more.\n"))
}

async fn update(cluster: &Cluster, config: QuotaConfig, force: bool) -> Result<(), Box<dyn Error>> {
    let update_quota = Some(UpdateQuota {
        force: Some(force),
        quota_configs: vec![config],
    });
    let call = Call {
        update_quota,
        ..call(Type::UpdateQuota)
    };
    let result = send(cluster, call).await.map(drop);
    // The master names the field of the call, which users of this command don't see.
    Ok(result.map_err(|error| error.to_string().replace("'force' flag", "--force"))?)
}

async fn configs(cluster: &Cluster) -> Result<Vec<QuotaConfig>, Box<dyn Error>> {
    let response = send(cluster, call(Type::GetQuota)).await?;
    Ok(response.get_quota.unwrap_or_default().status.configs)
}

async fn config(cluster: &Cluster, role: &Role) -> Result<Option<QuotaConfig>, Box<dyn Error>> {
    let mut configs = configs(cluster).await?.into_iter();
    Ok(configs.find(|config| config.role == role.as_str()))
}

async fn list(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let mut roles = roles::read(cluster).await?;
    roles.retain(|role| !role.quota.guarantee.is_empty() || !role.quota.limit.is_empty());
    let row = |RoleState {
                   name, mut quota, ..
               }| {
        quota.consumed.retain(|_, amount| *amount > 0.0);
        let [guarantee, limit, consumed] =
            [&quota.guarantee, &quota.limit, &quota.consumed].map(cell);
        [name, guarantee, limit, consumed]
    };
    let rows: Vec<_> = roles.into_iter().map(row).collect();
    print_text(&table(["ROLE", "GUARANTEE", "LIMIT", "CONSUMED"], &rows))
}

/// Parses `cpus:2;gpus:0`. Keeps zeros, because a limit of zero differs from no limit.
pub(super) fn parse_bounds(text: &str) -> Result<Bounds, String> {
    if let Some(advice) = advice(text) {
        return Err(advice);
    }
    let mut bounds = Bounds::new();
    for part in text.split(';').filter(|part| !part.trim().is_empty()) {
        let parsed = Quantities::parse(part)
            .map_err(|error| format!("{error}. An example is 'cpus:2;mem:4096'"))?;
        let name = part.split(':').next().unwrap_or_default().trim();
        let value = parsed.get(name).to_f64();
        if bounds
            .insert(name.to_owned(), value::Scalar { value })
            .is_some()
        {
            return Err(format!("'{name}' is given twice"));
        }
    }
    Ok(bounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_of_zero_is_kept() {
        let bounds = parse_bounds("cpus:2; gpus:0;").unwrap();
        let values: Vec<_> = bounds
            .iter()
            .map(|(name, it)| (&**name, it.value))
            .collect();
        assert_eq!(values, [("cpus", 2.0), ("gpus", 0.0)]);
        assert!(parse_bounds("").unwrap().is_empty());
        for invalid in [
            "cpus:1;cpus:2",
            "cpus:-1",
            "cpus=1",
            "cpus:1,mem:2",
            "ports:[1-2]",
        ] {
            assert!(parse_bounds(invalid).is_err(), "{invalid}");
        }
    }
}
