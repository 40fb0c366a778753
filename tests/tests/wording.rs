//! Keeps the worst habits out of comments.

use std::fs;
use std::path::{Path, PathBuf};

/// This file, which has examples of bad comments.
const EXEMPT: &str = "tests/tests/wording.rs";

/// Openings that hide the subject of a doc comment. "Returns", "Parses" or a noun say more.
const OPENINGS: &[&str] = &[
    "What", "How", "Who", "Whom", "Whose", "Where", "So many", "So much",
];

/// Returns all source files below a folder.
fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() && name != "target" && !name.starts_with('.') {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

fn has_odd_opening(line: &str) -> bool {
    let text = line
        .strip_prefix("///")
        .or_else(|| line.strip_prefix("//!"));
    let text = text.unwrap_or_default().trim_start();
    let follows = |rest: &str| rest.starts_with([' ', '\'']);
    OPENINGS
        .iter()
        .any(|opening| text.strip_prefix(opening).is_some_and(follows))
}

/// Returns whether a comment cites a numbered note: one capital letter and a number in parentheses.
/// Readers can't look it up. The number 0 belongs to the name of an API.
fn cites_a_note(line: &str) -> bool {
    let Some((_, comment)) = line.split_once("//") else {
        return false;
    };
    comment.split('(').skip(1).any(|inner| {
        let digits = inner.trim_start_matches(|c: char| c.is_ascii_uppercase());
        let rest = digits.trim_start_matches(|c: char| c.is_ascii_digit());
        inner.len() == digits.len() + 1
            && !digits.starts_with('0')
            && (1..=2).contains(&(digits.len() - rest.len()))
            && rest.starts_with([',', ')', ';', '–'])
    })
}

#[test]
fn comments_are_plain() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    sources(root, &mut files);
    assert!(files.len() > 100, "the sources are not here");
    let mut found = Vec::new();
    for path in files {
        let name = path.strip_prefix(root).unwrap().display().to_string();
        if name == EXEMPT {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        for (line, number) in text.lines().map(str::trim_start).zip(1..) {
            if has_odd_opening(line) || cites_a_note(line) {
                found.push(format!("{name}:{number}: {line}"));
            }
        }
    }
    assert!(
        found.is_empty(),
        "{} comments open with a question word or cite a note:\n{}",
        found.len(),
        found.join("\n")
    );
}

#[test]
fn odd_comments_are_found() {
    assert!(has_odd_opening("/// What it does."));
    assert!(has_odd_opening("//! How's that?"));
    assert!(!has_odd_opening("/// Whatever."));
    assert!(!has_odd_opening("// How a detail works."));
    assert!(cites_a_note("x(); // as upstream (M13, M14)"));
    assert!(!cites_a_note("/// An API (V0) for `f(A)`."));
}
