//! Placement of the functions that run for every task next to each other.
//!
//! These functions are a small part of a program, but by default they are spread over most of its pages, and
//! the kernel maps and unmaps those for every task. The linker script `hot-code.ld` lists them, which saves
//! about 4 % of the processor time for a short task.
//!
//! The linker ignores names that no longer exist, so an outdated list only costs speed. After larger changes
//! to the executor, its dependencies or the compiler, run `update-hot-code.py`.

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

const SCRIPT: &str = include_str!("../hot-code.ld");

/// Writes the script into `folder`, and returns the linker's argument for it. Returns `None` for a debug build,
/// or if the linker may not understand the script.
pub(crate) fn link_argument(folder: &Path) -> io::Result<Option<String>> {
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    if !is_release || !is_linker_supported() {
        return Ok(None);
    }
    let path = folder.join("hot-code.ld");
    fs::write(&path, SCRIPT)?;
    Ok(Some(format!("-T{}", path.display())))
}

/// Returns whether the linker is GNU ld or LLD. Others, such as gold and mold, refuse the script. Returns
/// false if `RUSTFLAGS` selects any linker.
fn is_linker_supported() -> bool {
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let overrides = ["-fuse-ld", "ld-path", "linker=", "=-B"];
    if overrides.iter().any(|flag| flags.contains(flag)) {
        return false;
    }
    let version = Command::new("cc").arg("-Wl,--version").output();
    version.is_ok_and(|version| {
        let version = String::from_utf8_lossy(&version.stdout);
        version.starts_with("GNU ld") || version.contains("LLD")
    })
}
