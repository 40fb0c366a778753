//! Files to be written.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use nix::unistd::User;

use crate::Result;

/// A file with its content.
#[derive(Clone, PartialEq, Eq)]
pub struct File {
    /// Its place.
    pub path: PathBuf,
    /// Its text.
    pub content: String,
    /// Whether only its owner may read it.
    pub is_secret: bool,
    /// Its owner, unless that is the present user.
    owner: Option<&'static str>,
}

impl File {
    /// Describes a file that all users may read.
    pub fn public(path: impl Into<PathBuf>, content: impl Into<String>) -> Self {
        let mut content: String = content.into();
        if !content.is_empty() && !content.ends_with('\n') {
            content.push('\n');
        }
        Self {
            path: path.into(),
            content,
            is_secret: false,
            owner: None,
        }
    }

    /// Describes a file that only its owner may read.
    pub fn secret(path: impl Into<PathBuf>, content: impl Into<String>) -> Self {
        Self {
            is_secret: true,
            ..Self::public(path, content)
        }
    }

    /// Gives the file to a user.
    pub fn owned_by(self, user: &'static str) -> Self {
        Self {
            owner: Some(user),
            ..self
        }
    }

    /// Returns whether the file exists with this content.
    pub fn is_written(&self) -> bool {
        fs::read(&self.path).is_ok_and(|it| it == self.content.as_bytes())
    }

    /// Writes the file in one step, so that a daemon never reads half of it. Returns whether it has changed.
    pub fn write(&self) -> Result<bool> {
        if self.is_written() {
            return Ok(false);
        }
        let failed = |error| format!("Can't write {}: {error}", self.path.display());
        self.replace().map_err(failed)?;
        Ok(true)
    }

    fn replace(&self) -> io::Result<()> {
        let folder = self.path.parent().unwrap_or(Path::new("/"));
        create_folder(folder)?;
        // Daemons ignore hidden files in their folders. A command and the daemon may write at the same time.
        let name = self.path.file_name().unwrap_or_default().display();
        let fresh = folder.join(format!(".{name}.{}", std::process::id()));
        let write = || {
            let mut options = OpenOptions::new();
            let mut file = options
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&fresh)?;
            file.set_permissions(Permissions::from_mode(if self.is_secret {
                0o600
            } else {
                0o644
            }))?;
            if let Some(name) = self.owner {
                let user = user(name)?;
                fchown(&file, Some(user.uid.as_raw()), Some(user.gid.as_raw()))?;
            }
            file.write_all(self.content.as_bytes())?;
            file.sync_all()?;
            fs::rename(&fresh, &self.path)
        };
        write().inspect_err(|_| _ = fs::remove_file(&fresh))?;
        fs::File::open(folder)?.sync_all()
    }
}

/// Creates a folder and its parents. All users may enter the new ones, whatever the umask is.
pub fn create_folder(folder: &Path) -> io::Result<()> {
    if let Some(parent) = folder
        .parent()
        .filter(|_| !folder.as_os_str().is_empty() && !folder.exists())
    {
        create_folder(parent)?;
        DirBuilder::new().recursive(true).create(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Looks a user up.
pub fn user(name: &str) -> io::Result<User> {
    User::from_name(name)?.ok_or_else(|| io::Error::other(format!("there is no user {name}")))
}

/// Removes a file or a folder, if it exists.
pub fn remove(path: &Path) -> Result<()> {
    let removed = match path.is_dir() {
        true => fs::remove_dir_all(path),
        false => fs::remove_file(path),
    };
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("Can't remove {}: {error}", path.display()).into())
        }
        _ => Ok(()),
    }
}
