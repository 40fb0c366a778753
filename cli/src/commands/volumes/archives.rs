//! `mesos volumes export` and `mesos volumes import`.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use client::cluster::Cluster;
use extensions::transfers::Usage;
use model::{AgentId, Scalar};
use scheduler_core::Name;
use scheduler_core::request::{self, ImportTarget};
use scheduler_formats::status::{Status, VolumeStatus};

use super::bundle::Bundle;
use super::copying::{Progress, report_special_files, size};
use super::groups::Scope;
use super::name::{FoundVolume, VolumeName, is_within_reach, select};
use super::new_copies::{self, Sources};
use super::parse_size;
use super::source::{STANDARD_STREAM, Source};
use crate::agent_name::{find_agent, id_of};
use crate::output::hints::quote;
use crate::output::{note, print_text, some_of};
use crate::scheduler::Scheduler;
use crate::scheduler::volumes::ServiceVolumes;

/// The extension of an export that is not whole yet.
const PARTIAL: &str = "partial";

#[derive(Debug, Args)]
pub(super) struct Export {
    #[command(flatten)]
    pub(super) name: VolumeName,
    /// The new archive, or `-` for standard output. For a group, the new folder.
    file: PathBuf,
}

#[derive(Debug, Args)]
pub(super) struct Import {
    #[command(flatten)]
    pub(super) name: VolumeName,
    /// A tar archive, a folder, or `-` for standard input.
    file: PathBuf,
    /// Deletes the volume's present data, once the whole archive has arrived and is verified.
    #[arg(long)]
    replace: bool,
    /// The size of a new volume of a group, such as 10GB. Defaults to that in its definitions, or else to none.
    #[arg(long, value_parser = parse_size)]
    size: Option<Scalar>,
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
        let (of_services, text) = (ServiceVolumes::read(cluster).await, &self.name.id);
        let selected = select(of_services.iter(), text)?;
        let is_group = || {
            of_services
                .iter()
                .any(|it| it.service.starts_with(&format!("{text}/")))
        };
        if selected.len() > 1 || (selected.is_empty() && is_group()) {
            let scheduler = &Scheduler::new(cluster);
            let scope = Scope::find(scheduler, text).await?;
            if is_stream || !scope.has_volumes() {
                return Err(several(text, &selected).into());
            }
            return scope.export(&self.file).await;
        }
        let (volume, usage) =
            find_stopped(&self.name, &of_services, selected.first().copied(), cluster).await?;
        if is_stream {
            let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
            return download(&volume, usage, &mut output).await;
        }
        // The archive is written under another name, so that its own is only ever that of a whole one.
        let partial = partial_path(&self.file);
        let result = tokio::select! {
            result = save(&volume, usage, &partial) => result.and_then(|()| Ok(fs::rename(&partial, &self.file)?)),
            () = daemon::interrupted() => Err(format!("Can't export {}: interrupted", volume.title).into()),
        };
        if result.is_err() {
            let _ = fs::remove_file(&partial);
        }
        result?;
        print_text(&format!("Exported {} to '{file}'.\n", volume.title))
    }
}

pub(super) fn partial_path(path: &Path) -> PathBuf {
    path.with_added_extension(format!("{}.{PARTIAL}", std::process::id()))
}

/// Writes a volume's archive to a new file.
pub(super) async fn save(
    volume: &FoundVolume,
    usage: Usage,
    path: &Path,
) -> Result<(), Box<dyn Error>> {
    let created = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path);
    let mut output = created.map_err(|error| {
        format!(
            "Can't export {}: can't create '{}': {error}",
            volume.title,
            path.display()
        )
    })?;
    download(volume, usage, &mut output).await?;
    Ok(output.sync_all()?)
}

async fn download(
    volume: &FoundVolume,
    usage: Usage,
    output: &mut File,
) -> Result<(), Box<dyn Error>> {
    report_special_files(usage.contents);
    let copying = async {
        let mut export = volume.client.export().await?;
        let progress = Progress::new(Some(usage.contents.archive_bytes));
        while let Some(piece) = export.next().await? {
            output.write_all(&piece)?;
            progress.add(&piece);
        }
        progress.finish();
        Ok::<_, Box<dyn Error>>(())
    };
    Ok((copying.await).map_err(|error| format!("Can't export {}: {error}", volume.title))?)
}

