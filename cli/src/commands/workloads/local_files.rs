//! Puts the files that a definition names in `files` into it. The scheduler can't read this machine.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use scheduler_core::spec::{MAX_FILES, MAX_FILES_BYTES};
use scheduler_formats::{Finding, MAX_DOCUMENT_BYTES};
use serde_json::{Value, json};

use super::env_file;
use super::large_files::{self, Archives};

/// The keys with which a file takes no content from disk.
const INLINE_KEYS: [&str; 4] = ["text", "base64", "secret", "upload"];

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
    Vec::from_iter(paths.flat_map(|it| folder.join(it).canonicalize()))
}

/// Gives each file from disk its content, and takes the size of that from `room`. Large ones go into
/// `archives`. Returns the mistakes, with paths that start at the definition.
pub(super) fn embed(
    definition: &mut Value,
    folder: &Path,
    room: &mut usize,
    archives: &mut Archives,
) -> Vec<Finding> {
    if !is_short_form(definition) {
        return Vec::new();
    }
    let mut mistakes = env_file::embed(definition, folder, room);
    let Some(files) = definition.get_mut("files").filter(|it| !it.is_null()) else {
        return mistakes;
    };
    let mut items = match files.take() {
        Value::Array(items) => items,
        only => vec![only],
    };
    // A folder's first file takes its place, so that the other items keep their lines.
    let mut further = Vec::new();
    let large = large_files::select(&items, folder);
    for (index, item) in items.iter_mut().enumerate() {
        let listed = if large.contains(&index) {
            archives.pack(item, folder).map(|()| Vec::new())
        } else {
            list_folder(item, folder)
        };
        let embedded = listed.and_then(|mut listed| {
            for it in listed.iter_mut().chain([&mut *item]) {
                embed_one(it, folder, room)?;
            }
            further.extend(listed);
            Ok(())
        });
        let path = format!("/files({index})");
        mistakes.extend(embedded.err().map(|message| Finding { path, message }));
    }
    items.extend(further);
    *files = items.into();
    mistakes
}

/// Returns a warning if a command names a file beside its definition that its sandbox will lack.
pub(super) fn undelivered(definition: &Value, folder: &Path) -> Option<Finding> {
    let command = definition
        .get("command")
        .filter(|_| is_short_form(definition))?;
    let has_other_files = ["image", "fetch", "volumes"]
        .iter()
        .any(|it| definition.get(it).is_some());
    let words = command
        .as_array()
        .map_or(std::slice::from_ref(command), Vec::as_slice);
    let words = Vec::from_iter(
        words
            .iter()
            .filter_map(Value::as_str)
            .flat_map(str::split_whitespace),
    );
    if has_other_files || words.contains(&"cd") {
        return None;
    }
    let delivered = definition.get("files").and_then(Value::as_array);
    let is_delivered = |path: &str| {
        let mut paths = delivered
            .into_iter()
            .flatten()
            .filter_map(|it| it.get("path")?.as_str());
        paths.any(|it| {
            Path::new(".")
                .join(path)
                .starts_with(Path::new(".").join(it))
        })
    };
    let is_local =
        |word: &str| word.contains('.') && !word.starts_with('/') && folder.join(word).is_file();
    // The command may write the files that follow.
    let word = words
        .into_iter()
        .take_while(|it| !it.contains('>'))
        .find(|it| is_local(it) && !is_delivered(it))?;
    Some(Finding {
        path: "/command".to_owned(),
        message: format!(
            "names {word}, but a task starts in an empty folder on an agent: add it to 'files'"
        ),
    })
}

/// If an item names a folder, makes it name the first file in there, and returns items for the others.
fn list_folder(item: &mut Value, folder: &Path) -> Result<Vec<Value>, String> {
    let Some(source) = source(item)
        .filter(|it| folder.join(it).is_dir())
        .map(PathBuf::from)
    else {
        return Ok(Vec::new());
    };
    let (top, mut found) = (folder.join(&source), Vec::new());
    let unusable = |reason: &str| format!("can't use {}: {reason}", top.display());
    let listed = top
        .canonicalize()
        .and_then(|it| list(&it, Path::new(""), &mut found));
    listed.map_err(|error| unusable(&error.to_string()))?;
    found.sort();
    let target = item
        .get("path")
        .and_then(Value::as_str)
        .map_or(source.clone(), PathBuf::from);
    let keys = item.as_object().cloned().unwrap_or_default();
    let mut items = found.iter().map(|name| {
        let mut keys = keys.clone();
        for (key, top) in [("from", &source), ("path", &target)] {
            keys.insert(key.to_owned(), top.join(name).to_string_lossy().into());
        }
        Value::Object(keys)
    });
    *item = items.next().ok_or_else(|| unusable("it has no file"))?;
    Ok(items.collect())
}

/// Adds the paths of the files below `inner`, which is a folder in `top`.
fn list(top: &Path, inner: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(top.join(inner))? {
        let entry = entry?;
        let name = inner.join(entry.file_name());
        let refuse = |reason: &str| Err(io::Error::other(format!("'{}' {reason}", name.display())));
        if entry.file_type()?.is_dir() {
            list(top, &name, found)?;
        } else if !entry
            .path()
            .canonicalize()
            .is_ok_and(|it| it.starts_with(top) && it.is_file())
        {
            return refuse(
                "is no file inside of it, but a link out of it or to a folder, or a special file",
            );
        } else if found.len() == MAX_FILES {
            return refuse(&format!(
                "is beyond the limit of {MAX_FILES} files for templates"
            ));
        } else {
            found.push(name);
        }
    }
    Ok(())
}

fn is_short_form(definition: &Value) -> bool {
    definition
        .get("service")
        .or(definition.get("job"))
        .is_some()
}

/// Returns the path on disk from which an item of `files` takes its content, if it does.
pub(super) fn source(item: &Value) -> Option<&str> {
    let get = |key: &str| item.get(key).filter(|it| !it.is_null());
    let source = get("from").or(get("path")).unwrap_or(item).as_str();
    // `upload: true` asks for an upload, and names none.
    let is_inline = |key| get(key).is_some() && !(key == "upload" && large_files::is_on(item, key));
    source.filter(|_| !INLINE_KEYS.into_iter().any(is_inline))
}

fn embed_one(item: &mut Value, folder: &Path, room: &mut usize) -> Result<(), String> {
    let Some(source) = source(item).map(str::to_owned) else {
        return Ok(());
    };
    let path = folder.join(&source);
    let (content, is_executable) =
        read(&path).map_err(|error| format!("can't use {}: {error}", path.display()))?;
    let content = BASE64_STANDARD.encode(content);
    take_room(room, content.len())?;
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

pub(super) fn take_room(room: &mut usize, bytes: usize) -> Result<(), String> {
    let too_large = || {
        format!(
            "makes the definitions larger than {MAX_DOCUMENT_BYTES} bytes: deploy fewer at a time"
        )
    };
    *room = room.checked_sub(bytes).ok_or_else(too_large)?;
    Ok(())
}

/// Returns a file's content, and whether its owner may execute it.
pub(super) fn read(path: &Path) -> io::Result<(Vec<u8>, bool)> {
    // Opening a pipe would block.
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a file"));
    }
    let mut content = Vec::new();
    let mut limited = File::open(path)?.take(MAX_FILES_BYTES as u64 + 1);
    if limited.read_to_end(&mut content)? > MAX_FILES_BYTES {
        return Err(io::Error::other(format!(
            "it is larger than {MAX_FILES_BYTES} bytes, the limit for templates and variables"
        )));
    }
    Ok((content, metadata.permissions().mode() & 0o100 != 0))
}
