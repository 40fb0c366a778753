//! Checks the logins of HTTP requests against the roster: by their random secrets, or by passwords that they have chosen.
//!
//! Only this daemon accepts a chosen password. So it never reaches an agent, whose root could try to guess it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use runtime::Node;
use runtime::http::{Request, Response};
use runtime::metrics::Counter;
use tracing::warn;

use crate::Secret;
use crate::people::hash_password;
use crate::roster::{Roster, find};

/// Time after a wrong password in which no other from that address is checked. It limits guessing.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(1);
/// Number of paused addresses at which all others wait, too. It limits the processor time for hashes.
const MAX_PAUSED_ADDRESSES: usize = 8;
/// Number of remembered passwords at which all are forgotten, and checked anew.
const MAX_VERIFIED: usize = 10_000;

const REFUSED: &str = "This needs a login and its password. `mesos logins password` sets yours. If your login was reset \
                       or removed, ask an administrator for a new token.\n";

pub(crate) struct Logins {
    passwords: Mutex<Passwords>,
    refused: Counter,
}

#[derive(Default)]
struct Passwords {
    /// A quick hash of the last right password of each login and address. A browser sends it with every request.
    verified: BTreeMap<(String, Option<IpAddr>), Secret>,
    /// The end of each address's pause.
    paused: BTreeMap<Option<IpAddr>, Instant>,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Right,
    Wrong,
    TooSoon,
}

impl Logins {
    pub(crate) fn new(node: &Node) -> Self {
        Self {
            passwords: Mutex::default(),
            refused: node.metrics().counter("membership/logins_refused"),
        }
    }

    /// Returns the principal in a header of the request, or the refusal.
    pub(crate) fn admit(
        &self,
        roster: &Roster,
        request: &Request,
        header: &str,
    ) -> Result<String, Response> {
        let challenge = || {
            Response::text(401, REFUSED)
                .with("WWW-Authenticate", "Basic realm=\"mesos-membership\"")
        };
        let (principal, password) = request
            .header(header)
            .and_then(daemon::basic_credentials)
            .ok_or_else(challenge)?;
        let mut passwords = self
            .passwords
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let refusal = match passwords.check(
            roster,
            &principal,
            &password.into(),
            request.peer().map(|it| it.ip()),
            Instant::now(),
        ) {
            Verdict::Right => return Ok(principal),
            Verdict::Wrong => challenge(),
            Verdict::TooSoon => Response::text(429, "Too many wrong passwords. Try again.\n")
                .with("Retry-After", "1"),
        };
        self.refused.increment();
        warn!(
            client = request.peer().map(|it| it.to_string()),
            principal, "audit: refused a principal or its secret"
        );
        Err(refusal)
    }
}

impl Passwords {
    fn check(
        &mut self,
        roster: &Roster,
        principal: &str,
        given: &Secret,
        client: Option<IpAddr>,
        now: Instant,
    ) -> Verdict {
        let (secret, stored) = match (roster.login(principal), find(&roster.passwords, principal)) {
            (Some(login), _) if login.secret.matches(given) => return Verdict::Right,
            (Some(login), Some(stored)) => (&login.secret, stored),
            _ => return Verdict::Wrong,
        };
        let quick = secret.derive(stored.expose()).derive(given.expose());
        let key = (principal.to_owned(), client);
        // A wrong guess removes the quick hash. Otherwise that would confirm guesses during the pause.
        if !self
            .verified
            .remove(&key)
            .is_some_and(|it| it.matches(&quick))
        {
            self.paused.retain(|_, end| now < *end);
            if self.paused.contains_key(&client) || self.paused.len() >= MAX_PAUSED_ADDRESSES {
                return Verdict::TooSoon;
            }
            if !hash_password(given.expose(), secret).matches(stored) {
                self.paused.insert(client, now + PAUSE_AFTER_FAILURE);
                return Verdict::Wrong;
            }
        }
        if self.verified.len() >= MAX_VERIFIED {
            self.verified.clear();
        }
        self.verified.insert(key, quick);
        Verdict::Right
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roster::{Login, READER, change_of};

    #[test]
    fn guesses_are_slow_and_a_reset_ends_the_password() {
        let mut roster = Roster::new(Vec::new(), Duration::ZERO);
        let secret = roster.login(READER).unwrap().secret.clone();
        roster.passwords = change_of(
            &roster.passwords,
            READER,
            Some(hash_password("right", &secret)),
            Duration::ZERO,
        );
        let (mut passwords, start) = (Passwords::default(), Instant::now());
        let mut check = |roster: &Roster, given: &str, host: u8, pauses| {
            passwords.check(
                roster,
                READER,
                &given.to_owned().into(),
                Some([10, 0, 0, host].into()),
                start + PAUSE_AFTER_FAILURE * pauses,
            )
        };
        assert_eq!(check(&roster, "right", 1, 0), Verdict::Right);
        assert_eq!(check(&roster, "wrong", 1, 0), Verdict::Wrong);
        assert_eq!(check(&roster, "right", 1, 0), Verdict::TooSoon);
        assert_eq!(check(&roster, "right", 2, 0), Verdict::Right);
        assert_eq!(check(&roster, secret.expose(), 1, 0), Verdict::Right);
        assert_eq!(check(&roster, "right", 1, 1), Verdict::Right);
        let login = Login {
            secret: Secret::random(),
            member: None,
        };
        roster.merge(roster.with_login(READER, Some(login), Duration::ZERO));
        assert_eq!(check(&roster, "right", 1, 1), Verdict::Wrong);
    }
}
