//! The decoders of images, for the fuzzer. Each function returns whether its input is valid.

use std::fs::File;
use std::io::Cursor;
use std::path::{Path, PathBuf};

use archives::budget::Budget;
use images::whiteouts::Format;

use super::challenge::Challenge;
use super::manifest::{self, Manifest};
use super::origin::Origin as _;
use super::saved::SavedImage;

/// Unpacks a layer into the new folder `root`.
pub fn layer(packed: &[u8], root: &Path, format: Format) -> bool {
    let (packed, budget) = (Cursor::new(packed.to_vec()), Budget::new(1 << 20, 1000));
    super::layer::unpack(Box::new(packed), root, format, budget).is_ok()
}

/// Copies unpacked layers into `target`.
pub fn merge(layers: &[PathBuf], target: &Path) -> bool {
    super::merge::merge(layers, target).is_ok()
}

/// Finds the image in a file of `docker save`.
pub fn saved(file: File, name: &images::Name, scratch: &Path) -> bool {
    SavedImage::new(file, name, scratch).is_ok_and(|it| it.resolve().is_ok())
}

/// Reads the same bytes as a manifest, a configuration and a challenge.
pub fn document(bytes: &[u8]) -> bool {
    let manifest = manifest::parse::<Manifest>("manifest", bytes);
    manifest.is_ok_and(|it| it.resolve(|_, _| Ok(bytes.to_vec())).is_ok())
        | manifest::image(bytes).is_ok()
        | Challenge::parse(&String::from_utf8_lossy(bytes)).is_some()
}
