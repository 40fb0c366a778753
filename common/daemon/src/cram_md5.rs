//! CRAM-MD5 (RFC 2195), by which frameworks and agents of Apache Mesos log in. The secret itself is not sent.

use std::fmt;

use hmac::{Hmac, KeyInit as _, Mac as _};
use md5::Md5;
use messages::internal::{AuthenticationStartMessage, AuthenticationStepMessage};
use messages::protocol::{AuthenticatorToClient, ClientToAuthenticator};
use thiserror::Error;

use crate::Credentials;

/// Name of the mechanism.
pub const MECHANISM: &str = "CRAM-MD5";

/// Length of a response's digest in hexadecimal.
const DIGEST_DIGITS: usize = 32;

/// Never returns `None`, as HMAC takes keys of any length.
fn mac(secret: &str, challenge: &[u8]) -> Option<Hmac<Md5>> {
    let mac = Hmac::<Md5>::new_from_slice(secret.as_bytes()).ok()?;
    Some(mac.chain_update(challenge))
}

/// The client's part of a login.
#[derive(Clone)]
pub struct ClientLogin {
    principal: String,
    secret: String,
    /// Whether a challenge was answered. Answers to others could be used to log in as this client.
    has_responded: bool,
}

/// The reaction to a message of the master.
#[derive(Debug, PartialEq)]
pub enum LoginStep {
    /// Send this answer.
    Answer(ClientToAuthenticator),
    /// The login is complete.
    Complete,
    /// The message has no effect.
    Ignore,
}

/// The reason why a login did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LoginRefusal {
    /// The master doesn't know the principal, or the secret is wrong.
    #[error("the master refuses the principal '{0}' or its secret")]
    Refused(String),
    /// The master can't check logins now.
    #[error("the master can't authenticate '{principal}': {reason}")]
    Failed {
        /// The principal.
        principal: String,
        /// The master's error.
        reason: String,
    },
}

impl ClientLogin {
    /// Creates the login of a principal.
    pub const fn new(principal: String, secret: String) -> Self {
        Self {
            principal,
            secret,
            has_responded: false,
        }
    }

    /// Prepares for another login, to be called before the request to authenticate.
    pub const fn restart(&mut self) {
        self.has_responded = false;
    }

    /// Handles a message of the master.
    ///
    /// # Errors
    ///
    /// If the master refuses the login.
    pub fn answer(&mut self, message: AuthenticatorToClient) -> Result<LoginStep, LoginRefusal> {
        let principal = &self.principal;
        match message {
            AuthenticatorToClient::Mechanisms(_) => {
                let mechanism = MECHANISM.to_owned();
                let start = AuthenticationStartMessage {
                    mechanism,
                    data: None,
                };
                Ok(LoginStep::Answer(ClientToAuthenticator::Start(start)))
            }
            AuthenticatorToClient::Step(_) if self.has_responded => Ok(LoginStep::Ignore),
            AuthenticatorToClient::Step(challenge) => {
                self.has_responded = true;
                let data = response(principal, &self.secret, &challenge.data);
                let data = data.into_bytes().into();
                let step = AuthenticationStepMessage { data };
                Ok(LoginStep::Answer(ClientToAuthenticator::Step(step)))
            }
            AuthenticatorToClient::Completed(_) => Ok(LoginStep::Complete),
            AuthenticatorToClient::Failed(_) => Err(LoginRefusal::Refused(principal.clone())),
            AuthenticatorToClient::Error(message) => Err(LoginRefusal::Failed {
                principal: principal.clone(),
                reason: message.error().to_owned(),
            }),
        }
    }
}

impl fmt::Debug for ClientLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClientLogin({})", self.principal)
    }
}

/// Returns the response of a principal to a challenge.
pub fn response(principal: &str, secret: &str, challenge: &[u8]) -> String {
    let digest = mac(secret, challenge).map(|mac| mac.finalize().into_bytes());
    format!("{principal} {}", hex::encode(digest.unwrap_or_default()))
}

/// Returns the principal that a response names, right or wrong.
pub fn claimed_principal(response: &[u8]) -> Option<&str> {
    split(response).map(|(principal, _)| principal)
}

fn split(response: &[u8]) -> Option<(&str, &str)> {
    let (principal, digest) = std::str::from_utf8(response).ok()?.rsplit_once(' ')?;
    (digest.len() == DIGEST_DIGITS).then_some((principal, digest))
}

/// Returns the principal whose response to a challenge is right.
pub fn verify(credentials: &Credentials, challenge: &[u8], response: &[u8]) -> Option<String> {
    let (principal, digest) = split(response)?;
    let digest = hex::decode(digest).ok()?;
    let secret = credentials.secret(principal);
    let is_right = mac(secret.unwrap_or_default(), challenge)?.verify_slice(&digest);
    (secret.is_some() && is_right.is_ok()).then(|| principal.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::text_file::TextFile;

    use super::*;

    #[test]
    fn a_client_responds_to_one_challenge_per_login() {
        let mut login = ClientLogin::new("tim".to_owned(), "secret".to_owned());
        assert_eq!(format!("{login:?}"), "ClientLogin(tim)");
        let challenge = || {
            let data = b"<1@mesos>".as_slice().into();
            AuthenticatorToClient::Step(AuthenticationStepMessage { data })
        };
        for _ in 0..2 {
            login.restart();
            let step = login.answer(challenge());
            assert!(matches!(step, Ok(LoginStep::Answer(_))));
            assert_eq!(login.answer(challenge()), Ok(LoginStep::Ignore));
        }
    }

    #[test]
    fn the_example_of_the_standard_is_right() {
        let challenge = b"<1896.697170952@postoffice.reston.mci.net>";
        let expected = "tim b913a602c7eda7a495b4e6e7334d3890";
        assert_eq!(response("tim", "tanstaaftanstaaf", challenge), expected);
        let credentials =
            Credentials::parse(&TextFile::decode(b"tim tanstaaftanstaaf\nbob b")).unwrap();
        let check = |response: &str| verify(&credentials, challenge, response.as_bytes());
        assert_eq!(check(expected).as_deref(), Some("tim"));
        for wrong in [
            "bob b913a602c7eda7a495b4e6e7334d3890",
            "eve b913a602c7eda7a495b4e6e7334d3890",
            "tim b913a602c7eda7a495b4e6e7334d3891",
            "tim b913",
            "tim é",
            "tim ",
            "",
        ] {
            assert_eq!(check(wrong), None, "{wrong}");
        }
    }
}
