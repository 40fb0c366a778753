//! The files in volumes that keep a mounted folder's changes out, and the flag that replaces them.

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use client::cluster::Cluster;
use extensions::image_settings::{LEFT_FILES, LeftFiles, ListedUpload};
use scheduler_core::spec::{File, FileChanges, FileContent, Task, Volume};
use scheduler_formats::status::{EditEffect, Receipt, VolumeStatus};
use scheduler_formats::{Definition, Definitions};
use serde_json::Value;

use super::large_files::{Archives, is_kept};
use crate::commands::volumes::client_of;
use crate::output::{note, print_text};
use crate::scheduler::Scheduler;

const ADVICE: &str = "`mesos deploy --replace-files` applies them, and keeps a copy of what the program has changed. That would \
                      mix the files of two databases: for such data, use `mesos volumes import --replace`.";

/// Lets all kept files of the definitions replace what differs in their volumes.
pub(super) fn replace_all(definitions: &mut Value) {
    let definitions = definitions.as_array_mut().into_iter().flatten();
    for files in definitions.filter_map(|it| it.get_mut("files")) {
        let items = match files {
            Value::Array(items) => items.as_mut_slice(),
            only => std::slice::from_mut(only),
        };
        for item in items.iter_mut().filter(|it| is_kept(it)) {
            item["keep"] = "replace".into();
        }
    }
}

fn kept_files(definition: &Definition) -> impl Iterator<Item = &File> {
    let files = definition.spec.task.files.iter();
    files.filter(|file| file.changes == FileChanges::Kept)
}

fn is_changed(receipt: &Receipt, definition: &Definition) -> bool {
    let mut edits = receipt.edits.iter();
    edits.any(|edit| edit.name == definition.name && edit.effect != EditEffect::Unchanged)
}

/// Prints the lists that the agents have put into the sandboxes of the definitions' tasks. Fails if a changed service
/// lacks new or changed files.
pub(super) async fn report(
    cluster: &Cluster,
    found: &Definitions,
    receipt: &Receipt,
) -> Result<(), String> {
    let keeps = |definition: &&Definition| kept_files(definition).next().is_some();
    let keeping: Vec<_> = found.workloads.iter().filter(keeps).collect();
    if keeping.is_empty() {
        return Ok(());
    }
    let tasks = cluster.tasks().await.unwrap_or_default().tasks;
    let mut result = Ok(());
    for definition in keeping {
        let name = &definition.name;
        let Some(task) = tasks.iter().rfind(|it| it.name == name.task_name()) else {
            continue;
        };
        // Most tasks have no such file.
        let Ok(part) = cluster.read_sandbox(task, LEFT_FILES, 0).await else {
            continue;
        };
        for left in part
            .data
            .lines()
            .flat_map(serde_json::from_str::<LeftFiles>)
        {
            let what = match left.withheld {
                Some(_) => "a mounted folder has got none of its changes, because of",
                None => "these files in its volumes stay as they are",
            };
            note(&format!("{name}: {what}:{}\n{ADVICE}", describe(&left)));
            if left.withheld > Some(0) && is_changed(receipt, definition) {
                result = Err(format!("{name} runs with its former files."));
            }
        }
    }
    result
}

/// Says for each kept file or folder of a changed service whether its volume would get all changes, or none.
pub(super) async fn preview(
    scheduler: &Scheduler<'_>,
    found: &Definitions,
    receipt: &Receipt,
    archives: &Archives,
) -> Result<(), Box<dyn Error>> {
    let changed = found
        .workloads
        .iter()
        .filter(|definition| is_changed(receipt, definition));
    let kept: Vec<_> = changed
        .flat_map(|own| kept_files(own).map(move |file| (own, file)))
        .collect();
    if kept.is_empty() {
        return Ok(());
    }
    let volumes: Vec<VolumeStatus> = scheduler.get("volumes").await?;
    for (definition, file) in kept {
        let FileContent::Upload(id) = &file.content else {
            continue;
        };
        let Some((source, (folder, subpath))) =
            archives.source(id).zip(place(&definition.spec.task, file))
        else {
            continue;
        };
        let upload = ListedUpload {
            subpath,
            target: file.path.clone().into(),
            replaces: file.replaces,
            list: launch::list_upload(source)?,
        };
        for copy in volumes
            .iter()
            .filter(|copy| is_mounted(copy, definition, folder))
        {
            let compared = async {
                let client = client_of(scheduler.cluster, copy).await?;
                Ok::<_, Box<dyn Error>>(client.compare(upload.clone()).await?)
            };
            let verdict = match compared.await {
                Ok(None) => "would get all of its changes".to_owned(),
                Ok(Some(left)) => format!(
                    "would get none of its changes, because of:{}\n{ADVICE}",
                    describe(&left)
                ),
                Err(error) => format!(
                    "can't be compared with its volume on {}: {error}",
                    copy.host
                ),
            };
            print_text(&format!("{}: {} {verdict}\n", definition.name, file.path))?;
        }
    }
    Ok(())
}

/// Returns the folder in the sandbox of the volume that has a file, and the file's path in that volume.
fn place<'a>(task: &'a Task, file: &File) -> Option<(&'a str, PathBuf)> {
    let below = |(mount, data): (&Volume, &'a str)| {
        Some((Path::new(&file.path).strip_prefix(&mount.path).ok()?, data))
    };
    let mounts = task.persistent_mounts().filter_map(below);
    // Of nested mounts, the innermost is on top.
    let (inner, data) = mounts.min_by_key(|(inner, _)| inner.components().count())?;
    let (folder, subpath) = data.split_once('/').unwrap_or((data, ""));
    Some((folder, Path::new(subpath).iter().chain(inner).collect()))
}

/// Returns whether a definition's tasks get a copy at this folder of their sandbox.
fn is_mounted(copy: &VolumeStatus, definition: &Definition, folder: &str) -> bool {
    let name = &definition.name;
    let mut shared = definition.spec.task.group_volumes();
    let is_named = match shared
        .find(|volume| volume.folder.path == folder)
        .zip(name.groups().last())
    {
        Some((volume, group)) => copy.service == format!("{group}/{}", volume.name),
        None => copy.service == name.as_str() && copy.path == folder,
    };
    is_named && copy.is_in_force()
}

fn describe(left: &LeftFiles) -> String {
    let mut text = String::new();
    for (path, cause) in &left.paths {
        let _ = write!(text, "\n  {}: {cause}", path.escape_debug());
    }
    if left.further > 0 {
        let _ = write!(text, "\n  and {} more", left.further);
    }
    text
}
