//! The choice between the user's `mesos-local` and her other clusters.
//!
//! While a `mesos-local` of hers runs, it is the default only if she has no other cluster. Otherwise there is no
//! default, so that the steps of a tutorial can't change a real cluster, nor the other way round.

use std::fmt;
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::time::Duration;

use thiserror::Error;
use zookeeper::detector::{MASTER_FILE, default_master};

use super::{MEMBER_FILE, PACKAGED_MASTER, Settings, UNCONFIGURED_MASTERS};

/// The value of `--master` for the user's running `mesos-local`.
pub const LOCAL: &str = "local";

/// The port in [`PACKAGED_MASTER`].
const ZOOKEEPER_PORT: u16 = 2181;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why it is unclear which cluster is meant.
#[derive(Debug, Error)]
pub enum ChoiceError {
    /// The user has named [`LOCAL`], and none runs.
    #[error("no mesos-local of yours is running, which --master={LOCAL} needs")]
    NoLocal,
    /// Several clusters may be meant.
    #[error("you have several clusters. Name one with its flag, or with that value in MESOS_MASTER:{}", table(.0))]
    Ambiguous(Vec<Candidate>),
}

/// A cluster that a command may mean.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The value of `--master` that names only this cluster.
    pub name: String,
    origin: Origin,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Origin {
    Local { master: String },
    Login { principal: String },
    Machine,
}

impl fmt::Display for Candidate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Origin::Local { master } => write!(formatter, "your mesos-local at {master}"),
            Origin::Login { principal } => {
                write!(formatter, "the cluster of your login {principal}")
            }
            Origin::Machine => formatter.write_str("this machine's cluster"),
        }
    }
}

fn table(candidates: &[Candidate]) -> String {
    let lengths = candidates.iter().map(|cluster| cluster.name.len());
    let width = lengths.max().unwrap_or_default();
    let row = |cluster: &Candidate| format!("\n  --master={:width$}  {cluster}", cluster.name);
    candidates.iter().map(row).collect()
}

/// The cluster to which this machine belongs.
#[derive(Debug, Clone, Copy)]
pub(super) enum MachineCluster {
    /// A cluster from `mesos init`, which needs a login.
    Member,
    /// The cluster in `/etc/mesos/zk`.
    Configured,
}

impl MachineCluster {
    /// Returns this machine's cluster, unless that is one of the `local` ones.
    pub(super) fn find(local: &[String]) -> Option<Self> {
        if Path::new(MEMBER_FILE).exists() {
            return Some(Self::Member);
        }
        let master = default_master();
        let exists = if master == PACKAGED_MASTER {
            // Every package has this value, but so has a real cluster on one machine.
            let port = format!(":{ZOOKEEPER_PORT}/");
            let address = (Ipv4Addr::LOCALHOST, ZOOKEEPER_PORT).into();
            !local.iter().any(|master| master.contains(&port))
                && TcpStream::connect_timeout(&address, PROBE_TIMEOUT).is_ok()
        } else {
            !UNCONFIGURED_MASTERS.contains(&master.as_str()) && !local.contains(&master)
        };
        exists.then_some(Self::Configured)
    }
}

impl Settings {
    /// Returns the clusters that a command may mean if it names none. One that only reads uses the first.
    pub(super) fn candidates(
        &self,
        local: &[String],
        machine: Option<MachineCluster>,
    ) -> Vec<Candidate> {
        // The file may have a password, so the flag names the file.
        let in_file = |path| Candidate {
            name: format!("file://{path}"),
            origin: Origin::Machine,
        };
        let mut candidates = self.local_candidates(local);
        candidates.extend(self.clusters.keys().filter_map(|name| self.login(name)));
        let current = self.current.as_deref().and_then(|name| self.login(name));
        match (current, machine) {
            (Some(current), _) => {
                candidates.retain(|other| *other != current);
                candidates.insert(0, current);
            }
            (None, Some(MachineCluster::Configured)) => candidates.insert(0, in_file(MASTER_FILE)),
            (None, Some(MachineCluster::Member)) => candidates.push(in_file(MEMBER_FILE)),
            (None, None) => {}
        }
        candidates
    }

    /// Returns the clusters that `--master=local` may mean. Earlier releases let a login have that name.
    pub(super) fn called_local(&self, local: &[String]) -> Vec<Candidate> {
        let mut candidates = self.local_candidates(local);
        candidates.extend(self.login(LOCAL));
        candidates
    }

    fn local_candidates(&self, local: &[String]) -> Vec<Candidate> {
        let is_name_clear = local.len() == 1 && !self.clusters.contains_key(LOCAL);
        let candidate = |master: &String| Candidate {
            name: if is_name_clear { LOCAL } else { master }.to_owned(),
            origin: Origin::Local {
                master: master.clone(),
            },
        };
        local.iter().map(candidate).collect()
    }

    fn login(&self, name: &str) -> Option<Candidate> {
        let cluster = self.clusters.get(name)?;
        Some(Candidate {
            name: if name == LOCAL {
                super::masters(&cluster.servers)
            } else {
                name.to_owned()
            },
            origin: Origin::Login {
                principal: cluster.principal.clone(),
            },
        })
    }
}

/// Returns the masters of the only candidate if that is a `mesos-local`.
pub(super) fn only_local(candidates: Vec<Candidate>) -> Result<Option<String>, ChoiceError> {
    if candidates.len() > 1 {
        return Err(ChoiceError::Ambiguous(candidates));
    }
    Ok(candidates.into_iter().find_map(|only| match only.origin {
        Origin::Local { master } => Some(master),
        Origin::Login { .. } | Origin::Machine => None,
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::MachineCluster::{Configured, Member};
    use super::*;

    fn settings(logins: &[&str], current: Option<&str>) -> Settings {
        let cluster = json!({"servers": ["10.0.0.1"], "authority": "", "principal": "ann", "secret": "", "user": ""});
        let clusters = logins
            .iter()
            .map(|name| ((*name).to_owned(), cluster.clone()));
        let clusters: serde_json::Map<_, _> = clusters.collect();
        let file = json!({"version": 1, "current": current, "clusters": clusters});
        Settings::parse(&file.to_string()).unwrap()
    }

    fn names(candidates: &[Candidate]) -> String {
        let names: Vec<_> = candidates.iter().map(|each| each.name.as_str()).collect();
        names.join(" ")
    }

    #[test]
    fn each_cluster_has_a_name_and_the_former_default_comes_first() {
        let local = ["127.0.0.1:1".to_owned()];
        for (logins, current, machine, expected) in [
            (&[][..], None, None, "local"),
            (&["a", "b"], Some("b"), None, "b local a"),
            (&["a"], None, None, "local a"),
            (&["a"], Some("a"), Some(Member), "a local"),
            (&[], None, Some(Configured), "file:///etc/mesos/zk local"),
            (
                &[],
                None,
                Some(Member),
                "local file:///etc/mesos/cluster/masters",
            ),
            (&["local"], Some("local"), None, "10.0.0.1:5050 127.0.0.1:1"),
        ] {
            let candidates = settings(logins, current).candidates(&local, machine);
            assert_eq!(names(&candidates), expected);
        }
    }

    #[test]
    fn local_names_one_cluster_or_none() {
        let both = ["127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned()];
        let find = |login, count| only_local(settings(&[login], None).called_local(&both[..count]));
        assert_eq!(find("a", 1).unwrap().as_deref(), Some("127.0.0.1:1"));
        assert!(find("a", 2).is_err());
        assert_eq!(find("local", 0).unwrap(), None);
        assert!(find("local", 1).is_err());
    }
}
