//! The three-way merge of one file.

use std::path::Path;

use daemon::text_file::{self, TextFile};
use model::acls::Acls;

/// The operator and the new release have changed the same setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Conflict;

/// Applies the difference between two recommendations to the `present` content of a file. `None` stands for no file.
pub(super) fn merge(
    path: &Path,
    former: Option<&str>,
    present: Option<&str>,
    recommended: Option<&str>,
) -> Result<Option<String>, Conflict> {
    let is_like = |other: Option<&str>| present.map(normalized) == other.map(normalized);
    if is_like(recommended) {
        return Ok(present.map(str::to_owned));
    }
    if is_like(former) {
        return Ok(recommended.map(str::to_owned));
    }
    let (Some(former), Some(present), Some(recommended)) =
        (former, present.map(normalized), recommended)
    else {
        return Err(Conflict);
    };
    if path.ends_with("isolation") {
        return merge_lists(former, &present, recommended).map(Some);
    }
    let merged = diffy::merge(former, &present, recommended).map_err(|_| Conflict)?;
    // Both may have added the same key in different lines.
    let is_sound = if path.ends_with("acls.json") {
        let json = TextFile::decode(merged.as_bytes()).json();
        json.is_ok_and(|it| serde_json::from_str::<Acls>(&it).is_ok())
    } else {
        keys(&present).all(|key| {
            let count = |text| keys(text).filter(|it| *it == key).count();
            count(&merged) <= count(&present)
        })
    };
    is_sound.then_some(Some(merged)).ok_or(Conflict)
}

/// Returns a text without the byte order mark and the line ends of another editor.
fn normalized(text: &str) -> String {
    text_file::decode(text.as_bytes())
        .trim_end()
        .replace("\r\n", "\n")
        + "\n"
}

/// Returns the keys of lines such as `key=value` and `export KEY=value`.
fn keys(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once('=')?.0.split_whitespace().last())
}

/// Merges comma-separated lists of isolators, item by item.
fn merge_lists(former: &str, present: &str, recommended: &str) -> Result<String, Conflict> {
    // Comments and quotes would be lost.
    if present.trim().contains(['#', '"', '\'', ':', '\n', '\r']) {
        return Err(Conflict);
    }
    let [former, mut merged, recommended] = [former, present, recommended].map(|list| {
        let items = list.split(',').map(str::trim);
        items.filter(|it| !it.is_empty()).collect::<Vec<_>>()
    });
    merged.retain(|it| recommended.contains(it) || !former.contains(it));
    for item in recommended {
        if !former.contains(&item) && !merged.contains(&item) {
            merged.push(item);
        }
    }
    Ok(merged.join(",") + "\n")
}
