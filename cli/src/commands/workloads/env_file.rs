//! Puts the variables of the files that a definition names in `env_file` into its `env`.

use std::collections::BTreeMap;
use std::path::Path;

use scheduler_formats::Finding;
use serde_json::{Value, json};

use super::local_files;

/// Replaces `env_file`. A later file overrides an earlier one, and `env` all of them. Takes their size from
/// `room`, and returns the mistakes.
pub(super) fn embed(definition: &mut Value, folder: &Path, room: &mut usize) -> Vec<Finding> {
    let Some(keys) = definition.as_object_mut() else {
        return Vec::new();
    };
    let items = match keys.remove("env_file") {
        None | Some(Value::Null) => return Vec::new(),
        Some(Value::Array(items)) => items,
        Some(only) => vec![only],
    };
    let (mut variables, mut mistakes) = (BTreeMap::new(), Vec::new());
    for (index, item) in items.iter().enumerate() {
        match read(item, folder, room) {
            Ok(found) => variables.extend(found),
            Err(message) => mistakes.push(Finding {
                path: format!("/env_file({index})"),
                message,
            }),
        }
    }
    let env = keys.entry("env").or_insert(Value::Null);
    if env.is_null() {
        *env = json!({});
    }
    // The reader refuses any other `env`.
    if let Some(env) = env.as_object_mut() {
        for (name, value) in variables {
            env.entry(name).or_insert(value.into());
        }
    }
    mistakes
}

fn read(item: &Value, folder: &Path, room: &mut usize) -> Result<BTreeMap<String, String>, String> {
    let path = folder.join(item.as_str().ok_or("must be the path of a file")?);
    let unusable = |reason: String| format!("can't use {}: {reason}", path.display());
    let (bytes, _) = local_files::read(&path).map_err(|it| unusable(it.to_string()))?;
    local_files::take_room(room, bytes.len())?;
    let variables = scheduler_compose::read_env_file(&bytes);
    variables.map_err(|(line, cause)| unusable(format!("line {line}: {cause}")))
}
