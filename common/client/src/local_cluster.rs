//! The state folder of `mesos-local`, and the announcements by which its user's commands find it.
//!
//! A running cluster holds a write lock on a small file that names its masters. The kernel releases the lock when the
//! process ends, so the file of a killed cluster counts for nothing. Each user writes only below her own
//! [`state_folder`]. Root writes to [`ROOT_ANNOUNCEMENTS`], where the user behind `sudo` can read.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{env, process};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::unistd::{Uid, User};
use serde::{Deserialize, Serialize};

/// Root's state folder.
const ROOT_STATE: &str = "/var/lib/mesos-local";
/// Root's folder of announcements.
const ROOT_ANNOUNCEMENTS: &str = "/run/mesos-local";
/// The state folder's default place in a home.
const STATE_IN_HOME: &str = ".local/state/mesos";
/// The folder of announcements in a state folder.
const ANNOUNCEMENTS: &str = "running";
/// The end of an announcement's name. The number is the version of its format.
const SUFFIX: &str = ".v1.json";
const MAX_ANNOUNCEMENT_BYTES: u64 = 4096;

/// The content of an announcement.
#[derive(Serialize, Deserialize)]
struct Record {
    /// A value of `--master`.
    master: String,
    /// The ID of the user behind `sudo`, or else of the user who runs the cluster.
    user: u32,
    /// The value of [`this_network`] for the cluster.
    network: String,
}

/// The announcement of a running cluster. Dropping it withdraws it.
#[derive(Debug)]
#[must_use = "commands find the cluster only while this value lives"]
pub struct Announcement {
    path: PathBuf,
    _locked: File,
}

impl Drop for Announcement {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Returns the folder for this user's local clusters, which may not exist yet: `$XDG_STATE_HOME/mesos`, or else
/// `~/.local/state/mesos`, or for root `/var/lib/mesos-local`. Returns `None` for a user without a home of her own.
pub fn state_folder() -> Option<PathBuf> {
    configured_state_folder().or_else(|| {
        if Uid::effective().is_root() {
            return Some(ROOT_STATE.into());
        }
        let folder = env::home_dir()?.join(STATE_IN_HOME);
        is_own(&folder).then_some(folder)
    })
}

/// Lets the user's commands find a cluster. `master` is its value of `--master`.
///
/// # Errors
///
/// If the user has no [`state_folder`], or the file can't be written.
pub fn announce(master: &str) -> io::Result<Announcement> {
    let homeless = || io::Error::other("set HOME or XDG_STATE_HOME to a folder of your own");
    let folder = own_announcements().ok_or_else(homeless)?;
    let record = Record {
        master: master.to_owned(),
        user: sudo_user().unwrap_or_else(Uid::effective).as_raw(),
        network: this_network(),
    };
    write(&folder, &record)
}

/// Returns the values of `--master` for the user's running clusters, sorted. Under `sudo`, these are root's and hers.
pub fn running() -> Vec<String> {
    let own = Uid::effective();
    let sudo_user = sudo_user();
    let mut records = Vec::new();
    if let Some(folder) = own_announcements() {
        records.extend(read_all(&folder, own));
    }
    if !own.is_root() {
        records.extend(read_all(Path::new(ROOT_ANNOUNCEMENTS), Uid::from_raw(0)));
    }
    if let Some(user) = sudo_user.and_then(|uid| User::from_uid(uid).ok()?) {
        let folder = user.dir.join(STATE_IN_HOME).join(ANNOUNCEMENTS);
        records.extend(read_all(&folder, user.uid));
    }
    let network = this_network();
    let users = [Some(own), sudo_user];
    let mut masters: Vec<_> = records
        .into_iter()
        .filter(|record| record.network == network)
        .filter(|record| users.contains(&Some(Uid::from_raw(record.user))))
        .map(|record| record.master)
        .collect();
    masters.sort();
    masters.dedup();
    masters
}

/// Returns the user who has started this process with `sudo`, if it runs as root.
pub fn sudo_user() -> Option<Uid> {
    let uid = Uid::from_raw(env::var("SUDO_UID").ok()?.parse().ok()?);
    (Uid::effective().is_root() && !uid.is_root()).then_some(uid)
}

fn configured_state_folder() -> Option<PathBuf> {
    let folder = PathBuf::from(env::var_os("XDG_STATE_HOME")?).join("mesos");
    is_own(&folder).then_some(folder)
}

/// Returns whether a folder belongs to this user, or would if she created it. `sudo` and `su` may pass on the
/// variables of another user.
fn is_own(folder: &Path) -> bool {
    let own = Uid::effective().as_raw();
    let nearest = folder.ancestors().find_map(|path| fs::metadata(path).ok());
    let is_like_tmp = |found: &fs::Metadata| found.uid() == 0 && found.mode() & 0o1002 == 0o1002;
    folder.is_absolute() && nearest.is_some_and(|found| found.uid() == own || is_like_tmp(&found))
}

fn own_announcements() -> Option<PathBuf> {
    if Uid::effective().is_root() && configured_state_folder().is_none() {
        return Some(ROOT_ANNOUNCEMENTS.into());
    }
    Some(state_folder()?.join(ANNOUNCEMENTS))
}

/// Identifies this machine's network namespace. Machines and containers can share a home, but `127.0.0.1` is another
/// host in each of them.
fn this_network() -> String {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let namespace = fs::read_link("/proc/self/ns/net").unwrap_or_default();
    format!("{} {}", boot.trim(), namespace.display())
}

fn write(folder: &Path, record: &Record) -> io::Result<Announcement> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)?;
    // The user behind `sudo` must be able to read, whatever root's umask is.
    fs::set_permissions(folder, Permissions::from_mode(0o755))?;
    for path in announcements(folder) {
        if File::open(&path).is_ok_and(|file| !is_locked(&file)) {
            let _ = fs::remove_file(path);
        }
    }
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let name = format!("{}-{}", process::id(), now.unwrap_or_default().as_nanos());
    // The file gets its name last, so that nobody finds it unlocked and removes it.
    let draft = folder.join(&name);
    let mut options = File::options();
    let mut file = (options.write(true).create_new(true).mode(0o600)).open(&draft)?;
    fcntl(&file, FcntlArg::F_OFD_SETLK(&whole_file(libc::F_WRLCK)))?;
    file.write_all(&serde_json::to_vec(record)?)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    let path = folder.join(name + SUFFIX);
    fs::rename(draft, &path)?;
    Ok(Announcement {
        path,
        _locked: file,
    })
}

