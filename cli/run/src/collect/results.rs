//! Copies the files that `--collect` names from a command's sandbox.
//!
//! Only plain files and folders are created, in a new folder, from single names. So nothing in a sandbox can make a
//! copy land elsewhere.

use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::str::FromStr;

use client::cluster::{Cluster, DownloadError};
use daemon::flags::Flags;
use extensions::output::TIMES_FILE;
use extensions::results::SUCCESSES_FILE;
use messages::v1::Task;
use model::sandbox;
use runtime_core::percent;
use serde::Deserialize;

/// Maximum number of files and folders to collect of one command.
const MAX_ENTRIES: usize = 10_000;

/// The files of a sandbox that `--output` has anyway, or that are the executor's own.
const OUTPUT_FILES: [&str; 6] = [
    "stdout",
    "stderr",
    "stdout.1",
    "stderr.1",
    TIMES_FILE,
    SUCCESSES_FILE,
];

/// A path in a command's folder, in which `*` stands for any part of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern(Vec<String>);

/// An entry of a folder, as an agent lists it.
#[derive(Deserialize)]
struct Listed {
    path: String,
    /// The type and the permissions, such as `-rw-r--r--`.
    mode: String,
}

/// The parts of the patterns that gave no copy.
#[derive(Default)]
pub(super) struct Gaps {
    /// The patterns that match nothing.
    pub(super) unmatched: Vec<String>,
    /// The paths of links and special files.
    pub(super) skipped: Vec<String>,
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = text.split('/').filter(|it| !matches!(*it, "" | "."));
        let names: Vec<_> = names.map(str::to_owned).collect();
        if text.is_empty() || text.starts_with('/') || names.iter().any(|it| it == "..") {
            Err(format!(
                "Invalid --collect '{text}': give a path inside of the command's folder"
            ))
        } else if text.contains("{}") || text.contains("**") {
            Err(format!(
                "Invalid --collect '{text}': write one * for the part of a name that varies, or name a folder"
            ))
        } else {
            Ok(Self(names))
        }
    }
}

impl Pattern {
    /// Reads `--collect`, if the program has it.
    pub(crate) fn of_flags(flags: &Flags) -> Result<Vec<Self>, Box<dyn Error>> {
        if !flags.is_given("collect") {
            return Ok(Vec::new());
        }
        if flags.is_given("workdir") {
            return Err(
                "--collect copies from sandboxes. With --workdir, the results are in that folder"
                    .into(),
            );
        }
        let texts: Vec<String> = flags.get_all("collect")?;
        Ok(texts
            .iter()
            .map(|it| it.parse())
            .collect::<Result<_, _>>()?)
    }

    /// Returns whether a path is a match, or above or below one.
    fn leads_through(&self, path: &str) -> bool {
        let mut pairs = self.0.iter().zip(path.split('/'));
        pairs.all(|(pattern, name)| is_match(pattern, name))
    }

    /// Returns whether a path is a match, or below one.
    fn covers(&self, path: &str) -> bool {
        self.leads_through(path) && path.split('/').count() >= self.0.len()
    }
}

/// Compares one name. As in a shell, `*` doesn't match the dot of a hidden file.
fn is_match(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return pattern == name;
    };
    let middle = name
        .strip_prefix(first)
        .and_then(|it| it.strip_suffix(last));
    let rest =
        middle.and_then(|it| parts.try_fold(it, |rest, part| Some(rest.split_once(part)?.1)));
    rest.is_some() && !(first.is_empty() && name.starts_with('.'))
}

/// Copies the matches into the empty folder `target`.
pub(super) async fn copy(
    cluster: &Cluster,
    task: &Task,
    patterns: &[Pattern],
    target: &Path,
) -> Result<Gaps, DownloadError> {
    let (mut unmatched, mut skipped) = (patterns.to_vec(), Vec::new());
    let (mut folders, mut count) = (vec![String::new()], 0);
    while let Some(folder) = folders.pop() {
        for Listed { path, mode } in list(cluster, task, &folder).await? {
            let name = path.rsplit('/').next().unwrap_or_default();
            let path = format!("{folder}{name}");
            if matches!(name, "" | "." | "..")
                || OUTPUT_FILES.contains(&path.as_str())
                || !patterns.iter().any(|it| it.leads_through(&path))
            {
                continue;
            }
            count += 1;
            if count > MAX_ENTRIES {
                let text = format!(
                    "--collect matches more than {MAX_ENTRIES} files. Let the command pack them"
                );
                return Err(io::Error::other(text).into());
            }
            unmatched.retain(|it| !it.covers(&path));
            let is_covered = patterns.iter().any(|it| it.covers(&path));
            match mode.as_bytes() {
                // The agent has replaced bytes that are not UTF-8, so no request can name the file.
                _ if name.contains(char::REPLACEMENT_CHARACTER) => skipped.push(path),
                [b'd', ..] => folders.push(path + "/"),
                _ if !is_covered => {}
                [b'-', _, _, execute, ..] => {
                    fs::create_dir_all(target.join(&folder))?;
                    let mode = if *execute == b'x' { 0o777 } else { 0o666 };
                    let mut file = File::options()
                        .write(true)
                        .create_new(true)
                        .mode(mode)
                        .open(target.join(&path))?;
                    cluster.download(task, &path, &mut file).await?;
                }
                _ => skipped.push(path),
            }
        }
    }
    let unmatched = unmatched.iter().map(|it| it.0.join("/")).collect();
    Ok(Gaps { unmatched, skipped })
}

async fn list(cluster: &Cluster, task: &Task, folder: &str) -> Result<Vec<Listed>, DownloadError> {
    let path = format!("{}/{folder}", sandbox::path(task));
    let (agent, path) = (
        percent::encode(&task.agent_id.value),
        percent::encode(path.trim_end_matches('/')),
    );
    Ok(cluster
        .json(&format!(
            "/master/files/browse?agent_id={agent}&path={path}"
        ))
        .await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_its_matches_and_their_content() {
        for (pattern, path, is_covered) in [
            ("./out/", "out/a/.b", true),
            ("out", "output", false),
            ("out/*.png", "out", false),
            ("*/a*b*c", "x/abbc", true),
            ("a*a", "a", false),
            ("*", ".hidden", false),
            (".", "a/b", true),
        ] {
            assert_eq!(
                pattern.parse::<Pattern>().unwrap().covers(path),
                is_covered,
                "{pattern} {path}"
            );
        }
        for wrong in ["", "/etc", "a/../..", "{}.png", "**/a"] {
            assert!(wrong.parse::<Pattern>().is_err(), "{wrong}");
        }
    }
}
