//! The certificates for registries, in the layout of Docker's `certs.d`.
//!
//! ```text
//! HOST[:PORT]/NAME.crt     authorities to trust
//! HOST[:PORT]/NAME.cert    a client certificate, with its key in NAME.key
//! ```

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use reqwest::Url;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::address::address;
use super::context::PullContext;
use crate::download::tls::Certificates;

/// Returns the certificates for a request to `url` that `registry` has led to.
///
/// A registry's authorities also count for its token server and its storage. Its client certificates stay on its host.
pub(super) fn find(context: &PullContext, registry: &Url, url: &Url) -> Certificates {
    let mut found = Certificates::default();
    if url.scheme() != "https" {
        return found;
    }
    let mut servers = vec![url, registry];
    servers.dedup_by_key(|it| it.origin());
    for server in servers {
        let Some(folder) = context.order.registries.certs_folder(&address(server)) else {
            continue;
        };
        let warn = |path: &Path, error| {
            context.warn(&format!("ignoring '{}': {error}", path.display()));
        };
        let paths = list(&folder).map_err(|error| warn(&folder, error));
        for path in paths.unwrap_or_default() {
            if let Err(error) = add(&mut found, &path, server.host() == url.host()) {
                warn(&path, error);
            }
        }
    }
    found
}

fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = folder.read_dir()?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn add(found: &mut Certificates, path: &Path, is_same_host: bool) -> io::Result<()> {
    match path.extension().and_then(|it| it.to_str()) {
        Some("crt") => found.trusted.extend(read_chain(path)?),
        Some("cert") if is_same_host => {
            let key_path = path.with_extension("key");
            let key = PrivateKeyDer::from_pem_file(&key_path).map_err(|error| {
                let key_path = key_path.display();
                io::Error::other(format!("it needs a key in '{key_path}': {error}"))
            })?;
            let added = found.add_identity(read_chain(path)?, key);
            added.map_err(io::Error::other)?;
        }
        Some("key") if !path.with_extension("cert").exists() => {
            return Err(io::Error::other(
                "its client certificate needs the same name, with .cert",
            ));
        }
        _ => {}
    }
    Ok(())
}

fn read_chain(path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let chain = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    let chain: Vec<_> = chain.map_err(io::Error::other)?;
    match chain.is_empty() {
        true => Err(io::Error::new(
            ErrorKind::InvalidData,
            "it has no certificate in the PEM format",
        )),
        false => Ok(chain),
    }
}
