//! Fails if a public signature of a released library has changed.
//!
//! Each release has a list of the signatures that it added. A line names no module or crate, so items can move;
//! `system/loopback/earlier_releases/libraries.rs` checks their paths. `SIGNATURES=FILE` writes the lines that no release has yet.

mod list;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

use list::signatures;

/// The sources of the libraries that the README offers, and of the items that those re-export.
const SOURCES: [&str; 14] = [
    "actors/src",
    "common/client/src",
    "common/daemon/flags/src/locator.rs",
    "common/daemon/flags/src/zk_url.rs",
    "common/daemon/src/cram_md5.rs",
    "common/daemon/src/store.rs",
    "common/zookeeper/src/detection.rs",
    "protocol/messages/src",
    "protocol/model/src",
    "runtime/actors/src",
    "runtime/core/src",
    "runtime/src",
    "runtime/wire/src",
    "simulator/src",
];

/// Returns the files at or below a path, without those of tests.
fn files(path: PathBuf) -> Vec<PathBuf> {
    assert!(path.exists(), "{} has moved", path.display());
    match fs::read_dir(&path) {
        _ if path.file_stem().is_some_and(|it| it == "tests") => Vec::new(),
        Ok(entries) => entries.flat_map(|it| files(it.unwrap().path())).collect(),
        Err(_) => vec![path],
    }
}

#[test]
fn no_signature_of_a_release_has_changed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    let sources = SOURCES.iter().flat_map(|it| files(root.join(it)));
    let sources = sources.filter(|it| it.extension().is_some_and(|it| it == "rs"));
    let present: BTreeSet<_> = sources.flat_map(|it| signatures(&read(it))).collect();

    let lists = files(root.join("tests/releases")).into_iter();
    let lists: String = lists
        .filter(|it| it.ends_with("signatures.txt"))
        .map(read)
        .collect();
    let released: BTreeSet<_> = lists.lines().map(str::to_owned).collect();
    if let Some(file) = env::var_os("SIGNATURES") {
        let added = present.difference(&released).map(|it| it.clone() + "\n");
        fs::write(root.join(file), added.collect::<String>()).unwrap();
    }
    assert!(released.len() > 1000, "the lists are not here");
    let lost: Vec<_> = released.difference(&present).collect();
    assert!(
        lost.is_empty(),
        "Programs may use these. Keep them, and give the new form another name: {lost:#?}"
    );
}

#[test]
fn only_changes_that_can_break_a_program_lose_a_line() {
    for (before, after, breaks) in [
        (
            "impl A { pub fn f(&self, a: bool) {} }",
            "impl A { pub fn f(&self) {} }",
            true,
        ),
        ("pub fn f(a: u8) {}", "pub fn f(a: u16) {}", true),
        ("pub fn f<T>(a: T) {}", "pub fn f<T: Send>(a: T) {}", true),
        ("pub fn f() {}", "pub(crate) fn f() {}", true),
        ("pub const fn f() {}", "pub fn f() {}", true),
        ("pub enum A { B }", "pub enum A { B, C }", true),
        (
            "pub struct A { pub b: u8 }",
            "pub struct A { pub b: u8, c: u8 }",
            true,
        ),
        ("#[derive(Clone)] pub struct A;", "pub struct A;", true),
        (
            "pub struct A; impl From<u8> for A {}",
            "pub struct A;",
            true,
        ),
        ("pub trait A {}", "pub trait A { fn f(); }", true),
        ("pub trait A {}", "pub trait A { fn f() {} }", false),
        (
            "pub fn f(a: old::A) {}",
            "mod m { /** Text. */ pub const fn f(mut b: A,) { g() } }",
            false,
        ),
        (
            "pub struct A { b: u8 }",
            "pub struct A { pub c: u8, d: u8 }",
            false,
        ),
        (
            "#[derive(Clone)] pub struct A;",
            "pub struct A; impl Clone for A {}",
            false,
        ),
        (
            "#[non_exhaustive] pub enum A { B }",
            "#[non_exhaustive] pub enum A { B, C }",
            false,
        ),
    ] {
        let is_kept = signatures(before).is_subset(&signatures(after));
        assert_eq!(!is_kept, breaks, "{before} becomes {after}");
    }
}
