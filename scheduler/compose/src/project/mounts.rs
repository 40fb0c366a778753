//! Reads `volumes` and `tmpfs` of a service.

use std::collections::BTreeMap;
use std::path::Path;

use super::paths::LocalPath;
use super::service::{mode, size};
use super::{Context, absolute, is_name};
use crate::node::{At, Field};
use crate::scalars;

const WANTED: &str = "[SOURCE:]TARGET[:ro], with no empty part. Is a variable in it not set?";

#[derive(Debug)]
pub(crate) struct Mount {
    pub(crate) source: Source,
    /// An absolute path in the container.
    pub(crate) target: String,
    pub(crate) read_only: bool,
}

#[derive(Debug)]
pub(crate) enum Source {
    Anonymous,
    Named {
        name: String,
        subpath: Option<String>,
        /// Whether the file says that it has data already.
        is_external: bool,
    },
    /// With `must_exist`, the file says that the path is there already.
    Path {
        path: LocalPath,
        must_exist: bool,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Tmpfs {
    pub(crate) megabytes: Option<u64>,
    pub(crate) mode: Option<u32>,
    pub(crate) uid: Option<u32>,
    pub(crate) gid: Option<u32>,
    pub(crate) exec: bool,
}

enum Item {
    Mount(Mount),
    Tmpfs(String, Tmpfs),
}

/// Returns the mounts in the order of their targets, and the folders in memory. A later item replaces one with the
/// same target.
pub(super) fn read(
    service: Field<'_>,
    context: &Context<'_>,
) -> (Vec<At<Mount>>, BTreeMap<String, At<Tmpfs>>) {
    let (mut mounts, mut in_memory) = (BTreeMap::new(), BTreeMap::new());
    for field in service.get("volumes").items() {
        match if field.is_map() {
            long(field, context)
        } else {
            short(field, context)
        } {
            Some(Item::Mount(mount)) => {
                in_memory.remove(&mount.target);
                mounts.insert(mount.target.clone(), field.at(mount));
            }
            Some(Item::Tmpfs(target, options)) => {
                mounts.remove(&target);
                in_memory.insert(target, field.at(options));
            }
            None => {}
        }
    }
    in_memory.extend(service.get("tmpfs").items().filter_map(tmpfs));
    (mounts.into_values().collect(), in_memory)
}

fn target(text: &str, field: Field<'_>) -> Option<String> {
    if !text.starts_with('/') {
        field.refuse("needs an absolute path in the container");
        return None;
    }
    Some(
        absolute(Path::new("/"), Path::new(text))
            .display()
            .to_string(),
    )
}

fn short(field: Field<'_>, context: &Context<'_>) -> Option<Item> {
    let (source, path, options) =
        field.parse(
            WANTED,
            |text| match text.split(':').collect::<Vec<_>>()[..] {
                ref parts if parts.contains(&"") => None,
                [target] => Some((None, target, "")),
                [source, target] => Some((Some(source), target, "")),
                [source, target, options] => Some((Some(source), target, options)),
                _ => None,
            },
        )?;
    let mut read_only = false;
    for option in options.split(',') {
        match option {
            "ro" | "rw" => read_only = option == "ro",
            "" | "z" | "Z" | "cached" | "delegated" | "consistent" | "private" | "rprivate" => {}
            "nocopy" => field.refuse("is not supported with `nocopy`: an empty volume first gets the image's files. Remove it"),
            _ => field.warn("has an option without effect: only `ro` and `rw` apply"),
        }
    }
    let source = match source {
        None => Source::Anonymous,
        Some(path) if path.starts_with(['.', '/', '~']) => Source::Path {
            path: context.locate(path, field)?,
            must_exist: false,
        },
        Some(name) => named(name, None, field, context)?,
    };
    Some(Item::Mount(Mount {
        source,
        target: target(path, field)?,
        read_only,
    }))
}

fn long(field: Field<'_>, context: &Context<'_>) -> Option<Item> {
    let (kind, source) = (field.required("type"), field.get("source"));
    let target = target(field.required("target").text()?, field)?;
    let source = match (kind.text()?, source.filled()) {
        ("volume", None) => Source::Anonymous,
        ("volume", Some(name)) => named(
            name,
            field.get("volume").get("subpath").filled(),
            source,
            context,
        )?,
        ("bind", Some(path)) => Source::Path {
            path: context.locate(path, source)?,
            must_exist: field.get("bind").get("create_host_path").flag() == Some(false),
        },
        ("tmpfs", _) => {
            if field.get("read_only").is_on() {
                field
                    .get("read_only")
                    .warn("has no effect: a folder in memory is writable");
            }
            let options = field.get("tmpfs");
            let (megabytes, mode) = (
                size(options.get("size")).map(|it| it.value),
                mode(options.get("mode")),
            );
            return Some(Item::Tmpfs(
                target,
                Tmpfs {
                    megabytes,
                    mode,
                    ..Tmpfs::default()
                },
            ));
        }
        _ => {
            kind.refuse("must be volume, tmpfs, or bind with a `source`");
            return None;
        }
    };
    Some(Item::Mount(Mount {
        source,
        target,
        read_only: field.get("read_only").is_on(),
    }))
}

fn named(
    key: &str,
    subpath: Option<&str>,
    user: Field<'_>,
    context: &Context<'_>,
) -> Option<Source> {
    if key.contains('/') {
        user.refuse("needs './' before a path, or else the name of a volume");
        return None;
    }
    let volume = context.declared("volumes", key, user)?;
    let (driver, options) = (volume.get("driver"), volume.get("driver_opts"));
    let is_bind = options
        .get("o")
        .text()
        .is_some_and(|it| it.split(',').any(|it| matches!(it, "bind" | "rbind")));
    if is_bind {
        let device = options.required("device");
        let path = Path::new(device.text()?).join(subpath.unwrap_or_default());
        return Some(Source::Path {
            path: context.locate(&path.to_string_lossy(), device)?,
            must_exist: true,
        });
    }
    let advice = "is not supported: remove it for a volume on an agent's disk, or mount the storage on the agents, and \
                  name its path with `driver_opts: {o: bind, device: PATH}`";
    if !matches!(driver.filled(), None | Some("local")) {
        driver.refuse(advice);
    } else if options.entries().next().is_some() {
        options.refuse(advice);
    }
    // Docker's name for the volume is PROJECT_KEY by default, and the group stands for the project.
    let named = Some(volume.get("external"))
        .filter(|it| it.is_map())
        .unwrap_or(volume)
        .get("name");
    let name = named.filled().map_or(key, |name| {
        let own = name
            .strip_prefix(&context.loaded.name)
            .and_then(|it| it.strip_prefix('_'));
        own.unwrap_or(name)
    });
    if named.filled() == Some(name) && !volume.get("external").is_set() {
        named.warn("names the volume only in this project: another one with this name gets a volume of its own");
    }
    let is_taken = context
        .declaration("volumes", name)
        .is_some_and(|it| it.get("name").is_none());
    if !is_name(name) || name != key && is_taken {
        named.refuse("must have only letters, digits, '-', '_' and '.', and not be the key of another volume");
    }
    Some(Source::Named {
        name: name.to_owned(),
        subpath: subpath.map(str::to_owned),
        is_external: volume.get("external").is_map() || volume.get("external").is_on(),
    })
}

/// Reads `PATH[:OPTION,…]`.
fn tmpfs(field: Field<'_>) -> Option<(String, At<Tmpfs>)> {
    let text = field.text()?;
    let (path, options) = text.split_once(':').unwrap_or((text, ""));
    let mut tmpfs = Tmpfs::default();
    for option in options.split(',') {
        let is_understood = match option.split_once('=').unwrap_or((option, "")) {
            ("size", size) => {
                scalars::megabytes(size).map(|it| tmpfs.megabytes = Some(it).filter(|it| *it > 0))
            }
            ("mode", mode) => u32::from_str_radix(mode, 8)
                .ok()
                .map(|it| tmpfs.mode = Some(it)),
            ("uid", id) => id.parse().ok().map(|it| tmpfs.uid = Some(it)),
            ("gid", id) => id.parse().ok().map(|it| tmpfs.gid = Some(it)),
            ("exec" | "noexec", _) => {
                tmpfs.exec = option == "exec";
                Some(())
            }
            ("" | "rw" | "nosuid" | "nodev", _) => Some(()),
            _ => None,
        };
        if is_understood.is_none() {
            field.warn(
                "has an option without effect: only size in bytes, mode, uid, gid and exec apply",
            );
        }
    }
    Some((target(path, field)?, field.at(tmpfs)))
}
