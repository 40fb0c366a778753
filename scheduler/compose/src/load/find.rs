//! Tells Compose files from others, and finds those of a folder.

use std::path::{Path, PathBuf};

use scheduler_formats::tree::{self, Content, Tree};

use super::parent;
use crate::interpolate::Variables;
use crate::{FileKind, Files};

/// The names of a folder's file, in the order in which Compose tries them.
const NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Returns whether a path is a Compose file by its content, or a folder that has one under a usual name.
pub fn is_compose(path: &Path, files: &dyn Files) -> bool {
    let path = if is_folder(path, files) {
        first_of(NAMES, path, files)
    } else {
        Some(path.to_owned())
    };
    let Some(bytes) = path.and_then(|it| files.read(&it).ok()) else {
        return false;
    };
    match tree::parse(&bytes) {
        Ok(documents) => documents.iter().any(has_services),
        Err(_) => String::from_utf8_lossy(&bytes)
            .lines()
            .any(|it| it.starts_with("services:")),
    }
}

fn has_services(document: &Tree) -> bool {
    let Content::Map(keys) = &document.content else {
        return false;
    };
    let content = |key: &str| keys.get(key).map(|it| &it.content);
    let is_ours = ["service", "job", "id"]
        .iter()
        .any(|it| keys.contains_key(*it));
    !is_ours
        && (matches!(
            content("services"),
            Some(Content::Map(_) | Content::List(_))
        ) || matches!(content("include"), Some(Content::List(_))))
}

pub(super) fn is_folder(path: &Path, files: &dyn Files) -> bool {
    matches!(
        files.kind(path),
        Some(FileKind::Folder | FileKind::EmptyFolder)
    )
}

fn first_of(names: [&str; 4], folder: &Path, files: &dyn Files) -> Option<PathBuf> {
    let folder = folder.strip_prefix(".").unwrap_or(folder);
    let mut paths = names.into_iter().map(|it| folder.join(it));
    paths.find(|it| files.kind(it) == Some(FileKind::File))
}

/// Returns the files for which the user's paths stand. A folder stands for those that `docker compose` reads in it.
pub(super) fn files(
    paths: &[PathBuf],
    variables: &Variables,
    files: &dyn Files,
    warnings: &mut Vec<String>,
) -> Result<Vec<PathBuf>, String> {
    let mut found = Vec::new();
    for path in paths {
        if !is_folder(path, files) {
            found.push(path.clone());
        } else if let Some(list) = variables.get("COMPOSE_FILE").filter(|it| !it.is_empty()) {
            found.extend(list.split(':').map(|it| path.join(it)));
        } else {
            let missing = || format!("{} has no {}", path.display(), NAMES[0]);
            found.push(first_of(NAMES, path, files).ok_or_else(missing)?);
            found.extend(first_of(OVERRIDE_NAMES, path, files));
        }
    }
    if let [only] = paths
        && NAMES.iter().any(|it| only.ends_with(it))
        && let Some(unread) = first_of(OVERRIDE_NAMES, parent(only), files)
    {
        warnings.push(format!(
            "{} is not read, as with `docker compose -f`. To apply it, name it too, or name the folder",
            unread.display()
        ));
    }
    Ok(found)
}
