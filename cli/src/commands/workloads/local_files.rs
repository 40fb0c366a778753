//! Puts the files that a definition names in `files` into it. The scheduler can't read this machine.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use scheduler_core::spec::MAX_FILES_BYTES;
use scheduler_formats::{Finding, MAX_DOCUMENT_BYTES};
use serde_json::{Value, json};

/// The keys with which a file has its content in the definition.
const INLINE_KEYS: [&str; 3] = ["text", "base64", "secret"];

/// Returns the files on disk that a definition in `folder` names.
pub(super) fn named(definition: &Value, folder: &Path) -> Vec<PathBuf> {
    let items = match definition
        .get("files")
        .filter(|_| is_short_form(definition))
    {
        Some(Value::Array(items)) => &items[..],
        other => other.map_or(&[][..], std::slice::from_ref),
    };
    let paths = items.iter().filter_map(source);
    paths
        .flat_map(|it| folder.join(it).canonicalize())
        .collect()
}

/// Gives each file from disk its content, and takes the size of that from `room`. Returns the mistakes,
/// with paths that start at the definition.
pub(super) fn embed(definition: &mut Value, folder: &Path, room: &mut usize) -> Vec<Finding> {
    let is_short = is_short_form(definition);
    let items = match definition.get_mut("files").filter(|_| is_short) {
        Some(Value::Array(items)) => &mut items[..],
        Some(only) => std::slice::from_mut(only),
        None => return Vec::new(),
    };
    let mistakes = items.iter_mut().enumerate().filter_map(|(index, item)| {
        let message = embed_one(item, folder, room).err()?;
        let path = format!("/files({index})");
        Some(Finding { path, message })
    });
    mistakes.collect()
}

fn is_short_form(definition: &Value) -> bool {
    definition
        .get("service")
        .or(definition.get("job"))
        .is_some()
}

/// Returns the path on disk from which an item of `files` takes its content, if it does.
fn source(item: &Value) -> Option<&str> {
    let get = |key: &str| item.get(key).filter(|it| !it.is_null());
    let source = get("from").or(get("path")).unwrap_or(item).as_str();
    source.filter(|_| INLINE_KEYS.into_iter().all(|key| get(key).is_none()))
}

fn embed_one(item: &mut Value, folder: &Path, room: &mut usize) -> Result<(), String> {
    let Some(source) = source(item).map(str::to_owned) else {
        return Ok(());
    };
    let path = folder.join(&source);
    let (content, is_executable) =
        read(&path).map_err(|error| format!("can't use {}: {error}", path.display()))?;
    let content = BASE64_STANDARD.encode(content);
    *room = room.checked_sub(content.len()).ok_or_else(|| {
        format!(
            "makes the definitions larger than {MAX_DOCUMENT_BYTES} bytes: deploy fewer at a time"
        )
    })?;
    if item.is_string() {
        *item = json!({"path": source});
    }
    if let Some(keys) = item.as_object_mut() {
        keys.remove("from");
        keys.insert("base64".to_owned(), content.into());
        // The other bits depend on the umask of a checkout, and would cause needless rollouts.
        if is_executable {
            keys.entry("mode").or_insert(json!("755"));
        }
    }
    Ok(())
}

/// Returns a file's content, and whether its owner may execute it.
fn read(path: &Path) -> io::Result<(Vec<u8>, bool)> {
    // Opening a pipe would block.
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other(
            "it is not a file. Name each file of a folder",
        ));
    }
    let mut content = Vec::new();
    let mut limited = File::open(path)?.take(MAX_FILES_BYTES as u64 + 1);
    if limited.read_to_end(&mut content)? > MAX_FILES_BYTES {
        return Err(io::Error::other(format!(
            "it is larger than {MAX_FILES_BYTES} bytes. Use `fetch` or an image for it"
        )));
    }
    Ok((content, metadata.permissions().mode() & 0o100 != 0))
}
