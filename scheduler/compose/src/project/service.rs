//! Reads a service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::files::{self, FileMount};
use super::isolation::Isolation;
use super::lifecycle::Lifecycle;
use super::mounts::{self, Mount, Tmpfs};
use super::ports::{self, Port};
use super::{Context, environment};
use crate::node::{At, Field, Place, Value};
use crate::{scalars, words};

#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) place: Place,
    pub(crate) image: Option<At<String>>,
    pub(crate) always_pulls: bool,
    /// Whether its users push their own builds to its tag.
    pub(crate) is_built: bool,
    pub(crate) command: Option<At<Vec<String>>>,
    pub(crate) entrypoint: Option<At<Vec<String>>>,
    pub(crate) environment: At<BTreeMap<String, String>>,
    pub(crate) labels: At<BTreeMap<String, String>>,
    pub(crate) user: Option<At<String>>,
    pub(crate) working_dir: Option<At<String>>,
    pub(crate) init: Option<At<bool>>,
    pub(crate) read_only: Option<At<bool>>,
    pub(crate) shm_megabytes: Option<At<u64>>,
    /// The soft and the hard value of each limit. -1 stands for none.
    pub(crate) ulimits: At<BTreeMap<String, (i64, i64)>>,
    pub(crate) stop_grace: Option<At<Duration>>,
    pub(crate) stop_signal: Option<At<String>>,
    /// Lines such as `NAME:ADDRESS`.
    pub(crate) extra_hosts: Vec<At<String>>,
    pub(crate) isolation: Isolation,
    pub(crate) limits: Amounts,
    pub(crate) reservations: Amounts,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) hostname: Option<At<String>>,
    /// Its `container_name`, and its aliases in all networks.
    pub(crate) aliases: Vec<At<String>>,
    /// The services that it links to, each with the name that it has for that service.
    pub(crate) links: Vec<At<(String, String)>>,
    /// Its networks. `network_mode` puts it into one whose name no declared network can have.
    pub(crate) networks: At<BTreeSet<String>>,
    /// Whether none of them leads to the outside.
    pub(crate) is_internal: bool,
    /// The projects whose networks it joins, by `external`.
    pub(crate) external_networks: Vec<At<String>>,
    pub(crate) ports: Vec<At<Port>>,
    pub(crate) mounts: Vec<At<Mount>>,
    /// The folders in memory, by their paths.
    pub(crate) tmpfs: BTreeMap<String, At<Tmpfs>>,
    /// Its secrets and configs.
    pub(crate) files: Vec<At<FileMount>>,
}

#[derive(Debug)]
pub(crate) struct Amounts {
    pub(crate) cpus: Option<At<f64>>,
    pub(crate) megabytes: Option<At<u64>>,
}

