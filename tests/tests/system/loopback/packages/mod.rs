//! Installations without a package, and programs on an old kernel.

mod folder;
pub(crate) mod old_kernel;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tests::process::program;

/// Returns the folder of this repository.
pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a shell script in the repository, with the path of a folder in `$folder`. Returns what it prints.
pub(crate) fn run(script: &str, folder: &Path) -> String {
    // The programs of the tests are built for this machine's C library.
    let script = format!("export GLIBC=$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)\n{script}");
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", &script])
        .current_dir(repository())
        .env("folder", folder)
        .env("PROGRAMS", program("mesos-master").parent().unwrap())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{script}\n{printed}\n{errors}");
    printed
}
