//! The head node of a log in ZooKeeper, and the names of its parts.

use messages::v1::MasterInfo;
use serde::{Deserialize, Serialize};

use crate::{FormerHead, LogError, Stamp, Subject};

/// The data of the head node while a log is restored. No daemon can use it.
pub(super) const RESTORING: &[u8] = br#"{"format":0}"#;

/// The data of the head node after ZooKeeper has lost the log. No daemon can use it.
pub(super) const LOST: &[u8] = br#"{"format":0,"lost":true}"#;

/// The data of the head node. It says which parts belong to the log, so that one write of it
/// adds or replaces parts, and a new leader excludes the previous one by writing it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    format: u32,
    /// The ID of the first leader. Empty until the next one leads if it is not known.
    pub(super) cluster: String,
    /// Number of the leadership. Each new leader increases it.
    pub(super) epoch: u64,
    /// Address of the leader, or the command that has written the log.
    pub(super) leader: String,
    /// The log's entries, in order.
    pub(super) parts: Vec<Parts>,
    /// The mark of the latest restore. Earlier releases leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restore: Option<u64>,
}

/// The extent of a log. It only grows between two restores.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    restore: Option<u64>,
    epoch: u64,
    /// Number of the parts of operations that this epoch's leader has written.
    parts: u64,
}

impl Progress {
    /// Returns whether `other` has entries or leaders that this one has lost.
    pub(super) fn is_behind(self, other: Self) -> bool {
        self.restore == other.restore && (self.epoch, self.parts) < (other.epoch, other.parts)
    }
}

/// Consecutive parts, whose names are `<prefix>-<number>`.
///
/// A leader writes operations with its epoch as the prefix. The prefix of a snapshot is the epoch and
/// the number of the first part of operations that the snapshot doesn't contain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Parts {
    pub(super) prefix: String,
    /// Number of the first part.
    pub(super) first: u64,
    /// Number after the last part.
    pub(super) end: u64,
    /// Whether they are one entry without compression, as a [`FormerHead`] names it. Only the first
    /// parts of a log can be.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_plain: bool,
}

impl Head {
    /// Creates the head of an empty log.
    pub(super) fn new(leader: &MasterInfo, subject: &Subject) -> Self {
        Self {
            format: subject.node_format,
            cluster: leader.id.clone(),
            epoch: 1,
            leader: address(leader),
            parts: Vec::new(),
            restore: None,
        }
    }

    /// Parses the node's data, or returns why it can't be used.
    pub(super) fn parse(data: &[u8], subject: &Subject) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        if let Some(former) = (subject.former_head)(data) {
            return Ok(Self::from_former(former));
        }
        let Subject {
            name,
            daemon,
            command,
            ..
        } = subject;
        let foreign = |error: serde_json::Error| {
            format!(
                "it is not the head of a {name}: {error}. Check the path in --zk. If the {name} is \
                 damaged, replace it by {}",
                subject.remedy()
            )
        };
        let Format { format } = serde_json::from_slice(data).map_err(foreign)?;
        daemon::release::check_format(format, subject.node_format).map_err(|it| it.to_string())?;
        match format {
            0 => Err(format!(
                "no {name} has been restored yet. Run '{command} restore' on a {daemon} that has a \
                 copy, or delete the node to begin with an empty {name}"
            )),
            _ => serde_json::from_slice(data).map_err(foreign),
        }
    }

    fn from_former(former: FormerHead) -> Self {
        Self {
            format: 0,
            cluster: String::new(),
            epoch: former.epoch,
            leader: "an earlier release".to_owned(),
            parts: vec![Parts {
                prefix: former.prefix,
                first: former.numbers.start,
                end: former.numbers.end,
                is_plain: true,
            }],
            restore: None,
        }
    }

    /// Returns whether a release without this log has written the node.
    pub(super) const fn is_former(&self) -> bool {
        self.format == 0
    }

    /// Returns the origin of an export at the time `now`.
    pub(crate) fn stamp(&self, now: u64) -> Stamp {
        Stamp {
            cluster: self.cluster.clone(),
            epoch: self.epoch,
            saved: now,
        }
    }

    pub(super) fn progress(&self) -> Progress {
        let own = self
            .parts
            .last()
            .filter(|it| it.prefix == self.epoch.to_string());
        Progress {
            restore: self.restore,
            epoch: self.epoch,
            parts: own.map_or(0, |it| it.end),
        }
    }

    /// Returns the node's data.
    pub(super) fn to_json(&self) -> Result<Vec<u8>, LogError> {
        serde_json::to_vec(self).map_err(|error| LogError::Storage(error.to_string()))
    }

    /// Returns the head for the next leader.
    pub(super) fn next(mut self, leader: &MasterInfo, subject: &Subject) -> Self {
        if self.cluster.is_empty() {
            self.cluster.clone_from(&leader.id);
        }
        self.format = subject.node_format;
        self.epoch = self.epoch.saturating_add(1);
        self.leader = address(leader);
        self
    }

    /// Creates the head of a restored log.
    pub(super) fn restored(
        cluster: String,
        epoch: u64,
        parts: Parts,
        restore: Option<u64>,
        subject: &Subject,
    ) -> Self {
        Self {
            format: subject.node_format,
            cluster,
            epoch,
            leader: format!("{} restore", subject.command),
            parts: vec![parts],
            restore,
        }
    }

    /// Adds parts at the end.
    pub(super) fn append(&mut self, parts: Parts) {
        match self.parts.last_mut() {
            Some(last) if last.prefix == parts.prefix && last.end == parts.first => {
                last.end = parts.end;
            }
            _ => self.parts.push(parts),
        }
    }
}

fn address(leader: &MasterInfo) -> String {
    format!("{}:{}", leader.hostname(), leader.port)
}

impl Parts {
    /// Returns the names of the parts' nodes.
    pub(super) fn names(&self) -> impl Iterator<Item = String> + '_ {
        (self.first..self.end).map(|number| format!("{}-{number}", self.prefix))
    }
}

/// Returns the epoch and the number by which parts are ordered. `None` if the node isn't a part.
pub(super) fn order(name: &str) -> Option<(u64, u64)> {
    let numbers: Result<Vec<u64>, _> = name.splitn(4, '-').map(str::parse).collect();
    match *numbers.ok()? {
        [epoch, number] | [epoch, number, _] => Some((epoch, number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Contents as _;
    use crate::example::Notes;

    #[test]
    fn names_tell_the_order_of_parts() {
        for (name, expected) in [
            ("7-11", Some((7, 11))),
            ("7-11-2", Some((7, 11))),
            ("7", None),
            ("7-1-1-1", None),
            ("7-x", None),
            ("notes-1", None),
        ] {
            assert_eq!(order(name), expected, "{name}");
        }
    }

    #[test]
    fn newer_and_foreign_heads_are_refused() {
        let newer = br#"{"format":2,"pieces":{}}"#;
        let error = Head::parse(newer, Notes::SUBJECT).unwrap_err();
        assert!(error.contains("newer version"), "{error}");
        for data in [&b""[..], b"hello", b"{}", br#"{"format":1}"#] {
            let error = Head::parse(data, Notes::SUBJECT).unwrap_err();
            assert!(error.contains("not the head of a registry"), "{error}");
        }
    }
}
