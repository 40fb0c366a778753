//! The format of a backup: a `.tar.gz` with these files, or a folder with them.
//!
//! | file | content |
//! | --- | --- |
//! | `backup.json` | the version of this format. A folder that is made of the three exports has none |
//! | `authority.json` | the keys and the roster, as from `mesos authority export` |
//! | `registry.json` | as from `mesos registry export` |
//! | `state.json`, `uploads/` | as from `mesos state export` |
//!
//! gzip's checksum and length show whether an archive is whole.

use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::io::{self, BufReader, ErrorKind, Read as _, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use daemon::host_secret::hash;
use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use journal::export;
use master::registrar::Export as RegistryExport;
use model::release::RELEASE;
use scheduler::server::store::{Export as StateExport, Keys};
use scheduler::server::uploads::backup::verify;
use serde::{Deserialize, Serialize};
use tar::{Archive, Builder, EntryType, Header};
use tempfile::TempDir;

use super::rotation::disk_bytes;
use crate::cluster::Cluster;
use crate::{Result, date, now, store};

/// Version of the format. Each file in a backup has its own version, too.
const VERSION: u32 = 1;

const MANIFEST: &str = "backup.json";
const AUTHORITY: &str = "authority.json";
const REGISTRY: &str = "registry.json";
const STATE: &str = "state.json";
const UPLOADS: &str = "uploads";

/// The place for unpacked archives and other large temporary files. `/tmp` may be in memory.
pub(super) const TEMPORARY_DIR: &str = "/var/tmp";
/// Maximum size that tar and gzip add to a file.
const OVERHEAD_BYTES: u64 = 64 << 10;

#[derive(Serialize, Deserialize)]
struct Manifest {
    version: u32,
    /// The release that has made the backup, for a person who looks into it.
    release: String,
}

/// The checked contents of a backup.
pub(in crate::commands) struct Contents {
    pub(in crate::commands) cluster: Cluster,
    /// Only a folder of exports may lack the registry or the state.
    pub(in crate::commands) registry: Option<RegistryExport>,
    pub(in crate::commands) state: Option<StateExport>,
    /// The folder that has `uploads`.
    pub(in crate::commands) folder: PathBuf,
    /// The intact uploads, by their paths below `folder`.
    uploads: Vec<PathBuf>,
    /// The names of the other uploads, with their faults.
    faulty_uploads: Vec<(String, io::Error)>,
    /// The numbers of services, jobs and secrets.
    counts: [usize; 3],
    /// Dropping it removes an unpacked archive.
    _unpacked: Option<TempDir>,
}

impl Contents {
    /// Checks that the parts of a backup are sound, and belong together.
    pub(super) fn new(
        cluster: Cluster,
        registry: Option<RegistryExport>,
        state: Option<StateExport>,
        folder: &Path,
    ) -> Result<Self> {
        cluster.authority.check()?;
        let (mut uploads, mut faulty_uploads, mut counts) = (Vec::new(), Vec::new(), [0; 3]);
        if let Some(export) = &state {
            let state = export.state()?;
            let keys = Keys::new(Some(cluster.authority.secrets_key().expose()), None);
            export.check(&keys).map_err(|_| {
                format!("{AUTHORITY} can't decrypt the secrets in {STATE}. They may be from different clusters")
            })?;
            for (upload, path) in verify(&state, folder) {
                match path {
                    Ok(path) => uploads.push(path),
                    Err(error) => faulty_uploads.push((upload.to_string(), error)),
                }
            }
            let proxies = state.workloads.values().filter(|it| it.is_proxy());
            let proxy_keys = proxies.filter(|it| state.secrets.contains_key(&it.name));
            let secrets = state.secrets.len() - proxy_keys.count();
            counts = [state.services().count(), state.jobs().count(), secrets];
        }
        Ok(Self {
            cluster,
            registry,
            state,
            folder: folder.to_owned(),
            uploads,
            faulty_uploads,
            counts,
            _unpacked: None,
        })
    }

    /// Reads an archive or a folder, and checks all of it.
    pub(in crate::commands) fn open(path: &Path) -> Result<Self> {
        let open = || -> Result<Self> {
            if path.metadata()?.is_dir() {
                return Self::read_folder(path);
            }
            let folder = private_temporary_folder()?;
            // The names in an error mean more without the temporary folder.
            let prefix = format!("{}/", folder.path().display());
            let contents =
                unpack(path, folder.path()).and_then(|()| Self::read_folder(folder.path()));
            Ok(Self {
                _unpacked: Some(folder),
                ..contents.map_err(|it| it.to_string().replace(&prefix, ""))?
            })
        };
        Ok(open().map_err(|error| {
            let (path, reason) = (path.display(), error.to_string());
            let reason = reason.trim_end_matches('.');
            format!("Can't restore {path}, so nothing was changed: {reason}.")
        })?)
    }

    fn read_folder(folder: &Path) -> Result<Self> {
        let has_manifest = read_manifest(folder)?.is_some();
        let cluster = store::read_cluster(&folder.join(AUTHORITY))?;
        let find = |name| Some(folder.join(name)).filter(|it| has_manifest || it.exists());
        let registry = find(REGISTRY).map(|it| export::from_path(&it, 0));
        let state = find(STATE).map(|it| export::from_path(&it, 0));
        let contents = Self::new(cluster, registry.transpose()?, state.transpose()?, folder)?;
        // An upload that the server lacked is no reason to give up all the rest.
        let mut faults = contents.faulty_uploads.iter();
        if let Some((name, error)) = faults.find(|it| it.1.kind() != ErrorKind::NotFound) {
            let advice = "To restore without it, remove its file";
            return Err(format!("the upload {name} can't be read: {error}. {advice}").into());
        }
        Ok(contents)
    }

    /// Returns the names and contents of the JSON files.
    fn texts(&self) -> serde_json::Result<Vec<(&'static str, String)>> {
        let manifest = Manifest {
            version: VERSION,
            release: RELEASE.to_owned(),
        };
        let mut texts = vec![
            (MANIFEST, serde_json::to_string_pretty(&manifest)?),
            (AUTHORITY, serde_json::to_string_pretty(&self.cluster)?),
        ];
        if let Some(registry) = &self.registry {
            texts.push((REGISTRY, serde_json::to_string_pretty(registry)?));
        }
        if let Some(state) = &self.state {
            texts.push((STATE, serde_json::to_string_pretty(state)?));
        }
        Ok(texts)
    }

    /// Writes the archive.
    pub(super) fn pack(&self, output: impl Write) -> io::Result<()> {
        let mut archive = Builder::new(GzEncoder::new(output, Compression::fast()));
        let header = |bytes| {
            let mut header = Header::new_gnu();
            header.set_size(bytes);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(now().as_secs());
            header
        };
        for (name, text) in self.texts()? {
            archive.append_data(&mut header(text.len() as u64), name, text.as_bytes())?;
        }
        for path in &self.uploads {
            let file = fs::File::open(self.folder.join(path))?;
            archive.append_data(&mut header(file.metadata()?.len()), path, file)?;
        }
        archive.into_inner()?.finish()?.flush()
    }

    /// Returns a size that the archive doesn't exceed.
    pub(super) fn max_bytes(&self) -> Result<u64> {
        let mut sizes: Vec<_> = self.texts()?.iter().map(|it| it.1.len() as u64).collect();
        for path in &self.uploads {
            sizes.push(self.folder.join(path).metadata()?.len());
        }
        Ok(sizes.iter().map(|it| it + OVERHEAD_BYTES).sum())
    }

    /// Returns a hash that tells this backup from others.
    pub(in crate::commands) fn digest(&self) -> Result<String> {
        let parts = (&self.cluster, &self.registry, &self.state);
        Ok(hash(&serde_json::to_string(&parts)?))
    }

    /// Describes the contents for a person.
    pub(in crate::commands) fn summary(&self) -> String {
        let mut parts = vec!["the cluster's keys, machines, logins and teams".to_owned()];
        parts.extend(
            self.registry
                .iter()
                .map(|_| "its quota, weights and drains".to_owned()),
        );
        if let Some(state) = &self.state {
            let ([services, jobs, secrets], uploads) = (self.counts, self.uploads.len());
            let time = date(journal::Contents::stamp(state).saved);
            parts.push(format!(
                "{services} service(s), {jobs} job(s), {secrets} secret(s) and {uploads} upload(s), as of {time}"
            ));
        }
        parts.join("; ")
    }

    /// Returns a warning if the state names uploads that the backup doesn't have.
    pub(in crate::commands) fn missing_uploads(&self) -> Option<String> {
        let mut text = "The backup lacks these uploads. After a restore, their tasks can't start until `mesos deploy` sends them again:".to_owned();
        for (name, error) in &self.faulty_uploads {
            let _ = write!(text, "\n  {name}: {error}");
        }
        (!self.faulty_uploads.is_empty()).then_some(text)
    }
}

/// Creates a folder that only its owner can enter, and that is removed with the result.
pub(super) fn private_temporary_folder() -> Result<TempDir> {
    let folder = tempfile::Builder::new()
        .prefix("mesos-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(TEMPORARY_DIR);
    Ok(folder.map_err(|error| format!("can't create a folder in {TEMPORARY_DIR}: {error}"))?)
}

fn read_manifest(folder: &Path) -> Result<Option<Manifest>> {
    store::read(&folder.join(MANIFEST), VERSION)
}

/// Unpacks an archive. It takes only the files of a backup, and so no links and no paths that lead outside.
fn unpack(path: &Path, folder: &Path) -> Result<()> {
    let foreign = format!(
        "it is not from `mesos backup`. Give a .tar.gz from that command, or the folder with {AUTHORITY}, {STATE} and {REGISTRY}"
    );
    let damaged = |error: io::Error| format!("it is cut off or damaged ({error})");
    let decoder = GzDecoder::new(BufReader::new(fs::File::open(path)?));
    if decoder.header().is_none() {
        return Err(foreign.into());
    }
    let mut archive = Archive::new(decoder);
    for entry in archive.entries().map_err(damaged)? {
        // The error of a header would quote its bytes.
        let mut entry =
            entry.map_err(|_| "it is cut off or damaged, or not from `mesos backup`")?;
        let name = entry.path().map_err(damaged)?.into_owned();
        let name: PathBuf = name
            .components()
            .filter(|it| *it != Component::CurDir)
            .collect();
        let is_plain = name
            .components()
            .all(|it| matches!(it, Component::Normal(_)));
        let is_known = [MANIFEST, AUTHORITY, REGISTRY, STATE]
            .map(Path::new)
            .contains(&&*name)
            || name.starts_with(UPLOADS);
        match entry.header().entry_type() {
            EntryType::Directory => continue,
            EntryType::Regular if is_plain && is_known => {}
            _ => return Err(foreign.into()),
        }
        if entry.size() > disk_bytes(folder)?.0 {
            return Err(format!("{TEMPORARY_DIR} has no room to unpack it").into());
        }
        let file = folder.join(&name);
        fs::create_dir_all(file.with_file_name(""))?;
        io::copy(&mut entry, &mut fs::File::create(file)?).map_err(damaged)?;
        // It comes first, since a later format may have other files.
        if name == Path::new(MANIFEST) {
            read_manifest(folder)?;
        }
    }
    // gzip's checksum follows tar's last entry.
    let mut rest = archive.into_inner().take(OVERHEAD_BYTES);
    if io::copy(&mut rest, &mut io::sink()).map_err(damaged)? == OVERHEAD_BYTES {
        return Err(foreign.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests;
