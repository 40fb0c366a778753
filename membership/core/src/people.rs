//! Persons and programs. Each has one login, which acts as the members of its teams, or as `reader` or `admin`.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use aws_lc_rs::pbkdf2;
use serde::{Deserialize, Serialize};

use crate::roster::{ADMIN, READER};
use crate::{Secret, teams};

/// Rounds of PBKDF2 for a chosen password.
const PASSWORD_ROUNDS: NonZeroU32 = NonZeroU32::new(100_000).unwrap();

/// The rights of a login in the whole cluster.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
pub enum Rank {
    /// Has only the rights of its teams.
    #[default]
    Member,
    /// Also sees everything.
    Reader,
    /// May do everything.
    Admin,
}

/// The rights of a login in one team.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TeamAccess {
    /// Sees the team's services, tasks and output.
    ReadOnly,
    /// Also changes and enters them.
    Full,
}

/// The owner of a login.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Person {
    /// The rights besides those of her teams.
    pub rank: Rank,
    /// Whether it is a program, which keeps its login in a variable.
    pub is_program: bool,
}

/// A person with her teams.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ListedPerson {
    /// The person.
    pub person: Person,
    /// Her rights, by the names of her teams.
    pub teams: BTreeMap<String, TeamAccess>,
}

impl ListedPerson {
    /// Returns the principals whose rules apply to the person with this name.
    pub fn acts_as(&self, name: &str) -> Vec<String> {
        let in_teams = self.teams.iter().map(|(team, access)| match access {
            TeamAccess::ReadOnly => teams::reader(team, name),
            TeamAccess::Full => teams::principal(team, name),
        });
        match self.person.rank {
            Rank::Member => in_teams.collect(),
            Rank::Reader => in_teams.chain([READER.to_owned()]).collect(),
            // A team's principal would limit her definitions in that team to its rights.
            Rank::Admin => vec![ADMIN.to_owned()],
        }
    }
}

/// Returns the hash of a password that a person has chosen. The random `secret` of her login is its salt, so a reset
/// of the login also ends the password.
pub fn hash_password(password: &str, secret: &Secret) -> Secret {
    let (salt, mut hash) = (secret.derive("password"), [0; 32]);
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        PASSWORD_ROUNDS,
        salt.expose().as_bytes(),
        password.as_bytes(),
        &mut hash,
    );
    hex::encode(hash).into()
}
