//! The environment of a container.
//!
//! Variables come from the image, the parameter `env-file`, `command.environment`, the agent and the parameter `env`.
//! Later ones win. Only a framework's own executor gets `--executor_environment_variables`.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;

use docker::VariableError;
use docker::settings::ExecutorSettings;
use messages::v1::TaskInfo;
use messages::v1::environment::variable::Type;
use model::docker_variables::SETTINGS;
pub(crate) use model::docker_variables::is_private;
use tracing::warn;

use super::Setting;
use executor::command::Variables;

/// Reads the agent's settings from the executor's environment.
pub(crate) fn read_settings(own: &Variables) -> serde_json::Result<ExecutorSettings> {
    match own.get(OsStr::new(SETTINGS)) {
        Some(text) => serde_json::from_slice(text.as_encoded_bytes()),
        None => Ok(ExecutorSettings::default()),
    }
}

/// The variables that a container gets besides those of its image.
#[derive(Default)]
pub(crate) struct ContainerVariables {
    /// Values by name. A name without one removes the image's variable.
    pub(crate) values: BTreeMap<String, Option<String>>,
    /// Names of the variables whose value is a secret.
    pub(crate) secrets: BTreeSet<String>,
}

impl ContainerVariables {
    pub(super) fn of_task(task: &TaskInfo, setting: &Setting) -> Result<Self, VariableError> {
        let mut this = Self::default();
        let environment = task.command.iter().flat_map(|it| &it.environment);
        for variable in environment.flat_map(|it| &it.variables) {
            let is_secret = variable.r#type() == Type::Secret;
            match docker::value_of(variable) {
                // Apache Mesos leaves every secret empty.
                Err(error) if is_secret => {
                    warn!("{error}, so it is empty");
                    this.set(&variable.name, "");
                }
                value => this.set(&variable.name, value?),
            }
            if is_secret {
                this.secrets.insert(variable.name.clone());
            }
        }
        if this.values.contains_key("MESOS_DIRECTORY") {
            this.set("MESOS_DIRECTORY", &setting.mapped_sandbox);
        }
        let mut resources = task.resources.iter();
        if let Some(allocation) = resources.find_map(|it| it.allocation_info.as_ref()) {
            this.set("MESOS_ALLOCATION_ROLE", allocation.role());
        }
        this.set("MESOS_SANDBOX", &setting.mapped_sandbox);
        this.set("MESOS_CONTAINER_NAME", &setting.name);
        Ok(this)
    }

    fn set(&mut self, name: &str, value: &str) {
        self.values.insert(name.to_owned(), Some(value.to_owned()));
    }

    /// Adds the parameter `env`. A name alone takes its value from the executor, as with Apache Mesos.
    pub(super) fn add_parameter(&mut self, text: &str, own: &Variables) {
        if let Some((name, value)) = text.split_once('=') {
            return self.set(name, value);
        }
        let value = own.get(OsStr::new(text)).filter(|_| !is_private(text));
        let value = value.and_then(|value| value.to_str()).map(str::to_owned);
        self.values.entry(text.to_owned()).or_insert(value);
    }
}
