//! Tokens by which executors prove who they are: JSON Web Tokens, signed with HMAC-SHA256 (`HS256`).

use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use daemon::{CredentialsError, read_secret};
use hmac::{Hmac, KeyInit as _, Mac as _};
use model::ids::{ContainerId, ExecutorId, FrameworkId};
use runtime::http::{Request, Response};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use tracing::warn;

/// Length below which somebody with a token could find the key by trial.
const MIN_KEY_BYTES: usize = 32;

/// The executor that a token belongs to. The fields have the names of Apache Mesos.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    #[serde(rename = "fid")]
    pub(crate) framework: FrameworkId,
    #[serde(rename = "eid")]
    pub(crate) executor: ExecutorId,
    #[serde(rename = "cid")]
    pub(crate) container: ContainerId,
}

#[derive(Serialize, Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    typ: String,
}

/// Creates and checks tokens with a secret key. Clones share the key.
#[derive(Clone)]
pub struct ExecutorTokens(Arc<Hmac<Sha256>>);

impl std::fmt::Debug for ExecutorTokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ExecutorTokens(…)")
    }
}

impl ExecutorTokens {
    /// Reads the key from a file.
    ///
    /// # Errors
    ///
    /// Fails if other users can read the file, or if it is empty.
    pub fn read(path: &Path) -> Result<Self, CredentialsError> {
        let key = read_secret(path)?;
        if key.len() < MIN_KEY_BYTES {
            warn!(path = %path.display(), "this key is short enough to be guessed: use {MIN_KEY_BYTES} random characters");
        }
        Ok(Self::new(key.as_bytes()))
    }

    pub(crate) fn new(key: &[u8]) -> Self {
        #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
        let hmac = Hmac::new_from_slice(key).expect("HMAC takes keys of any length");
        Self(Arc::new(hmac))
    }

    /// Returns a short text that tells keys apart without revealing them.
    pub(crate) fn key_fingerprint(&self) -> String {
        let signature = self.sign("fingerprint").finalize().into_bytes();
        let start: Vec<_> = signature.into_iter().take(6).collect();
        format!("fingerprint {}", BASE64.encode(start))
    }

    pub(crate) fn issue(&self, claims: &Claims) -> String {
        let header = Header {
            alg: "HS256".to_owned(),
            typ: "JWT".to_owned(),
        };
        let signed = format!("{}.{}", encode(&header), encode(claims));
        let signature = self.sign(&signed).finalize().into_bytes();
        format!("{signed}.{}", BASE64.encode(signature))
    }

    /// Returns the claims of a valid token. The time for it tells nothing about the signature.
    fn verify(&self, token: &str) -> Option<Claims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let signature = BASE64.decode(signature).ok()?;
        self.sign(signed).verify_slice(&signature).ok()?;
        let header: Header = decode(header)?;
        (header.alg == "HS256").then(|| decode(claims)).flatten()
    }

    fn sign(&self, text: &str) -> Hmac<Sha256> {
        let mut hmac = Hmac::clone(&self.0);
        hmac.update(text.as_bytes());
        hmac
    }

    /// Returns the executor that makes a request, if its token is valid.
    pub(crate) fn executor(&self, request: &Request) -> Option<Claims> {
        let (scheme, token) = request.header("authorization")?.trim().split_once(' ')?;
        let is_bearer = scheme.eq_ignore_ascii_case("bearer");
        is_bearer.then(|| self.verify(token.trim())).flatten()
    }
}

fn encode(part: &impl Serialize) -> String {
    BASE64.encode(serde_json::to_vec(part).unwrap_or_default())
}

fn decode<T: for<'de> Deserialize<'de>>(part: &str) -> Option<T> {
    serde_json::from_slice(&BASE64.decode(part).ok()?).ok()
}

/// Returns the response to an executor without a valid token.
pub(crate) fn refusal() -> Response {
    Response::text(
        401,
        "This needs the token that the agent gave to the executor.\n",
    )
    .with("WWW-Authenticate", "Bearer realm=\"mesos-agent-executor\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims(container: &str) -> Claims {
        Claims {
            framework: "f".into(),
            executor: "e".into(),
            container: container.into(),
        }
    }

    #[test]
    fn only_unchanged_tokens_of_the_same_key_are_valid() {
        let tokens = ExecutorTokens::new(b"key");
        let token = tokens.issue(&claims("c"));
        assert_eq!(tokens.verify(&token), Some(claims("c")));
        assert_eq!(ExecutorTokens::new(b"other").verify(&token), None);
        let (_, signature) = token.rsplit_once('.').unwrap();
        let other = encode(&claims("other"));
        let header = token.split('.').next().unwrap();
        assert_eq!(
            tokens.verify(&format!("{header}.{other}.{signature}")),
            None
        );
        for malformed in ["", ".", "..", "a.b.c"] {
            assert_eq!(tokens.verify(malformed), None);
        }
    }

    /// A token that Apache Mesos would make.
    #[test]
    fn tokens_have_the_standard_form() {
        let token = ExecutorTokens::new(b"secret").issue(&claims("c"));
        let mut parts = token.split('.').map(|part| BASE64.decode(part).unwrap());
        assert_eq!(parts.next().unwrap(), br#"{"alg":"HS256","typ":"JWT"}"#);
        assert_eq!(parts.next().unwrap(), br#"{"fid":"f","eid":"e","cid":"c"}"#);
        assert_eq!(parts.next().unwrap().len(), 32);
    }
}
