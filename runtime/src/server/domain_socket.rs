//! Serving single endpoints on a Unix domain socket, for processes on the same machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use tokio::net::{UnixListener, UnixStream};

use super::{Scope, serve_here};
use crate::actors::node::Node;
use crate::machine::log::error;
use crate::machine::socket::Listener;

/// Mode of the socket. All users may connect, as they may to the node's port.
const SOCKET_MODE: u32 = 0o666;
/// The bits of a mode that let the group or all users write.
const WRITABLE_BY_OTHERS: u32 = 0o022;
/// The kernel's limit on the path of a socket.
const MAX_PATH_BYTES: usize = 107;

/// # Plumbing: domain sockets
impl Node {
    /// Serves the HTTP paths `endpoints` on a domain socket, too, without encryption. Other requests, and
    /// messages, get 404 there. Replaces the socket of a process that has ended.
    ///
    /// # Errors
    ///
    /// If the socket can't be created, if its path is in use, if other users could replace it, or in a
    /// simulation.
    pub async fn serve_domain_socket(
        &self,
        path: &Path,
        endpoints: &'static [&'static str],
    ) -> io::Result<()> {
        if !self.world().has_threads() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        check_location(path)?;
        remove_abandoned(path).await?;
        let listener = std::os::unix::net::UnixListener::bind(path)?;
        listener.set_nonblocking(true)?;
        set_socket_mode(path)?;
        let node = self.clone();
        self.run_on_thread(move || match UnixListener::from_std(listener) {
            Ok(listener) => {
                actix_rt::spawn(serve_here(
                    node,
                    Listener::Domain(listener),
                    Scope::Only(endpoints),
                ));
            }
            Err(error) => error!(%error, "can't listen on the domain socket"),
        });
        Ok(())
    }
}

/// Refuses a path that is too long, or at which another user could listen while this process is down.
fn check_location(path: &Path) -> io::Result<()> {
    if path.as_os_str().len() > MAX_PATH_BYTES {
        return Err(io::Error::other(format!(
            "the path is longer than {MAX_PATH_BYTES} bytes"
        )));
    }
    let folder = fs::metadata(path.with_file_name("."))
        .map_err(|error| io::Error::other(format!("cannot access its folder: {error}")))?;
    let trusted = [0, rustix::process::geteuid().as_raw()];
    if folder.mode() & WRITABLE_BY_OTHERS != 0 || !trusted.contains(&folder.uid()) {
        return Err(io::Error::other("other users can write to its folder"));
    }
    Ok(())
}

/// Removes the socket at `path` if nobody listens on it.
async fn remove_abandoned(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path).is_ok_and(|file| !file.file_type().is_socket()) {
        return Err(io::Error::other("it exists, and is not a socket"));
    }
    match UnixStream::connect(path).await {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path),
        _ => Ok(()),
    }
}

/// Sets the mode of the socket. Refuses a link in its place, through which root could expose any file.
fn set_socket_mode(path: &Path) -> io::Result<()> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = fs::File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if !file.metadata()?.file_type().is_socket() {
        return Err(io::Error::other("another process has replaced it"));
    }
    let opened = format!("/proc/self/fd/{}", file.as_raw_fd());
    fs::set_permissions(opened, Permissions::from_mode(SOCKET_MODE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_its_group_can_write_to_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        for (mode, is_accepted) in [(0o755, true), (0o775, false)] {
            fs::set_permissions(&folder, Permissions::from_mode(mode)).unwrap();
            assert_eq!(
                check_location(&folder.path().join("s")).is_ok(),
                is_accepted
            );
        }
    }

    #[test]
    fn the_mode_is_not_set_through_a_link() {
        let folder = tempfile::tempdir().unwrap();
        let [socket, link] = ["socket", "link"].map(|name| folder.path().join(name));
        std::os::unix::net::UnixListener::bind(&socket).unwrap();
        std::os::unix::fs::symlink(&socket, &link).unwrap();
        assert!(set_socket_mode(&link).is_err());
        set_socket_mode(&socket).unwrap();
        assert_eq!(fs::metadata(socket).unwrap().mode() & 0o777, SOCKET_MODE);
    }
}
