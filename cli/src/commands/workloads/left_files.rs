//! The files in volumes that a deployment has left as they were, and the flag that replaces them.

use std::fmt::Write as _;

use client::cluster::Cluster;
use extensions::image_settings::{LEFT_FILES, LeftFiles};
use scheduler_core::spec::FileChanges;
use scheduler_formats::{Definition, Definitions};
use serde_json::Value;

use super::large_files::is_kept;
use crate::output::note;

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

/// Prints the lists that the agents have put into the sandboxes of the definitions' tasks.
pub(super) async fn print(cluster: &Cluster, found: &Definitions) {
    let keeps = |it: &&Definition| {
        it.spec
            .task
            .files
            .iter()
            .any(|it| it.changes == FileChanges::Kept)
    };
    let keeping: Vec<_> = found.workloads.iter().filter(keeps).collect();
    if keeping.is_empty() {
        return;
    }
    let tasks = cluster.tasks().await.unwrap_or_default().tasks;
    for definition in keeping {
        let name = &definition.name;
        let Some(task) = tasks.iter().rfind(|it| it.name == name.task_name()) else {
            continue;
        };
        // Most tasks have no such file.
        if let Ok(part) = cluster.read_sandbox(task, LEFT_FILES, 0).await {
            note(&format!(
                "{name}: these files in its volumes stay as they are:{}\n\
                 `mesos deploy --replace-files` removes or replaces them, and keeps a copy of what the program has changed.",
                describe(&part.data)
            ));
        }
    }
}

fn describe(lines: &str) -> String {
    let mut text = String::new();
    for left in lines
        .lines()
        .filter_map(|it| serde_json::from_str::<LeftFiles>(it).ok())
    {
        for (path, cause) in &left.paths {
            let _ = write!(text, "\n  {}: {cause}", path.escape_debug());
        }
        if left.further > 0 {
            let _ = write!(text, "\n  and {} more", left.further);
        }
    }
    text
}
