//! Decides whether a mount is a volume, an upload or a path of the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use scheduler_core::spec::TIME_ZONE_FILES;
use serde_json::json;

use super::Destination;
use super::definition::Definition;
use super::path_volumes::{PathVolume, PathVolumes, Start};
use crate::FileKind;
use crate::node::{At, Place};
use crate::project::mounts::{Mount, Source};
use crate::project::paths::LocalPath;
use crate::project::{Project, Service};
use crate::report::Report;

/// The paths at and below which a mount means the machine itself, and no data of the project.
const SYSTEM_PATHS: &str = "/boot /dev /etc/group /etc/hostname /etc/hosts /etc/localtime /etc/machine-id /etc/os-release \
    /etc/passwd /etc/resolv.conf /etc/ssl /etc/timezone /lib/modules /proc /run /sys /usr/share/ca-certificates \
    /usr/share/zoneinfo /var/lib/docker /var/run";

const ENGINE_SOCKETS: [&str; 3] = ["docker.sock", "podman.sock", "containerd.sock"];

pub(super) struct Mounts<'a> {
    destination: &'a Destination,
    report: &'a Report,
    volumes: PathVolumes<'a>,
    /// The services that use each source, by the source and what it has become.
    summary: BTreeMap<(String, String), BTreeSet<&'a str>>,
    /// The volumes that are mounted.
    used: BTreeSet<String>,
    /// The volumes whose data is elsewhere, and must be imported.
    external: BTreeSet<String>,
    has_new_written_upload: bool,
}

impl<'a> Mounts<'a> {
    pub(super) fn new(
        project: &'a Project,
        destination: &'a Destination,
        report: &'a Report,
    ) -> Self {
        let mounts = project.services.values().flat_map(|it| &it.mounts);
        let paths = mounts.filter_map(|it| match &it.value.source {
            Source::Path { path, must_exist } if !is_on_agent(path, *must_exist) => {
                Some((path, !it.value.read_only))
            }
            _ => None,
        });
        let volumes = PathVolumes::new(&paths.collect::<Vec<_>>(), destination.volumes.as_ref());
        let mounts = project
            .services
            .values()
            .flat_map(|service| &service.mounts);
        let external = mounts.filter_map(|mount| match &mount.value.source {
            Source::Named {
                name, is_external, ..
            } => is_external.then(|| name.clone()),
            Source::Path { path, must_exist }
                if !is_on_agent(path, *must_exist) && path.has_data_outside() =>
            {
                Some(volumes.find(path)?.name)
            }
            Source::Path { .. } | Source::Anonymous => None,
        });
        Self {
            destination,
            report,
            external: external.collect(),
            volumes,
            summary: BTreeMap::new(),
            used: BTreeSet::new(),
            has_new_written_upload: false,
        }
    }

    pub(super) fn add(
        &mut self,
        service_name: &'a str,
        service: &Service,
        definition: &mut Definition,
    ) {
        for mount in &service.mounts {
            let Mount {
                source,
                target,
                read_only,
            } = &mount.value;
            let (source, words) = match source {
                Source::Anonymous => {
                    let volume = json!({"path": target, "read_only": read_only.then_some(true)});
                    definition.push("volumes", &mount.place, volume);
                    (target.clone(), "a volume of each instance".to_owned())
                }
                Source::Named { name, subpath, .. } => {
                    self.add_volume(name, subpath.as_deref(), mount, definition);
                    let words = if self.awaits_import(name) {
                        "a volume that must be imported"
                    } else {
                        "a volume"
                    };
                    (name.clone(), words.to_owned())
                }
                Source::Path { path, must_exist } => {
                    let words = self.add_path(path, *must_exist, mount, definition);
                    (path.name.display().to_string(), words)
                }
            };
            let line = (source, words);
            self.summary.entry(line).or_default().insert(service_name);
        }
    }

    fn awaits_import(&self, volume: &str) -> bool {
        let mut existing = self.destination.volumes.iter().flatten();
        self.external.contains(volume) && !existing.any(|name| name == volume)
    }

    fn add_volume(
        &mut self,
        name: &str,
        subpath: Option<&str>,
        mount: &At<Mount>,
        definition: &mut Definition,
    ) {
        let Mount {
            target, read_only, ..
        } = &mount.value;
        // After a renaming, the old and the new database would run on the same files.
        if let Some(other) = self.destination.held_volumes.get(name)
            && !read_only
            && !self.destination.services.contains(definition.name())
        {
            let message = format!(
                "would write beside {other}, which is no longer in the file but still has this volume. \
                 Run `mesos remove {other}` first: the volume keeps its data"
            );
            self.report.refuse(&mount.place, &message);
        }
        let volume = json!({
            "path": target,
            "name": name,
            "subpath": subpath,
            "read_only": read_only.then_some(true),
            "external": self.external.contains(name).then_some(true),
        });
        definition.push("volumes", &mount.place, volume);
        self.used.insert(name.to_owned());
    }

