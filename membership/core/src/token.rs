//! Tokens: one line with all that a machine or a person needs to enter a cluster.
//!
//! A token is `mesos1-KIND-DATA`. The data has the servers' addresses, the hash of the authority's certificate, a
//! [`Ticket`] and a checksum. A member's login ends with a zero byte.
//! Each server can check the signature of a ticket. The roster lists tokens only by their IDs, which reveal nothing.

use std::ffi::CStr;
use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use model::release::RELEASE;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

/// The first word of a token, with the version of its format.
const PREFIX: &str = "mesos1";

/// Length of a token's ID.
pub const ID_DIGITS: usize = 12;

/// The hash of an authority's certificate.
pub type Fingerprint = [u8; 20];

/// The right that a token gives.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
pub enum TokenKind {
    /// For `mesos join` on a server. It gives all of the cluster's keys.
    Server,
    /// For `mesos join` on any other machine.
    Agent,
    /// For `mesos login`, with the right to do everything.
    Admin,
    /// For `mesos login`, with the right to look.
    Reader,
    /// For `mesos login`, as a person or a team's member. `mesos logins add` and `mesos teams add` make these.
    #[value(skip)]
    Member,
}

impl TokenKind {
    const ALL: [Self; 5] = [
        Self::Server,
        Self::Agent,
        Self::Admin,
        Self::Reader,
        Self::Member,
    ];

    /// Returns the word for this kind. For `admin` and `reader`, it is also the name of their login.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Agent => "agent",
            Self::Admin => "admin",
            Self::Reader => "reader",
            Self::Member => "member",
        }
    }

    /// Returns the command that takes tokens of this kind.
    pub const fn command(self) -> &'static str {
        match self {
            Self::Server | Self::Agent => "mesos join",
            Self::Admin | Self::Reader | Self::Member => "mesos login",
        }
    }
}

/// The secret part of a token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The right that it gives.
    pub kind: TokenKind,
    /// The time of its creation, in seconds since 1970.
    pub issued: u64,
    /// The number of seconds for which it is valid.
    pub seconds: u32,
    pub(crate) signature: [u8; 16],
    /// The login of a team's member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

impl Ticket {
    /// Returns the name by which it is listed and revoked.
    pub fn id(&self) -> String {
        hex::encode(first_bytes::<{ ID_DIGITS / 2 }>(&Sha256::digest(
            self.signature,
        )))
    }

    /// Returns the command that makes such a ticket.
    pub fn maker(&self) -> String {
        match self.kind {
            TokenKind::Member if self.member.as_ref().is_some_and(|it| !it.contains('/')) => {
                "mesos logins add NAME".to_owned()
            }
            TokenKind::Member => "mesos teams add TEAM MEMBER".to_owned(),
            kind => format!("mesos tokens add {}", kind.name()),
        }
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket({})", self.kind.name())
    }
}

/// An invitation to a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The addresses of the servers.
    pub servers: Vec<Ipv4Addr>,
    /// The hash by which its holder recognizes them.
    pub authority: Fingerprint,
    /// The proof.
    pub ticket: Ticket,
}

/// The reason why a text is no token. It never repeats the text.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum TokenError {
    /// It has another form.
    #[error(
        "This is no token. Tokens begin with `{PREFIX}-`; `mesos init` prints them, and `mesos tokens add` makes new ones."
    )]
    Foreign,
    /// It has this later format.
    #[error(
        "This token is from a later release: its format is {0}, and Mesos {RELEASE} reads up to 1. Upgrade this machine."
    )]
    Later(u32),
    /// Its checksum is wrong.
    #[error("This token is incomplete or mistyped. Copy it again, as one word.")]
    Damaged,
}

/// Returns the hash of an authority's certificate in PEM format.
pub fn fingerprint(authority: &str) -> Fingerprint {
    first_bytes(&Sha256::digest(authority))
}

/// Returns the start of a hash.
pub(crate) fn first_bytes<const N: usize>(hash: &[u8]) -> [u8; N] {
    hash.first_chunk().copied().unwrap_or([0; N])
}

