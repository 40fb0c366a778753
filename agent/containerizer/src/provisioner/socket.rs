//! The agent's domain socket in images.
//!
//! A restarted agent creates a new socket, which a mount of the former one would not show. So containers mount a
//! folder beside the socket, into which each agent puts a hard link.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// Name of the link.
pub(super) const NAME: &str = "agent.sock";

const FOLDER_MODE: u32 = 0o755;

/// Returns the folder with the link to a socket.
pub(super) fn folder(socket: &Path) -> PathBuf {
    let mut path = socket.as_os_str().to_owned();
    path.push(".d");
    path.into()
}

/// Replaces the link to an earlier agent's socket.
pub(super) fn share(socket: &Path) {
    let folder = folder(socket);
    let link = || {
        fs::create_dir_all(&folder)?;
        fs::set_permissions(&folder, Permissions::from_mode(FOLDER_MODE))?;
        // There may be none.
        let _ = fs::remove_file(folder.join(NAME));
        fs::hard_link(socket, folder.join(NAME))
    };
    // The agent goes on without a socket if it can't create one.
    if let Err(error) = link()
        && error.kind() != io::ErrorKind::NotFound
    {
        let folder = folder.display();
        tracing::warn!("executors in images use the agent's port: cannot fill '{folder}': {error}");
    }
}
