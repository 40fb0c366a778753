//! The configurations of networks, and the inputs for plugins that follow from them and from a container's request.
//!
//! The folder is read for each container, so networks can be added, changed and removed while the agent runs.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use messages::v1::NetworkInfo;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::plugin;
use super::port_mapper::{self, Mapping, PortMapper};
use crate::isolators::config_file;

pub(super) const LATEST_VERSION: &str = "1.1.0";
/// The versions of the specification among which `cniVersions` selects, the latest first.
const VERSIONS: [&str; 7] = [
    LATEST_VERSION,
    "1.0.0",
    "0.4.0",
    "0.3.1",
    "0.3.0",
    "0.2.0",
    "0.1.0",
];

/// The key in `args` under which plugins get the container's `NetworkInfo`.
const MESOS_ARGS: &str = "org.apache.mesos";

pub(super) type Object = Map<String, Value>;

/// A network, prepared for one container.
#[derive(Debug)]
pub(super) struct Network {
    pub(super) name: String,
    pub(super) stages: Vec<Stage>,
    /// The known versions that the configuration offers, the latest first. The stages have that one.
    pub(super) versions: Vec<&'static str>,
}

impl Network {
    pub(super) fn plugin_names(&self) -> Vec<&str> {
        self.stages.iter().flat_map(Stage::plugin_names).collect()
    }

    pub(super) fn set_version(&mut self, version: &str) {
        for stage in &mut self.stages {
            if let Stage::Plugin(input) = stage {
                input.insert("cniVersion".to_owned(), json!(version));
            }
        }
    }
}

#[derive(Debug)]
pub(super) enum Stage {
    /// The input of a plugin, without `prevResult`.
    Plugin(Object),
    PortMapper(PortMapper),
}

impl Stage {
    /// Returns the name of the plugin, and that of the one which assigns its addresses.
    fn plugin_names(&self) -> Vec<&str> {
        let Self::Plugin(input) = self else {
            return Vec::new();
        };
        let ipam = input.get("ipam").and_then(Value::as_object);
        let names = [input].into_iter().chain(ipam).map(plugin::name);
        names.filter(|name| !name.is_empty()).collect()
    }
}

/// A requested address. Plugins such as `static` need the length of its prefix, as in `10.0.0.7/24`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Address {
    pub(super) ip: IpAddr,
    prefix: Option<u8>,
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (ip, prefix) = match text.split_once('/') {
                Some((ip, prefix)) => (ip, Some(prefix.parse().ok()?)),
                None => (text, None),
            };
            let ip: IpAddr = ip.parse().ok()?;
            let bits = if ip.is_ipv4() { 32 } else { 128 };
            (prefix <= Some(bits)).then_some(Self { ip, prefix })
        };
        parse().ok_or_else(|| {
            format!("'{text}' in network_infos.ip_addresses is not an IP address, such as 10.0.0.7 or 10.0.0.7/24")
        })
    }
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.prefix {
            Some(prefix) => serializer.collect_str(&format_args!("{}/{prefix}", self.ip)),
            None => serializer.collect_str(&self.ip),
        }
    }
}

/// The files of `--network_cni_config_dir`.
#[derive(Default)]
struct Configs {
    networks: BTreeMap<String, (PathBuf, Object)>,
    /// The reasons why other files are ignored.
    problems: Vec<String>,
}

/// Finds the requested network. The error tells what to do.
pub(super) fn find(
    folder: &Path,
    plugin_dirs: &[PathBuf],
    request: &NetworkInfo,
) -> Result<Network, String> {
    let Configs { networks, problems } = Configs::read(folder);
    let Some((path, config)) = networks.get(request.name()) else {
        let names: Vec<_> = networks.into_keys().collect();
        let choice = match names.is_empty() {
            true => String::new(),
            false => format!(", or choose one of {}", names.join(", ")),
        };
        let problems: String = problems.iter().map(|it| format!("; {it}")).collect();
        let folder = folder.display();
        return Err(format!(
            "no file in '{folder}' on this agent has that name; add one{choice}{problems}"
        ));
    };
    let asked = Asked::of(request)?;
    let stages = stages(config, &asked).and_then(|it| check_plugins(&it, plugin_dirs).map(|()| it));
    let stages = stages.map_err(|reason| format!("in '{}', {reason}", path.display()))?;
    let name = request.name().to_owned();
    // Not an error, since a plugin may take them from `args`.
    if !asked.mappings.is_empty() && !stages.iter().any(maps_ports) {
        tracing::warn!(
            "a container has port mappings, but no plugin of the network '{name}' has the capability \
             portMappings; add the plugin portmap"
        );
    }
    Ok(Network {
        name,
        stages,
        versions: known_versions(config),
    })
}

