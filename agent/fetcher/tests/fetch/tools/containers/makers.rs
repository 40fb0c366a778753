//! Archives of many makers give the same files as with `bsdtar`, whose library Apache Mesos uses.

use std::collections::BTreeSet;
use std::fs::{self};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use messages::v1::command_info::Uri;
use tests::Part;

use crate::{Fixture, succeed, uri};

/// A time zone with summer time, since zip has local times.
const ZONE: &str = "CET-1CEST";

/// Describes all that is below `root`, an entry a line. Times after `start` are not from the archive.
fn describe(root: &Path, folder: &Path, start: i64, lines: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let found = path.symlink_metadata().unwrap();
        let mut content = DefaultHasher::new();
        if found.is_dir() {
            describe(root, &path, start, lines);
        } else if found.is_file() {
            fs::read(&path).unwrap().hash(&mut content);
        }
        lines.insert(format!(
            "{:?} mode {:o} time {:?} links {} target {:?} content {:x} holes {}",
            path.strip_prefix(root).unwrap(),
            found.mode() | if found.is_dir() { 0o700 } else { 0 },
            (found.mtime() < start).then(|| (found.mtime(), found.mtime_nsec())),
            found.nlink(),
            path.read_link().ok(),
            content.finish(),
            found.size() > 1 << 20 && found.blocks() * 512 < found.size() / 2,
        ));
    }
}

#[test]
fn archives_are_extracted_as_by_bsdtar() {
    Part::Containers.require();
    let work = tempfile::tempdir().unwrap();
    let start = work.path().metadata().unwrap().mtime();
    let maker = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fetch/make-archives");
    succeed(Command::new(maker).current_dir(&work).env("TZ", "UTC"));
    let files = |root: &Path| {
        let mut lines = BTreeSet::new();
        describe(root, root, start, &mut lines);
        lines
    };
    let archives: Vec<_> = work.path().join("archives").read_dir().unwrap().collect();
    assert!(archives.len() > 50);
    let mut differences = Vec::new();
    for archive in archives {
        let archive = archive.unwrap();
        let (name, reference) = (archive.file_name(), tempfile::tempdir().unwrap());
        let mut bsdtar = Command::new("bsdtar");
        bsdtar.args(["-x", "--no-same-permissions", "--no-same-owner", "-f"]);
        bsdtar.arg(archive.path()).current_dir(&reference);
        succeed(bsdtar.env("TZ", ZONE).env("LC_ALL", "C.UTF-8"));
        let expected = files(reference.path());

        let mut fixture = Fixture::with_cache();
        fixture.variables.push(("TZ", ZONE.into()));
        // The second fetch fills the cache, and the third one reads it.
        for cache in [false, true, true] {
            let outcome = fixture.fetch(Uri {
                cache: Some(cache),
                ..uri(archive.path().display().to_string())
            });
            if !cache {
                fs::remove_file(fixture.inside("").join(&name)).unwrap();
            }
            let found = files(&fixture.inside(""));
            if !outcome.success || found != expected {
                let missing: Vec<_> = expected.difference(&found).take(3).collect();
                let extra: Vec<_> = found.difference(&expected).take(3).collect();
                let last = outcome.log.lines().last().unwrap();
                differences.push(format!(
                    "{name:?}: {last}\nbsdtar: {missing:#?}\nours: {extra:#?}"
                ));
                break;
            }
            fs::remove_dir_all(fixture.inside("")).unwrap();
            fs::create_dir(fixture.inside("")).unwrap();
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Windows compresses large files in this way. `bsdtar` can't read it.
#[test]
fn deflate64_is_extracted() {
    Part::Containers.require();
    let mut fixture = Fixture::new();
    let text = "text ".repeat(100_000);
    fixture.source("a", text.as_bytes());
    let arguments = ["a", "-mm=Deflate64", "a.zip", "a"];
    succeed(
        Command::new("7zz")
            .args(arguments)
            .current_dir(&fixture.work),
    );
    fixture.fetch_well(uri(fixture.path("a.zip").display().to_string()));
    assert_eq!(fixture.read("a"), text);
}
