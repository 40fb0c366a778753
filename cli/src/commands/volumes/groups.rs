//! `mesos volumes export` and `import` for all volumes of a group, or of a service that has several.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use client::cluster::Cluster;
use model::AgentId;
use scheduler_core::request::{Import, ImportTarget};
use scheduler_core::{InstanceId, Name};
use scheduler_formats::status::{Status, VolumeStatus};

use super::archives::{group_target, partial_path, refuse_data, save};
use super::bundle::{Bundle, BundledVolume};
use super::name::{VolumeName, find_released, is_within_reach};
use super::new_copies::{self, Sources};
use super::pause::Pause;
use super::source::Source;
use crate::output::{note, print_text};
use crate::scheduler::Scheduler;

/// The services and the volumes that a name stands for.
pub(super) struct Scope<'a> {
    scheduler: &'a Scheduler<'a>,
    name: &'a str,
    /// The start of all its names, which a bundle leaves out.
    prefix: String,
    members: Vec<Status>,
    /// The copies that tasks get.
    volumes: Vec<VolumeStatus>,
}

/// The volumes of a bundle that are imported together: one of a group, or those of an instance.
struct Unit<'a> {
    target: ImportTarget,
    /// Each with the copy that it replaces in place. Without those, the scheduler creates new ones.
    parts: Vec<(&'a BundledVolume, Option<&'a VolumeStatus>)>,
}

impl<'a> Scope<'a> {
    /// Finds a group's services and volumes, or a service's volumes and all that use them.
    pub(super) async fn find(
        scheduler: &'a Scheduler<'a>,
        name: &'a str,
    ) -> Result<Self, Box<dyn Error>> {
        let mut members: Vec<Status> = scheduler.get("workloads").await?;
        let mut volumes: Vec<VolumeStatus> = scheduler.get("volumes").await?;
        volumes.retain(VolumeStatus::is_in_force);
        // An import under another name pairs the instances in this order.
        volumes.sort_by_key(|it| Reverse((it.is_in_use, it.last_used)));
        let mut prefix = format!("{name}/");
        if members.iter().any(|it| it.name == name) {
            let users = |it: &VolumeStatus| {
                it.consumers
                    .clone()
                    .unwrap_or_else(|| vec![it.service.clone()])
            };
            volumes.retain(|it| users(it).iter().any(|it| it == name));
            let all: BTreeSet<_> = volumes.iter().flat_map(users).collect();
            members.retain(|it| it.name == name || all.contains(&it.name));
            prefix = name
                .rsplit_once('/')
                .map(|(group, _)| format!("{group}/"))
                .unwrap_or_default();
        } else {
            members.retain(|it| it.name.starts_with(&prefix));
            volumes.retain(|it| it.service.starts_with(&prefix));
        }
        Ok(Self {
            scheduler,
            name,
            prefix,
            members,
            volumes,
        })
    }

    pub(super) fn has_volumes(&self) -> bool {
        !self.volumes.is_empty()
    }

    /// Writes all volumes to a new folder while the services are stopped.
    pub(super) async fn export(mut self, folder: &Path) -> Result<(), Box<dyn Error>> {
        self.leave_out_spares();
        let cluster = self.scheduler.cluster;
        for volume in &self.volumes {
            if !is_within_reach(cluster, volume).await? {
                let name = volume.instance_name();
                return Err(format!("The newest copy of {name} is out of reach. `mesos status` says why. Nothing has changed.").into());
            }
        }
        let pause = Pause::new(self.scheduler, &self.members)?;
        let partial = partial_path(folder);
        let created = DirBuilder::new().mode(0o700).create(&partial);
        created.map_err(|error| format!("Can't create '{}': {error}", folder.display()))?;
        let copying = async {
            pause
                .stop(&format!("remove '{}', and start", partial.display()))
                .await?;
            self.save_all(&partial).await?;
            Ok::<_, Box<dyn Error>>(fs::rename(&partial, folder)?)
        };
        let result = tokio::select! {
            result = copying => result,
            () = daemon::interrupted() => Err("Interrupted.".into()),
        };
        let result = match result {
            Ok(()) => print_text(&format!(
                "Exported {} of {} to '{}'.\n",
                count(self.volumes.len()),
                self.name,
                folder.display()
            )),
            Err(error) => {
                let _ = fs::remove_dir_all(&partial);
                Err(error)
            }
        };
        match (result, pause.start().await) {
            (Err(error), Err(also)) => Err(format!("{error}\n{also}").into()),
            (result, started) => result.and(started.map_err(Into::into)),
        }
    }

