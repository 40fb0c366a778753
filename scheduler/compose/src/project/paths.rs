//! The paths on the user's machine that a project names.

use std::path::{Path, PathBuf};

use super::{Context, absolute};
use crate::FileKind;
use crate::node::Field;

/// Maximum number of steps in a path. Each step could have a volume.
const MAX_STEPS: usize = 64;

/// A path that a mount or a file comes from.
#[derive(Debug, Clone)]
pub(crate) struct LocalPath {
    /// The same on each machine that deploys the project: `./data`, `../data`, `~/data`, or an absolute path outside
    /// the project's folder.
    pub(crate) name: PathBuf,
    /// The path from the current folder.
    pub(super) on_disk: PathBuf,
    /// The path from the project's folder.
    pub(crate) from: PathBuf,
    pub(crate) kind: Option<FileKind>,
}

impl LocalPath {
    /// Returns whether there is something to upload. An absolute path is not the project's.
    pub(crate) fn has_content(&self) -> bool {
        !self.name.is_absolute() && matches!(self.kind, Some(FileKind::File | FileKind::Folder))
    }

    /// Returns whether it is a folder with files outside the project, which are not uploaded.
    pub(crate) fn has_data_outside(&self) -> bool {
        self.name.is_absolute() && self.kind == Some(FileKind::Folder)
    }
}

impl Context<'_> {
    pub(super) fn local_path(&self, field: Field<'_>) -> Option<LocalPath> {
        self.locate(field.text()?, field)
    }

    /// Finds a path that is written in `field`.
    pub(super) fn locate(&self, written: &str, field: Field<'_>) -> Option<LocalPath> {
        let (written, current) = (Path::new(written), &self.options.current_dir);
        let (name, from) = if let Ok(rest) = written.strip_prefix("~") {
            let Some(home) = self.loaded.variables.get("HOME") else {
                field.refuse("starts with '~', but HOME is not set");
                return None;
            };
            let name = absolute(Path::new("~"), rest);
            (name, absolute(Path::new(home), rest))
        } else {
            let project = absolute(current, &self.loaded.folder);
            let path = absolute(current, &field.place.file.folder.join(written));
            let is_outside =
                written.is_absolute() && (!path.starts_with(&project) || project == Path::new("/"));
            let name = if is_outside {
                path
            } else {
                relative(&project, &path)
            };
            (name.clone(), name)
        };
        if name.components().count() > MAX_STEPS {
            field.refuse(&format!("has a path of more than {MAX_STEPS} steps"));
            return None;
        }
        let on_disk = self
            .loaded
            .folder
            .join(from.strip_prefix(".").unwrap_or(&from));
        let kind = self.files.kind(&current.join(&on_disk));
        Some(LocalPath {
            name,
            on_disk,
            from,
            kind,
        })
    }

    /// Reads a file that `field` names.
    pub(super) fn read(&self, path: &Path, field: Field<'_>) -> Option<Vec<u8>> {
        let name = path.display();
        // Once the project is too large, nothing more is read.
        field.spend(0)?;
        let bytes = self.files.read(path);
        let bytes = bytes
            .inspect_err(|error| {
                field.refuse(&format!("names {name}, which can't be read: {error}"))
            })
            .ok()?;
        field.spend(bytes.len()).map(|()| bytes)
    }
}

/// Returns the way from one absolute path to another. It starts with `.` or `..`.
fn relative(start: &Path, end: &Path) -> PathBuf {
    let common = start
        .components()
        .zip(end.components())
        .take_while(|(a, b)| a == b)
        .count();
    let mut way: PathBuf = start.components().skip(common).map(|_| "..").collect();
    if way.as_os_str().is_empty() {
        way.push(".");
    }
    way.extend(end.components().skip(common));
    way
}