impl Service {
    pub(super) fn read(name: &str, field: Field<'_>, context: &Context<'_>) -> Self {
        let isolation = Isolation::read(field);
        let flag = |key| field.get(key).flag().map(|it| field.get(key).at(it));
        let resources = field.get("deploy").get("resources");
        let (limits, reservations) = (resources.get("limits"), resources.get("reservations"));
        let labels = field.get("labels").entries();
        let labels =
            labels.map(|(key, it)| (key.to_owned(), it.text().unwrap_or_default().to_owned()));
        let links: Vec<_> = field.get("links").items().filter_map(link).collect();
        let (mut networks, mut aliases) = networks(field.get("networks"), context);
        let is_closed = |name: &String| {
            let declared = context.declaration("networks", name);
            declared.is_some_and(|node| Field::new(node, field.report).get("internal").is_on())
        };
        let mut is_internal = networks.value.iter().all(is_closed);
        let mode = field.get("network_mode");
        if let Some(kind) = mode.filled() {
            is_internal = kind == "none";
            let own = if is_internal {
                format!("none:{name}")
            } else {
                "docker:bridge".to_owned()
            };
            networks = mode.at([own].into());
        }
        aliases.extend(field.get("container_name").placed());
        let (mounts, tmpfs) = mounts::read(field, context);
        Self {
            place: field.place.clone(),
            image: image(field),
            always_pulls: always_pulls(field.get("pull_policy")),
            is_built: field.get("build").is_set()
                && !matches!(
                    field.get("pull_policy").filled(),
                    Some("missing" | "if_not_present")
                ),
            command: command(field.get("command")),
            entrypoint: command(field.get("entrypoint")),
            environment: field
                .get("environment")
                .at(environment::read(field, context)),
            labels: field.get("labels").at(labels.collect()),
            user: field.get("user").placed(),
            working_dir: field.get("working_dir").placed(),
            init: flag("init"),
            read_only: flag("read_only"),
            shm_megabytes: size(field.get("shm_size")),
            ulimits: field.get("ulimits").at(field
                .get("ulimits")
                .entries()
                .filter_map(ulimit)
                .collect()),
            stop_grace: duration(field.get("stop_grace_period")),
            stop_signal: field.get("stop_signal").placed(),
            extra_hosts: extra_hosts(field.get("extra_hosts")),
            isolation,
            limits: Amounts {
                cpus: either(field.get("cpus"), limits.get("cpus"), cpus),
                megabytes: either(field.get("mem_limit"), limits.get("memory"), size),
            },
            reservations: Amounts {
                cpus: cpus(reservations.get("cpus")),
                megabytes: either(
                    field.get("mem_reservation"),
                    reservations.get("memory"),
                    size,
                ),
            },
            lifecycle: Lifecycle::read(field, &links),
            hostname: field.get("hostname").placed(),
            aliases,
            links,
            networks,
            is_internal,
            external_networks: if mode.filled().is_some() {
                Vec::new()
            } else {
                external_networks(field.get("networks"), context)
            },
            ports: ports::read(field.get("ports")),
            mounts,
            tmpfs,
            files: files::read(field, context),
        }
    }
}

fn image(service: Field<'_>) -> Option<At<String>> {
    let (image, build) = (service.get("image").placed(), service.get("build"));
    match (&image, build.is_set()) {
        (Some(_), _) => {}
        (None, false) => service.refuse("needs an `image`"),
        (None, true) => build.refuse(
            "is not supported without `image`: add `image: REGISTRY/NAME`, and run `docker compose build --push` first",
        ),
    }
    image
}

fn always_pulls(policy: Field<'_>) -> bool {
    if !matches!(
        policy.filled(),
        None | Some("always" | "missing" | "if_not_present")
    ) {
        policy.warn("has no effect: an agent pulls the image only if it lacks it");
    }
    policy.text() == Some("always")
}

fn command(field: Field<'_>) -> Option<At<Vec<String>>> {
    if let Value::List(_) = field.value() {
        return Some(
            field.at(field
                .items()
                .filter_map(Field::text)
                .map(str::to_owned)
                .collect()),
        );
    }
    let split = field.parse(
        "a list, or words in which each quote is closed and each bracket is quoted",
        words::split,
    )?;
    if split.is_cut {
        field.warn("ends at its first ';', '&', '|', '<' or '>', as in Compose. For a script, write [sh, -c, SCRIPT]");
    }
    Some(field.at(split.words))
}

fn extra_hosts(field: Field<'_>) -> Vec<At<String>> {
    if !field.is_map() {
        return field.items().filter_map(Field::placed).collect();
    }
    let lines = field.entries().flat_map(|(name, addresses)| {
        let addresses = addresses.one_or_more().into_iter();
        addresses.filter_map(move |address| Some(address.at(format!("{name}:{}", address.text()?))))
    });
    lines.collect()
}

fn link(field: Field<'_>) -> Option<At<(String, String)>> {
    let text = field.text()?;
    let (service, alias) = text.split_once(':').unwrap_or((text, text));
    Some(field.at((service.to_owned(), alias.to_owned())))
}

