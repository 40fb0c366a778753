//! Files with principals and their secrets.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::text_file::{self, Line, LineError, TextFile};
use arc_swap::ArcSwap;
use runtime::Node;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use thiserror::Error;
use tracing::{info, warn};

use super::host_secret::{derive, hash};
use super::reload::reload;

/// Bits of a file's mode that let every user read or change it.
const OPEN_TO_ALL: u32 = 0o006;

/// The reason why a file with credentials can't be used.
#[derive(Debug, Error)]
#[error("cannot use the credentials in '{}': {reason}", path.display())]
pub struct CredentialsError {
    path: PathBuf,
    reason: Reason,
}

#[derive(Debug, Error)]
pub(crate) enum Reason {
    #[error("{0}")]
    Unreadable(#[from] io::Error),
    #[error("{0}")]
    Line(#[from] LineError),
    // The error itself can contain a secret.
    #[error("line {}, column {}: expected a 'principal' and a 'secret'", .0.line(), .0.column())]
    Json(#[from] serde_json::Error),
    #[error("expected the path of a file, not its content")]
    Inline,
    #[error("'{0}' is there twice")]
    Twice(String),
    #[error("the file is empty")]
    Empty,
    #[error("expected one principal, found several")]
    Several,
}

/// Principals and their secrets.
#[derive(Default, PartialEq, Eq)]
pub struct Credentials {
    secrets: BTreeMap<String, String>,
    /// The address of this host, if `secrets` has only hashes of the secrets that are valid there.
    host: Option<String>,
    /// The lines of their file that look like mistakes.
    doubts: Vec<LineError>,
}

/// A file with several principals in JSON.
#[derive(Deserialize)]
struct Listed {
    credentials: Vec<Credential>,
}

/// A file with the hashes of the secrets that are [valid at one host](super::host_secret), by principal.
#[derive(Deserialize)]
struct Hashed {
    host: String,
    hashes: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Credential {
    principal: String,
    secret: String,
}

impl Credentials {
    /// Reads a file, in JSON or with a principal and its secret on each line.
    fn read(path: &Path) -> Result<Self, Reason> {
        Self::parse(&text_file::read(path)?)
    }

    pub(crate) fn parse(file: &TextFile) -> Result<Self, Reason> {
        let mut all = Self::default();
        if file.is_json() {
            let json = file.json()?;
            if let Ok(Hashed { host, hashes }) = serde_json::from_str(&json) {
                (all.host, all.secrets) = (Some(host), hashes);
            } else {
                for Credential { principal, secret } in listed(&json)? {
                    all.add(&principal, &secret)?;
                }
            }
        } else {
            for line in file.lines()? {
                // It must not become a login that anybody can guess.
                if line.text.starts_with("//") || line.text.starts_with(';') {
                    let doubt = line.error("ignoring it; comments begin with '#'");
                    all.doubts.push(doubt);
                    continue;
                }
                let (principal, secret) = credential(line)?;
                if principal.starts_with(['"', '\'']) {
                    let doubt =
                        "quotes are part of the login; remove them, or write the file as JSON";
                    all.doubts.push(line.error(doubt));
                }
                let added = all.add(principal, secret);
                added.map_err(|reason| line.error(reason.to_string()))?;
            }
        }
        match all.secrets.is_empty() {
            true => Err(Reason::Empty),
            false => Ok(all),
        }
    }

    fn warn_of_doubts(&self, path: &Path) {
        for doubt in &self.doubts {
            warn!("'{}': {doubt}", path.display());
        }
    }

    fn add(&mut self, principal: &str, secret: &str) -> Result<(), Reason> {
        match self.secrets.insert(principal.to_owned(), secret.to_owned()) {
            Some(_) => Err(Reason::Twice(principal.to_owned())),
            None => Ok(()),
        }
    }

    /// Returns whether the secret is that of the principal. The time for it tells nothing about either.
    pub fn are_valid(&self, principal: &str, secret: &str) -> bool {
        let known = self.secrets.get(principal);
        let expected = Sha256::digest(known.map_or("", String::as_str));
        let is_expected = |text: &str| expected.ct_eq(&Sha256::digest(text));
        let is_same = match &self.host {
            // Browsers and Prometheus can't derive a secret.
            Some(host) => is_expected(&hash(secret)) | is_expected(&hash(&derive(secret, host))),
            None => is_expected(secret),
        };
        known.is_some() && bool::from(is_same)
    }

    /// Returns whether there is a login of this name.
    pub fn has(&self, principal: &str) -> bool {
        self.secrets.contains_key(principal)
    }

    /// Returns the only principal and its secret, or `None` if there are others.
    pub fn only(&self) -> Option<(&str, &str)> {
        let mut all = self.secrets.keys();
        let principal = all.next().filter(|_| self.secrets.len() == 1)?;
        Some((principal, self.secret(principal)?))
    }

    /// Returns the secret of a principal, unless only its hash is known.
    pub fn secret(&self, principal: &str) -> Option<&str> {
        let secret = self.secrets.get(principal).filter(|_| self.host.is_none());
        secret.map(String::as_str)
    }
}

/// Parses a list of credentials, or a single one.
fn listed(json: &str) -> serde_json::Result<Vec<Credential>> {
    // Not an untagged enum, whose errors don't say where they are.
    match json.contains("\"credentials\"") {
        true => Ok(serde_json::from_str::<Listed>(json)?.credentials),
        false => Ok(vec![serde_json::from_str(json)?]),
    }
}

/// Parses a principal and its secret. A secret can contain any character, so only a third word can
/// begin a comment.
fn credential(line: Line<'_>) -> Result<(&str, &str), LineError> {
    let mut words = line.text.split_whitespace();
    let (principal, secret) = (words.next(), words.next());
    let is_all = words.next().is_none_or(|word| word.starts_with('#'));
    match principal.zip(secret) {
        Some(credential) if is_all => Ok(credential),
        _ => Err(line.error("expected a principal and its secret, separated by a space")),
    }
}

/// Lists only the principals.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.secrets.keys()).finish()
    }
}

/// Reads a file with a secret, without white space around it.
///
/// # Errors
///
/// Fails if the file can't be read or is empty.
pub fn read_secret(path: &Path) -> Result<String, CredentialsError> {
    let path = without_scheme(path);
    warn_if_open(&path);
    // A key is random text, so nothing in it is a comment.
    let secret = fs::read_to_string(&path).map(|text| text.trim().to_owned());
    match secret.map_err(Reason::from) {
        Ok(secret) if !secret.is_empty() => Ok(secret),
        Ok(_) => Err(CredentialsError {
            path,
            reason: Reason::Empty,
        }),
        Err(reason) => Err(CredentialsError { path, reason }),
    }
}

/// Warns if every user can read or change a file with secrets.
fn warn_if_open(path: &Path) {
    if fs::metadata(path).is_ok_and(|file| file.permissions().mode() & OPEN_TO_ALL != 0) {
        let path = path.display();
        warn!("every user, and so every task, can read or change '{path}'; run `chmod 600` on it");
    }
}

/// Returns a path without `file://` before it.
fn without_scheme(path: &Path) -> PathBuf {
    let rest = path.strip_prefix("file:");
    rest.map_or_else(|_| path.to_owned(), |rest| Path::new("/").join(rest))
}

/// The credentials in a file, which may change while the daemon runs.
#[derive(Debug, Clone)]
pub struct CredentialsFile {
    path: PathBuf,
    current: Arc<ArcSwap<Credentials>>,
}

impl CredentialsFile {
    /// Reads the file. A path may begin with `file://`.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be read or is malformed.
    pub fn open(path: &Path) -> Result<Self, CredentialsError> {
        if path.as_os_str().as_encoded_bytes().starts_with(b"{") {
            let (path, reason) = (PathBuf::from("{…}"), Reason::Inline);
            return Err(CredentialsError { path, reason });
        }
        let path = without_scheme(path);
        warn_if_open(&path);
        match Credentials::read(&path).inspect(|it| it.warn_of_doubts(&path)) {
            Ok(credentials) => Ok(Self {
                path,
                current: Arc::new(ArcSwap::from_pointee(credentials)),
            }),
            Err(reason) => Err(CredentialsError { path, reason }),
        }
    }

    /// Reads a file with the credentials of one principal.
    ///
    /// # Errors
    ///
    /// As [`Self::open`], and if there are several.
    pub fn read_one(path: &Path) -> Result<(String, String), CredentialsError> {
        let file = Self::open(path)?;
        match file.current().only() {
            Some((principal, secret)) => Ok((principal.to_owned(), secret.to_owned())),
            None => Err(CredentialsError {
                path: file.path,
                reason: Reason::Several,
            }),
        }
    }

    /// Returns the latest valid credentials.
    pub fn current(&self) -> Arc<Credentials> {
        self.current.load_full()
    }

    /// Reads the file again whenever it has changed. Never returns.
    pub async fn watch(self, node: Node) {
        let read = || Credentials::read(&self.path);
        let changed = |new: Arc<Credentials>| {
            info!(path = %self.path.display(), "the credentials have changed");
            new.warn_of_doubts(&self.path);
        };
        reload("credentials", &self.current, node, read, changed).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Credentials, Reason> {
        Credentials::parse(&TextFile::decode(text.as_bytes()))
    }

    #[test]
    fn doubtful_lines_cause_warnings() {
        let credentials = parse("// production\n; old\n'p' 'one'").unwrap();
        assert_eq!(credentials.only(), Some(("'p'", "'one'")));
        assert_eq!(credentials.doubts.len(), 3);
    }

    #[test]
    fn comments_are_no_logins() {
        for text in [
            "\u{feff}p #one\r\n# production\r\n\r\n",
            "#q two\rp\t#one # the first",
            "\u{feff}# production\n{\"principal\": \"p\", \"secret\": \"#one\"}",
        ] {
            assert_eq!(parse(text).unwrap().only(), Some(("p", "#one")), "{text}");
        }
    }

    #[test]
    fn both_formats_are_read() {
        let json = r#"{"credentials": [{"principal": "p", "secret": "a b"}]}"#;
        let credentials = parse(json).unwrap();
        assert!(credentials.are_valid("p", "a b"));
        assert!(!credentials.are_valid("p", "a"));
        assert!(!credentials.are_valid("q", ""));
        let text = parse("p  one\n\n q two \n").unwrap();
        assert!(text.are_valid("p", "one") && text.are_valid("q", "two"));
        assert_eq!(format!("{text:?}"), r#"{"p", "q"}"#);
    }

    #[test]
    fn a_host_learns_no_secret_that_is_valid_elsewhere() {
        let here = derive("one", "10.0.0.4");
        let file = serde_json::json!({"host": "10.0.0.4", "hashes": {"p": hash(&here)}});
        let credentials = parse(&file.to_string()).unwrap();
        assert!(credentials.are_valid("p", "one") && credentials.are_valid("p", &here));
        for wrong in [hash(&here), derive("one", "10.0.0.5"), String::new()] {
            assert!(!credentials.are_valid("p", &wrong));
        }
        assert_eq!((credentials.secret("p"), credentials.only()), (None, None));
    }

    #[test]
    fn errors_say_where() {
        for (text, error) in [
            ("p one\nq", "line 2"),
            ("p one\np two", "line 2: 'p' is there twice"),
            ("{\n\"credentials\": [{}]}", "line 2"),
            ("{\n\"credentials\": [}", "line 2"),
            ("", "the file is empty"),
        ] {
            let reason = parse(text).unwrap_err().to_string();
            assert!(reason.contains(error), "{reason}");
        }
    }

    #[test]
    fn files_that_others_can_read_are_accepted() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("credentials");
        fs::write(&path, "p one").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let url = format!("file://{}", path.display());
        let file = CredentialsFile::open(Path::new(&url)).unwrap();
        assert!(file.current().are_valid("p", "one"));
    }
}
