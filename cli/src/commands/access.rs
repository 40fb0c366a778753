//! `mesos access`: who can use the daemons of a cluster.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use client::agent_client::AgentClient;
use client::cluster::Cluster;
use messages::v1;
use messages::v1::{agent, master};

use crate::output::Format;

/// Maximum time for an agent's response.
const AGENT_TIMEOUT: Duration = Duration::from_secs(10);

const TITLES: [&str; 8] = [
    "DAEMON",
    "ENCRYPTION",
    "LOOK",
    "CHANGE",
    "FRAMEWORKS",
    "AGENTS",
    "EXECUTORS",
    "ACLS",
];

/// The settings of a daemon.
struct Settings {
    flags: BTreeMap<String, String>,
    metrics: BTreeMap<String, f64>,
}

impl Settings {
    fn new(flags: Vec<v1::Flag>, metrics: Vec<v1::Metric>) -> Self {
        let flags = flags.into_iter();
        let metrics = metrics.into_iter();
        Self {
            flags: flags
                .filter_map(|flag| Some((flag.name, flag.value?)))
                .collect(),
            metrics: metrics
                .filter_map(|metric| Some((metric.name, metric.value?)))
                .collect(),
        }
    }

    fn encryption(&self) -> String {
        let is_set = |name| self.metrics.get(name).map(|value| *value > 0.0);
        let encryption = match (
            is_set("runtime/tls_required"),
            is_set("runtime/tls_certificates_required"),
        ) {
            (None, _) => "none",
            (Some(false), _) => "optional",
            (Some(true), Some(true)) => "with certificates",
            (Some(true), _) => "required",
        };
        encryption.to_owned()
    }

    /// Returns who has access that these flags protect.
    fn who(&self, flags: &[&str]) -> String {
        let is_set = |flag: &&str| self.flags.get(*flag).is_some_and(|value| value == "true");
        let who = match flags.iter().all(is_set) {
            true => "with credentials",
            false => "EVERYONE",
        };
        who.to_owned()
    }

    fn acls(&self) -> String {
        match self.flags.contains_key("acls") {
            true => "yes".to_owned(),
            false => "none".to_owned(),
        }
    }
}

/// Lists the leading master and the agents, and who may use them.
pub(crate) async fn access(cluster: &Cluster, format: Format) -> Result<(), Box<dyn Error>> {
    let call = |kind: master::call::Type| master::Call {
        r#type: Some(kind.into()),
        get_metrics: Some(master::call::GetMetrics::default()),
        ..master::Call::default()
    };
    let flags = cluster.call(call(master::call::Type::GetFlags)).await?;
    let metrics = cluster.call(call(master::call::Type::GetMetrics)).await?;
    let settings = Settings::new(
        flags.get_flags.unwrap_or_default().flags,
        metrics.get_metrics.unwrap_or_default().metrics,
    );
    let none = || "-".to_owned();
    let mut rows = vec![[
        "master".to_owned(),
        settings.encryption(),
        settings.who(&["authenticate_http_readonly"]),
        settings.who(&["authenticate_http_readwrite"]),
        settings.who(&["authenticate_frameworks", "authenticate_http_frameworks"]),
        settings.who(&["authenticate_agents"]),
        none(),
        settings.acls(),
    ]];
    for agent in cluster.agents().await?.agents {
        let name = agent.agent_info.hostname.clone();
        let row = match agent_settings(&agent, cluster).await {
            Ok(settings) => [
                name,
                settings.encryption(),
                settings.who(&["authenticate_http_readonly"]),
                settings.who(&["authenticate_http_readwrite"]),
                none(),
                none(),
                settings.who(&["authenticate_http_executors"]),
                settings.acls(),
            ],
            Err(error) => {
                let unknown = || "?".to_owned();
                let error = error.to_string();
                [
                    name,
                    unknown(),
                    unknown(),
                    unknown(),
                    none(),
                    none(),
                    unknown(),
                    error,
                ]
            }
        };
        rows.push(row);
    }
    format.print_table(TITLES, &rows)
}

async fn agent_settings(
    agent: &master::response::get_agents::Agent,
    cluster: &Cluster,
) -> Result<Settings, Box<dyn Error>> {
    let address = agent.pid.as_deref().and_then(|pid| pid.split_once('@'));
    let (_, address) = address.ok_or("its address is unknown")?;
    let call = |kind: agent::call::Type| agent::Call {
        r#type: Some(kind.into()),
        get_metrics: Some(agent::call::GetMetrics::default()),
        ..agent::Call::default()
    };
    let client = AgentClient::new(address, cluster.authorization.clone())?;
    let flags = client
        .call(&call(agent::call::Type::GetFlags), AGENT_TIMEOUT)
        .await?;
    let metrics = client
        .call(&call(agent::call::Type::GetMetrics), AGENT_TIMEOUT)
        .await?;
    Ok(Settings::new(
        flags.get_flags.unwrap_or_default().flags,
        metrics.get_metrics.unwrap_or_default().metrics,
    ))
}
