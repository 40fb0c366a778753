//! Runs plugins: parameters in variables, the configuration on standard input, the result on standard output.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use agent_processes::programs;
pub(super) use agent_processes::programs::search_path;
use runtime_core::units::DurationText;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::config::{LATEST_VERSION, Object};
use super::namespace;
use crate::process::{Process, ProcessId};
use crate::records::boot_id;

/// Maximum number of plugins that run at the same time.
const MAX_PLUGINS_AT_ONCE: usize = 32;
/// Maximum size of a plugin's output that is read.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;
/// Maximum length of a plugin's own text in an error.
const MAX_MESSAGE_CHARS: usize = 1000;

/// File in a container's folder that names the latest process which was started for it.
const PROCESS_FILE: &str = "plugin.pid";

/// The versions of the specification in which `DEL` has no `prevResult`.
const EARLY_VERSIONS: [&str; 5] = ["", "0.1.0", "0.2.0", "0.3.0", "0.3.1"];

/// The reason why a plugin has not done its work.
#[derive(Debug, thiserror::Error)]
pub(super) enum PluginError {
    #[error(
        "the plugin '{name}' is not in '{path}'; install it, or add its folder to --network_cni_plugins_dir"
    )]
    Missing { name: String, path: String },
    #[error("cannot run '{name}': {reason}")]
    Start { name: String, reason: io::Error },
    #[error("'{name}' failed ({status}): {message}")]
    Failed {
        name: String,
        status: ExitStatus,
        message: String,
    },
    #[error(
        "'{name}' was killed after {}; check the services that it calls, or raise --network_cni_plugin_timeout",
        DurationText(*time)
    )]
    TimedOut { name: String, time: Duration },
    #[error("the result of '{name}' is not JSON: {reason}")]
    Output {
        name: String,
        reason: serde_json::Error,
    },
}

/// The parameters of a plugin for one interface of a container.
#[derive(Debug, Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) container: &'a str,
    /// The container's folder.
    pub(super) folder: &'a Path,
    pub(super) plugin_dirs: &'a [PathBuf],
    pub(super) interface: usize,
    /// The latest result for this interface.
    pub(super) previous: Option<&'a Value>,
}

/// The runner of plugins, which limits their number and their time.
#[derive(Debug)]
pub(super) struct Plugins {
    timeout: Duration,
    permits: Semaphore,
}

/// Returns the name of the plugin in a configuration, or an empty text.
pub(super) fn name(config: &Object) -> &str {
    let name = config.get("type").and_then(Value::as_str);
    name.unwrap_or_default()
}

/// Returns `CNI_ARGS` for a plugin's input. Some plugins, such as Calico's, read the requested address only there. It
/// has room for one.
fn generic_arguments(input: &Object) -> String {
    let of_capability = input.get("runtimeConfig").and_then(|it| it.get("ips"));
    let addresses = of_capability.or_else(|| input.get("args")?.pointer("/cni/ips"));
    match addresses.and_then(Value::as_array).map(Vec::as_slice) {
        Some([Value::String(address)]) => format!("IgnoreUnknown=1;IP={address}"),
        _ => "IgnoreUnknown=1".to_owned(),
    }
}

/// Finds a program in folders.
pub(super) fn find(name: &str, dirs: &[PathBuf]) -> Result<PathBuf, PluginError> {
    let missing = || PluginError::Missing {
        name: name.to_owned(),
        path: joined(dirs),
    };
    programs::find(name, dirs).ok_or_else(missing)
}

fn joined(dirs: &[PathBuf]) -> String {
    let dirs: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
    dirs.join(":")
}

