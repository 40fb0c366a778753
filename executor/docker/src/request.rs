//! The request that creates a container on a machine without Docker's client. It knows the common options of
//! `docker run` in their common forms, and refuses all others.

use docker::models::ContainerCreateBody;
use serde_json::{Map, Value, json};
use thiserror::Error;

use super::description::{Bind, Description};

/// The way in which an option is written in the engine's API.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Text,
    Number,
    Switch,
    /// A number of bytes such as `64m`.
    Bytes,
    /// A value that is added to a list.
    Item,
    /// `name=value`, added to an object.
    Pair,
    /// A path with options, such as `/run:size=64m`.
    Mount,
    /// `/dev/host:/dev/container:rwm`
    Device,
    /// `name=soft:hard`
    Limit,
    /// A single word in place of a list.
    Word,
    /// `host:container/protocol`
    Port,
}

/// Options with the place of their value in a container's description.
const OPTIONS: &[(&str, Kind, &str)] = &[
    ("add-host", Kind::Item, "/HostConfig/ExtraHosts"),
    ("blkio-weight", Kind::Number, "/HostConfig/BlkioWeight"),
    ("cap-add", Kind::Item, "/HostConfig/CapAdd"),
    ("cap-drop", Kind::Item, "/HostConfig/CapDrop"),
    ("cgroup-parent", Kind::Text, "/HostConfig/CgroupParent"),
    ("cgroupns", Kind::Text, "/HostConfig/CgroupnsMode"),
    ("cpu-period", Kind::Number, "/HostConfig/CpuPeriod"),
    ("cpu-quota", Kind::Number, "/HostConfig/CpuQuota"),
    ("cpu-shares", Kind::Number, "/HostConfig/CpuShares"),
    ("cpuset-cpus", Kind::Text, "/HostConfig/CpusetCpus"),
    ("cpuset-mems", Kind::Text, "/HostConfig/CpusetMems"),
    ("device", Kind::Device, "/HostConfig/Devices"),
    ("dns", Kind::Item, "/HostConfig/Dns"),
    ("dns-opt", Kind::Item, "/HostConfig/DnsOptions"),
    ("dns-option", Kind::Item, "/HostConfig/DnsOptions"),
    ("dns-search", Kind::Item, "/HostConfig/DnsSearch"),
    ("domainname", Kind::Text, "/Domainname"),
    ("entrypoint", Kind::Word, "/Entrypoint"),
    ("group-add", Kind::Item, "/HostConfig/GroupAdd"),
    ("hostname", Kind::Text, "/Hostname"),
    ("init", Kind::Switch, "/HostConfig/Init"),
    ("interactive", Kind::Switch, "/OpenStdin"),
    ("ip", Kind::Text, "/IPAMConfig/IPv4Address"),
    ("ip6", Kind::Text, "/IPAMConfig/IPv6Address"),
    ("ipc", Kind::Text, "/HostConfig/IpcMode"),
    ("label", Kind::Pair, "/Labels"),
    ("link", Kind::Item, "/HostConfig/Links"),
    ("log-driver", Kind::Text, "/HostConfig/LogConfig/Type"),
    ("log-opt", Kind::Pair, "/HostConfig/LogConfig/Config"),
    ("memory", Kind::Bytes, "/HostConfig/Memory"),
    (
        "memory-reservation",
        Kind::Bytes,
        "/HostConfig/MemoryReservation",
    ),
    ("memory-swap", Kind::Bytes, "/HostConfig/MemorySwap"),
    (
        "memory-swappiness",
        Kind::Number,
        "/HostConfig/MemorySwappiness",
    ),
    ("net", Kind::Text, "/HostConfig/NetworkMode"),
    ("network", Kind::Text, "/HostConfig/NetworkMode"),
    (
        "oom-kill-disable",
        Kind::Switch,
        "/HostConfig/OomKillDisable",
    ),
    ("oom-score-adj", Kind::Number, "/HostConfig/OomScoreAdj"),
    ("pid", Kind::Text, "/HostConfig/PidMode"),
    ("pids-limit", Kind::Number, "/HostConfig/PidsLimit"),
    ("privileged", Kind::Switch, "/HostConfig/Privileged"),
    ("publish", Kind::Port, "/HostConfig/PortBindings"),
    ("read-only", Kind::Switch, "/HostConfig/ReadonlyRootfs"),
    ("runtime", Kind::Text, "/HostConfig/Runtime"),
    ("security-opt", Kind::Item, "/HostConfig/SecurityOpt"),
    ("shm-size", Kind::Bytes, "/HostConfig/ShmSize"),
    ("stop-signal", Kind::Text, "/StopSignal"),
    ("storage-opt", Kind::Pair, "/HostConfig/StorageOpt"),
    ("sysctl", Kind::Pair, "/HostConfig/Sysctls"),
    ("tmpfs", Kind::Mount, "/HostConfig/Tmpfs"),
    ("tty", Kind::Switch, "/Tty"),
    ("ulimit", Kind::Limit, "/HostConfig/Ulimits"),
    ("user", Kind::Text, "/User"),
    ("userns", Kind::Text, "/HostConfig/UsernsMode"),
    ("uts", Kind::Text, "/HostConfig/UTSMode"),
    ("volume", Kind::Item, "/HostConfig/Binds"),
    ("volume-driver", Kind::Text, "/HostConfig/VolumeDriver"),
    ("volumes-from", Kind::Item, "/HostConfig/VolumesFrom"),
    ("workdir", Kind::Text, "/WorkingDir"),
];

