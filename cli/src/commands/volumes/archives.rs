//! `mesos volumes export` and `mesos volumes import`.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read, Write};
use std::os::fd::AsFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::thread;

use bytes::Bytes;
use clap::Args;
use client::agent_client::AgentError;
use client::cluster::Cluster;
use http::StatusCode;
use tokio::sync::mpsc;
use transfers::{MAX_RECORD_BYTES, Usage};

use super::copying::{self, MAX_WAITING, Progress, report_special_files, size};
use super::name::{FoundVolume, VolumeName, select};
use crate::output::hints::quote;
use crate::output::{print_text, some_of};
use crate::scheduler::volumes::ServiceVolumes;

/// The file name that stands for standard input or output.
const STANDARD_STREAM: &str = "-";

#[derive(Debug, Args)]
pub(super) struct Export {
    #[command(flatten)]
    name: VolumeName,
    /// The new archive, or `-` for standard output.
    file: PathBuf,
}

#[derive(Debug, Args)]
pub(super) struct Import {
    #[command(flatten)]
    name: VolumeName,
    /// The archive, or `-` for standard input.
    file: PathBuf,
    /// Deletes the volume's present data, once the whole archive has arrived and is verified.
    #[arg(long)]
    replace: bool,
}

impl Export {
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let (file, is_stream) = (self.file.display(), self.file == Path::new(STANDARD_STREAM));
        if is_stream && io::stdout().is_terminal() {
            return Err(
                "An archive is not written to a terminal. Name a file, or use a pipe.".into(),
            );
        }
        if !is_stream && self.file.symlink_metadata().is_ok() {
            return Err(format!("'{file}' exists. Remove it, or choose another name.").into());
        }
        let (volume, usage) = find_stopped(&self.name, cluster).await?;
        report_special_files(usage.contents);
        let failed = |error| format!("Can't export {}: {error}", volume.title);
        if is_stream {
            let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
            return Ok(download(&volume, usage, &mut output)
                .await
                .map_err(failed)?);
        }
        self.save(&volume, usage).await.map_err(failed)?;
        print_text(&format!("Exported {} to '{file}'.\n", volume.title))
    }

    /// Writes the archive under another name, so that its own is only ever that of a whole one.
    async fn save(&self, volume: &FoundVolume, usage: Usage) -> Result<(), Box<dyn Error>> {
        let partial = self
            .file
            .with_added_extension(format!("{}.partial", std::process::id()));
        let created = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&partial);
        let mut output =
            created.map_err(|error| format!("can't create '{}': {error}", self.file.display()))?;
        let saving = async {
            download(volume, usage, &mut output).await?;
            output.sync_all()?;
            Ok(fs::rename(&partial, &self.file)?)
        };
        let result = tokio::select! {
            result = saving => result,
            () = daemon::interrupted() => Err("interrupted".into()),
        };
        if result.is_err() {
            let _ = fs::remove_file(&partial);
        }
        result
    }
}

async fn download(
    volume: &FoundVolume,
    usage: Usage,
    output: &mut File,
) -> Result<(), Box<dyn Error>> {
    let mut export = volume.client.export().await?;
    let progress = Progress::new(Some(usage.contents.archive_bytes));
    while let Some(piece) = export.next().await? {
        output.write_all(&piece)?;
        progress.add(&piece);
    }
    progress.finish();
    Ok(())
}

