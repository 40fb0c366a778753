//! Tests that users of a release can upgrade: its data opens, and the programs of its manual compile.

pub(crate) mod actors;
pub(crate) mod data;
mod libraries;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use serde_json::Value;

/// Returns the path of a file that the release has written.
pub(crate) fn fixture(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("releases/d97c432");
    folder.join(name)
}

pub(crate) fn fixture_text(name: &str) -> String {
    fs::read_to_string(fixture(name)).unwrap()
}

pub(crate) fn fixture_json(name: &str) -> Value {
    serde_json::from_str(&fixture_text(name)).unwrap()
}

pub(crate) fn unpack(name: &str, path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let mut packed = GzDecoder::new(File::open(fixture(name)).unwrap());
    io::copy(&mut packed, &mut File::create(path).unwrap()).unwrap();
}
