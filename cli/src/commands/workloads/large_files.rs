//! Turns the `files` that don't fit into a definition into uploads, and those that ask for it.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::path::{Component, Path, PathBuf};

use scheduler_core::spec::{MAX_FILES, MAX_FILES_BYTES};
use scheduler_formats::Definitions;
use serde_json::{Value, json};
use uploads::sending::{Archive, ArchiveId, Modes, SendError, send};

use super::local_files::source;
use crate::scheduler::Scheduler;

const IMPORT_ADVICE: &str = ". If it holds a program's data, mount a named volume in its place, and fill that with \
                             `mesos volumes import`";

/// The packed files and folders of one `mesos deploy`.
#[derive(Default)]
pub(super) struct Archives(BTreeMap<ArchiveId, (Archive, PathBuf)>);

/// The share that an item of `files` would take of a definition's limits.
#[derive(Clone, Copy, Default)]
struct Extent {
    bytes: u64,
    files: usize,
}

/// Returns whether an item is uploaded whatever its size is.
fn asks_for_upload(item: &Value) -> bool {
    source(item).is_some() && (is_on(item, "upload") || is_kept(item))
}

/// Returns whether an item goes into a volume.
pub(super) fn is_kept(item: &Value) -> bool {
    is_on(item, "keep") || item.get("keep").is_some_and(|it| it == "replace")
}

/// Returns whether a key of an item is `true`, in any spelling that the scheduler reads as that.
pub(super) fn is_on(item: &Value, key: &str) -> bool {
    let is_yes = |text: &str| matches!(&*text.to_lowercase(), "true" | "yes" | "on");
    item.get(key)
        .is_some_and(|it| *it == true || it.as_str().is_some_and(is_yes))
}

/// Returns the indexes of the items to upload: those that ask for it, and the largest ones until the others fit. A
/// definition without any works with any scheduler.
pub(super) fn select(items: &[Value], folder: &Path) -> Vec<usize> {
    let (mut selected, mut kept) = (Vec::new(), Vec::new());
    for (index, item) in items.iter().enumerate() {
        if asks_for_upload(item) {
            selected.push(index);
        } else {
            kept.push((index, Extent::of(item, folder)));
        }
    }
    let can_upload = |item: &Value| source(item).is_some() && !is_on(item, "template");
    loop {
        if kept.iter().map(|it| it.1.bytes).sum::<u64>() > MAX_FILES_BYTES as u64 {
            kept.sort_by_key(|it| it.1.bytes);
        } else if kept.iter().map(|it| it.1.files).sum::<usize>() + selected.len() > MAX_FILES {
            kept.sort_by_key(|it| it.1.files);
        } else {
            return selected;
        }
        match kept
            .iter()
            .rposition(|it| items.get(it.0).is_some_and(can_upload))
        {
            Some(largest) if items.len() <= MAX_FILES => selected.push(kept.remove(largest).0),
            // The check of the definition names the limit.
            _ => return selected,
        }
    }
}

impl Extent {
    /// Measures an item. What can't be read counts as nothing, and is reported when it is read.
    fn of(item: &Value, folder: &Path) -> Self {
        let Some(path) = source(item).map(|it| folder.join(it)) else {
            let text = |key| item.get(key).and_then(Value::as_str).unwrap_or_default();
            let digits = text("base64")
                .bytes()
                .filter(|it| !it.is_ascii_whitespace() && *it != b'=');
            let bytes = text("text").len() + digits.count() * 3 / 4;
            return Self {
                bytes: bytes as u64,
                files: 1,
            };
        };
        let mut extent = Self::default();
        extent.add(&path, path.is_dir());
        extent
    }

    fn add(&mut self, path: &Path, is_folder: bool) {
        if !is_folder {
            self.bytes += fs::metadata(path).as_ref().map_or(0, Metadata::len);
            self.files += 1;
            return;
        }
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            self.add(&entry.path(), entry.file_type().is_ok_and(|it| it.is_dir()));
        }
    }
}

impl Archives {
    /// Packs the file or folder that an item names, and makes the item name the upload.
    pub(super) fn pack(&mut self, item: &mut Value, folder: &Path) -> Result<(), String> {
        let source = source(item).unwrap_or_default().to_owned();
        let mut keys = item.as_object().cloned().unwrap_or_default();
        if is_on(item, "template") {
            return Err("is a template, which can't be uploaded or kept".to_owned());
        }
        let path = folder.join(&source);
        let archive = match keys.remove("mode").filter(|it| !it.is_null()) {
            Some(mode) => {
                let mode = parse_mode(&mode).ok_or("needs a mode such as 644 or 755")?;
                Archive::pack_one(path.clone(), Modes::Fixed(mode))
            }
            // Programs refuse a key that others may read, or need a folder that all may write to.
            None if is_kept(item) => Archive::pack_as_it_is(path.clone()),
            None => Archive::pack_one(path.clone(), Modes::Plain),
        };
        let advice = if is_kept(item) { IMPORT_ADVICE } else { "" };
        let archive = archive.map_err(|error| format!("{error}{advice}"))?;
        if let Some(path) = keys.entry("path").or_insert(json!(source)).as_str() {
            // People write a folder as `./site/`, too.
            let steps = Path::new(path)
                .components()
                .filter(|it| *it != Component::CurDir);
            let path = steps.collect::<PathBuf>().display().to_string();
            keys.insert(
                "path".to_owned(),
                json!(if path.is_empty() { "." } else { &path }),
            );
        }
        keys.retain(|key, _| key != "from" && key != "template");
        keys.insert("upload".to_owned(), json!(archive.id()));
        *item = Value::Object(keys);
        self.0.insert(archive.id().clone(), (archive, path));
        Ok(())
    }

    /// Returns the file or folder from which an archive was made.
    pub(super) fn source(&self, id: &ArchiveId) -> Option<&Path> {
        Some(&self.0.get(id)?.1)
    }

    /// Sends each archive for the groups whose definitions name it.
    pub(super) async fn send(
        &self,
        scheduler: &Scheduler<'_>,
        found: &Definitions,
    ) -> Result<(), SendError> {
        for definition in &found.workloads {
            let files = definition.spec.task.files.iter();
            for upload in files.filter_map(|it| it.upload(&definition.name)) {
                // The output of `mesos show` names uploads that the cluster has already.
                if let Some((archive, _)) = self.0.get(upload.archive()) {
                    send(scheduler, upload.group(), archive).await?;
                }
            }
        }
        Ok(())
    }
}

fn parse_mode(mode: &Value) -> Option<u32> {
    let text = mode
        .as_str()
        .map_or_else(|| mode.to_string(), str::to_owned);
    let mode = u32::from_str_radix(text.trim_start_matches("0o"), 8).ok();
    mode.filter(|it| *it <= 0o777)
}
