//! The parts of the test suite that need more than our own programs.
//!
//! A test, or a helper that it calls, asks for each part that it needs, and returns early without it. `./test` counts
//! such a test as skipped. So nobody keeps a list of the tests in a part.

use std::env;
use std::io::{self, Write as _};
use std::path::Path;

/// A part that `./test NAME` adds. `tests/install-tools` lists its programs.
#[derive(Debug, Clone, Copy)]
pub enum Part {
    /// Mounts, cgroups, other users, and hosts in namespaces. Each other part includes this one.
    Root,
    /// Real servers of ZooKeeper.
    ZooKeeper,
    /// Docker, registries, CNI plugins, the programs in images, and makers of archives.
    Containers,
    /// Frameworks on `libmesos.so`.
    Java,
    /// Chromium, and nginx in front of the pages.
    Browser,
    /// Published clients and validators.
    Clients,
    /// Apache Mesos itself.
    Apache,
    /// The commands in the manual, beyond the tutorial.
    Manual,
    /// The `.deb` and the `.rpm`.
    Packages,
    /// Whole machines with systemd.
    Machines,
}

impl Part {
    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Returns whether this run has the part. If not, reports the calling test as left out.
    ///
    /// Without `./test` all parts are selected, since cargo would count a test that returns early as passed.
    #[must_use]
    pub fn is_selected(self) -> bool {
        let name = self.name();
        if env::var("TEST_PARTS").is_ok_and(|parts| !parts.split(' ').any(|it| it == name)) {
            report(&name);
            return false;
        }
        let is_root = rustix::process::geteuid().is_root();
        assert!(is_root, "this test needs root: run `./test {name}` as root");
        true
    }

    /// Does the same as [`is_selected`](Self::is_selected), and panics if a selected part lacks a program or a file.
    #[must_use]
    pub fn has(self, tool: impl AsRef<Path>) -> bool {
        if !self.is_selected() {
            return false;
        }
        let (tool, folders) = (tool.as_ref(), env::var_os("PATH").unwrap_or_default());
        assert!(
            tool.exists() || env::split_paths(&folders).any(|it| it.join(tool).exists()),
            "{} is missing: `tests/install-tools {}` installs it",
            tool.display(),
            self.name()
        );
        true
    }
}

/// Reports the calling test as left out, because this machine lacks something that can't be installed. Panics on CI.
pub fn leave_out(lack: &str) {
    assert!(env::var_os("CI").is_none(), "CI must not lack {lack}");
    report(lack);
}

/// Prints the line that `tests/report` looks for.
fn report(need: &str) {
    // The test harness hides the output of `eprintln!` for tests that pass.
    let _ = writeln!(io::stderr(), "left out, since it needs: {need}");
}