/// The reason why a container can't be created without Docker's client.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum RequestError {
    /// The option or the form of its value is unknown here.
    #[error(
        "the Docker parameter '{name}' with the value '{value}' needs Docker's client, which the agent \
         lacks; install it, or give its path as --docker"
    )]
    NeedsClient {
        /// The option.
        name: String,
        /// Its value.
        value: String,
    },
    /// The values don't fit.
    #[error("invalid settings for the Docker container: {0}")]
    Invalid(String),
}

/// Returns the body of the request that creates a container.
pub(super) fn body(description: &Description) -> Result<ContainerCreateBody, RequestError> {
    let variables = description.variables.values.iter();
    let variables = variables.map(|(name, value)| match value {
        Some(value) => format!("{name}={value}"),
        None => name.clone(),
    });
    let mut body = json!({
        "Image": description.image,
        "Cmd": Some(&description.arguments).filter(|words| !words.is_empty()),
        "Env": variables.collect::<Vec<_>>(),
        "AttachStdout": true,
        "AttachStderr": true,
        "HostConfig": {"Mounts": description.binds.iter().map(mount).collect::<Vec<_>>()},
    });
    for (name, value) in &description.options {
        apply(&mut body, name, value).ok_or_else(|| RequestError::NeedsClient {
            name: name.clone(),
            value: value.clone(),
        })?;
    }
    // Addresses belong to the network, whose name is only known now.
    if let Some(addresses) = body.get("IPAMConfig").cloned() {
        let network = description.get("network").or(description.get("net"));
        let path = [
            "NetworkingConfig",
            "EndpointsConfig",
            network.unwrap_or_default(),
        ];
        *place(&mut body, path) = json!({"IPAMConfig": addresses});
    }
    serde_json::from_value(body).map_err(|error| RequestError::Invalid(error.to_string()))
}

fn mount(bind: &Bind) -> Value {
    json!({
        "Type": "bind",
        "Source": bind.source,
        "Target": bind.target,
        "ReadOnly": bind.is_read_only,
        "BindOptions": bind.propagation.map(|it| json!({"Propagation": it})),
    })
}

/// Adds an option to the body. Returns `None` if that takes Docker's client.
fn apply(body: &mut Value, name: &str, value: &str) -> Option<()> {
    let (_, kind, path) = OPTIONS.iter().find(|(known, ..)| *known == name)?;
    // The client reads the file of a profile, and translates `systempaths`.
    let is_profile =
        value.starts_with("seccomp") && !value.ends_with("unconfined") && !value.contains('{');
    if name == "security-opt" && (is_profile || value.starts_with("systempaths")) {
        return None;
    }
    let found = place(body, path.split('/').skip(1));
    *found = match kind {
        Kind::Text => json!(value),
        Kind::Word => json!([value]),
        Kind::Number => json!(value.parse::<i64>().ok()?),
        Kind::Switch => json!(value.parse::<bool>().ok()?),
        Kind::Bytes => json!(bytes(value)?),
        Kind::Item => with_item(found, json!(value)),
        Kind::Device => with_item(found, device(value)),
        Kind::Limit => with_item(found, limit(value)?),
        Kind::Pair => {
            let (name, value) = value.split_once('=').unwrap_or((value, ""));
            with_pair(found, name, value)
        }
        Kind::Mount => {
            let (path, options) = value.split_once(':').unwrap_or((value, ""));
            with_pair(found, path, options)
        }
        Kind::Port => {
            let (host, port) = ports(value)?;
            let bindings = place(found, [port.as_str()]);
            *bindings = with_item(bindings, json!({"HostPort": host.to_string()}));
            *place(body, ["ExposedPorts", &port]) = json!({});
            return Some(());
        }
    };
    Some(())
}

