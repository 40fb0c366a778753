//! The key `volumes`.
//!
//! In the model, a persistent volume is a folder in the sandbox, and further volumes mount that folder elsewhere. The
//! model's list begins with one volume for each entry, so that a mistake has the entry's index.

use std::collections::{BTreeMap, BTreeSet};

use scheduler_core::spec::{
    DiskChoice, GroupVolume, Task, UNSIZED_MEGABYTES, Volume, VolumeSource,
};
use serde_json::{Value, json};

use super::task::megabytes;
use super::write::size;
use crate::field::Field;
use crate::marathon::write_app::extended;

/// An entry of the list.
struct Entry {
    path: String,
    read_only: bool,
    content: Content,
}

enum Content {
    /// A persistent volume of the instance, with its size.
    Own(Option<u64>),
    /// A volume of the group, or a path in it.
    Named {
        name: String,
        subpath: Option<String>,
    },
    Other(VolumeSource),
}

/// The entries that have the same name.
#[derive(Default)]
struct Uses {
    count: usize,
    /// Whether any of them is writable. Otherwise the folder in the sandbox is read-only, too.
    is_written: bool,
    is_external: bool,
    megabytes: Option<u64>,
}

/// The parts of a task that the list gives.
pub(super) struct Volumes {
    pub(super) all: Vec<Volume>,
    /// The disks of those without a size.
    pub(super) disks: BTreeMap<String, DiskChoice>,
    /// The names of those that must be imported.
    pub(super) external: BTreeSet<String>,
}

pub(super) fn read(list: &Field<'_>) -> Volumes {
    let mut named = BTreeMap::<String, Uses>::new();
    let entries: Vec<_> = (list.items())
        .filter_map(|it| entry(&it, &mut named))
        .collect();
    let external = named.iter().filter(|(_, uses)| uses.is_external);
    let external = external.map(|(name, _)| name.clone()).collect();
    let (mut volumes, mut mounts, mut disks) = (Vec::new(), Vec::new(), BTreeMap::new());
    for entry in entries {
        let (mut path, read_only) = (entry.path, entry.read_only);
        let source = match entry.content {
            Content::Other(source) => source,
            Content::Own(megabytes) => {
                if path.starts_with('/') {
                    let folder = Volume::folder_for(&path);
                    mounts.push(Volume {
                        source: VolumeSource::Host(folder.clone()),
                        path: std::mem::replace(&mut path, folder),
                        read_only,
                    });
                }
                if megabytes.is_none() {
                    disks.insert(path.clone(), DiskChoice::without_size());
                }
                let megabytes = megabytes.unwrap_or(UNSIZED_MEGABYTES);
                VolumeSource::Persistent { megabytes }
            }
            Content::Named { name, subpath } => {
                let folder = GroupVolume::folder_for(&name);
                let is_only_use = named.get(&name).is_some_and(|it| it.count == 1);
                match subpath {
                    Some(subpath) => VolumeSource::Host(format!("{folder}/{subpath}")),
                    // The folder can be at this path itself, which also works on agents that can't mount.
                    None if is_only_use && !path.contains('/') => {
                        let megabytes = named.remove(&name).and_then(|it| it.megabytes);
                        VolumeSource::Group { name, megabytes }
                    }
                    None => VolumeSource::Host(folder),
                }
            }
        };
        volumes.push(Volume {
            path,
            read_only,
            source,
        });
    }
    volumes.extend(mounts);
    volumes.extend((named.into_iter()).map(
        |(
            name,
            Uses {
                megabytes,
                is_written,
                ..
            },
        )| Volume {
            path: GroupVolume::folder_for(&name),
            read_only: !is_written,
            source: VolumeSource::Group { name, megabytes },
        },
    ));
    Volumes {
        all: volumes,
        disks,
        external,
    }
}

