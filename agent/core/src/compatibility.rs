//! Comparison of the agent's configuration with that of its former process.

use std::collections::BTreeMap;

use messages::v1;
use model::attributes;
use model::resources::{ResourceError, Resources, V0Value};
use model::task_state::TaskStateExt as _;
use thiserror::Error;

use crate::checkpoint::{AgentRecord, HostRecord, Key, Record, Records};
use crate::config::{Config, ContainerSetting, ReconfigurationPolicy};
use crate::paths;

/// The last resort for an agent that can't recover.
pub const CLEANUP_ADVICE: &str = "To kill this agent's tasks and go on as a new agent, run it once with --recover=cleanup. \
    With the package's unit, that is `systemctl stop mesos-agent && mesos-init-wrapper agent --recover=cleanup && \
    systemctl start mesos-agent`";

/// The configuration has changed in a way that the agent's tasks, reservations or volumes don't allow.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{subject}:\n  {}\n{advice}", conflicts.join("\n  "))]
pub struct IncompatibleError {
    subject: &'static str,
    /// The changed fields, with their former and new values.
    pub conflicts: Vec<String>,
    advice: String,
}

impl IncompatibleError {
    fn tasks(conflicts: Vec<String>) -> Self {
        Self {
            subject: "Incompatible agent info detected: this agent has tasks, and these settings have changed",
            conflicts,
            advice: format!("Restore them and start the agent again. {CLEANUP_ADVICE}"),
        }
    }

    /// Creates the error for reservations or volumes that `--resources` no longer covers.
    pub(crate) fn resources(config: &Config, kept: &[v1::Resource], error: &ResourceError) -> Self {
        Self {
            subject: "Checkpointed resources are incompatible with --resources",
            conflicts: vec![
                format!("--resources: {}", config.resources),
                format!(
                    "reservations and volumes: {}",
                    Resources::from_proto_lossy(kept)
                ),
                error.to_string(),
            ],
            advice: format!(
                "Restore --resources and start the agent again; to shrink it, destroy the volumes and \
                 unreserve the resources first. Or give up all its reservations and volumes: remove \
                 the folder '{}'. The data of the volumes stays on its disks.",
                paths::resources(&config.work_dir).display()
            ),
        }
    }
}

/// The identity with which a restarted agent goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Identity {
    /// It keeps its ID and its tasks.
    Same,
    /// It keeps only its reservations and volumes, and registers for a new ID.
    New,
}

/// Compares the configuration with that in the checkpoints, and logs the meaning of each change.
///
/// # Errors
///
/// Fails if tasks would be lost.
pub(crate) fn check(
    former: &AgentRecord,
    records: &Records,
    config: &Config,
) -> Result<Identity, IncompatibleError> {
    let is_rebooted = former.host.is_from_earlier_boot(config);
    let has_tasks = !is_rebooted && records.keys().any(|key| *key != Key::Agent);
    let (fixed, accepted): (Vec<_>, Vec<_>) = changed_settings(&former.host, config)
        .filter(|_| has_tasks)
        .partition(|(setting, _)| setting.is_fixed);

    let mut conflicts = conflicts(&former.info, config);
    conflicts.extend(fixed.into_iter().map(|(_, change)| change));
    let accepts_any = config.reconfiguration_policy == ReconfigurationPolicy::Any;
    let is_running = |record: &Record| matches!(record, Record::Task(record) if !record.task.state().is_terminal());
    if accepts_any && (is_rebooted || !records.values().any(is_running)) {
        return Ok(Identity::Same);
    }
    if !conflicts.is_empty() {
        if has_tasks && !accepts_any {
            return Err(IncompatibleError::tasks(conflicts));
        }
        tracing::warn!(
            has_tasks,
            "starting as a new agent, because the configuration has changed: {}",
            conflicts.join(", ")
        );
        return Ok(Identity::New);
    }
    for change in compare(&former.info, config, ReconfigurationPolicy::Equal) {
        tracing::info!("accepting a changed setting, tasks go on: {change}");
    }
    for (_, change) in accepted {
        tracing::warn!("accepting a changed setting: {change}");
    }
    Ok(Identity::Same)
}

/// Returns the container settings that have changed, each with the change in words.
fn changed_settings<'a>(
    former: &'a HostRecord,
    config: &'a Config,
) -> impl Iterator<Item = (&'a ContainerSetting, String)> {
    config.container_settings.iter().filter_map(|setting| {
        let ContainerSetting {
            name,
            value,
            consequence,
            ..
        } = setting;
        let former = former.settings.get(*name).filter(|it| *it != value)?;
        let change = format!("--{name}: {former} -> {value} ({consequence})");
        Some((setting, change))
    })
}

