//! Reading certificates again when their files change.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use tracing::info;

use super::Tls;
use crate::machine::log::warn;

/// Time between looks at the files.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Identifies the content of a file: its number, time and size.
type Version = Option<(u64, Option<SystemTime>, u64)>;

/// Starts a thread that reads the files again whenever one has changed.
pub(super) fn start(tls: &Arc<Tls>) {
    let mut known = versions(tls);
    let tls = Arc::clone(tls);
    let watch = move || {
        loop {
            thread::sleep(POLL_INTERVAL);
            let current = versions(&tls);
            if current == known {
                continue;
            }
            known = current;
            match tls.reload() {
                Ok(()) => info!("the certificates have changed"),
                Err(error) => warn!(%error, "still using the former certificates"),
            }
        }
    };
    let thread = thread::Builder::new().name("certificates".to_owned());
    if let Err(error) = thread.spawn(watch) {
        warn!(%error, "changed certificates will only be read at the next start");
    }
}

fn versions(tls: &Tls) -> Vec<Version> {
    let settings = &tls.settings;
    let own = settings
        .identity
        .iter()
        .flat_map(|(certificate, key)| [certificate, key]);
    let folder = settings.ca_dir.iter().flat_map(fs::read_dir);
    let mut folder: Vec<_> = folder.flatten().flatten().map(|it| it.path()).collect();
    folder.sort();
    let files = own.chain(&settings.ca_file).chain(&folder);
    files.map(|path| version(path)).collect()
}

fn version(path: &Path) -> Version {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.ino(), metadata.modified().ok(), metadata.len()))
}
