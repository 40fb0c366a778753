//! Checks at the start for what this machine lacks.

use std::env;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, open};
use rustix::system::uname;
use tracing::{info, warn};

use crate::fetch::{FETCHER, HADOOP_HOME};
use crate::mesos::{CreateError, Options};
use crate::{launcher, process, walk};

/// Major and minor version of the oldest supported Linux.
const OLDEST_KERNEL: (u32, u32) = (4, 18);

/// Fails if no container can run on this machine. Logs what only some containers need.
pub(crate) fn check(options: &Options) -> Result<(), CreateError> {
    let root = open("/", OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
    root.and_then(|root| walk::mount_id(&root))
        .map_err(CreateError::Kernel)?;
    let helper = options.launcher_dir.join(launcher::HELPER);
    if !is_executable(&helper) {
        return Err(CreateError::Helper(helper));
    }
    let release = uname().release().to_string_lossy().into_owned();
    if kernel_version(&release).is_some_and(|version| version < OLDEST_KERNEL) {
        let (major, minor) = OLDEST_KERNEL;
        warn!("tasks may fail on Linux {release}; upgrade to {major}.{minor} or newer");
    }
    if !process::has_pidfds() {
        info!(
            "this kernel lacks pidfd_open (Linux 5.3), so the end of a container from before the \
             agent's restart is noticed up to half a second later"
        );
    }
    check_fetching(options);
    Ok(())
}

fn check_fetching(options: &Options) {
    let fetcher = options.launcher_dir.join(FETCHER);
    if !is_executable(&fetcher) {
        let fetcher = fetcher.display();
        warn!("tasks with URIs will fail: '{fetcher}' cannot be executed; check --launcher_dir");
    }
    if !is_on_path("curl") {
        info!("tasks with ftp:// URIs will fail until curl is installed");
    }
    let variable = env::var_os(HADOOP_HOME).filter(|home| !home.is_empty());
    let home = options.hadoop_home.clone().or(variable.map(PathBuf::from));
    match home.map(|home| home.join("bin/hadoop")) {
        Some(hadoop) if !is_executable(&hadoop) => warn!(
            "tasks with URIs such as hdfs:// will fail: '{}' cannot be executed; check \
             --hadoop_home or {HADOOP_HOME}",
            hadoop.display()
        ),
        None if !is_on_path("hadoop") => {
            info!(
                "tasks with URIs such as hdfs:// will fail: no hadoop is on the PATH, and --hadoop_home is not set"
            );
        }
        _ => {}
    }
}

/// Parses the major and minor version in a release such as `4.18.0-553.el8_10.x86_64`.
fn kernel_version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

fn is_on_path(program: &str) -> bool {
    // Without the variable, execvp(3) searches these folders.
    let path = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    env::split_paths(&path).any(|folder| is_executable(&folder.join(program)))
}

fn is_executable(path: &Path) -> bool {
    let found = path.metadata();
    found.is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_kernels_are_numbers() {
        assert_eq!(kernel_version("4.18.0-553.el8_10.x86_64"), Some((4, 18)));
        assert_eq!(kernel_version("6.1-rc2"), Some((6, 1)));
        assert!(kernel_version("4.9.0-19-amd64").unwrap() < OLDEST_KERNEL);
        assert_eq!(kernel_version("linux"), None);
    }
}
