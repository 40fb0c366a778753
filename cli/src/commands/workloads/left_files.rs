//! The files in volumes that a deployment or a rollback removes, leaves or is kept out by, and the flag that replaces them.

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use extensions::image_settings::{KeptVersion, LEFT_FILES, LeftFiles, ListedUpload, TriedChange};
use scheduler_core::spec::{File, FileContent, Task, Volume};
use scheduler_core::{Name, Version};
use scheduler_formats::status::{DeploymentStatus, EditEffect, Receipt, VolumeStatus};
use scheduler_formats::{Definition, Definitions, Document, Shown};
use serde_json::Value;

use super::large_files::{Archives, is_kept};
use crate::commands::volumes::client_of;
use crate::output::{note, print_text};
use crate::scheduler::Scheduler;

const ADVICE: &str = "`mesos deploy --replace-files` applies them, and keeps a copy of what the program has changed. If these are \
                      a database's files, use `mesos volumes import --replace` instead.";

/// The lists that an agent has put into the sandbox of a task, and the task's version.
#[derive(Default)]
struct Report {
    lists: Vec<LeftFiles>,
    version: KeptVersion,
}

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

fn is_changed(receipt: &Receipt, definition: &Definition) -> bool {
    let mut edits = receipt.edits.iter();
    edits.any(|edit| edit.name == definition.name && edit.effect != EditEffect::Unchanged)
}

/// Prints what has become of the definitions' kept files. Fails if a changed service lacks new or changed files.
pub(super) async fn after_deployment(
    scheduler: &Scheduler<'_>,
    found: &Definitions,
    receipt: &Receipt,
) -> Result<(), String> {
    let keeps = |definition: &&Definition| definition.spec.task.kept_files().next().is_some();
    let keeping: Vec<_> = found.workloads.iter().filter(keeps).collect();
    let names: Vec<_> = keeping.iter().map(|definition| &definition.name).collect();
    let mut result = Ok(());
    for (definition, report) in keeping
        .iter()
        .zip(reports(scheduler, &names, receipt).await)
    {
        let (name, is_changed) = (&definition.name, is_changed(receipt, definition));
        for left in report
            .lists
            .iter()
            .filter(|left| is_changed || left.withheld.is_some())
        {
            note(&describe_result(name, left));
            if left.withheld.is_some() && report.version.undo.is_some() && is_changed {
                result = Err(not_restored(name));
            } else if left.withheld.is_some() {
                note(ADVICE);
                if left.withheld > Some(0) && is_changed {
                    result = Err(format!("{name} runs with its former files."));
                }
            }
        }
    }
    result
}

/// Prints what has become of the kept files in a rollback. Fails unless all are back.
pub(super) async fn after_rollback(
    scheduler: &Scheduler<'_>,
    receipt: &Receipt,
) -> Result<(), String> {
    let names: Vec<_> = receipt.returns.keys().collect();
    let mut result = Ok(());
    for (name, report) in names.iter().zip(reports(scheduler, &names, receipt).await) {
        for left in &report.lists {
            note(&describe_result(name, left));
            if left.withheld.is_some() {
                result = Err(format!(
                    "{} Another rollback would undo this one.",
                    not_restored(name)
                ));
            }
        }
    }
    result
}

fn not_restored(name: &Name) -> String {
    format!(
        "{name} is back at its former version, but its files are not. Check that version out, and deploy it with --replace-files."
    )
}

/// Returns the report of each service's or job's latest task. Of a task from before the deployment, only conflicts count.
async fn reports(scheduler: &Scheduler<'_>, names: &[&Name], receipt: &Receipt) -> Vec<Report> {
    let Some(id) = receipt.deployment.as_ref().filter(|_| !names.is_empty()) else {
        return Vec::new();
    };
    let deployment = scheduler
        .get::<DeploymentStatus>(&format!("deployments/{id}"))
        .await;
    let start = deployment
        .ok()
        .and_then(|deployment| deployment.version.parse::<Version>().ok());
    let tasks = scheduler.cluster.tasks().await.unwrap_or_default().tasks;
    let mut all = Vec::new();
    for name in names {
        let mut report = Report::default();
        // Most tasks have no such file.
        if let Some(task) = tasks.iter().rfind(|task| task.name == name.task_name())
            && let Ok(part) = scheduler.cluster.read_sandbox(task, LEFT_FILES, 0).await
        {
            report.version = KeptVersion::of(task.labels.as_ref());
            let is_earlier =
                (report.version.number.zip(start)).is_some_and(|(own, start)| own < start.0);
            let lists = part
                .data
                .lines()
                .flat_map(serde_json::from_str::<LeftFiles>);
            report
                .lists
                .extend(lists.filter(|left| !is_earlier || left.withheld.is_some()));
        }
        all.push(report);
    }
    all
}