fn entry(field: &Field<'_>, named: &mut BTreeMap<String, Uses>) -> Option<Entry> {
    if field.is_set() && !field.value.is_object() {
        field.refuse_value("{path, size}, {path, name}, {path, host} or {path, secret}");
        return None;
    }
    let (path, read_only) = (
        field.get("path").required().text(),
        field.get("read_only").is_on(),
    );
    let [size, name, subpath, host, secret] =
        ["size", "name", "subpath", "host", "secret"].map(|key| field.get(key));
    let external = field.get("external");
    let megabytes = megabytes(&size).map(|it| it.ceil() as u64);
    if !name.is_set() {
        subpath.forbid("needs a 'name'");
        external.forbid("needs a 'name'");
    }
    let content = match [&size, &name, &host, &secret].map(Field::is_set) {
        [_, false, false, false] => Content::Own(megabytes),
        [_, true, false, false] => {
            let valid = |it: &str| GroupVolume::is_name(it).then(|| it.to_owned());
            let name = name.parse(GroupVolume::NAME_RULE, valid)?;
            let uses = named.entry(name.clone()).or_default();
            if megabytes == Some(0) {
                size.refuse("must be 1 MB or more");
            } else if uses.megabytes.zip(megabytes).is_some_and(|(a, b)| a != b) {
                size.refuse(format!("must be the same wherever '{name}' has one"));
            }
            (uses.count, uses.megabytes) = (uses.count + 1, uses.megabytes.or(megabytes));
            uses.is_written |= !read_only;
            uses.is_external |= external.is_on();
            let subpath = subpath.parse("a relative path without '..'", inner_path);
            Content::Named { name, subpath }
        }
        [false, false, true, false] => Content::Other(VolumeSource::Host(host.text()?)),
        [false, false, false, true] => {
            Content::Other(VolumeSource::Secret(secret.gives("secrets").name()?))
        }
        _ => {
            field.refuse("can have only one of host, secret, and size or name");
            return None;
        }
    };
    Some(Entry {
        path: path?,
        read_only,
        content,
    })
}

/// Returns a path inside a volume without its empty parts, unless it leads out of the volume.
fn inner_path(text: &str) -> Option<String> {
    let parts: Vec<_> = (text.split('/').filter(|it| !matches!(*it, "" | "."))).collect();
    let is_inside = !text.starts_with('/') && !parts.is_empty() && !parts.contains(&"..");
    (is_inside && !text.contains('\0')).then(|| parts.join("/"))
}

pub(super) fn write(task: &Task) -> Value {
    let usual =
        (task.group_volumes()).filter(|it| it.folder.path == GroupVolume::folder_for(it.name));
    let by_folder: BTreeMap<_, _> = usual.map(|it| (it.folder.path.as_str(), it)).collect();
    let mounts = task
        .volumes
        .iter()
        .filter_map(|it| named_by(it, &by_folder));
    let mounted: BTreeSet<_> = mounts.map(|(it, _)| it.name).collect();
    let external = |name: &str| task.external_volumes.contains(name).then_some(true);
    let write = |volume: &Volume| {
        let mut path = &volume.path;
        let source = match &volume.source {
            VolumeSource::Persistent { megabytes } => {
                let mount = task.volumes.iter().find(|it| is_mount_of(it, volume));
                path = mount.map_or(path, |it| &it.path);
                let is_sized = !task.disk_of(volume).is_unsized;
                json!({"size": write_size(is_sized.then_some(*megabytes))})
            }
            // The entries of its mounts name it.
            VolumeSource::Group { name, .. } if mounted.contains(name.as_str()) => return None,
            VolumeSource::Group { name, megabytes } => {
                json!({"name": name, "size": write_size(*megabytes), "external": external(name)})
            }
            _ if task.own_volumes().any(|(it, _)| is_mount_of(volume, it)) => return None,
            VolumeSource::Host(host) => match named_by(volume, &by_folder) {
                Some((it, subpath)) => {
                    json!({"name": it.name, "subpath": subpath, "size": write_size(it.megabytes), "external": external(it.name)})
                }
                None => json!({"host": host}),
            },
            VolumeSource::Secret(name) => json!({"secret": name}),
            VolumeSource::External { .. } => return None,
        };
        Some(extended(
            source,
            json!({"path": path, "read_only": volume.read_only}),
        ))
    };
    task.volumes.iter().filter_map(write).collect()
}

fn write_size(megabytes: Option<u64>) -> Option<Value> {
    megabytes.map(|it| size(it as f64))
}

/// Returns whether `mount` puts an instance's persistent volume at the absolute path for which its folder is named.
fn is_mount_of(mount: &Volume, data: &Volume) -> bool {
    matches!(&mount.source, VolumeSource::Host(folder) if *folder == data.path)
        && mount.path.starts_with('/')
        && Volume::folder_for(&mount.path) == data.path
}

/// Returns the volume of the group that a volume mounts, and the path in it.
fn named_by<'a>(
    mount: &'a Volume,
    by_folder: &BTreeMap<&str, GroupVolume<'a>>,
) -> Option<(GroupVolume<'a>, Option<&'a str>)> {
    let VolumeSource::Host(host) = &mount.source else {
        return None;
    };
    let mut parts = host.splitn(2, '/');
    Some((*by_folder.get(parts.next()?)?, parts.next()))
}