    /// Leaves out the spare volumes of services that run. After an import, nothing would tell them from the latest data.
    fn leave_out_spares(&mut self) {
        let used = self.volumes.iter().filter(|it| it.is_in_use);
        let running: BTreeSet<_> = used.map(|it| it.service.clone()).collect();
        let is_spare = |it: &mut VolumeStatus| it.state == "spare" && running.contains(&it.service);
        for spare in self.volumes.extract_if(.., is_spare) {
            note(&format!(
                "Leaving out the spare {}. Export it by its ID: {}",
                spare.title(),
                spare.id
            ));
        }
    }

    async fn save_all(&self, folder: &Path) -> Result<(), Box<dyn Error>> {
        let bundle = Bundle::new(&self.volumes.iter().collect::<Vec<_>>(), &self.prefix);
        for (volume, entry) in self.volumes.iter().zip(&bundle.volumes) {
            note(&format!("Exporting {}", volume.title()));
            let (found, usage) = find_released(self.scheduler.cluster, volume).await?;
            save(&found, usage, &entry.archive(folder)).await?;
        }
        Ok(bundle.write(folder)?)
    }

    /// Gives all volumes of a bundle their data while the services are stopped.
    pub(super) async fn import(
        &self,
        folder: &Path,
        may_replace: bool,
        to: Option<AgentId>,
    ) -> Result<(), Box<dyn Error>> {
        let (mut bundle, cluster) = (Bundle::read(folder)?, self.scheduler.cluster);
        self.narrow(&mut bundle)?;
        let mut units = self.match_volumes(&bundle)?;
        for unit in &mut units {
            check_unit(unit, may_replace, cluster).await?;
        }
        let pause = Pause::new(self.scheduler, &self.members)?;
        let copying = async {
            pause
                .stop("repeat it with --replace. Only then start")
                .await?;
            // New instances become spares, and a service starts on its latest spare first.
            for unit in units.into_iter().rev() {
                self.import_unit(unit, folder, may_replace, to.clone())
                    .await?;
            }
            Ok::<_, Box<dyn Error>>(())
        };
        let result = tokio::select! {
            result = copying => result,
            () = daemon::interrupted() => Err("Interrupted.".into()),
        };
        match result {
            // Some volumes may have the new data, and others the old.
            Err(error) if !pause.is_empty() => Err(format!(
                "{error}\nThe services stay stopped. Repeat the import with --replace, and then start them with:{}",
                pause.commands()
            )
            .into()),
            Err(error) => Err(error),
            Ok(()) => {
                let printed = print_text(&format!("Imported {} into {}.\n", count(bundle.volumes.len()), self.name));
                pause.start().await?;
                printed
            }
        }
    }

    /// Keeps only the archives that the user has asked for. For a service, those are the ones of its volumes.
    fn narrow(&self, bundle: &mut Bundle) -> Result<(), String> {
        let name = self.name;
        let Some(service) = self.members.iter().find(|it| it.name == name) else {
            if self.members.is_empty() {
                note(&format!("{name} has no services yet."));
            }
            return Ok(());
        };
        bundle.volumes.retain(|volume| {
            let full = format!("{}{}", self.prefix, volume.name);
            match volume.instance {
                Some(_) => full == name,
                None => service.group_volumes.contains(&full),
            }
        });
        if bundle.volumes.is_empty() {
            return Err(format!(
                "The export has no volume of {name}. Nothing has changed."
            ));
        }
        Ok(())
    }

