//! Decides whether a mount is a volume, an upload or a path of the agent.
//!
//! A container must find all that it has written, also after the file has changed. So a path that anybody can write
//! becomes a volume whose name depends only on that path, and a path that has such a volume keeps it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::Destination;
use super::definition::Definition;
use crate::FileKind;
use crate::node::{At, Place};
use crate::project::mounts::{Mount, Source};
use crate::project::paths::LocalPath;
use crate::project::{Project, Service};
use crate::report::Report;

/// The paths at and below which a mount means the machine itself, and no data of the project.
const SYSTEM_PATHS: [&str; 16] = [
    "/boot",
    "/dev",
    "/etc/group",
    "/etc/hostname",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/usr/share/zoneinfo",
    "/var/lib/docker",
    "/var/run",
];

/// The files that images only read, although Compose files often lack the `:ro`.
const TIME_ZONE_FILES: [&str; 2] = ["/etc/localtime", "/etc/timezone"];

const ENGINE_SOCKETS: [&str; 3] = ["docker.sock", "podman.sock", "containerd.sock"];

/// Maximum length of the part of a volume's name that repeats its path.
const MAX_READABLE_CHARS: usize = 60;

/// Maximum number of steps in the path of a source. Each step could have a volume.
const MAX_PATH_STEPS: usize = 64;

pub(super) struct Mounts<'a> {
    destination: &'a Destination,
    report: &'a Report,
    /// The sources that may become volumes.
    sources: BTreeSet<&'a Path>,
    written: BTreeSet<&'a Path>,
    /// The folders that have a written path at or below them.
    above_written: BTreeSet<&'a Path>,
    /// The folders above the sources that have a volume already.
    above_other_volumes: BTreeSet<&'a Path>,
    /// The services that use each source, by the source and what it has become.
    summary: BTreeMap<(String, String), BTreeSet<&'a str>>,
    /// The volumes that are mounted.
    used: BTreeSet<String>,
    has_written_upload: bool,
}

impl<'a> Mounts<'a> {
    pub(super) fn new(
        project: &'a Project,
        destination: &'a Destination,
        report: &'a Report,
    ) -> Self {
        let (mut sources, mut written) = (BTreeSet::new(), BTreeSet::new());
        for At {
            place,
            value: mount,
        } in project.services.values().flat_map(|it| &it.mounts)
        {
            if let Source::Path { path, must_exist } = &mount.source
                && !is_on_agent(&path.name, *must_exist)
            {
                if path.name.components().count() > MAX_PATH_STEPS {
                    report.refuse(
                        place,
                        &format!("has a path of more than {MAX_PATH_STEPS} steps"),
                    );
                    continue;
                }
                sources.insert(path.name.as_path());
                written.extend((!mount.read_only).then_some(path.name.as_path()));
            }
        }
        let above_written = written.iter().flat_map(|it| folders_around(it)).collect();
        let with_volume = sources
            .iter()
            .filter(|it| destination.volumes.contains(&volume_name(it)));
        let above_other_volumes = with_volume
            .flat_map(|it| folders_around(it).skip(1))
            .collect();
        Self {
            above_other_volumes,
            destination,
            report,
            sources,
            written,
            above_written,
            summary: BTreeMap::new(),
            used: BTreeSet::new(),
            has_written_upload: false,
        }
    }

    pub(super) fn add(&mut self, name: &'a str, service: &'a Service, definition: &mut Definition) {
        for At {
            place,
            value: mount,
        } in &service.mounts
        {
            let (target, read_only) = (&mount.target, mount.read_only.then_some(true));
            let line = match &mount.source {
                Source::Anonymous => {
                    definition.push(
                        "volumes",
                        place,
                        json!({"path": target, "read_only": read_only}),
                    );
                    (target.clone(), "a volume of each instance".to_owned())
                }
                Source::Named { name, subpath } => {
                    let volume = json!({"path": target, "name": name, "subpath": subpath, "read_only": read_only});
                    definition.push("volumes", place, volume);
                    self.used.insert(name.clone());
                    (name.clone(), "a volume".to_owned())
                }
                Source::Path { path, must_exist } => {
                    let kind = self.add_path(path, *must_exist, mount, place, definition);
                    (path.name.display().to_string(), kind)
                }
            };
            self.summary.entry(line).or_default().insert(name);
        }
    }

    /// Adds the mount of a path, and returns the words for what it has become.
    fn add_path(
        &mut self,
        path: &LocalPath,
        must_exist: bool,
        mount: &Mount,
        place: &Place,
        definition: &mut Definition,
    ) -> String {
        let (name, target) = (path.name.as_path(), &mount.target);
        if ENGINE_SOCKETS.iter().any(|it| name.ends_with(it)) {
            self.report.refuse(
                place,
                "is Docker's socket, but no Docker runs these containers: remove the service, or configure it by files",
            );
        }
        if path.kind.is_none() && must_exist && !name.is_absolute() {
            self.report
                .refuse(place, "names a path that doesn't exist: create it");
        }
        let has_content =
            !name.is_absolute() && matches!(path.kind, Some(FileKind::File | FileKind::Folder));
        let root = if self.sources.contains(name) && !is_on_agent(name, must_exist) {
            self.volume_root(name)
        } else {
            None
        };
        match root {
            None if name.is_absolute() => {
                let read_only =
                    mount.read_only || TIME_ZONE_FILES.iter().any(|it| name == Path::new(it));
                let host = name.display().to_string();
                definition.push(
                    "volumes",
                    place,
                    json!({"path": target, "host": host, "read_only": read_only.then_some(true)}),
                );
                definition.guard(host, place);
                "that path on the agent".to_owned()
            }
            None if has_content => {
                let upload = (path.kind == Some(FileKind::Folder)).then_some(true);
                definition.push("files", place, json!({"path": target, "from": path.from.display().to_string(), "upload": upload, "read_only": true}));
                "uploaded".to_owned()
            }
            _ => self.add_volume(
                path,
                root.unwrap_or(name),
                has_content,
                mount,
                place,
                definition,
            ),
        }
    }

