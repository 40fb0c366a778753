//! The steps by which a container joins its networks. Each is stored before it is taken, and undone in reverse order.
//!
//! The file has all that plugins need for that, since a network's configuration may be gone by then. It is synced,
//! because the reservations of addresses survive a power failure.

mod rules;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use model::ids::ContainerId;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::config::{Network, Object, Stage};
use super::plugin::{Call, PluginError, Plugins};
use super::port_mapper::Rules;
use super::result::Addressing;
use super::{failed, invalid, not_joined};
use crate::isolator::IsolatorError;

const FILE: &str = "attachments.json";

/// Version of the file's format.
const VERSION: u32 = 1;

/// The networks of a container, as far as it has joined them.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Attachments {
    version: u32,
    container: String,
    plugin_dirs: Vec<PathBuf>,
    /// The steps that have begun, and are not undone yet.
    steps: Vec<Step>,
    /// The latest result of each network's plugins, in the order of the interfaces.
    results: Vec<Option<Value>>,
    #[serde(skip)]
    folder: PathBuf,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Step {
    network: String,
    /// The number in the name of the network's interface, such as `eth0`.
    interface: usize,
    action: Action,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    /// A plugin with this input.
    Plugin(Object),
    Rules(Rules),
}

impl Attachments {
    pub(super) fn new(id: ContainerId, folder: PathBuf, plugin_dirs: &[PathBuf]) -> Self {
        Self {
            version: VERSION,
            container: id.to_string(),
            plugin_dirs: plugin_dirs.to_vec(),
            steps: Vec::new(),
            results: Vec::new(),
            folder,
        }
    }