/// Says for each kept file or folder of a changed service what would happen in its volume.
pub(super) async fn preview_deployment(
    scheduler: &Scheduler<'_>,
    found: &Definitions,
    receipt: &Receipt,
    archives: &Archives,
) -> Result<(), Box<dyn Error>> {
    let changed = found
        .workloads
        .iter()
        .filter(|definition| is_changed(receipt, definition));
    for definition in changed {
        for file in definition.spec.task.kept_files() {
            if let FileContent::Upload(id) = &file.content
                && let Some(source) = archives.source(id)
            {
                let change = TriedChange::Upload {
                    list: launch::list_upload(source)?,
                    replaces: file.replaces,
                };
                preview(scheduler, definition, file, change).await?;
            }
        }
    }
    Ok(())
}

/// Names the files that the return of a service or job to a version would remove from its volumes.
pub(super) async fn preview_rollback(
    scheduler: &Scheduler<'_>,
    name: &Name,
    version: Version,
) -> Result<(), Box<dyn Error>> {
    let shown: Shown = scheduler.get(&format!("definitions/{name}")).await?;
    let document = Document::parse(shown.text.as_bytes()).map_err(|error| error.to_string())?;
    // Only the short form has kept files, and it reads what it shows.
    for definition in scheduler_formats::read(&document.value)
        .iter()
        .flat_map(|found| &found.workloads)
    {
        for file in definition.spec.task.kept_files() {
            preview(scheduler, definition, file, TriedChange::Undo(version.0)).await?;
        }
    }
    Ok(())
}

/// Tries a change on each copy of the volume that has a kept file, and prints the result.
async fn preview(
    scheduler: &Scheduler<'_>,
    definition: &Definition,
    file: &File,
    change: TriedChange,
) -> Result<(), Box<dyn Error>> {
    let Some((folder, subpath)) = place(&definition.spec.task, file) else {
        return Ok(());
    };
    let usual = match change {
        TriedChange::Upload { .. } => "would get all of its changes",
        TriedChange::Undo(_) => "would get that version's files, unless a program has changed them",
    };
    let upload = ListedUpload {
        subpath,
        target: file.path.clone().into(),
        change,
    };
    let volumes: Vec<VolumeStatus> = scheduler.get("volumes").await?;
    for copy in volumes
        .iter()
        .filter(|copy| is_mounted(copy, definition, folder))
    {
        let compared = async {
            let client = client_of(scheduler.cluster, copy).await?;
            Ok::<_, Box<dyn Error>>(client.compare(upload.clone()).await?)
        };
        let verdict = match compared.await {
            Ok(None) => usual.to_owned(),
            Ok(Some(left)) if left.withheld.is_some() => {
                format!(
                    "would get none of its changes, because of:{}\n{ADVICE}",
                    list(&left, "")
                )
            }
            Ok(Some(left)) => format!("{usual}:{}", list(&left, "would be")),
            Err(error) => format!(
                "can't be compared with its volume on {}: {error}",
                copy.host
            ),
        };
        print_text(&format!("{}: {} {verdict}\n", definition.name, file.path))?;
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

fn describe_result(name: &Name, left: &LeftFiles) -> String {
    let files = list(left, "was");
    match left.withheld {
        Some(_) => {
            format!("{name}: a mounted folder has got none of its changes, because of:{files}")
        }
        None if left.paths.is_empty() => format!("{name}: in its volumes:{files}"),
        None => format!(
            "{name}: in its volumes:{files}\n`mesos deploy --replace-files` removes those that no program has changed, and saves them."
        ),
    }
}

/// Returns a line for each file. `tense` says whether the saved ones are gone already.
fn list(left: &LeftFiles, tense: &str) -> String {
    let mut text = String::new();
    let fate = if left.withheld.is_some() {
        ":"
    } else {
        " stays, although"
    };
    for (path, cause) in &left.paths {
        let _ = write!(text, "\n  {}{fate} {cause}", path.escape_debug());
    }
    if left.further > 0 {
        let _ = write!(text, "\n  and {} more", left.further);
    }
    for path in &left.removed {
        let name = path.rsplit('/').next().unwrap_or_default().escape_debug();
        let _ = write!(
            text,
            "\n  {} {tense} taken out, and saved as .{name}.saved-*",
            path.escape_debug()
        );
    }
    if left.further_removed > 0 {
        let _ = write!(text, "\n  and {} more", left.further_removed);
    }
    text
}
