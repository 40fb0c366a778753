//! Tests that the imports of `src` only point downwards.

use std::fs;
use std::path::{Path, PathBuf};

/// The folders of `src`, the lowest first. Those of one layer may import each other.
const LAYERS: [&[&str]; 8] = [
    &["machine"],
    CORE,
    &["tls"],
    &["http"],
    &["observe"],
    &["server"],
    &["start"],
    &["simulation"],
];
const CORE: &[&str] = &["actors", "remote"];

fn source_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

/// Returns the lines of code at or below a path, each with its file.
fn code(path: PathBuf) -> Vec<(PathBuf, String)> {
    if let Ok(entries) = fs::read_dir(&path) {
        return entries.flat_map(|it| code(it.unwrap().path())).collect();
    }
    let text = fs::read_to_string(&path).unwrap();
    let lines = text.lines().filter(|it| !it.trim_start().starts_with("//"));
    lines.map(|it| (path.clone(), it.to_owned())).collect()
}

/// Returns the folders or items that a line names from the crate's root. Paths in macros don't count.
fn roots(line: &str) -> Vec<String> {
    let line = line.replace("$crate::", "");
    let root = |path: &str| {
        let mut names = path.split(|it: char| !it.is_alphanumeric() && it != '_');
        names.next().unwrap().to_owned()
    };
    line.split("crate::").skip(1).map(root).collect()
}

#[test]
fn no_folder_imports_from_a_higher_layer() {
    let layer = |name: &str| LAYERS.iter().position(|it| it.contains(&name));
    let mut imports = 0;
    for entry in fs::read_dir(source_folder()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name == "lib.rs" {
            continue;
        }
        let own = layer(&name).unwrap_or_else(|| panic!("{name} has no layer"));
        for (file, line) in code(source_folder().join(&name)) {
            for root in roots(&line) {
                let is_below = layer(&root).is_some_and(|it| it <= own);
                assert!(is_below, "{}: {line}", file.display());
                imports += 1;
            }
        }
    }
    assert!(imports > 100, "only {imports} imports were found");
}

#[test]
fn the_core_is_the_same_with_and_without_its_attachments() {
    for (file, line) in CORE.iter().flat_map(|it| code(source_folder().join(it))) {
        let words = [
            "feature = \"http\"",
            "feature = \"tls\"",
            ".attached.",
            ".attached()",
        ];
        let looks_up = words.iter().any(|it| line.contains(it));
        assert!(!looks_up, "{}: {line}", file.display());
    }
}