fn announcements(folder: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| path.to_string_lossy().ends_with(SUFFIX))
}

/// Returns the announcements in a folder that `writer` has written and still holds.
fn read_all(folder: &Path, writer: Uid) -> Vec<Record> {
    let read = |path: PathBuf| {
        // Root reads in a user's home, which may hold links and pipes.
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let file = (File::options().read(true).custom_flags(flags).open(path)).ok()?;
        if file.metadata().ok()?.uid() != writer.as_raw() || !is_locked(&file) {
            return None;
        }
        serde_json::from_reader(io::BufReader::new(file.take(MAX_ANNOUNCEMENT_BYTES))).ok()
    };
    announcements(folder).filter_map(read).collect()
}

/// Returns whether a process holds a write lock. Unlike `flock`, that takes the right to write the file, so another
/// user can't revive the announcement of a killed cluster.
fn is_locked(file: &File) -> bool {
    let mut lock = whole_file(libc::F_RDLCK);
    fcntl(file, FcntlArg::F_OFD_GETLK(&mut lock)).is_ok() && i32::from(lock.l_type) == libc::F_WRLCK
}

fn whole_file(kind: libc::c_int) -> libc::flock {
    libc::flock {
        l_type: kind.try_into().unwrap_or_default(),
        l_whence: 0,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(master: &str) -> Record {
        Record {
            master: master.to_owned(),
            user: 0,
            network: String::new(),
        }
    }

    fn masters(folder: &Path, writer: Uid) -> Vec<String> {
        let records = read_all(folder, writer).into_iter();
        records.map(|record| record.master).collect()
    }

    #[test]
    fn an_announcement_counts_while_its_writer_holds_it() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let own = Uid::effective();
        let announcement = write(folder, &record("127.0.0.1:1")).unwrap();
        assert_eq!(masters(folder, own), ["127.0.0.1:1"]);
        assert!(masters(folder, Uid::from_raw(own.as_raw() + 1)).is_empty());

        let of_killed = folder.join(format!("killed{SUFFIX}"));
        fs::copy(&announcement.path, &of_killed).unwrap();
        drop(announcement);
        let reader = File::open(&of_killed).unwrap();
        reader.lock().unwrap();
        assert!(masters(folder, own).is_empty());

        let _next = write(folder, &record("127.0.0.1:2")).unwrap();
        assert_eq!(masters(folder, own), ["127.0.0.1:2"]);
        assert!(!of_killed.exists());
    }
}