/// Returns whether a folder has the configuration of a network.
pub(super) fn has(folder: &Path, name: &str) -> bool {
    Configs::read(folder).networks.contains_key(name)
}

/// Logs the networks in a folder, and all that is wrong with them.
pub(super) fn log_all(folder: &Path, plugin_dirs: &[PathBuf]) {
    let Configs { networks, problems } = Configs::read(folder);
    for problem in problems {
        tracing::warn!("--network_cni_config_dir: {problem}");
    }
    for (name, (path, config)) in networks {
        let path = path.display();
        match stages(&config, &Asked::default()).and_then(|it| check_plugins(&it, plugin_dirs)) {
            Ok(()) => tracing::info!("found the network '{name}' in '{path}'"),
            Err(why) => tracing::warn!("tasks can't join the network '{name}': in '{path}', {why}"),
        }
    }
}

/// Returns the fixed addresses that a container asks for.
pub(super) fn requested_addresses(request: &NetworkInfo) -> impl Iterator<Item = &str> {
    let addresses = request.ip_addresses.iter().map(|it| it.ip_address());
    addresses.filter(|it| !it.is_empty())
}

impl Configs {
    /// Reads all files, whatever their extension, as Apache Mesos does. The first by name defines a network.
    fn read(folder: &Path) -> Self {
        let mut all = Self::default();
        let paths = files_in(folder).inspect_err(|error| all.ignore(folder, &error.to_string()));
        for path in paths.unwrap_or_default() {
            match read_network(folder, &path) {
                Err(error) => all.ignore(&path, &error.to_string()),
                Ok((name, _)) if all.networks.contains_key(&name) => {
                    all.ignore(&path, &format!("an earlier file has the name '{name}'"));
                }
                Ok((name, config)) => drop(all.networks.insert(name, (path, config))),
            }
        }
        all
    }

    fn ignore(&mut self, path: &Path, reason: &str) {
        let problem = format!("'{}' is ignored: {reason}", path.display());
        self.problems.push(problem);
    }
}

/// Returns the name and the configuration of the network in a file of `folder`. A list of plugins continues with the
/// files `NAME/*.conf` there.
fn read_network(folder: &Path, path: &Path) -> io::Result<(String, Object)> {
    let mut config = read_file(path)?;
    let name = config.get("name").and_then(Value::as_str);
    let name = name
        .ok_or_else(|| io::Error::other("it has no 'name'"))?
        .to_owned();
    let is_list = config.contains_key("plugins") || !config.contains_key("type");
    if !is_list || config.get("loadOnlyInlinedPlugins") == Some(&Value::Bool(true)) {
        return Ok((name, config));
    }
    let files = files_in(&folder.join(&name)).unwrap_or_default();
    for path in files
        .iter()
        .filter(|it| it.extension().is_some_and(|it| it == "conf"))
    {
        let in_file = |error| io::Error::other(format!("in '{}': {error}", path.display()));
        let plugin = read_file(path).map_err(in_file)?;
        if let Value::Array(plugins) = config.entry("plugins").or_insert_with(|| json!([])) {
            plugins.push(plugin.into());
        }
    }
    Ok((name, config))
}

/// Returns the files in a folder, in the order of their names.
fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(folder)?.flatten().map(|entry| entry.path());
    let mut files: Vec<_> = paths.filter(|path| path.is_file()).collect();
    files.sort();
    Ok(files)
}

fn read_file(path: &Path) -> io::Result<Object> {
    let config = serde_json::from_str(&config_file::read(path)?);
    match config.map_err(|error| io::Error::other(format!("it is not JSON: {error}")))? {
        Value::Object(config) => Ok(config),
        _ => Err(io::Error::other("it is no JSON object")),
    }
}

/// The checked wishes of a container for one network.
#[derive(Default)]
struct Asked {
    info: NetworkInfo,
    mappings: Vec<Mapping>,
    addresses: Vec<Address>,
}

impl Asked {
    fn of(request: &NetworkInfo) -> Result<Self, String> {
        let mappings = request.port_mappings.iter().map(Mapping::of);
        Ok(Self {
            info: request.clone(),
            mappings: mappings.collect::<Result<_, _>>()?,
            addresses: requested_addresses(request)
                .map(str::parse)
                .collect::<Result<_, _>>()?,
        })
    }