    /// Matches each archive to a volume. If the exported instance no longer exists, uses another instance of its service.
    fn match_volumes<'b>(&'b self, bundle: &'b Bundle) -> Result<Vec<Unit<'b>>, Box<dyn Error>> {
        let mut together = BTreeMap::new();
        for (position, volume) in bundle.volumes.iter().enumerate() {
            let entry = together.entry((&volume.name, &volume.instance));
            entry.or_insert((position, Vec::new())).1.push(volume);
        }
        let mut together: Vec<_> = together.into_iter().collect();
        together.sort_by_key(|(_, (position, _))| *position);
        let mut taken: BTreeSet<InstanceId> = bundle
            .volumes
            .iter()
            .filter_map(|it| it.instance.clone())
            .collect();
        let mut units = Vec::new();
        for ((name, instance), (_, volumes)) in together {
            let name = format!("{}{name}", self.prefix);
            let present = || {
                (self.volumes.iter())
                    .filter(|it| it.service == name && it.consumers.is_none() == instance.is_some())
            };
            let same = present().find(|it| instance.as_ref().is_none_or(|id| it.instance == *id));
            let id = same
                .or_else(|| present().find(|it| taken.insert(it.instance.clone())))
                .map(|it| &it.instance);
            let target = match instance {
                None => group_target(&name)
                    .ok_or_else(|| format!("'{name}' is no name for a volume of a group."))?,
                Some(_) if self.members.iter().any(|it| it.name == name) => {
                    ImportTarget::Instance {
                        workload: name.parse::<Name>()?,
                        id: id.cloned(),
                    }
                }
                Some(_) => {
                    return Err(format!(
                        "The export has a volume of {name}, which doesn't exist. First deploy that with `instances: 0`. Nothing has changed."
                    )
                    .into());
                }
            };
            let copy_for = |volume: &BundledVolume| {
                present().find(|it| {
                    Some(&it.instance) == id && (instance.is_none() || it.path == volume.path)
                })
            };
            let parts = volumes.into_iter().map(|it| (it, copy_for(it))).collect();
            units.push(Unit { target, parts });
        }
        Ok(units)
    }

    async fn import_unit(
        &self,
        unit: Unit<'_>,
        folder: &Path,
        may_replace: bool,
        to: Option<AgentId>,
    ) -> Result<(), Box<dyn Error>> {
        let (mut sources, mut megabytes) = (BTreeMap::new(), None);
        for (volume, present) in unit.parts {
            note(&format!("Importing {}{}", self.prefix, volume.name));
            let source = Source::open(&volume.archive(folder))?;
            if let Some(present) = present {
                let (found, usage) = find_released(self.scheduler.cluster, present).await?;
                source.import(&found, usage, may_replace).await?;
            } else {
                megabytes = volume.megabytes;
                sources.insert(volume.path.clone(), source);
            }
        }
        if !sources.is_empty() {
            let import = Import {
                target: unit.target,
                to,
                megabytes,
            };
            new_copies::import(self.scheduler, &import, Sources::ByPath(sources)).await?;
        }
        Ok(())
    }
}

/// Checks that an import deletes no data unasked. Forgets the copies that are out of reach, so that they get successors.
async fn check_unit(
    unit: &mut Unit<'_>,
    may_replace: bool,
    cluster: &Cluster,
) -> Result<(), Box<dyn Error>> {
    for (_, present) in &mut unit.parts {
        match present {
            Some(copy) if is_within_reach(cluster, copy).await? => {
                let found = VolumeName::unique(copy.id.as_str()).find(cluster).await?;
                refuse_data(&copy.title(), found.measure().await?, may_replace)?;
            }
            _ => *present = None,
        }
    }
    match unit.parts.iter().find(|(_, it)| it.is_none()) {
        Some((volume, _)) if unit.parts.iter().any(|(_, it)| it.is_some()) => Err(format!(
            "{} has only some of the export's volumes, and lacks '{}'. Import the archives in the folder one by one. Nothing has changed.",
            unit.target.owner(),
            volume.path
        )
        .into()),
        _ => Ok(()),
    }
}

fn count(volumes: usize) -> String {
    format!("{volumes} volume{}", if volumes == 1 { "" } else { "s" })
}