/// Returns the names of a service's networks, and its aliases in them.
fn networks(field: Field<'_>, context: &Context<'_>) -> (At<BTreeSet<String>>, Vec<At<String>>) {
    let mut joined: Vec<_> = field.entries().collect();
    let aliases = joined.iter().flat_map(|it| it.1.get("aliases").items());
    let aliases = aliases.filter_map(Field::placed).collect();
    if joined.is_empty() {
        joined.push(("default", field));
    }
    for (name, entry) in &joined {
        if let Some(driver) = context
            .declared("networks", name, *entry)
            .map(|it| it.get("driver"))
            && !matches!(driver.filled(), None | Some("bridge" | "overlay"))
        {
            driver.refuse(
                "is not supported: the network is private, and others reach only its published ports. Remove it",
            );
        }
    }
    (
        field.at(joined.iter().map(|it| it.0.to_owned()).collect()),
        aliases,
    )
}

/// Returns the projects that the external ones among a service's networks belong to.
fn external_networks(field: Field<'_>, context: &Context<'_>) -> Vec<At<String>> {
    let mut joined: Vec<_> = field.entries().collect();
    if joined.is_empty() {
        joined.push(("default", field));
    }
    let project = |(key, entry): (&str, Field<'_>)| {
        let declared = context.declared("networks", key, entry)?;
        let external = declared.get("external");
        if !external.is_map() && !external.is_on() && declared.get("name").is_set() {
            declared.get("name").warn(
                "shares the network with no other project. Those join it by this project's name: `{external: true, name: PROJECT}`",
            );
        }
        // The old form is `external: {name: NAME}`.
        let named = if external.is_map() {
            external
        } else {
            external.is_on().then_some(declared)?
        };
        let name = named.get("name").filled().unwrap_or(key);
        // Docker calls a project's network `PROJECT_default`.
        Some(external.at(name.strip_suffix("_default").unwrap_or(name).to_owned()))
    };
    joined.into_iter().filter_map(project).collect()
}

fn ulimit((name, field): (&str, Field<'_>)) -> Option<(String, (i64, i64))> {
    let value = |field: Field<'_>| field.parse("a whole number, or -1", |it| it.parse().ok());
    let both = if field.is_map() {
        value(field.required("soft")).zip(value(field.required("hard")))
    } else {
        value(field).map(|it| (it, it))
    };
    Some((name.to_owned(), both?))
}

/// Reads a setting that has two keys.
pub(super) fn either<T: PartialEq>(
    one: Field<'_>,
    other: Field<'_>,
    read: impl Fn(Field<'_>) -> Option<At<T>>,
) -> Option<At<T>> {
    let (first, second) = (read(one), read(other));
    if first
        .as_ref()
        .zip(second.as_ref())
        .is_some_and(|(a, b)| a.value != b.value)
    {
        one.refuse(&format!(
            "differs from {}: remove one of them",
            other.place.key
        ));
    }
    first.or(second)
}

/// Reads a number of CPUs. As in Docker, 0 stands for none.
fn cpus(field: Field<'_>) -> Option<At<f64>> {
    let is_valid = |it: &f64| it.is_finite() && *it >= 0.0;
    let cpus = field.parse("a number such as 0.5", |it| {
        it.parse().ok().filter(is_valid)
    })?;
    (cpus > 0.0).then(|| field.at(cpus))
}

/// Reads a size in megabytes. As in Docker, 0 stands for none.
pub(super) fn size(field: Field<'_>) -> Option<At<u64>> {
    let megabytes = field.parse("a size such as 512m or 2g", scalars::megabytes)?;
    (megabytes > 0).then(|| field.at(megabytes))
}

pub(super) fn duration(field: Field<'_>) -> Option<At<Duration>> {
    Some(field.at(field.parse(
        "a time with a unit, such as 30s or 1m30s",
        scalars::duration,
    )?))
}

/// Reads permission bits. YAML has made a number of `0440` already, and a text is octal.
pub(super) fn mode(field: Field<'_>) -> Option<u32> {
    let radix = if matches!(field.value(), Value::Number(_)) {
        10
    } else {
        8
    };
    field.parse("a mode such as 0440", |it| {
        u32::from_str_radix(it.trim_start_matches("0o"), radix).ok()
    })
}