/// Returns a value within an object. Creates the objects on the way.
fn place<'a, 'p>(object: &'a mut Value, path: impl IntoIterator<Item = &'p str>) -> &'a mut Value {
    path.into_iter().fold(object, |found, name| {
        if !found.is_object() {
            *found = Value::Object(Map::new());
        }
        match found {
            Value::Object(fields) => fields.entry(name).or_insert(Value::Null),
            other => other,
        }
    })
}

fn with_item(list: &mut Value, item: Value) -> Value {
    let mut items = list.as_array().cloned().unwrap_or_default();
    items.push(item);
    json!(items)
}

fn with_pair(object: &mut Value, name: &str, value: &str) -> Value {
    let mut pairs = object.as_object().cloned().unwrap_or_default();
    pairs.insert(name.to_owned(), json!(value));
    json!(pairs)
}

/// Parses a size as Docker does: a number with an optional unit `b`, `k`, `m` or `g`.
fn bytes(text: &str) -> Option<i64> {
    let text = text.to_lowercase();
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit = match text.get(digits.len()..)? {
        "" | "b" => 1,
        "k" | "kb" | "kib" => 1 << 10,
        "m" | "mb" | "mib" => 1 << 20,
        "g" | "gb" | "gib" => 1 << 30,
        _ => return None,
    };
    digits.parse::<i64>().ok()?.checked_mul(unit)
}

fn device(text: &str) -> Value {
    let mut parts = text.split(':').peekable();
    let host = parts.next().unwrap_or_default();
    json!({
        "PathOnHost": host,
        "PathInContainer": parts.next_if(|part| part.starts_with('/')).unwrap_or(host),
        "CgroupPermissions": parts.next().unwrap_or("rwm"),
    })
}

/// Returns the host's port, and the container's in the form `80/tcp`.
fn ports(text: &str) -> Option<(u16, String)> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let (host, inner) = ports.split_once(':')?;
    let (host, inner): (u16, u16) = (host.parse().ok()?, inner.parse().ok()?);
    Some((host, format!("{inner}/{protocol}")))
}

fn limit(text: &str) -> Option<Value> {
    let (name, numbers) = text.split_once('=')?;
    let (soft, hard) = numbers.split_once(':').unwrap_or((numbers, numbers));
    let (soft, hard): (i64, i64) = (soft.parse().ok()?, hard.parse().ok()?);
    Some(json!({"Name": name, "Soft": soft, "Hard": hard}))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(options: &[(&str, &str)]) -> Result<Value, RequestError> {
        let options = options.iter().map(|&(name, it)| (name.into(), it.into()));
        let description = Description {
            options: options.collect(),
            ..Description::default()
        };
        Ok(json!(body(&description)?))
    }

    #[test]
    fn addresses_belong_to_the_network() {
        let body = requested(&[("ip", "10.0.0.9"), ("network", "mine")]).unwrap();
        let expected = json!({"mine": {"IPAMConfig": {"IPv4Address": "10.0.0.9"}}});
        assert_eq!(body["NetworkingConfig"]["EndpointsConfig"], expected);
    }

    #[test]
    fn other_options_and_forms_ask_for_the_client() {
        for (name, value) in [
            ("restart", "always"),
            ("memory", "1.5g"),
            ("ulimit", "nofile"),
            ("init", "1"),
            ("publish", "127.0.0.1:80:80"),
            ("security-opt", "seccomp=/etc/profile.json"),
        ] {
            let error = requested(&[(name, value)]).unwrap_err().to_string();
            let words = [name, value, "needs Docker's client"];
            assert!(words.iter().all(|it| error.contains(it)), "{error}");
        }
    }

    #[test]
    fn the_engine_accepts_the_form_of_every_option() {
        for (name, kind, _) in OPTIONS {
            let value = match kind {
                Kind::Number | Kind::Bytes => "1",
                Kind::Switch => "true",
                Kind::Limit => "nofile=1",
                Kind::Port => "1:2",
                _ if *name == "cgroupns" => "host",
                _ => "a=b",
            };
            assert_eq!(requested(&[(name, value)]).err(), None, "{name}");
        }
    }
}