impl Import {
    pub(super) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let (scheduler, text) = (&Scheduler::new(cluster), &self.name.id);
        let of_services = ServiceVolumes::read(cluster).await;
        if self.file.is_dir() && self.file.extension().is_some_and(|it| it == PARTIAL) {
            return Err(format!(
                "'{}' is what an interrupted export has left. Nothing has changed.",
                self.file.display()
            )
            .into());
        }
        if Bundle::is_in(&self.file) {
            self.refuse_size()?;
            if of_services
                .iter()
                .any(|it| it.id.as_str() == text || it.instance_name() == *text)
            {
                return Err(format!(
                    "{text} is one volume or instance, and '{}' is the export of several. Name its group or service, \
                     or one of the archives in that folder.",
                    self.file.display()
                ).into());
            }
            let scope = Scope::find(scheduler, text).await?;
            return scope
                .import(&self.file, self.replace, self.agent(cluster).await?)
                .await;
        }
        let source = Source::open(&self.file)?;
        let own = match select(of_services.iter(), text)?[..] {
            [] => None,
            [own] => Some(own),
            ref all => return Err(several(text, all).into()),
        };
        let target = match own {
            Some(own) if own.is_former && own.id.as_str() == text => None,
            Some(own) if is_within_reach(cluster, own).await? => None,
            Some(own) => Some(target_of(own)?),
            None if text.contains('/') || self.name.find(cluster).await.is_err() => {
                new_target(scheduler, &of_services, text).await?
            }
            None => None,
        };
        let owners = source.owners;
        if let Some(target) = target {
            self.create(scheduler, target, source).await?;
            owners.explain();
            return Ok(());
        }
        self.refuse_size()?;
        let (volume, usage) = find_stopped(&self.name, &of_services, own, cluster).await?;
        refuse_data(&volume.title, usage, self.replace)?;
        source.import(&volume, usage, self.replace).await?;
        owners.explain();
        print_text(&format!(
            "Imported '{}' into {}.\n",
            self.file.display(),
            volume.title
        ))
    }

    async fn create(
        &self,
        scheduler: &Scheduler<'_>,
        target: ImportTarget,
        source: Source,
    ) -> Result<(), Box<dyn Error>> {
        let megabytes = self.size.map(|it| it.to_f64().ceil() as u64);
        let import = request::Import {
            target,
            to: self.agent(scheduler.cluster).await?,
            megabytes,
        };
        let copy = new_copies::import(scheduler, &import, Sources::One(source)).await?;
        if megabytes.is_some_and(|it| Some(it) != copy.megabytes) {
            note(
                "--size had no effect: the volume has the size of its definition or its former copy.",
            );
        }
        if copy.consumers.as_ref().is_some_and(Vec::is_empty) {
            note(&format!("No service or job names {} yet.", copy.service));
        }
        print_text(&format!(
            "Imported '{}' into {}, on {}.\n",
            self.file.display(),
            copy.title(),
            copy.host
        ))
    }

    /// Returns the agent that the user wants for new copies.
    async fn agent(&self, cluster: &Cluster) -> Result<Option<AgentId>, Box<dyn Error>> {
        Ok(match &self.name.host {
            Some(host) => Some(id_of(&find_agent(cluster, host).await?).into()),
            None => None,
        })
    }

    fn refuse_size(&self) -> Result<(), &str> {
        self.size.map_or(Ok(()), |_| {
            Err("--size is only for a single volume that doesn't exist yet.")
        })
    }
}

/// Fails if an import would delete data without the user's consent.
pub(super) fn refuse_data(title: &str, usage: Usage, may_replace: bool) -> Result<(), String> {
    if usage.has_data && !may_replace {
        let amount = size(usage.contents.bytes);
        return Err(format!(
            "This would delete the {amount} in {title} for good. Add --replace to confirm."
        ));
    }
    Ok(())
}