impl Plugins {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            permits: Semaphore::const_new(MAX_PLUGINS_AT_ONCE),
        }
    }

    /// Returns the number of plugins that run.
    pub(super) fn active(&self) -> usize {
        MAX_PLUGINS_AT_ONCE - self.permits.available_permits()
    }

    /// Runs `ADD`. Returns `None` if the plugin prints no result.
    pub(super) async fn add(
        &self,
        call: Call<'_>,
        config: &Object,
    ) -> Result<Option<Value>, PluginError> {
        let output = self.call("ADD", call, config).await?;
        let result = (!output.trim().is_empty()).then(|| serde_json::from_str(&output));
        result.transpose().map_err(|reason| PluginError::Output {
            name: name(config).to_owned(),
            reason,
        })
    }

    /// Runs `VERSION`, and returns the versions of the specification that a plugin supports. Returns `None` if it
    /// doesn't tell.
    pub(super) async fn versions(
        &self,
        name: &str,
        plugin_dirs: &[PathBuf],
        folder: &Path,
    ) -> Option<Vec<String>> {
        let mut command = Command::new(find(name, plugin_dirs).ok()?);
        command
            .env_clear()
            .env("PATH", search_path())
            .env("CNI_COMMAND", "VERSION");
        let input = json!({"cniVersion": LATEST_VERSION}).to_string();
        let output = self.run(name, command, &input, folder).await.ok()?;
        let result: Value = serde_json::from_str(&output).ok()?;
        Vec::deserialize(result.get("supportedVersions")?).ok()
    }

    /// Runs `DEL`.
    pub(super) async fn delete(
        &self,
        mut call: Call<'_>,
        config: &Object,
    ) -> Result<(), PluginError> {
        let version = config.get("cniVersion").and_then(Value::as_str);
        if EARLY_VERSIONS.contains(&version.unwrap_or_default()) {
            call.previous = None;
        }
        self.call("DEL", call, config).await.map(drop)
    }

    async fn call(
        &self,
        operation: &str,
        call: Call<'_>,
        config: &Object,
    ) -> Result<String, PluginError> {
        let mut command = Command::new(find(name(config), call.plugin_dirs)?);
        command
            .env_clear()
            .env("PATH", search_path())
            .env("CNI_COMMAND", operation)
            .env("CNI_CONTAINERID", call.container)
            .env("CNI_IFNAME", format!("eth{}", call.interface))
            .env("CNI_ARGS", generic_arguments(config))
            .env("CNI_PATH", joined(call.plugin_dirs));
        // It is gone after a reboot.
        if namespace::exists(call.folder) {
            command.env("CNI_NETNS", namespace::path(call.folder));
        }
        let mut input = config.clone();
        input.extend(
            call.previous
                .map(|it| ("prevResult".to_owned(), it.clone())),
        );
        let input = Value::Object(input).to_string();
        self.run(name(config), command, &input, call.folder).await
    }

    /// Runs a program for the container with this folder, and returns its output.
    pub(super) async fn run(
        &self,
        name: &str,
        mut command: Command,
        input: &str,
        folder: &Path,
    ) -> Result<String, PluginError> {
        let _permit = self.permits.acquire().await;
        let running = async {
            // Files, since a pipe would stay open in a daemon that the plugin starts, and break if the agent dies.
            let [stdout, stderr] = output_files(folder).map(File::create);
            command.stdout(stdout?).stderr(stderr?);
            // A plugin does nothing before it has read its input. So the next agent finds every one that acts.
            let note = |process: ProcessId| {
                // A full disk must not keep an address from being given back, though.
                if let Ok(note) = serde_json::to_vec(&(boot_id().ok(), process)) {
                    let _ = fs::write(folder.join(PROCESS_FILE), note);
                }
            };
            let status = programs::execute(command, input, self.timeout, note).await?;
            Ok((status, output_files(folder).map(|path| read_output(&path))))
        };
        self.judge(name, running.await)
    }

    /// Returns the standard output of a program that has succeeded.
    fn judge(
        &self,
        name: &str,
        ended: io::Result<(Option<ExitStatus>, [String; 2])>,
    ) -> Result<String, PluginError> {
        let (name, time) = (name.to_owned(), self.timeout);
        match ended {
            Ok((Some(status), [stdout, _])) if status.success() => Ok(stdout),
            Ok((Some(status), [stdout, stderr])) => Err(PluginError::Failed {
                name,
                status,
                message: error_message(&stdout, &stderr),
            }),
            Ok((None, _)) => Err(PluginError::TimedOut { name, time }),
            Err(reason) => Err(PluginError::Start { name, reason }),
        }
    }

    /// Waits for a plugin that an earlier agent has started for the container with this folder. It could otherwise
    /// take an address after that was given back.
    pub(super) async fn wait_for_orphan(&self, folder: &Path) {
        let note = fs::read(folder.join(PROCESS_FILE)).unwrap_or_default();
        if let Ok((boot, id)) = serde_json::from_slice::<(Option<String>, ProcessId)>(&note)
            && boot == boot_id().ok()
            && let Ok(Some(process)) = Process::find(id)
            && timeout(self.timeout, process.exited()).await.is_err()
        {
            programs::kill(&process).await;
        }
    }
}

pub(super) fn output_files(folder: &Path) -> [PathBuf; 2] {
    ["plugin.stdout", "plugin.stderr"].map(|name| folder.join(name))
}

fn read_output(path: &Path) -> String {
    let mut bytes = Vec::new();
    let _ = File::open(path).and_then(|it| it.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the text of a plugin's error result, or else all that it has printed.
fn error_message(stdout: &str, stderr: &str) -> String {
    let result: Value = serde_json::from_str(stdout).unwrap_or_default();
    let field = |key: &str| result.get(key).and_then(Value::as_str);
    let parts = match field("msg") {
        Some(message) => [message, field("details").unwrap_or_default()],
        None => [stdout, stderr],
    };
    let parts = parts.into_iter().map(str::trim).filter(|it| !it.is_empty());
    let text = parts.collect::<Vec<_>>().join("; ");
    text.chars().take(MAX_MESSAGE_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_requested_address_is_in_the_generic_arguments() {
        let of = |input: Value| generic_arguments(input.as_object().unwrap());
        let one = json!({"ips": ["10.0.0.7"]});
        for input in [json!({"runtimeConfig": one}), json!({"args": {"cni": one}})] {
            assert_eq!(of(input), "IgnoreUnknown=1;IP=10.0.0.7");
        }
        let two = json!({"runtimeConfig": {"ips": ["10.0.0.7", "fd00::7"]}});
        assert_eq!(of(two), "IgnoreUnknown=1");
    }

    #[test]
    fn an_error_is_the_plugins_message_or_its_output() {
        let result = r#"{"code": 7, "msg": "Invalid Configuration", "details": "too small"}"#;
        assert_eq!(
            error_message(result, "log"),
            "Invalid Configuration; too small"
        );
        assert_eq!(error_message("", "panic\n"), "panic");
        assert_eq!(
            error_message(&"x".repeat(5000), "").len(),
            MAX_MESSAGE_CHARS
        );
    }
}