impl Import {
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let file = self.file.display();
        let input = if self.file != Path::new(STANDARD_STREAM) {
            File::open(&self.file).map_err(|error| format!("Can't read '{file}': {error}"))?
        } else if io::stdin().is_terminal() {
            return Err(
                "An archive is not read from a terminal. Name a file, or use a pipe.".into(),
            );
        } else {
            File::from(io::stdin().as_fd().try_clone_to_owned()?)
        };
        let (volume, usage) = find_stopped(&self.name, cluster).await?;
        let title = &volume.title;
        if usage.has_data && !self.replace {
            return Err(format!(
                "This would delete the {} in {title} for good. Add --replace to confirm.",
                size(usage.contents.bytes)
            )
            .into());
        }
        let length = Some(input.metadata()?)
            .filter(|it| it.is_file())
            .map(|it| it.len());
        let (mut pieces, progress) = (read_in_background(input), Progress::new(length));
        let next = async || Ok(pieces.recv().await.transpose()?);
        let Err(error) = copying::import(&volume.client, self.replace, &progress, next).await
        else {
            drop(progress);
            return print_text(&format!("Imported '{file}' into {title}.\n"));
        };
        let mut message = format!("Can't import '{file}' into {title}: {error}.");
        if let Some(AgentError::Refused { status, .. }) = error.downcast_ref()
            && [StatusCode::CONFLICT, StatusCode::UNPROCESSABLE_ENTITY].contains(status)
        {
            message += " Nothing has changed.";
        }
        if length.is_some_and(|it| it > usage.room_bytes) {
            let (room, whole) = (size(usage.room_bytes), size(usage.size_bytes));
            message += &if usage.size_bytes == u64::MAX {
                format!(" The volume's disk has room for {room}.")
            } else {
                format!(" The volume's size is {whole}, and its disk has room for {room} of that.")
            };
        }
        Err(message.into())
    }
}

/// Reads a file or a pipe on another thread, no faster than its pieces are taken.
fn read_in_background(mut input: File) -> mpsc::Receiver<io::Result<Bytes>> {
    let (sender, pieces) = mpsc::channel(MAX_WAITING);
    thread::spawn(move || {
        loop {
            let mut piece = Vec::with_capacity(MAX_RECORD_BYTES);
            let read = Read::take(&mut input, MAX_RECORD_BYTES as u64).read_to_end(&mut piece);
            if matches!(read, Ok(0)) || sender.blocking_send(read.map(|_| piece.into())).is_err() {
                return;
            }
        }
    });
    pieces
}

/// Finds and measures a volume. Fails if a task uses it, or is about to.
async fn find_stopped(
    name: &VolumeName,
    cluster: &Cluster,
) -> Result<(FoundVolume, Usage), Box<dyn Error>> {
    let (of_services, text) = (ServiceVolumes::read(cluster).await, &name.id);
    let volume = match select(of_services.iter(), text)?[..] {
        [] if of_services.copied_to(text).is_some() => {
            return Err("A move is filling this volume.".into());
        }
        [] => name.find_idle(cluster).await?,
        [own] if own.is_in_use => {
            let service = quote(own.user.as_ref().unwrap_or(&own.service));
            return Err(format!(
                "{service} uses this volume. `mesos scale {service} 0` stops a service, and a job must have no run."
            )
            .into());
        }
        [own] => {
            VolumeName::unique(own.id.as_str())
                .find_idle(cluster)
                .await?
        }
        ref several => {
            let ids: Vec<_> = several
                .iter()
                .map(|it| match it.consumers {
                    Some(_) => it.service.clone(),
                    None => format!("{} ({})", it.id, it.path),
                })
                .collect();
            return Err(
                format!("{text} has several volumes. Name one of: {}", some_of(&ids)).into(),
            );
        }
    };
    let usage = volume.measure().await?;
    Ok((volume, usage))
}

impl FoundVolume {
    /// Asks the agent about the volume's data.
    pub(super) async fn measure(&self) -> Result<Usage, String> {
        self.client.usage().await.map_err(|error| {
            let advice = match &error {
                AgentError::Refused { status, .. } if *status == StatusCode::NOT_FOUND => {
                    " An agent of an earlier release can't copy volumes: upgrade it."
                }
                _ => "",
            };
            format!(
                "Can't read {}: {}.{advice}",
                self.title,
                error.to_string().trim_end_matches('.')
            )
        })
    }
}
