//! The roles in the certificates of a closed cluster.

use serde::{Deserialize, Serialize};

/// The role of a certificate's owner. It is the organizational unit (`OU`) of the subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CertificateRole {
    /// A machine with a master. It may send every message.
    Server,
    /// A machine with only an agent.
    Agent,
    /// A framework whose driver uses libprocess.
    Framework,
}

impl CertificateRole {
    /// Returns the role's name in certificates.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Agent => "agent",
            Self::Framework => "framework",
        }
    }

    /// Returns the role with this name.
    pub fn parse(name: &str) -> Option<Self> {
        let all = [Self::Server, Self::Agent, Self::Framework];
        all.into_iter().find(|role| role.name() == name)
    }
}
