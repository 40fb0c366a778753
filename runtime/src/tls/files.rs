//! Certificates and keys in PEM files.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use thiserror::Error;
use webpki::anchor_from_trusted_cert;
use x509_cert::Certificate;
use x509_cert::der::{Decode as _, Encode as _};

use crate::machine::log::warn;

/// Bit of a file's mode that lets every user read it.
const READABLE_BY_ALL: u32 = 0o004;
/// Start of the line before a certificate or key.
const BEGIN: &str = "-----BEGIN ";
/// The line before a certificate.
const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----";

/// The reason why a file can't be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("cannot use '{}'{}: {reason}", path.display(), at(*line))]
pub struct FileError {
    path: PathBuf,
    line: Option<usize>,
    reason: String,
}

fn at(line: Option<usize>) -> String {
    line.map_or_else(String::new, |line| format!(", line {line}"))
}

impl FileError {
    fn new(path: &Path, line: Option<usize>, reason: impl ToString) -> Self {
        Self {
            path: path.to_owned(),
            line,
            reason: reason.to_string(),
        }
    }
}

/// The certificate that this process shows to others.
pub(super) struct Identity {
    pub(super) key: CertifiedKey,
    /// The time at which the first of its certificates expires.
    pub(super) expires: SystemTime,
}

impl Identity {
    /// Reads a certificate, which those of intermediate authorities may follow, and its private key.
    pub(super) fn read(
        certificate: &Path,
        key: &Path,
        provider: &CryptoProvider,
    ) -> Result<Self, FileError> {
        let chain = certificates(certificate)?;
        let (line, private) = private_key(key)?;
        let mode = fs::metadata(key).map_or(0, |metadata| metadata.permissions().mode());
        if mode & READABLE_BY_ALL != 0 {
            warn!(path = %key.display(), "every user can read this private key; run `chmod 600` on it");
        }
        let private = provider.key_provider.load_private_key(private);
        let private = private.map_err(|error| FileError::new(key, Some(line), error))?;
        let mut expires = None;
        for (index, (line, der)) in chain.iter().enumerate() {
            let invalid = |reason: &dyn ToString| {
                FileError::new(certificate, Some(*line), reason.to_string())
            };
            let parsed = Certificate::from_der(der).map_err(|error| invalid(&error))?;
            let parsed = parsed.tbs_certificate();
            let end = parsed.validity().not_after.to_system_time();
            expires = Some(expires.map_or(end, |expires: SystemTime| expires.min(end)));
            let public = parsed.subject_public_key_info().to_der();
            let public = public.map_err(|error| invalid(&error))?;
            let expected = private.public_key();
            if index == 0 && expected.is_some_and(|expected| expected.as_ref() != public) {
                let reason = format!(
                    "the key in '{}' is that of another certificate",
                    key.display()
                );
                return Err(invalid(&reason));
            }
        }
        Ok(Self {
            key: CertifiedKey::new(chain.into_iter().map(|(_, der)| der).collect(), private),
            expires: expires.unwrap_or(SystemTime::UNIX_EPOCH),
        })
    }
}

/// Reads all certificates of a file, and the lines where they begin. There is at least one.
pub(super) fn certificates(
    path: &Path,
) -> Result<Vec<(usize, CertificateDer<'static>)>, FileError> {
    let mut certificates = Vec::new();
    for section in sections(path)? {
        let (line, kind, der) = section?;
        if kind == SectionKind::Certificate {
            certificates.push((line, CertificateDer::from(der)));
        }
    }
    if certificates.is_empty() {
        let reason = "there is no certificate in PEM format (`-----BEGIN CERTIFICATE-----`)";
        return Err(FileError::new(path, None, reason));
    }
    Ok(certificates)
}

/// Reads a file in PEM format.
pub(super) fn text(path: &Path) -> Result<String, FileError> {
    fs::read_to_string(path).map_err(|error| FileError::new(path, None, error))
}

/// Reads the certificates of trusted authorities: those of a file and of all files in a folder, or the system's if
/// neither is given.
pub(super) fn authorities(
    file: Option<&Path>,
    folder: Option<&Path>,
) -> Result<Vec<CertificateDer<'static>>, FileError> {
    if file.is_none() && folder.is_none() {
        return Ok(rustls_native_certs::load_native_certs().certs);
    }
    let mut files: Vec<PathBuf> = file.into_iter().map(Path::to_owned).collect();
    if let Some(folder) = folder {
        let unreadable = |error| FileError::new(folder, None, error);
        for entry in fs::read_dir(folder).map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            // The folder may also hold other files, such as keys and notes.
            let holds_certificates =
                |text: Vec<u8>| String::from_utf8_lossy(&text).contains(CERTIFICATE);
            if path.is_file() && fs::read(&path).is_ok_and(holds_certificates) {
                files.push(path);
            }
        }
    }
    let mut authorities = Vec::new();
    for path in files {
        for (line, der) in certificates(&path)? {
            anchor_from_trusted_cert(&der)
                .map_err(|error| FileError::new(&path, Some(line), error))?;
            authorities.push(der);
        }
    }
    if authorities.is_empty() {
        let path = folder.or(file).unwrap_or(Path::new(""));
        return Err(FileError::new(
            path,
            None,
            "there are no certificates in PEM format",
        ));
    }
    Ok(authorities)
}

fn private_key(path: &Path) -> Result<(usize, PrivateKeyDer<'static>), FileError> {
    for section in sections(path)? {
        let (line, kind, der) = section?;
        if let Some(key) = PrivateKeyDer::from_pem(kind, der) {
            return Ok((line, key));
        }
    }
    let reason = "there is no private key in PEM format (`-----BEGIN PRIVATE KEY-----`)";
    Err(FileError::new(path, None, reason))
}

type Section = (usize, SectionKind, Vec<u8>);

/// Splits a file into its sections, each with the line where it begins.
fn sections(path: &Path) -> Result<Vec<Result<Section, FileError>>, FileError> {
    let text = fs::read(path).map_err(|error| FileError::new(path, None, error))?;
    let text = String::from_utf8_lossy(&text);
    let mut starts = Vec::new();
    let mut position = 0;
    for (index, line) in text.split_inclusive('\n').enumerate() {
        if line.starts_with(BEGIN) {
            starts.push((index + 1, position));
        }
        position += line.len();
    }
    let ends = starts.iter().skip(1).map(|(_, start)| *start);
    let ends = ends.chain([text.len()]);
    let parse = |((line, start), end): (&(usize, usize), usize)| {
        let section = text.get(*start..end).unwrap_or_default();
        let invalid = |reason: &str| Some(Err(FileError::new(path, Some(*line), reason)));
        if section.contains("ENCRYPTED") {
            return invalid(
                "the key is protected by a password. Store it without: `openssl pkey -in KEY -out NEW_KEY`",
            );
        }
        match <(SectionKind, Vec<u8>)>::from_pem_slice(section.as_bytes()) {
            Ok((kind, der)) => Some(Ok((*line, kind, der))),
            // Something else, such as parameters of an algorithm.
            Err(pem::Error::NoItemsFound) => None,
            Err(pem::Error::MissingSectionEnd { .. }) => invalid("its `-----END` line is missing"),
            Err(error) => invalid(&error.to_string()),
        }
    };
    Ok(starts.iter().zip(ends).filter_map(parse).collect())
}
