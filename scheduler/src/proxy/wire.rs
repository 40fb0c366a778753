//! The lines between the scheduler and a proxy.
//!
//! ```text
//! scheduler: mesos-proxy/1
//! proxy:     CHALLENGE
//! scheduler: SIGNATURE                               no change
//! proxy:     {"lists":{},"release":"1.13.0",…}       the lists that it has
//! scheduler: SIGNATURE {"8000":["10.0.0.7:31004"]}   new lists
//! proxy:     {"ports":{"8000":null}}                 its report
//! ```
//!
//! After its lists, or in their place, a line may have a tab and an [`Audience`].
//!
//! The scheduler connects, so a proxy needs no login, no certificate and no way to find the leader. A signature covers
//! the challenge and the line's number, which is the version of its lists: no line is valid twice.

use std::collections::BTreeMap;
use std::io;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use extensions::machine_addresses::MachineAddresses;
use scheduler_core::proxy::PublishedPort;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

/// The scheduler's first line, with the version of this protocol.
pub(crate) const GREETING: &str = "mesos-proxy/1";

/// Maximum size of a line with lists or a report. It holds about half a million addresses.
pub(crate) const MAX_LINE_BYTES: u64 = 16 << 20;

/// Maximum size of the lines before the scheduler has proven that it has the key.
pub(crate) const MAX_GREETING_BYTES: u64 = 4096;

/// The addresses behind each published port.
pub type Lists = BTreeMap<PublishedPort, Vec<String>>;

/// A proxy's first answer on a connection.
#[derive(Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The lists that it has.
    pub(crate) lists: Lists,
    /// The release of its program.
    pub(crate) release: String,
    /// Without these two, a scheduler of release 1.15 withholds UDP, loopback and direct ports.
    pub(crate) has_all_ports: bool,
    pub(crate) has_direct_ports: bool,
    /// Whether it reads an [`Audience`]. The proxies of release 1.15 don't.
    #[serde(default)]
    pub(crate) has_audience: bool,
}

/// Separates the lists from the audience. JSON on one line has none.
pub(crate) const AUDIENCE_SEPARATOR: char = '\t';

/// The clients that the ports answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audience {
    /// For each port, whether it answers only `machines` and the proxy's own containers. Other ports stay as they are.
    pub is_internal: BTreeMap<PublishedPort, bool>,
    /// The machines that have proxies. Empty while no port is internal.
    pub machines: MachineAddresses,
}

/// Signs or verifies the lines of one connection, in their order.
pub struct Signer {
    key: hmac::Key,
    challenge: String,
    version: u64,
}

impl Signer {
    pub(crate) fn new(key: &[u8], challenge: String) -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, key),
            challenge,
            version: 0,
        }
    }

    /// Returns the next line, with its end.
    pub(crate) fn sign(&mut self, body: &str) -> String {
        let text = self.next_text(body);
        let signature = STANDARD.encode(hmac::sign(&self.key, text.as_bytes()));
        format!("{signature} {body}\n")
    }

    /// Returns the body of the next line, if its signature is right.
    pub(crate) fn verify<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        let (signature, body) = line.split_once(' ')?;
        let (signature, text) = (STANDARD.decode(signature).ok()?, self.next_text(body));
        let verdict = hmac::verify(&self.key, text.as_bytes(), &signature);
        verdict.is_ok().then_some(body)
    }

    fn next_text(&mut self, body: &str) -> String {
        self.version += 1;
        format!("{} {} {body}", self.challenge, self.version)
    }
}

/// Returns a random challenge.
pub(super) fn challenge() -> io::Result<String> {
    let mut bytes = [0; 24];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| io::Error::other("no random numbers"))?;
    Ok(STANDARD.encode(bytes))
}

/// Reads a line of at most `limit` bytes, and returns it without its end.
pub(crate) async fn read_line(
    reader: &mut (impl AsyncBufRead + Unpin),
    limit: u64,
) -> io::Result<String> {
    let mut line = String::new();
    reader.take(limit).read_line(&mut line).await?;
    match line.pop() {
        Some('\n') => Ok(line),
        _ => Err(io::Error::other("the line is too long, or has no end")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_valid_once_and_only_with_its_key_and_challenge() {
        let signer = |key: &str, challenge: &str| Signer::new(key.as_bytes(), challenge.to_owned());
        let line = signer("key", "a").sign("{}");
        let (line, mut proxy) = (line.trim_end(), signer("key", "a"));
        assert_eq!(proxy.verify(line), Some("{}"));
        assert_eq!(proxy.verify(line), None);
        assert_eq!(signer("other", "a").verify(line), None);
        assert_eq!(signer("key", "b").verify(line), None);
        assert_eq!(signer("key", "a").verify(&line.replace("{}", "[]")), None);
    }
}