    /// Returns the folder or file whose volume has a path, if it needs one.
    fn volume_root<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        let has_volume = |it: &&Path| self.destination.volumes.contains(&volume_name(it));
        if let Some(nearest) = folders_around(path).find(has_volume) {
            return Some(nearest);
        }
        let is_written = self.above_written.contains(path)
            || folders_around(path).any(|it| self.written.contains(it));
        let holds_data = |it: &&Path| self.sources.contains(it) && self.above_written.contains(it);
        folders_around(path)
            .filter(holds_data)
            .last()
            .filter(|_| is_written)
    }

    fn add_volume(
        &mut self,
        path: &LocalPath,
        root: &Path,
        has_content: bool,
        mount: &Mount,
        place: &Place,
        definition: &mut Definition,
    ) -> String {
        let (volume, target) = (volume_name(root), &mount.target);
        let is_new = !self.destination.volumes.contains(&volume);
        let is_file = has_content && path.kind == Some(FileKind::File);
        let subpath = match path
            .name
            .strip_prefix(root)
            .ok()
            .filter(|it| !it.as_os_str().is_empty())
        {
            Some(below) => Some(below.as_os_str()),
            // A volume is a folder.
            None => path.name.file_name().filter(|_| is_file),
        };
        let subpath = subpath.map(|it| it.to_string_lossy());
        definition.push("volumes", place, json!({"path": target, "name": volume, "subpath": subpath, "read_only": mount.read_only.then_some(true)}));
        let mut words = if root == path.name {
            format!("the volume {volume}")
        } else {
            format!("a part of the volume {volume}")
        };
        if has_content {
            definition.push(
                "files",
                place,
                json!({"path": target, "from": path.from.display().to_string(), "keep": true}),
            );
            self.has_written_upload |= is_new;
            words += ", into which it is uploaded";
        } else if path.name.is_absolute() && is_new {
            self.report.warn(
                place,
                "becomes a volume that starts empty. For that path on the agent, write `bind: {create_host_path: false}` in the long form",
            );
        } else if path.kind.is_none()
            && looks_like_file(&path.name)
            && looks_like_file(Path::new(target))
        {
            self.report.warn(place, "names a file that doesn't exist, so the container finds a folder there, as in Docker");
        }
        if self.above_other_volumes.contains(path.name.as_path()) {
            self.report.warn(place, "doesn't show the data of a path below it, which has had a volume of its own before: mount that path, too");
        }
        self.used.insert(volume);
        words
    }

    /// Returns a warning for each volume of the group that nobody mounts. Its data could seem lost.
    pub(super) fn unused_volumes(&self) -> impl Iterator<Item = String> {
        let unused = self.destination.volumes.difference(&self.used);
        unused.map(|name| format!("none of these services mounts the volume {name}. It keeps its data, and `mesos volumes` lists it"))
    }

    /// Returns the lines that say what each mount has become.
    pub(super) fn summary(self) -> Vec<String> {
        let lines = self.summary.into_iter().map(|((source, kind), users)| {
            format!(
                "mount {source}: {kind} ({})",
                users.into_iter().collect::<Vec<_>>().join(", ")
            )
        });
        let mut lines: Vec<_> = lines.collect();
        if self.has_written_upload {
            lines.push("A volume keeps its services on one agent. Add `:ro` to an upload that they only read, and it needs none.".to_owned());
        }
        lines
    }
}

fn is_on_agent(path: &Path, must_exist: bool) -> bool {
    path.is_absolute()
        && (must_exist
            || path == Path::new("/")
            || SYSTEM_PATHS.iter().any(|it| path.starts_with(it)))
}

/// Iterates over a path and the folders above it, from the nearest.
fn folders_around(path: &Path) -> impl Iterator<Item = &Path> {
    let steps = path
        .components()
        .rev()
        .take_while(|it| matches!(it, Component::Normal(_)))
        .count();
    path.ancestors()
        .take(steps + 1)
        .filter(|it| !it.as_os_str().is_empty())
}

fn looks_like_file(path: &Path) -> bool {
    path.extension().is_some_and(|it| it != "d")
        || path
            .file_name()
            .is_some_and(|it| it.to_string_lossy().ends_with("file"))
}

/// Returns a name such as `data-db-5f0c21aa` for `./data/db`. The hash sets it apart from other paths and named volumes.
///
/// Stored data is found by this name, so it must never change.
fn volume_name(path: &Path) -> String {
    let path = path.to_string_lossy();
    let words = path
        .split(|it: char| !it.is_ascii_alphanumeric() && it != '_')
        .filter(|it| !it.is_empty());
    let readable: String = words
        .flat_map(|it| it.chars().chain(['-']))
        .take(MAX_READABLE_CHARS)
        .collect();
    let hash: String = Sha256::digest(path.as_bytes())
        .iter()
        .take(4)
        .map(|it| format!("{it:02x}"))
        .collect();
    readable + &hash
}
