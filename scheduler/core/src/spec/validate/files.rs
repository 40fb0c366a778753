//! Checks of a definition's files.

use std::path::Path;

use model::sandbox::OUTPUT_FILES;

use super::Problem;
use crate::spec::{Engine, File, FileChanges, MAX_FILES, MAX_FILES_BYTES, Task};

/// Maximum length of a file's path. Linux allows that much for each name in it.
const MAX_PATH_BYTES: usize = 255;

pub(super) fn problems(task: &Task) -> Vec<Problem> {
    if task.files.len() > MAX_FILES {
        let message = format!("must be at most {MAX_FILES} files: name their folder instead");
        return vec![Problem::new("files", message)];
    }
    let problem = |index, message| Problem::new(format!("files/{index}"), message);
    let files = task.files.iter().enumerate();
    let of_paths = files.filter_map(|(index, it)| {
        let message = path_problem(it, task).or_else(|| changes_problem(it, task))?;
        Some(problem(index, message))
    });
    let mut found = Vec::from_iter(of_paths);
    let bytes: usize = task.files.iter().map(File::size).sum();
    let largest = task.files.iter().enumerate().max_by_key(|it| it.1.size());
    if let Some((index, _)) = largest.filter(|_| bytes > MAX_FILES_BYTES) {
        let message = format!(
            "is too large: the files have {bytes} bytes together, and may have {MAX_FILES_BYTES}. \
             `mesos deploy` uploads larger ones from disk, except templates"
        );
        found.push(problem(index, message));
    }
    found
}

fn path_problem(file: &File, task: &Task) -> Option<String> {
    let path = &file.path;
    if path.len() > MAX_PATH_BYTES || path.contains(char::is_control) {
        return Some(format!(
            "needs a path of at most {MAX_PATH_BYTES} bytes, without control characters"
        ));
    }
    if file.is_mounted() && task.image_like_docker().is_none() {
        return Some(format!(
            "'{path}' leads out of the sandbox: only a task with an 'image' can have files at absolute paths"
        ));
    }
    if path.split('/').any(|it| it == "..") {
        return Some(format!(
            "'{path}' leads out of the sandbox: use a relative path without '..', and 'from' for \
             the place on this machine"
        ));
    }
    if file.changes != FileChanges::Lost && !file.is_mounted() {
        return Some(format!(
            "'{path}' must be an absolute path in an 'image' for 'keep' and 'read_only'"
        ));
    }
    if file.is_upload() && path == "." {
        let volume = &task
            .volumes
            .iter()
            .find(|it| !it.path.starts_with('/'))?
            .path;
        return Some(format!(
            "could overwrite the volume '{volume}': give this large folder a path of its own"
        ));
    }
    let written = file.sandbox_path(&task.files);
    let mut names = path.strip_prefix('/').unwrap_or(path).split('/');
    if names.any(|it| matches!(it, "" | ".")) {
        return Some(format!("'{path}' is not the path of a file"));
    }
    let overlaps = |other: &str| {
        let (own, other) = (
            Path::new(&*written),
            Path::new(other.trim_start_matches("./")),
        );
        own.starts_with(other) || other.starts_with(own)
    };
    let earlier = task.files.iter().take_while(|it| !std::ptr::eq(*it, file));
    // Later files may lie in an uploaded folder.
    let earlier = earlier.filter(|it| !it.is_upload() || it.path == *path);
    let earlier = earlier.filter(|it| it.path == *path || overlaps(&it.sandbox_path(&task.files)));
    let volumes = task.volumes.iter().map(|it| it.path.as_str());
    // As in Docker, a mounted file may lie in a volume, and a volume in an uploaded folder.
    let is_hidden = |volume: &str| match Path::new(volume).strip_prefix(path) {
        _ if file.changes == FileChanges::Kept || !file.is_mounted() => false,
        Ok(inner) => !file.is_upload() || inner.as_os_str().is_empty(),
        Err(_) => false,
    };
    let others = volumes
        .chain(OUTPUT_FILES)
        .filter(|it| overlaps(it) || is_hidden(it));
    let other = earlier.map(|it| it.path.as_str()).chain(others).next()?;
    Some(format!(
        "'{path}' collides with '{other}', which is another file, a volume or the task's output"
    ))
}

/// Returns the reason why a file with `keep` can't be kept.
fn changes_problem(file: &File, task: &Task) -> Option<String> {
    let path = &file.path;
    if file.changes != FileChanges::Kept {
        return None;
    }
    if !file.is_upload() {
        return Some("can only be kept if it comes from a file or folder: use 'from'".to_owned());
    }
    if task.engine() != Engine::Mesos {
        return Some("can only be kept with `containerizer: mesos`".to_owned());
    }
    // The innermost mount at or above the path is the one that the task sees there.
    let volumes = task.volumes.iter().map(|it| &it.path);
    let files = task
        .files
        .iter()
        .filter(|it| it.changes != FileChanges::Kept);
    let mounts = volumes
        .chain(files.map(|it| &it.path))
        .chain(task.image_settings.tmpfs.keys());
    let above = mounts.filter(|it| Path::new(path).starts_with(it));
    let innermost = above.max_by_key(|it| Path::new(it).components().count());
    let mut persistent = task.persistent_mounts();
    (!persistent.any(|(it, _)| Some(&it.path) == innermost)).then(|| {
        format!("'{path}' is in no persistent volume, which 'keep' needs: add {{path: {path}}} to 'volumes'")
    })
}
