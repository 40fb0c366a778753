//! Entries of the registry's log.

use master_core::registry::{Operation, Registry};
use messages::registry as proto;
use serde::{Deserialize, Serialize};

use super::LogError;

/// An entry, encoded as MessagePack with named fields.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Entry {
    /// The whole registry. Earlier entries are no longer needed.
    Snapshot(Box<proto::Registry>),
    /// Changes since the previous entry, in order.
    Operations(Vec<Operation>),
}

impl Entry {
    pub(super) fn encode(&self) -> Result<Vec<u8>, LogError> {
        rmp_serde::to_vec_named(self)
            .map_err(|error| LogError::Storage(format!("an entry cannot be written: {error}")))
    }
}

/// Rebuilds the registry from its log.
pub(super) fn replay(entries: &[Vec<u8>]) -> Result<Registry, LogError> {
    let mut registry = Registry::default();
    for (number, entry) in entries.iter().enumerate() {
        let entry = rmp_serde::from_slice(entry).map_err(|error| {
            LogError::Storage(format!("entry {number} cannot be read: {error}"))
        })?;
        match entry {
            Entry::Snapshot(proto) => registry = Registry::from_proto(*proto),
            Entry::Operations(operations) => {
                for operation in &operations {
                    // An operation that did not apply was already rejected when it was written.
                    let _ = registry.apply(operation);
                }
            }
        }
    }
    Ok(registry)
}

#[cfg(test)]
mod tests {
    use master_core::agents::Deactivation;
    use messages::json::from_json;

    use super::*;

    #[test]
    fn the_settings_of_operators_survive_as_operations_and_as_a_snapshot() {
        let machine = r#"{"hostname": "a", "ip": "10.0.0.1"}"#;
        let schedule = format!(
            r#"{{"windows": [{{"machine_ids": [{machine}],
                "unavailability": {{"start": {{"nanoseconds": 1}}}}}}]}}"#
        );
        let drain = br#"{"state": "DRAINING", "config": {
            "mark_gone": false, "max_grace_period": {"nanoseconds": 5}}}"#;
        let operations = vec![
            Operation::AdmitAgent {
                info: Box::new(
                    from_json(br#"{"hostname": "b", "port": 1, "id": {"value": "s"}}"#).unwrap(),
                ),
            },
            Operation::SetDeactivation {
                agent: "s".into(),
                deactivation: Some(Deactivation {
                    drain: Some(from_json(drain).unwrap()),
                }),
            },
            Operation::MarkDrained { agent: "s".into() },
            Operation::UpdateWeights {
                weights: vec![("a/b".parse().unwrap(), 2.5)],
            },
            Operation::UpdateQuota {
                configs: vec![
                    from_json(br#"{"role": "a", "limits": {"gpus": {"value": 0}}}"#).unwrap(),
                ],
            },
            Operation::UpdateSchedule {
                schedule: from_json(schedule.as_bytes()).unwrap(),
            },
            Operation::StartMaintenance {
                machines: vec![from_json(machine.as_bytes()).unwrap()],
            },
        ];
        let mut registry = Registry::default();
        for operation in &operations {
            assert_eq!(registry.apply(operation), Ok(true));
        }
        let snapshot = Entry::Snapshot(Box::new(registry.to_proto()));
        for entry in [Entry::Operations(operations), snapshot] {
            assert_eq!(replay(&[entry.encode().unwrap()]).unwrap(), registry);
        }
        // Exports, and the registry of Apache Mesos, are JSON.
        let exported = serde_json::to_vec(&registry.to_proto()).unwrap();
        assert_eq!(
            Registry::from_proto(from_json(&exported).unwrap()),
            registry
        );
    }
}
