//! `mesos backup`.
//!
//! | file | job |
//! | --- | --- |
//! | `sources.rs` | reads the registry and the state from the best place that this server has |
//! | `archive.rs` | the format: writes, reads and checks a backup |
//! | `rotation.rs` | limits the number of backups in a folder, and the room that they take |

pub(super) mod archive;
mod rotation;
mod sources;

use std::fs::{self, DirBuilder};
use std::io::{self, IsTerminal as _, Write as _};
use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use membership::backup_marker;

use self::archive::Contents;
use self::rotation::{PARTIAL_PREFIX, Rotation};
use crate::machine::Machine;
use crate::{Result, checks, now, store};

/// The folder of a server's own backups. `mesos-backup.service` names it, too.
pub(super) const FOLDER: &str = "/var/backups/mesos";

const LEFT_OUT: &str = "It leaves out the data in volumes, the tasks' sandboxes and logs, images, and your changes to \
                        the settings in /etc.\nWhoever has it can do everything in the cluster, and read its secrets. \
                        Keep a copy in a safe place outside the cluster.";

/// Writes a backup of the cluster, without its volumes. Runs on a server.
#[derive(Debug, Args)]
#[command(after_help = "Example: mesos backup --output=cluster.tar.gz\n\n\
    From your own computer: ssh root@SERVER mesos backup --output=- > cluster.tar.gz\n\
    Each server keeps its last five daily backups in /var/backups/mesos. `mesos init --restore` reads them.")]
pub struct Backup {
    /// The file to write, a folder for a file with the time in its name, or `-` for the standard output.
    #[arg(short, long, default_value = ".", value_name = "PATH")]
    output: PathBuf,
    /// Takes --output as a folder, and keeps only this many backups there. Fails if the disk is nearly full, and
    /// `mesos doctor` reports a failure until the next success.
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroUsize>,
}

impl Backup {
    /// Runs the command.
    ///
    /// # Errors
    ///
    /// If this machine is no server, or the backup is not complete.
    pub async fn run(&self) -> Result<()> {
        checks::is_root("backup")?;
        let server = store::load_machine()?.filter(Machine::is_server).ok_or(
            "Only a server from `mesos init` has the cluster's keys. Run `ssh root@SERVER mesos backup --output=- > \
             cluster.tar.gz`.\nFor a cluster that is set up by hand, use `mesos state export` and `mesos registry export`.",
        )?;
        let is_piped = self.output == Path::new("-");
        if is_piped && (self.keep.is_some() || io::stdout().is_terminal()) {
            return Err("--output=- needs a file or a pipe behind it, and no --keep.".into());
        }
        let backup = self.make(&server, is_piped);
        if self.keep.is_some() {
            backup_marker::record(backup).await
        } else {
            backup.await
        }
    }

    async fn make(&self, server: &Machine, is_piped: bool) -> Result<()> {
        let contents = sources::read(server).await?;
        let place = if is_piped {
            let written = contents.pack(io::stdout().lock());
            written.map_err(|error| format!("Can't write the backup: {error}"))?;
            "The backup".to_owned()
        } else {
            self.save(&contents)?.display().to_string()
        };
        note(&format!("{place} has {}.\n{LEFT_OUT}", contents.summary()));
        contents.missing_uploads().map_or(Ok(()), |missing| {
            Err(format!("{missing}\nMake the backup on a server that has them.").into())
        })
    }

    /// Writes the file, and returns its path.
    fn save(&self, contents: &Contents) -> Result<PathBuf> {
        let is_folder = self.keep.is_some()
            || self.output.is_dir()
            || self.output.as_os_str().as_encoded_bytes().ends_with(b"/");
        if !is_folder {
            write(contents, &self.output)?;
            return Ok(self.output.clone());
        }
        create_private_folder(&self.output)?;
        let path = self.output.join(rotation::file_name(now())?);
        let Some(keep) = self.keep else {
            return write(contents, &path).map(|()| path);
        };
        let mut rotation = Rotation::open(&self.output)?;
        rotation.make_room(contents.max_bytes()?)?;
        write(contents, &path)?;
        rotation.keep_beside(&path, keep)?;
        Ok(path)
    }
}

/// Writes a backup of this server's cluster into [`FOLDER`], and returns its path.
pub(super) async fn save_as(server: &Machine, name: &str) -> Result<PathBuf> {
    let (contents, path) = (sources::read(server).await?, Path::new(FOLDER).join(name));
    create_private_folder(Path::new(FOLDER))?;
    write(&contents, &path)?;
    Ok(path)
}

fn create_private_folder(folder: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    Ok(created.map_err(|error| format!("Can't create {}: {error}", folder.display()))?)
}

/// Writes a file that only its owner can read. It gets its name once it is whole and synced.
fn write(contents: &Contents, path: &Path) -> Result<()> {
    let write = || {
        // The new file would take the place of a device or a link, such as /dev/stdout.
        if path.symlink_metadata().is_ok_and(|it| !it.is_file()) {
            return Err(io::Error::other("it is no regular file"));
        }
        let folder = Path::new(".").join(path).with_file_name("");
        let file = tempfile::NamedTempFile::with_prefix_in(PARTIAL_PREFIX, &folder)?;
        contents.pack(file.as_file())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        fs::File::open(folder)?.sync_all()
    };
    Ok(write().map_err(|error| format!("Can't write {}: {error}", path.display()))?)
}

/// Prints a line to the standard error, since the standard output may carry the backup.
fn note(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}
