//! Checks that a test has what its folder promises. `./test` selects tests by their paths: see `tests/README.md`.

use std::env;
use std::io::{self, Write as _};
use std::path::Path;

/// A part that `./test NAME` runs. `tests/install-tools` lists its programs.
#[derive(Debug, Clone, Copy)]
pub enum Part {
    /// Mounts, cgroups, other users, and hosts in namespaces. All other parts need root, too.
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

    /// Panics without root, or if a plain `./test` has started the caller, which is then in the wrong folder.
    #[track_caller]
    pub fn require(self) {
        let name = self.name();
        assert!(
            !env::var("TEST_PARTS").is_ok_and(|parts| parts.is_empty()),
            "this test needs the part '{name}': move it to that folder, as tests/README.md says"
        );
        let is_root = rustix::process::geteuid().is_root();
        assert!(is_root, "this test needs root: run `./test {name}` as root");
    }

    /// Does the same as [`require`](Self::require), and panics if a file is missing. A plain name is sought in `PATH`.
    #[track_caller]
    pub fn require_file(self, file: impl AsRef<Path>) {
        self.require();
        let (file, folders) = (file.as_ref(), env::var_os("PATH").unwrap_or_default());
        assert!(
            file.exists() || env::split_paths(&folders).any(|it| it.join(file).exists()),
            "{} is missing: `tests/install-tools {}` installs it",
            file.display(),
            self.name()
        );
    }
}

/// Reports the calling test as left out, because this machine lacks something that can't be installed. Panics on CI.
pub fn leave_out(lack: &str) {
    assert!(env::var_os("CI").is_none(), "CI must not lack {lack}");
    // `tests/report` looks for this line. The test harness would hide the output of `eprintln!`.
    let _ = writeln!(io::stderr(), "left out, since it needs: {lack}");
}
