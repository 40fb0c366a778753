//! Copies uploads between a work directory and a backup.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use model::uploads::Upload;
use scheduler_core::state::State;

use super::disk::read_verified;
use super::{Disk as _, Folder, Named};

/// Copies the uploads that a state names, unless the destination has them intact. Returns those that have failed.
pub fn copy(state: &State, from: &Path, to: &Path) -> Vec<(Upload, io::Error)> {
    let (from, to) = (Folder::within(from), Folder::within(to));
    let mut failures = Vec::new();
    for upload in wanted(state, &from) {
        if read_verified(&to, &upload, |_, _| Ok(())).is_ok() {
            continue;
        }
        // The next attempt overwrites an incomplete copy, and a scheduler removes it.
        let written = read_verified(&from, &upload, |offset, part| {
            to.write(&upload, offset, part)
        });
        if let Err(error) = written.and_then(|()| to.complete(&upload)) {
            failures.push((upload, error));
        }
    }
    failures
}

/// Checks the uploads that a state names against their hashes. Returns the path of each below `parent`, or its fault.
pub fn verify(state: &State, parent: &Path) -> Vec<(Upload, io::Result<PathBuf>)> {
    let (folder, relative) = (Folder::within(parent), Folder::within(Path::new("")));
    let check = |upload| {
        let verified = read_verified(&folder, &upload, |_, _| Ok(()));
        let path = verified.map(|()| relative.path(&upload));
        (upload, path)
    };
    wanted(state, &folder).into_iter().map(check).collect()
}

/// Returns the uploads that a backup should have. A short disk may have removed those of old versions.
fn wanted(state: &State, folder: &Folder) -> BTreeSet<Upload> {
    let mut named = Named::by(state);
    named.of_old_versions.retain(|it| folder.path(it).exists());
    named.all()
}
