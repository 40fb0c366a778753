//! Addresses of actors, such as `master@10.0.0.1:5050`.

use std::cell::Cell;
use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

/// The name of an actor within its node, such as `master` or `slave(1)`. Cheap to clone. Can be
/// empty, since libprocess has pids such as `@10.0.0.1:5050`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ActorId(Arc<str>);

impl ActorId {
    /// Creates an id from a name without percent-encoding.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ActorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for ActorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", &*self.0)
    }
}

/// Allows to search maps of ids by name.
impl std::borrow::Borrow<str> for ActorId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl From<&str> for ActorId {
    fn from(name: &str) -> Self {
        Self(name.into())
    }
}

impl From<String> for ActorId {
    fn from(name: String) -> Self {
        Self(name.into())
    }
}

/// The address of an actor: its name and the socket address of its node. A restarted actor can
/// have the same pid as before, so protocols need ids of their own to tell them apart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pid {
    /// The actor's name.
    pub id: ActorId,
    /// The node's address.
    pub address: SocketAddr,
}

impl Pid {
    /// Creates the pid of the actor `id` at `address`.
    pub fn new(id: impl Into<ActorId>, address: SocketAddr) -> Self {
        Self {
            id: id.into(),
            address,
        }
    }
}

impl fmt::Display for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.id, self.address)
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Error returned when a text is not a pid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ParsePidError {
    /// The text contains no `@`.
    #[error("'{0}' has no '@': expected id@host:port")]
    MissingAt(String),
    /// The part after `@` is neither `ip:port` nor `localhost:port`. Parsing looks no names up.
    #[error("'{0}' is not ip:port: expected id@ip:port. Node::resolve also takes host names")]
    BadAddress(String),
}

impl FromStr for Pid {
    type Err = ParsePidError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (id, address) = text
            .rsplit_once('@')
            .ok_or_else(|| ParsePidError::MissingAt(text.to_owned()))?;
        let parsed = match address.strip_prefix("localhost:") {
            Some(port) => format!("127.0.0.1:{port}").parse(),
            None => address.parse(),
        };
        let address = parsed.map_err(|_| ParsePidError::BadAddress(address.to_owned()))?;
        Ok(Self {
            id: ActorId::from(id),
            address,
        })
    }
}

impl Serialize for Pid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Pid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        let mut pid: Self = text.parse().map_err(serde::de::Error::custom)?;
        if let Some(alias) = ALIAS.get().filter(|it| it.own == pid.address) {
            pid.address = alias.known_as;
        }
        Ok(pid)
    }
}

thread_local! {
    /// The alias of the node whose message this thread decodes.
    static ALIAS: Cell<Option<Alias>> = const { Cell::new(None) };
}

/// The own address of a node without a port, and the address by which this node knows it.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct Alias {
    /// The address in the pids that it writes.
    pub own: SocketAddr,
    /// The address by which it is reached.
    pub known_as: SocketAddr,
}

impl Alias {
    /// Runs `decode` on a message of that node, so that the pids of its actors lead back to it.
    pub fn apply<T>(self, decode: impl FnOnce() -> T) -> T {
        /// Also ends the alias after a panic.
        struct Restore(Option<Alias>);

        impl Drop for Restore {
            fn drop(&mut self) {
                ALIAS.set(self.0);
            }
        }

        let _restore = Restore(ALIAS.replace(Some(self)));
        decode()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pids_are_parsed_and_formatted() {
        for text in ["slave(1)@10.0.0.9:5051", "@127.0.0.1:80", "a@b@127.0.0.1:1"] {
            assert_eq!(text.parse::<Pid>().unwrap().to_string(), text);
        }
        assert_eq!("a@localhost:1".parse::<Pid>(), "a@127.0.0.1:1".parse());
    }

    #[test]
    fn invalid_pids_are_refused() {
        assert!(matches!(
            "master".parse::<Pid>(),
            Err(ParsePidError::MissingAt(_))
        ));
        assert!(matches!(
            "m@host:1".parse::<Pid>(),
            Err(ParsePidError::BadAddress(_))
        ));
        assert!(matches!(
            "m@1.2.3.4".parse::<Pid>(),
            Err(ParsePidError::BadAddress(_))
        ));
    }
}