    /// Reads the file in a container's folder. Plugins that have moved since are searched in `plugin_dirs`.
    pub(super) fn read(
        folder: &Path,
        plugin_dirs: &[PathBuf],
    ) -> Result<Option<Self>, IsolatorError> {
        let path = folder.join(FILE);
        let text = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text.map_err(failed("read", &path))?,
        };
        let stored = serde_json::from_slice(&text).map_err(io::Error::from);
        let mut stored: Self = stored.map_err(failed("use", &path))?;
        let checked = model::release::check_format(stored.version, VERSION);
        checked
            .map_err(io::Error::other)
            .map_err(failed("use", &path))?;
        stored.folder = folder.to_owned();
        for dir in plugin_dirs {
            if !stored.plugin_dirs.contains(dir) {
                stored.plugin_dirs.push(dir.clone());
            }
        }
        Ok(Some(stored))
    }

    fn store(&self) -> Result<(), IsolatorError> {
        let path = self.folder.join(FILE);
        let new = path.with_extension("new");
        let write = || {
            let mut file = File::create(&new)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            file.sync_data()?;
            fs::rename(&new, &path)?;
            File::open(&self.folder)?.sync_all()
        };
        write().map_err(failed("write", &path))
    }

    /// Adds the container to networks, and returns its addresses in each.
    pub(super) async fn add(
        &mut self,
        plugins: &Plugins,
        networks: Vec<Network>,
    ) -> Result<Vec<Addressing>, IsolatorError> {
        let mut all = Vec::new();
        for (interface, mut network) in networks.into_iter().enumerate() {
            self.agree_on_version(plugins, &mut network).await;
            let Network { name, stages, .. } = network;
            let refuse = |reason: String| not_joined(&name, &reason);
            let mut addressing = Addressing::default();
            self.results.push(None);
            for stage in stages {
                let action = match stage {
                    Stage::Plugin(input) => Action::Plugin(input),
                    Stage::PortMapper(mapper) => {
                        let rules = mapper.rules(&self.container, &addressing.addresses);
                        Action::Rules(rules.map_err(refuse)?)
                    }
                };
                let step = Step {
                    network: name.clone(),
                    interface,
                    action,
                };
                if let Some(result) = self.take(plugins, step).await? {
                    addressing = Addressing::parse(&result).map_err(refuse)?;
                    self.results.pop();
                    self.results.push(Some(result));
                }
            }
            all.push(addressing);
        }
        self.store()?;
        Ok(all)
    }

    /// Selects the latest version that all plugins of a network support, if its configuration offers several.
    async fn agree_on_version(&self, plugins: &Plugins, network: &mut Network) {
        let mut versions = network.versions.clone();
        if versions.len() < 2 {
            return;
        }
        for name in network.plugin_names() {
            if let Some(known) = plugins
                .versions(name, &self.plugin_dirs, &self.folder)
                .await
            {
                versions.retain(|version| known.iter().any(|it| it == version));
            }
        }
        // If there is none, the plugin's own error explains it.
        if let Some(version) = versions.first() {
            network.set_version(version);
        }
    }

    /// Stores a step and takes it. Returns the result of its plugin.
    async fn take(
        &mut self,
        plugins: &Plugins,
        step: Step,
    ) -> Result<Option<Value>, IsolatorError> {
        self.steps.push(step.clone());
        self.store()?;
        let call = self.call(&step);
        let taken = match &step.action {
            Action::Plugin(input) => plugins.add(call, input).await,
            Action::Rules(rules) => rules.add(plugins, &self.folder).await.map(|()| None),
        };
        let error = match taken {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        // A plugin that rejects its configuration rejects it for `DEL`, too. So it gets only one attempt.
        if matches!(
            error,
            PluginError::Failed { .. } | PluginError::Start { .. }
        ) {
            if let Err(error) = self.undo(plugins, &step).await {
                tracing::warn!(container = self.container, "after a failed ADD, {error}");
            }
            self.steps.pop();
            self.store()?;
        }
        Err(not_joined(&step.network, &error.to_string()))
    }

    /// Undoes all steps. Those that fail stay in the file, and don't keep the others from giving the address back.
    pub(super) async fn delete(&mut self, plugins: &Plugins) -> Result<(), IsolatorError> {
        let mut last_error = None;
        for step in std::mem::take(&mut self.steps).into_iter().rev() {
            if let Err(error) = self.undo(plugins, &step).await {
                let network = &step.network;
                last_error = Some(format!("cannot leave the network '{network}': {error}"));
                self.steps.insert(0, step);
            }
        }
        let Some(error) = last_error else {
            return Ok(());
        };
        self.store()?;
        Err(invalid(error))
    }

    async fn undo(&self, plugins: &Plugins, step: &Step) -> Result<(), PluginError> {
        match &step.action {
            Action::Plugin(input) => plugins.delete(self.call(step), input).await,
            Action::Rules(rules) => rules.delete(plugins, &self.folder).await,
        }
    }

    fn call(&self, step: &Step) -> Call<'_> {
        Call {
            container: &self.container,
            folder: &self.folder,
            plugin_dirs: &self.plugin_dirs,
            interface: step.interface,
            previous: self.results.get(step.interface).and_then(Option::as_ref),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_format_opens_and_a_later_one_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let read = || Attachments::read(folder.path(), &["/new".into(), "/old".into()]);
        assert!(read().unwrap().is_none());
        let mut stored = json!({
            "version": 1, "container": "c", "plugin_dirs": ["/old"], "results": [{"ip4": {"ip": "10.0.0.2/8"}}],
            "steps": [
                {"network": "n", "interface": 0, "action": {"plugin": {"type": "bridge"}}},
                {"network": "n", "interface": 0, "action": {"rules": {"chain": "C", "rules": [["-j", "RETURN"]]}}},
            ],
        });
        fs::write(folder.path().join(FILE), stored.to_string()).unwrap();
        let opened = read().unwrap().unwrap();
        assert_eq!(opened.plugin_dirs, ["/old", "/new"].map(PathBuf::from));
        assert_eq!(opened.steps.len(), 2);
        stored["version"] = json!(VERSION + 1);
        fs::write(folder.path().join(FILE), stored.to_string()).unwrap();
        assert!(read().unwrap_err().to_string().contains("newer version"));
    }
}