/// Returns the changes that `--reconfiguration_policy` doesn't allow.
fn conflicts(former: &v1::AgentInfo, config: &Config) -> Vec<String> {
    compare(former, config, config.reconfiguration_policy)
}

fn compare(former: &v1::AgentInfo, config: &Config, policy: ReconfigurationPolicy) -> Vec<String> {
    let may_grow = policy != ReconfigurationPolicy::Equal;
    let mut conflicts = Vec::new();
    let mut conflict = |field: &str, former: String, new: String| {
        conflicts.push(format!("{field}: {former} -> {new}"));
    };
    if former.hostname != config.hostname {
        let (former, new) = (former.hostname.clone(), config.hostname.clone());
        conflict("hostname", former, new);
    }
    let port = i32::from(config.pid.address.port());
    if former.port() != port {
        conflict("port", former.port().to_string(), port.to_string());
    }
    if former.domain != config.domain && !(may_grow && former.domain.is_none()) {
        let (former, new) = (former.domain.as_ref(), config.domain.as_ref());
        conflict("domain", domain_text(former), domain_text(new));
    }
    let resources = Resources::from_proto_lossy(&former.resources);
    let is_enough = may_grow && config.resources.contains(&resources);
    if resources != config.resources && !is_enough {
        let new = config.resources.to_string();
        conflict("resources", resources.to_string(), new);
    }
    let (former, new) = (texts(&former.attributes), texts(&config.attributes));
    let names = former.keys().chain(new.keys());
    let names: std::collections::BTreeSet<_> = names.collect();
    // Tasks must not keep a machine from being renamed.
    for name in names
        .into_iter()
        .filter(|name| **name != extensions::machine_names::ATTRIBUTE)
    {
        let (former, new) = (former.get(name), new.get(name));
        let is_new = may_grow && former.is_none();
        if former != new && !is_new {
            let text = |value: Option<&String>| value.map_or("none", String::as_str).to_owned();
            conflict(&format!("attribute {name}"), text(former), text(new));
        }
    }
    conflicts
}

fn domain_text(domain: Option<&v1::DomainInfo>) -> String {
    match domain.and_then(|domain| domain.fault_domain.as_ref()) {
        Some(it) => format!("region {}, zone {}", it.region.name, it.zone.name),
        None => "none".to_owned(),
    }
}

/// Returns attributes as text, by name.
fn texts(attributes: &[v1::Attribute]) -> BTreeMap<&str, String> {
    let mut texts = BTreeMap::<_, String>::new();
    for attribute in attributes {
        let value = match attributes::v0_value(attribute) {
            V0Value::Number(number) => number.to_string(),
            V0Value::Text(text) => text,
        };
        // Former versions kept white space around names and values.
        let (name, value) = (attribute.name.trim(), value.trim());
        let text = texts.entry(name).or_default();
        if !text.is_empty() {
            text.push(',');
        }
        text.push_str(value);
    }
    texts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::agent_info;
    use crate::testing::{config, resources};

    fn attribute(name: &str, value: &str) -> v1::Attribute {
        let text = v1::value::Text {
            value: value.to_owned(),
        };
        v1::Attribute {
            name: name.to_owned(),
            r#type: v1::value::Type::Text as i32,
            text: Some(text),
            ..Default::default()
        }
    }

    #[test]
    fn an_agent_may_grow_but_not_shrink() {
        let mut config = config();
        config.attributes = vec![attribute("rack", "r1")];
        let former = agent_info(&config);
        assert_eq!(conflicts(&former, &config), [""; 0]);

        config.resources = resources("cpus:8;mem:4096;disk:1000;ports:[31000-32000]");
        config.attributes.push(attribute("zone", "z"));
        assert_eq!(conflicts(&former, &config), [""; 0]);
        config.reconfiguration_policy = ReconfigurationPolicy::Equal;
        assert_eq!(
            conflicts(&former, &config),
            [
                "resources: cpus:4; mem:4096; disk:1000; ports:[31000-32000] -> \
                 cpus:8; mem:4096; disk:1000; ports:[31000-32000]",
                "attribute zone: none -> z"
            ]
        );

        config.reconfiguration_policy = ReconfigurationPolicy::Additive;
        config.resources = resources("cpus:2;mem:4096;disk:1000;ports:[31000-32000]");
        config.attributes = attributes::parse("rack:[1-2]").unwrap();
        config.hostname = "other".to_owned();
        let conflicts = conflicts(&former, &config);
        assert_eq!(conflicts.len(), 3);
        assert_eq!(conflicts[0], "hostname: localhost -> other");
        assert_eq!(conflicts[2], "attribute rack: r1 -> [1-2]");
    }
}