    /// Adds the mount of a path, and returns the words for what it has become.
    fn add_path(
        &mut self,
        path: &LocalPath,
        must_exist: bool,
        mount: &At<Mount>,
        definition: &mut Definition,
    ) -> String {
        let (
            place,
            Mount {
                target, read_only, ..
            },
        ) = (&mount.place, &mount.value);
        if ENGINE_SOCKETS.iter().any(|it| path.name.ends_with(it)) {
            self.report.refuse(
                place,
                "is Docker's socket, but no Docker runs these containers: remove the service, or configure it by files",
            );
        } else if path.kind.is_none() && must_exist && !path.name.is_absolute() {
            self.report
                .refuse(place, "names a path that doesn't exist: create it");
        } else if !is_on_agent(path, must_exist)
            && let Some(volume) = self.volumes.find(path)
        {
            self.check_volume(path, &volume, target, place);
            return self.add_path_volume(path, &volume, mount, definition);
        }
        if path.name.is_absolute() {
            let host = path.name.display().to_string();
            // Images only read these, although Compose files often lack the `:ro`.
            let read_only = *read_only || TIME_ZONE_FILES.contains(&host.as_str());
            let volume =
                json!({"path": target, "host": host, "read_only": read_only.then_some(true)});
            definition.push("volumes", place, volume);
            return "that path on the agent".to_owned();
        }
        let (from, upload) = (
            path.from.to_string_lossy(),
            path.kind == Some(FileKind::Folder),
        );
        let file = json!({"path": target, "from": from, "upload": upload.then_some(true), "read_only": true});
        definition.push("files", place, file);
        "uploaded".to_owned()
    }

    fn add_path_volume(
        &mut self,
        path: &LocalPath,
        volume: &PathVolume<'_>,
        mount: &At<Mount>,
        definition: &mut Definition,
    ) -> String {
        let name = &volume.name;
        let below = path
            .name
            .strip_prefix(volume.root)
            .ok()
            .filter(|_| volume.root != path.name);
        // A volume is a folder, so a single file lies in it.
        let file = path
            .name
            .file_name()
            .filter(|_| volume.start == Start::File);
        let subpath = below
            .map(Path::as_os_str)
            .or(file)
            .map(|it| it.to_string_lossy());
        self.add_volume(name, subpath.as_deref(), mount, definition);
        let part = if below.is_some() { "a part of " } else { "" };
        if !path.has_content() {
            return format!("{part}the volume {name}");
        }
        let is_file = path.kind == Some(FileKind::File);
        if volume.start == Start::Empty || below.is_none() && is_file != file.is_some() {
            self.report.warn(
                &mount.place,
                "is not uploaded, because its volume began without these files, and may have newer data. \
                 To upload them, give the path another name",
            );
            return format!("{part}the volume {name}");
        }
        let upload =
            json!({"path": mount.value.target, "from": path.from.to_string_lossy(), "keep": true});
        definition.push("files", &mount.place, upload);
        self.has_new_written_upload |= !volume.exists;
        format!("uploaded into {part}the volume {name}")
    }

    /// Reports a volume that is hardly what the file means.
    fn check_volume(&self, path: &LocalPath, volume: &PathVolume<'_>, target: &str, place: &Place) {
        if self.volumes.has_volume_below(&path.name) {
            self.report.warn(
                place,
                "won't contain the data of a mounted path below it, which has its own volume. Mount that path as well",
            );
        }
        let seems_a_file = looks_like_file(&path.name) && looks_like_file(Path::new(target));
        let missing =
            "names a file that doesn't exist: create it, or create the folder if it is one";
        match (path.name.is_absolute(), seems_a_file) {
            _ if volume.exists => {}
            (true, true) => self.report.refuse(
                place,
                "names a file outside the project, which can't become a volume. Add `:ro` for the agent's file, or move \
                 it beside the Compose file",
            ),
            (true, false) if self.awaits_import(&volume.name) => self.report.warn(
                place,
                &format!(
                    "has files, so its services wait for `mesos volumes import {}/{} {}`",
                    self.destination.group,
                    volume.name,
                    volume.root.display()
                ),
            ),
            (true, false) if self.external.contains(&volume.name) => {}
            (true, false) => self.report.warn(
                place,
                "becomes a volume that starts empty. For that path on the agent, write `bind: {create_host_path: false}` \
                 in the long form",
            ),
            // The file may be in a volume of which only the cluster knows.
            (false, true) if path.kind.is_none() && self.destination.volumes.is_none() => self.report.warn(place, missing),
            (false, true) if path.kind.is_none() => self.report.refuse(place, missing),
            (false, _) => {}
        }
    }

    /// Returns a warning for each volume of the group that nobody mounts. Its data could seem lost.
    pub(super) fn unused_volumes(&self) -> impl Iterator<Item = String> {
        let all = self.destination.volumes.iter();
        let unused = all.flat_map(|names| names.difference(&self.used));
        unused.filter(|name| !self.destination.foreign_volumes.contains(*name)).map(|name| {
            format!("none of these services mounts the volume {name}. It keeps its data, and `mesos volumes` lists it")
        })
    }

    /// Returns the lines that say what each mount has become.
    pub(super) fn summary(self) -> impl Iterator<Item = String> {
        let lines = self.summary.into_iter().map(|((source, words), users)| {
            let users: Vec<_> = users.into_iter().collect();
            format!("mount {source}: {words} ({})", users.join(", "))
        });
        let hint = "Writable mounts tie their services to one agent. Add `:ro` to those that are only read.";
        lines.chain(self.has_new_written_upload.then(|| hint.to_owned()))
    }
}

fn is_on_agent(path: &LocalPath, must_exist: bool) -> bool {
    let (name, mut system) = (&path.name, SYSTEM_PATHS.split(' '));
    name.is_absolute()
        && (must_exist || name == Path::new("/") || system.any(|it| name.starts_with(it)))
}

/// Returns whether a path ends in a name such as `app.conf` or `Caddyfile`.
fn looks_like_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    extension.starts_with(char::is_alphabetic) && extension != "d"
        || name.starts_with(char::is_uppercase) && name.ends_with("file")
}
