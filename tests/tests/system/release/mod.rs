//! Long scenarios, and tests that need another build. `.ci/release` runs them.

mod earlier_runtimes;
mod last_manual;
mod last_release;
mod long_run;
mod machines;
mod old_glibc;
mod package;
mod singularity;
mod soak;
mod spark;

use std::fs;
use std::path::PathBuf;

use crate::loopback::packages::repository;

/// Returns the `.deb` that `.ci/release` has left in a folder of the repository.
fn package_in(folder: &str) -> PathBuf {
    let files = fs::read_dir(repository().join(folder)).expect("`.ci/release` builds the package");
    let mut paths = files.map(|it| it.unwrap().path());
    paths
        .find(|it| it.extension().is_some_and(|it| it == "deb"))
        .unwrap()
}