    /// Adds the wishes to the configuration of a plugin.
    fn add_to(&self, input: &mut Object) -> Result<(), String> {
        let capabilities = input.remove("capabilities").unwrap_or_default();
        for (capability, value, is_empty) in [
            (
                "portMappings",
                json!(self.mappings),
                self.mappings.is_empty(),
            ),
            ("ips", json!(self.addresses), self.addresses.is_empty()),
        ] {
            if !is_empty && capabilities.get(capability) == Some(&Value::Bool(true)) {
                object_in(input, "runtimeConfig")?.insert(capability.to_owned(), value);
            }
        }
        // host-local reads both, and would reserve each address twice.
        let has_addresses = input
            .get("runtimeConfig")
            .is_some_and(|it| it.get("ips").is_some());
        let args = object_in(input, "args")?;
        let info = json!({ "network_info": self.info });
        if args.insert(MESOS_ARGS.to_owned(), info).is_some() {
            return Err(format!(
                "'args' has '{MESOS_ARGS}', which the agent sets; remove it"
            ));
        }
        if !self.addresses.is_empty() && !has_addresses {
            object_in(args, "cni")?.insert("ips".to_owned(), json!(self.addresses));
        }
        Ok(())
    }
}

/// Returns the object at a key, which is added if it is missing.
fn object_in<'a>(parent: &'a mut Object, key: &str) -> Result<&'a mut Object, String> {
    let value = parent.entry(key).or_insert_with(|| json!({}));
    let object = value.as_object_mut();
    object.ok_or_else(|| format!("'{key}' must be a JSON object"))
}

/// Derives the stages from a list of plugins or a single one, as section 3 of the specification says.
fn stages(config: &Object, asked: &Asked) -> Result<Vec<Stage>, String> {
    let plugins: Option<Vec<_>> = match config.get("plugins") {
        None => Some(vec![config]),
        Some(list) => list
            .as_array()
            .and_then(|it| it.iter().map(Value::as_object).collect()),
    };
    let plugins = plugins.filter(|it| !it.is_empty());
    let mut stages = Vec::new();
    for plugin in plugins.ok_or("'plugins' must be a list of at least one JSON object")? {
        let (mut input, mut mapper) = (plugin.clone(), None);
        if plugin::name(plugin) == port_mapper::NAME {
            mapper = Some(PortMapper::new(plugin, &asked.mappings)?);
            let delegate = plugin.get("delegate").and_then(Value::as_object);
            input.clone_from(delegate.ok_or("the port mapper needs a plugin in 'delegate'")?);
            input.extend(plugin.get("args").map(|it| ("args".to_owned(), it.clone())));
        }
        input.extend(config.get("name").map(|it| ("name".to_owned(), it.clone())));
        // The delegate of a single port mapper keeps its own version, as in Apache Mesos.
        if mapper.is_none() || config.contains_key("plugins") {
            input.extend(version(config).map(|it| ("cniVersion".to_owned(), it)));
        }
        asked.add_to(&mut input)?;
        stages.push(Stage::Plugin(input));
        stages.extend(mapper.map(Stage::PortMapper));
    }
    Ok(stages)
}

/// Selects the version of the specification. Without one, plugins assume the first.
fn version(config: &Object) -> Option<Value> {
    let known = known_versions(config).first().map(|it| json!(it));
    known.or_else(|| given_versions(config).last().cloned())
}

fn known_versions(config: &Object) -> Vec<&'static str> {
    let is_given = |version: &&str| given_versions(config).any(|it| it == version);
    VERSIONS.into_iter().filter(is_given).collect()
}

fn given_versions(config: &Object) -> impl Iterator<Item = &Value> {
    let others = config.get("cniVersions").and_then(Value::as_array);
    others.into_iter().flatten().chain(config.get("cniVersion"))
}

/// Checks that all plugins are installed, also those that assign addresses.
fn check_plugins(stages: &[Stage], plugin_dirs: &[PathBuf]) -> Result<(), String> {
    for stage in stages {
        if matches!(stage, Stage::Plugin(input) if plugin::name(input).is_empty()) {
            return Err("a plugin has no 'type'".to_owned());
        }
        for name in stage.plugin_names() {
            plugin::find(name, plugin_dirs).map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}

fn maps_ports(stage: &Stage) -> bool {
    match stage {
        Stage::Plugin(it) => it
            .get("runtimeConfig")
            .is_some_and(|it| it.get("portMappings").is_some()),
        Stage::PortMapper(_) => true,
    }
}

#[cfg(test)]
mod tests;
