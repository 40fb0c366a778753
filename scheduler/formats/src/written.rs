//! The fields of a definition as they were written, where the model has no place for that.
//!
//! Tools such as Salt compare a file with what the API returns. So a reader notes a spelling such as
//! `PT30M`, or a field without effect, and a writer puts it back. Each is one of the definition's
//! `notes`, with the field's path as its key and JSON as its text. `null` stands for a missing field.

use std::collections::BTreeMap;

use scheduler_core::spec::Spec;
use serde_json::Value;

/// Returns whether the key of a note is the path of a field.
pub(crate) fn is_field(key: &str) -> bool {
    key.starts_with('/')
}

/// Adds notes for those fields that `write` would not produce by itself.
pub(crate) fn note(spec: &mut Spec, fields: BTreeMap<String, Value>, write: fn(&Spec) -> Value) {
    if fields.is_empty() {
        return;
    }
    let mut shown = write(spec);
    for (path, value) in fields {
        let text = value.to_string();
        if replace(&mut shown, &path, value) == Some(true) {
            spec.notes.insert(path, text);
        }
    }
}

/// Puts the noted fields back into a definition that a writer has produced.
pub(crate) fn restore(mut shown: Value, spec: &Spec) -> Value {
    for (path, text) in spec.notes.iter().filter(|it| is_field(it.0)) {
        if let Ok(value) = serde_json::from_str(text) {
            replace(&mut shown, path, value);
        }
    }
    shown
}

/// Sets a field, and returns whether that has changed it. `None` if the object around it is missing.
fn replace(root: &mut Value, path: &str, value: Value) -> Option<bool> {
    let (parent, key) = path.rsplit_once('/')?;
    let object = find(root, parent)?.as_object_mut()?;
    let differs = *object.get(key).unwrap_or(&Value::Null) != value;
    match value {
        Value::Null => object.remove(key),
        value => object.insert(key.to_owned(), value),
    };
    Some(differs)
}

/// Returns the value at a path such as `/containers(0)/exec`.
fn find<'a>(value: &'a mut Value, path: &str) -> Option<&'a mut Value> {
    let (inner, rest) = match value {
        _ if path.is_empty() => return Some(value),
        Value::Array(items) => {
            let (index, rest) = path.strip_prefix('(')?.split_once(')')?;
            (items.get_mut(index.parse::<usize>().ok()?)?, rest)
        }
        Value::Object(entries) => {
            let path = path.strip_prefix('/')?;
            // The name of a variable may contain these characters, too.
            let ends = path.match_indices(['/', '(']).map(|it| it.0);
            let mut splits = ends.chain([path.len()]).map(|end| path.split_at(end));
            let (key, rest) = splits.rfind(|it| entries.contains_key(it.0))?;
            (entries.get_mut(key)?, rest)
        }
        _ => return None,
    };
    find(inner, rest)
}
