//! The rule by which people name an agent, in commands, addresses of pages and APIs.
//!
//! A name is the agent's ID, the last part of that (`S3`), its host name in any case, or its IP address.
//! The start of an ID doesn't count: a mistyped host name could match it.

use std::net::IpAddr;

use crate::AgentId;

/// Maximum number of IDs that an error lists.
const MAX_LISTED: usize = 10;

/// The known names of an agent. A text that is not known is empty.
#[derive(Debug, Clone, Copy)]
pub struct AgentNames<'a> {
    /// Its ID.
    pub id: &'a str,
    /// Its host name.
    pub hostname: &'a str,
    /// Its address.
    pub ip: Option<IpAddr>,
}

impl AgentNames<'_> {
    /// Returns whether `name` is one of them.
    pub fn contains(&self, name: &str) -> bool {
        // A narrow table shows the end of an ID after an ellipsis.
        let before_end = self.id.strip_suffix(name.trim_start_matches('…'));
        !name.is_empty()
            && (self.id == name
                || before_end.is_some_and(|it| it.ends_with('-'))
                || self.hostname.eq_ignore_ascii_case(name)
                || self.ip.is_some_and(|ip| name.parse() == Ok(ip)))
    }
}

/// Returns the address in an agent's ID. Masters with `--certificate_roles` give out IDs such as `…-10.0.0.4-S3`.
pub fn address_in_id(id: &str) -> Option<IpAddr> {
    id.rsplit('-').nth(1)?.parse().ok()
}

/// A name that several agents have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{name}' names several agents. Give one of their IDs: {ids}")]
pub struct SeveralAgents {
    name: String,
    ids: String,
}

/// Returns the ID of the agent with this name, if there is one. An agent may be given several times.
///
/// # Errors
///
/// If several agents have the name, and it is the whole ID of none.
pub fn find<'a>(
    name: &str,
    agents: impl IntoIterator<Item = AgentNames<'a>>,
) -> Result<Option<AgentId>, SeveralAgents> {
    let named = agents.into_iter().filter(|it| it.contains(name));
    let mut ids = Vec::from_iter(named.map(|it| it.id));
    if ids.contains(&name) {
        return Ok(Some(name.into()));
    }
    ids.sort_unstable();
    ids.dedup();
    if ids.len() <= 1 {
        return Ok(ids.pop().map(AgentId::from));
    }
    if ids.len() > MAX_LISTED {
        ids.truncate(MAX_LISTED);
        ids.push("…");
    }
    Err(SeveralAgents {
        name: name.to_owned(),
        ids: ids.join(", "),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent<'a>(id: &'a str, hostname: &'a str, ip: &str) -> AgentNames<'a> {
        let ip = ip.parse().ok();
        AgentNames { id, hostname, ip }
    }

    #[test]
    fn an_agent_has_four_names() {
        let names = agent("db12-S13", "node1", "10.0.0.2");
        for name in ["Node1", "10.0.0.2", "db12-S13", "S13"] {
            assert!(names.contains(name), "{name}");
        }
        assert!(agent("41aa-db12-S13", "node1", "").contains("…db12-S13"));
        for name in ["", "db1", "3", "node", "10.0.0"] {
            assert!(!names.contains(name), "{name}");
        }
        assert!(agent("a", "", "::1").contains("0:0::1"));
        assert!(!agent("a", "", "").contains(""));
    }

    #[test]
    fn only_a_whole_id_settles_a_shared_name() {
        let first = agent("a-S1", "node", "");
        let agents = [
            first,
            first,
            agent("a-S2", "node", ""),
            agent("b-S3", "a-S2", ""),
        ];
        assert_eq!(find("S1", agents), Ok(Some("a-S1".into())));
        assert_eq!(find("a-S2", agents), Ok(Some("a-S2".into())));
        assert_eq!(find("other", agents), Ok(None));
        let error = find("node", agents).unwrap_err().to_string();
        assert!(error.ends_with("IDs: a-S1, a-S2"), "{error}");
    }
}
