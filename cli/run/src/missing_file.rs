//! Recognises a command that has failed for lack of a file which its user has.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;
use std::time::Duration;

use client::cluster::Cluster;
use messages::v1::Task;

use crate::shell;

/// The words in which shells and programs report a missing file.
const COMPLAINTS: [&str; 4] = [
    "No such file or directory",
    "No such file",
    "not found",
    "Cannot find module",
];

/// Number of bytes to read from the end of the standard error.
const TAIL_BYTES: u64 = 4096;

/// Maximum time for reading them.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a line of advice if the standard error of a task misses a file that is below the current folder.
pub async fn hint(cluster: &Cluster, task: &Task) -> Option<String> {
    let read = async {
        let size = cluster.read_sandbox(task, "stderr", -1).await.ok()?.offset;
        let start = size.saturating_sub(TAIL_BYTES).try_into().ok()?;
        cluster.read_sandbox(task, "stderr", start).await.ok()
    };
    let errors = tokio::time::timeout(READ_TIMEOUT, read).await.ok()??;
    let file = find(&errors.data, |it| Path::new(it).exists())?;
    if Path::new(&file).is_file() && File::open(&file).is_ok_and(has_windows_shebang) {
        return Some(format!(
            "{file} has Windows line ends, so the program in its first line is not found. Convert it, as by `dos2unix`.\n"
        ));
    }
    let flag = format!("--file={}", shell::argument(&file));
    Some(format!(
        "{} lacks {file}, which is on this computer. Give {flag} to send it along.\n",
        task.name
    ))
}

/// Returns whether a script's `#!` line ends with a carriage return, which Linux takes for a part of the name.
fn has_windows_shebang(script: impl Read) -> bool {
    let mut line = Vec::new();
    let read = BufReader::new(script.take(TAIL_BYTES)).read_until(b'\n', &mut line);
    read.is_ok() && line.starts_with(b"#!") && line.ends_with(b"\r\n")
}

fn find(errors: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
    errors.lines().rev().find_map(|line| {
        let complaint = COMPLAINTS.iter().find(|it| line.contains(*it))?;
        // The first word names the program that complains.
        let rest = line.split_once(": ")?.1.replace(complaint, "");
        let words = rest.split([' ', ':', '\'', '"', '‘', '’']);
        let mut paths = words.rev().flat_map(relative_forms);
        let is_name = |it: &str| it.contains(char::is_alphabetic);
        let found = paths.find(|it| is_name(it) && exists(it))?;
        Some(found.trim_start_matches("./").to_owned())
    })
}

/// Returns a relative path itself, and each end of an absolute one. Some programs put the sandbox before a name.
fn relative_forms(path: &str) -> Vec<&str> {
    if !path.starts_with('/') {
        return vec![path];
    }
    let ends = path
        .match_indices('/')
        .filter_map(|it| path.get(it.0 + 1..));
    ends.filter(|it| !it.starts_with('/')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_first_line_with_a_carriage_return_hides_its_program() {
        assert!(has_windows_shebang(&b"#!/bin/sh\r\ntrue\r\n"[..]));
        assert!(!has_windows_shebang(&b"#!/bin/sh\ntrue\r\n"[..]));
        assert!(!has_windows_shebang(&b"a,b\r\n"[..]));
    }

    #[test]
    fn the_usual_complaints_name_the_file() {
        let exists = |it: &str| ["./go.sh", "1", "src/a.py", "a.csv"].contains(&it);
        for (errors, file) in [
            ("sh: 1: ./go.sh: not found", Some("go.sh")),
            (
                "python3: can't open file '/runs/7/src/a.py': [Errno 2] No such file or directory",
                Some("src/a.py"),
            ),
            (
                "FileNotFoundError: [Errno 2] No such file or directory: 'a.csv'\nbye",
                Some("a.csv"),
            ),
            ("./go.sh: 1: convert: not found", None),
            ("wc: a.csv: Permission denied", None),
        ] {
            assert_eq!(find(errors, exists).as_deref(), file, "{errors}");
        }
    }
}