/// Names a group's volume by a text such as `shop/html`.
pub(super) fn group_target(text: &str) -> Option<ImportTarget> {
    let (group, name) = text.rsplit_once('/')?;
    Some(ImportTarget::Group {
        group: group.parse().ok()?,
        name: name.to_owned(),
    })
}

fn target_of(copy: &VolumeStatus) -> Result<ImportTarget, Box<dyn Error>> {
    Ok(
        match group_target(&copy.service).filter(|_| copy.consumers.is_some()) {
            Some(target) => target,
            None => ImportTarget::Instance {
                workload: copy.service.parse::<Name>()?,
                id: Some(copy.owner().clone()),
            },
        },
    )
}

/// Returns the volume that a name stands for which has no current copy. `None` if the name can't be one.
async fn new_target(
    scheduler: &Scheduler<'_>,
    known: &ServiceVolumes<'_>,
    text: &str,
) -> Result<Option<ImportTarget>, Box<dyn Error>> {
    if let Some(former) = known.iter().find(|it| it.instance_name() == text) {
        return target_of(former).map(Some);
    }
    let Ok(all) = scheduler.get::<Vec<Status>>("workloads").await else {
        return Ok(None);
    };
    let prefix = format!("{text}/");
    let Some(workload) = all.iter().find(|it| it.name == text) else {
        if all.iter().any(|it| it.name.starts_with(&prefix)) {
            return Err(format!("{text} is a group. Name one of its volumes, or a folder that its export has written.").into());
        }
        return Ok(group_target(text));
    };
    match (workload.has_only_group_volumes, &workload.group_volumes[..]) {
        _ if !workload.has_volumes => Err(format!(
            "{text} has no volume. First deploy it with one, and with `instances: 0`."
        )
        .into()),
        (false, _) => Ok(Some(ImportTarget::Instance {
            workload: text.parse()?,
            id: None,
        })),
        (true, [only]) => Ok(group_target(only)),
        (true, all) => {
            Err(format!("{text} has several volumes. Name one of: {}", some_of(all)).into())
        }
    }
}

fn several(text: &str, volumes: &[&VolumeStatus]) -> String {
    let name = |it: &&VolumeStatus| match it.consumers {
        Some(_) => it.service.clone(),
        None => format!("{} ({})", it.id, it.path),
    };
    match &volumes.iter().map(name).collect::<Vec<_>>()[..] {
        [] => format!("{text} is a group. Its export is a folder of the volumes that are in use."),
        names => format!(
            "{text} has several volumes. Name one of: {}",
            some_of(names)
        ),
    }
}

/// Finds and measures a volume. Fails if a task uses it, or is about to. `own` is its entry at a scheduler.
async fn find_stopped(
    name: &VolumeName,
    of_services: &ServiceVolumes<'_>,
    own: Option<&VolumeStatus>,
    cluster: &Cluster,
) -> Result<(FoundVolume, Usage), Box<dyn Error>> {
    let volume = match own {
        None if of_services.copied_to(&name.id).is_some() => {
            return Err("A move is filling this volume.".into());
        }
        None => name.find_idle(cluster).await?,
        Some(own) if own.is_outdated && own.id.as_str() != name.id => {
            return Err(format!(
                "The newest copy of {} is missing. For the older one, use its ID: {}",
                name.id, own.id
            )
            .into());
        }
        Some(own) if own.is_in_use && !own.is_outdated => {
            let service = quote(own.user.as_ref().unwrap_or(&own.service));
            return Err(format!(
                "{service} uses this volume. `mesos stop {service}` stops a service, and a job must have no run."
            )
            .into());
        }
        Some(own) => {
            let unique = VolumeName::unique(own.id.as_str());
            let mut found = unique.find_idle(cluster).await?;
            if unique.id != name.id {
                found.title = format!("the volume {} on {}", own.title(), own.host);
            }
            found
        }
    };
    let usage = volume.measure().await?;
    Ok((volume, usage))
}
