//! The mark by which a running task tells its definition, after a restore has lost that.

use serde_json::{Value, json};

use super::Task;

/// The start of a fingerprint. A change of its parts or of its hash needs another one.
const PREFIX: &str = "definition-1-";

/// The constants of the hash FNV-1a.
const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const PRIME: u64 = 0x100_0000_01b3;

impl Task {
    /// Returns a hash of the settings that shape its process. It leaves out those that the scheduler chooses.
    pub fn fingerprint(&self) -> String {
        let hash = stable_hash(&self.parts().to_string());
        format!("{PREFIX}{hash:016x}")
    }

    /// Returns a hash of its images and commands. The same program can read its data, whatever its settings are.
    pub(crate) fn program_hash(&self) -> u64 {
        let resolved = self.resolved_image().map(|resolved| &resolved.image.id);
        let containers = self
            .containers()
            .iter()
            .map(|container| container.task.program_hash());
        let parts = json!([
            self.command,
            self.image(),
            resolved,
            containers.collect::<Vec<_>>()
        ]);
        stable_hash(&parts.to_string())
    }

    fn parts(&self) -> Value {
        let ports = self.ports.iter();
        let ports = Vec::from_iter(ports.map(|it| (&it.name, it.container, it.publish)));
        let containers = self.containers().iter();
        let containers = Vec::from_iter(containers.map(|it| (&it.name, it.task.parts())));
        let fetched = Vec::from_iter(self.fetch.iter().map(|it| &it.uri));
        let mut parts = json!([
            [self.command, self.image(), self.user],
            [self.resources.cpus, self.resources.mem],
            [self.env, self.labels, self.files, fetched],
            [ports, self.uses, containers],
        ]);
        if let Some((all, network)) = parts.as_array_mut().zip(self.private_network.as_ref()) {
            all.push(json!(network));
        }
        if let Some(all) = parts.as_array_mut()
            && self.ports.iter().any(|it| it.loopback)
        {
            all.push(self.ports.iter().map(|it| it.loopback).collect());
        }
        if let Some(all) = parts.as_array_mut()
            && self.ports.iter().any(|it| it.is_direct)
        {
            let direct = self.ports.iter().map(|it| it.is_direct);
            all.push(json!({"direct": direct.collect::<Value>()}));
        }
        if let Some((all, resolved)) = parts.as_array_mut().zip(self.resolved_image()) {
            all.push(json!(resolved.image.name));
        }
        // Tasks of earlier releases have none, and keep their fingerprints.
        if self.image_settings.is_empty() {
            parts
        } else {
            json!([parts, self.image_settings])
        }
    }
}

/// Returns a hash that is the same in all releases.
pub(crate) fn stable_hash(text: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(PRIME);
    text.bytes().fold(OFFSET_BASIS, step)
}

/// Returns whether a text is a fingerprint that this release can compare.
pub(crate) fn is_fingerprint(text: &str) -> bool {
    text.starts_with(PREFIX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{Command, EnvValue, Port};

    #[test]
    fn running_tasks_keep_their_fingerprint_in_later_releases() {
        let mut task = Task {
            command: Command::Shell("serve".to_owned()),
            env: [("A".to_owned(), EnvValue::Text("1".to_owned()))].into(),
            ports: vec![Port::default()],
            ..Task::default()
        };
        assert_eq!(task.fingerprint(), "definition-1-8900261601ee67db");
        task.ports[0].service = 10_000;
        assert_eq!(task.fingerprint(), "definition-1-8900261601ee67db");
    }
}
