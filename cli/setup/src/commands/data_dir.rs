//! `--data-dir`: keeps a machine's state and volumes in another folder.
//!
//! A bind mount puts that folder at the usual path, so the daemons' settings and the manual stay the same. The daemons'
//! units require the mount. If its disk is missing, they don't start, instead of starting without their state.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use crate::config::{self, WORK_DIR};
use crate::files::{self, File};
use crate::machine::Machine;
use crate::services::{has_systemd, run};
use crate::{Result, checks};

/// The unit, whose name systemd derives from [`WORK_DIR`].
const UNIT: &str = "var-lib-mesos.mount";

/// The units that use the work directory.
const USERS: &str =
    "mesos-zookeeper.service mesos-master.service mesos-scheduler.service mesos-agent.service";

/// Parses the flag's value. It is written into a unit, where spaces and other signs have meanings.
pub(super) fn parse(text: &str) -> Result<PathBuf, &'static str> {
    let path: PathBuf = Path::new(text).components().collect();
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "/-_.".contains(it);
    let is_plain =
        text.chars().all(is_allowed) && path.components().all(|it| it != Component::ParentDir);
    (path.is_absolute() && is_plain)
        .then_some(path)
        .ok_or("expected an absolute path of letters, digits, '-', '_' and '.', such as /srv/mesos")
}

/// Returns whether the work directory is this folder already.
fn is_in_place(folder: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
    identity(folder).is_some_and(|it| Some(it) == identity(Path::new(WORK_DIR)))
}

/// Returns the file that marks the folder as this cluster's.
fn marker(folder: &Path, machine: &Machine) -> File {
    File::public(
        folder.join("cluster"),
        config::state_marker(machine).content,
    )
}

/// Checks that the folder can become the work directory without hiding or mixing any state.
pub(super) fn check(folder: &Path, machine: &Machine) -> Result<()> {
    if is_in_place(folder) {
        return Ok(());
    }
    let shown = folder.display();
    let error = if folder.starts_with(WORK_DIR) || Path::new(WORK_DIR).starts_with(folder) {
        format!("--data-dir must be neither in {WORK_DIR} nor above it.")
    } else if folder
        .ancestors()
        .find(|it| it.exists())
        .is_some_and(|it| !it.is_dir())
    {
        format!("--data-dir: {shown} is no folder, and can't be created.")
    } else if !has_systemd() {
        format!(
            "--data-dir needs systemd and the package. Mount {shown} at {WORK_DIR} yourself instead."
        )
    } else if checks::has_state(Path::new(WORK_DIR)) {
        format!(
            "{WORK_DIR} has this machine's state, which --data-dir would hide. Leave the flag out, or stop the daemons \
             and tasks, and move the content to {shown}."
        )
    } else if checks::has_state(folder) && !marker(folder, machine).is_written() {
        format!(
            "--data-dir: {shown} has other files than this cluster's state. Choose an empty folder."
        )
    } else {
        return Ok(());
    };
    Err(error.into())
}

/// Mounts the folder at the work directory, now and after each boot.
pub(super) fn mount(folder: &Path, machine: &Machine) -> Result<()> {
    if is_in_place(folder) {
        return Ok(());
    }
    let shown = folder.display();
    // Tasks reach their sandboxes through it.
    files::create_folder(folder)
        .and_then(|()| fs::set_permissions(folder, Permissions::from_mode(0o755)))
        .map_err(|error| format!("Can't create {shown}: {error}"))?;
    // Without the marker, its disk is not mounted, and systemd would create an empty folder.
    marker(folder, machine).write()?;
    // With `nofail`, the rest of the machine boots without the disk.
    let unit = format!(
        "[Unit]\nDescription=Data folder of Mesos\nRequiresMountsFor={shown}\nAssertPathExists={shown}/cluster\nBefore={USERS}\n\n\
         [Mount]\nWhat={shown}\nWhere={WORK_DIR}\nType=none\nOptions=bind,nofail\n\n\
         [Install]\nWantedBy=multi-user.target\nRequiredBy={USERS}\n"
    );
    File::public(Path::new("/etc/systemd/system").join(UNIT), unit).write()?;
    for action in ["enable", "restart"] {
        run(Command::new("systemctl").args([action, UNIT]))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_absolute_path_is_taken() {
        assert_eq!(parse("/srv//mesos/").unwrap().as_os_str(), "/srv/mesos");
        for text in ["", "srv", "/srv/../var/lib", "/my data", "/a\nb", "/%h"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
