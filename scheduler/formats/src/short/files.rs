//! The key `files`. `mesos deploy` has put the content of files from disk into it already, or uploaded them.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use scheduler_core::spec::{File, FileChanges, FileContent};
use serde_json::{Value, json};

use crate::field::Field;
use crate::marathon::write_app::extended;

const NEEDS_CONTENT: &str = "needs exactly one of from, text, base64, secret and upload";
const ONLY_DEPLOY: &str =
    "names a file on disk, which only `mesos deploy` reads: use text or base64";

/// Reads the files. They are sorted, so that a change of their order is no rollout.
pub(super) fn read(list: &Field<'_>) -> Vec<File> {
    let items = list.one_or_more().into_iter();
    let mut files = Vec::from_iter(items.filter_map(|it| Some((file(&it)?, it))));
    files.sort_by(|a, b| a.0.path.cmp(&b.0.path));
    for (index, (_, field)) in files.iter().enumerate() {
        field.clone().gives(&format!("files/{index}"));
    }
    files.into_iter().map(|it| it.0).collect()
}

/// Returns whether any file has `keep`, which Docker can't do.
pub(super) fn any_is_kept(list: &Field<'_>) -> bool {
    let items = list.one_or_more();
    items
        .iter()
        .any(|it| it.value.is_object() && keep(it).is_some())
}

/// Reads `keep`. The result says whether the upload replaces files.
fn keep(field: &Field<'_>) -> Option<bool> {
    let keep = field.get("keep");
    match keep.value.as_str() {
        Some("replace") => keep.text().map(|_| true),
        _ => keep.is_on().then_some(false),
    }
}

fn file(field: &Field<'_>) -> Option<File> {
    if !field.value.is_object() {
        field.refuse(ONLY_DEPLOY);
        return None;
    }
    let path = field.get("path").required().text();
    let mode = field
        .get("mode")
        .parse("a mode such as 644 or 755", |text| {
            let mode = u32::from_str_radix(text.trim_start_matches("0o"), 8).ok();
            mode.filter(|it| *it <= 0o777)
        });
    let keep = keep(field);
    let changes = match (keep.is_some(), field.get("read_only").is_on()) {
        (true, true) => {
            let message = "can't be combined with 'keep': set it on the volume";
            field.get("read_only").refuse(message);
            FileChanges::Kept
        }
        (true, false) => FileChanges::Kept,
        (false, true) => FileChanges::Refused,
        (false, false) => FileChanges::Lost,
    };
    let content = content(field)?;
    Some(File {
        path: path?.trim_start_matches("./").to_owned(),
        mode: mode.unwrap_or(File::DEFAULT_MODE),
        content,
        changes,
        replaces: keep == Some(true),
    })
}

fn content(field: &Field<'_>) -> Option<FileContent> {
    let template = field.get("template");
    let sources = ["from", "text", "base64", "secret", "upload"].map(|key| field.get(key));
    let bytes = match sources.each_ref().map(|it| it.is_set().then_some(it)) {
        [None, Some(text), None, None, None] => text.text()?.into_bytes(),
        [None, None, Some(base64), None, None] => base64.parse("base64", |text| {
            let text = String::from_iter(text.split_ascii_whitespace());
            BASE64_STANDARD.decode(text).ok()
        })?,
        [None, None, None, Some(secret), None] => {
            template.forbid("can't be combined with 'secret'");
            return secret
                .clone()
                .gives("secrets")
                .name()
                .map(FileContent::Secret);
        }
        [None, None, None, None, Some(upload)] => {
            template.forbid("can't be combined with 'upload'");
            field
                .get("mode")
                .forbid("can't be combined with 'upload', which has its own modes");
            let archive = upload.parse("an upload's HASH-BYTES", |text| text.parse().ok());
            return archive.map(FileContent::Upload);
        }
        [_, None, None, None, None] => {
            field.refuse(ONLY_DEPLOY);
            return None;
        }
        _ => {
            field.refuse(NEEDS_CONTENT);
            return None;
        }
    };
    // The same bytes are the same content, in whichever way they were written.
    match (String::from_utf8(bytes), template.is_on()) {
        (Ok(text), true) => Some(FileContent::Template(text)),
        (Ok(text), false) if is_printable(&text) => Some(FileContent::Text(text)),
        (Ok(text), false) => Some(FileContent::Binary(text.into_bytes())),
        (Err(error), false) => Some(FileContent::Binary(error.into_bytes())),
        (Err(_), true) => {
            template.refuse("needs a file in UTF-8");
            None
        }
    }
}

fn is_printable(text: &str) -> bool {
    !text.contains(|it: char| it.is_control() && !matches!(it, '\n' | '\r' | '\t'))
}

pub(super) fn write(file: &File) -> Value {
    let content = match &file.content {
        FileContent::Text(text) => json!({"text": text}),
        FileContent::Template(text) => json!({"text": text, "template": true}),
        FileContent::Binary(bytes) => json!({"base64": BASE64_STANDARD.encode(bytes)}),
        FileContent::Secret(name) => json!({"secret": name}),
        FileContent::Upload(archive) => json!({"upload": archive}),
    };
    let mode = (file.mode != File::DEFAULT_MODE).then(|| format!("{:03o}", file.mode));
    let flag = |changes| (file.changes == changes).then_some(true);
    let (keep, read_only) = (flag(FileChanges::Kept), flag(FileChanges::Refused));
    let keep = if file.replaces {
        json!("replace")
    } else {
        json!(keep)
    };
    extended(
        content,
        json!({"path": file.path, "mode": mode, "keep": keep, "read_only": read_only}),
    )
}

/// Returns a line for each file that differs. No line has a file's content.
pub(crate) fn differences(old: &[File], new: &[File]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut note = |file: &File, change: &str| lines.push(format!("file {}: {change}", file.path));
    for file in new {
        let Some(before) = old.iter().find(|it| it.path == file.path) else {
            note(file, "added");
            continue;
        };
        if file.replaces && (before.content != file.content || !before.replaces) {
            note(
                file,
                "replaced. Your new, changed and removed files will change the data in its volume",
            );
        } else if before.content != file.content && file.changes == FileChanges::Kept {
            note(file, "changed. Its volume gets all of the changes, or none");
        } else if before.content != file.content {
            note(file, "changed");
        }
        for (key, changes) in [
            ("keep", FileChanges::Kept),
            ("read_only", FileChanges::Refused),
        ] {
            let (was, is) = (before.changes == changes, file.changes == changes);
            if was != is {
                note(file, &format!("{key} {was} -> {is}"));
            }
        }
        if before.mode != file.mode {
            note(
                file,
                &format!("mode {:03o} -> {:03o}", before.mode, file.mode),
            );
        }
    }
    for file in old {
        if new.iter().all(|it| it.path != file.path) {
            note(file, "removed");
        }
    }
    lines
}