fn checksum(kind: TokenKind, data: &[u8]) -> [u8; 4] {
    first_bytes(&Sha256::digest([kind.name().as_bytes(), data].concat()))
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ticket = &self.ticket;
        let mut data = self.authority.to_vec();
        data.extend(ticket.issued.to_be_bytes());
        data.extend(ticket.seconds.to_be_bytes());
        data.extend(ticket.signature);
        data.extend(ticket.member.iter().flat_map(|it| it.bytes().chain([0])));
        data.extend(self.servers.iter().flat_map(Ipv4Addr::octets));
        data.extend(checksum(ticket.kind, &data));
        write!(f, "{PREFIX}-{}-{}", ticket.kind.name(), BASE64.encode(data))
    }
}

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        // People also paste the whole command, or quotes.
        let mut words = text.split(|it: char| it.is_whitespace() || "\u{feff}\"'".contains(it));
        let text = words.find(|it| it.contains('-')).unwrap_or_default();
        let (prefix, rest) = text.split_once('-').unwrap_or((text, ""));
        match prefix.strip_prefix("mesos").map(str::parse::<u32>) {
            Some(Ok(1)) => decode(rest).ok_or(TokenError::Damaged),
            Some(Ok(format @ 2..)) => Err(TokenError::Later(format)),
            _ => Err(TokenError::Foreign),
        }
    }
}

fn decode(text: &str) -> Option<Token> {
    let (kind, data) = text.split_once('-')?;
    let kind = TokenKind::ALL.into_iter().find(|it| it.name() == kind)?;
    let data = BASE64.decode(data).ok()?;
    let (data, sum) = data.split_last_chunk()?;
    let (authority, rest) = data.split_first_chunk()?;
    let (issued, rest) = rest.split_first_chunk()?;
    let (seconds, rest) = rest.split_first_chunk()?;
    let (signature, rest) = rest.split_first_chunk()?;
    let (member, rest) = match kind {
        TokenKind::Member => {
            let name = CStr::from_bytes_until_nul(rest).ok()?.to_str().ok()?;
            (Some(name.to_owned()), rest.get(name.len() + 1..)?)
        }
        _ => (None, rest),
    };
    let (servers, rest) = rest.as_chunks::<4>();
    let is_whole = *sum == checksum(kind, data) && rest.is_empty() && !servers.is_empty();
    is_whole.then(|| Token {
        servers: servers.iter().copied().map(Ipv4Addr::from).collect(),
        authority: *authority,
        ticket: Ticket {
            kind,
            issued: u64::from_be_bytes(*issued),
            seconds: u32::from_be_bytes(*seconds),
            signature: *signature,
            member,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token() -> Token {
        Token {
            servers: vec![[10, 0, 0, 1].into(), [10, 0, 0, 2].into()],
            authority: [7; 20],
            ticket: Ticket {
                kind: TokenKind::Agent,
                issued: 1_800_000_000,
                seconds: 60,
                signature: [9; 16],
                member: None,
            },
        }
    }

    #[test]
    fn a_token_is_read_as_it_is_pasted() {
        assert_eq!(format!("\u{feff} {}\r\n", token()).parse(), Ok(token()));
        assert_eq!(format!("mesos join '{}'", token()).parse(), Ok(token()));
    }

    #[test]
    fn a_member_has_a_login() {
        let mut token = token();
        (token.ticket.kind, token.ticket.member) =
            (TokenKind::Member, Some("teams/a/b".to_owned()));
        assert_eq!(token.to_string().parse(), Ok(token));
    }

    #[test]
    fn each_typo_and_each_cut_is_noticed() {
        let text = token().to_string();
        for (at, letter) in text.char_indices().skip(PREFIX.len() + 1) {
            let mut mistyped = text.clone();
            mistyped.replace_range(at..=at, if letter == 'A' { "B" } else { "A" });
            assert_eq!(mistyped.parse::<Token>(), Err(TokenError::Damaged));
            assert_eq!(text[..at].parse::<Token>(), Err(TokenError::Damaged));
        }
        let promoted = text.replace("agent", "server");
        assert_eq!(promoted.parse::<Token>(), Err(TokenError::Damaged));
        assert_eq!("mesos2-x".parse::<Token>(), Err(TokenError::Later(2)));
        assert_eq!("K10abc::x".parse::<Token>(), Err(TokenError::Foreign));
    }
}
